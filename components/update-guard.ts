// A hook on a resource rejects a change only when that resource's turn has come. Without a preview, others have been
// replaced by then, and undoing the change would delete their originals. So every resource waits for this guard.
import * as pulumi from "@pulumi/pulumi";
import { shortDigest } from "../lib/consul/config/secrets";
import { stableJson } from "../lib/consul/node";
import { checkPendingDeletions, Kept } from "../lib/update/guards/pending-deletions";
import { ClusterState, selectClusterState } from "../lib/update/guards/state";
import { Settings } from "../settings";
import { listConflicts, listRecordEntries, mergeRecordWithState } from "../settings/deployment-record";
import { createHook, unlessPreview } from "./lifecycle";
import { isMocked } from "./pulumi/mocks";
import { resolveIfKnown } from "./pulumi/resolve-output";
import { Scope } from "./scope";
import { exportStack } from "./pulumi/stack-state";

/** A check of the settings against the state, before the first change. */
export interface Preflight {
  /** It runs if this value, or what it resolves to, differs from that of the last update. No secrets. */
  readonly triggers: unknown;
  /** Must change nothing, and must not wait for a resource. */
  readonly check: (state: ClusterState) => unknown;
  /** By default a preview leaves the check to a resource's own hook, which also sees the result of `--refresh`. */
  readonly runsInPreview?: boolean;
}

export interface UpdateGuard {
  /** Resources in this scope are registered only after every check has passed. */
  readonly scope: Scope;
  /** Call it while the program creates its resources, not from a callback. */
  readonly addPreflights: (preflights: readonly Preflight[]) => void;
}

/** Fails a preview or an update, before it changes anything, if it would delete or break something that is in use. */
export function createUpdateGuard(settings: Settings, scope: Scope): UpdateGuard {
  const { servers } = settings;
  const preflights: Preflight[] = [];
  const addPreflights = (added: readonly Preflight[]): void => void preflights.push(...added);
  // `npm start` has no Pulumi state.
  if (servers?.platform === "local" && isMocked()) return { scope, addPreflights };

  const vpc = resolveIfKnown(pulumi.output(servers?.platform === "ecs" ? servers.vpcId : undefined));
  const record = vpc.then(async (vpcId) => {
    const triggers = await Promise.all(preflights.map((preflight) => Promise.resolve(preflight.triggers)));
    return [...listRecordEntries(settings, vpcId), `preflight ${shortDigest(stableJson(triggers))}`];
  });

  async function check(lastRecord: readonly string[], stashId?: string): Promise<ClusterState | undefined> {
    const state = await readState(scope.name, stashId);
    if (state) checkPendingDeletions(state, describeKept(settings));

    const conflicts = listConflicts(mergeRecordWithState(lastRecord, state), settings, await vpc);
    if (conflicts.length > 0) throw new Error(conflicts.join("\n"));
    return state;
  }

  async function runHook({ oldInputs, id }: pulumi.ResourceHookArgs): Promise<void> {
    const state = await check((oldInputs?.input ?? []) as string[], oldInputs && id);
    if (state === undefined) return;

    const due = unlessPreview(() => preflights) ?? preflights.filter(({ runsInPreview }) => runsInPreview);
    for (const preflight of due) await preflight.check(state);
  }

  let verdict: Promise<unknown> | undefined;
  const name = `${scope.name}-owned-objects`;
  const hook = createHook(name, { check: (change) => (verdict = runHook(change)) });
  const hooks = { beforeCreate: [hook], beforeUpdate: [hook] };
  const stash = new pulumi.Stash(name, { input: record }, { ...scope.opts, hooks });

  // `--target` can leave the Stash out, which then returns the last record. `--continue-on-error` ignores its hook.
  async function waitForApproval(): Promise<void> {
    const stored: unknown = await resolveIfKnown(stash.input);
    const isOutdated = Array.isArray(stored) && stableJson(stored) !== stableJson(await record);

    await (verdict ?? (isOutdated ? check(stored as string[]) : undefined))?.catch((error: unknown) => {
      throw new pulumi.RunError((error as Error).message);
    });
  }

  // Mocks run no hook, so there is nothing to wait for.
  if (isMocked()) return { scope, addPreflights };
  return { scope: delayScope(scope, waitForApproval()), addPreflights };
}

/** A plain `dependsOn` would be stored in the state, where it would tie every resource to the Stash. */
function delayScope(scope: Scope, approved: Promise<void>): Scope {
  const delay: pulumi.ResourceTransformation = ({ props, opts }) => {
    const dependsOn = approved.then(() => opts.dependsOn ?? []) as Promise<pulumi.Resource[]>;
    return { props, opts: { ...opts, dependsOn } };
  };
  return { ...scope, opts: { ...scope.opts, transformations: [delay] } };
}

/** @param stashId identifies the stack. An inline program's CLI may be logged in to another backend than its engine. */
async function readState(name: string, stashId: string | undefined): Promise<ClusterState | undefined> {
  try {
    const resources = await exportStack();
    if (stashId && !resources.some(({ id }) => id === stashId)) throw new Error("it returns another stack");
    return selectClusterState(resources, name);
  } catch (error) {
    await pulumi.log.warn(
      "some checks cannot run before the first change, so preview this update before you apply it. To enable them, " +
        `make \`pulumi stack export\` work in the program's environment: ${(error as Error).message.trim()}`,
    );
    return undefined;
  }
}

function describeKept({ cluster, servers, gate }: Settings): Kept {
  const names = servers?.platform === "ecs" ? servers.nodes.map(({ name }) => name) : [];
  return {
    namespace: cluster?.namespace,
    mayDeleteVolumes: gate.allowDeletion?.includes("server-volumes") ?? false,
    servers: names.filter((name) => !gate.skip.includes(name)),
  };
}
