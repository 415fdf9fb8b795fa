import * as pulumi from "@pulumi/pulumi";
import { RandomUuid7 } from "@pulumi/random/randomUuid7";
import { setTimeout as sleep } from "timers/promises";
import { AclObject, deriveAccessorId } from "../../lib/consul/acl/objects";
import { shortDigest } from "../../lib/consul/config/secrets";
import type { ClusterState } from "../../lib/state/cluster-state";
import { readAppliedTokens } from "../../lib/tokens/applied";
import type { ServerIdentity } from "../../lib/tokens/stack-ids";
import type { SyncArgs } from "../../lib/tokens/sync";
import type { ConsulRoute } from "../../lib/transport/consul-client";
import { runStep } from "../../lib/update/run";
import { steps } from "../../lib/update/steps";
import { formatNames } from "../../lib/util/names";
import { createHook, createLog, runAfter, skipInRefresh } from "../lifecycle";
import { failUpdateOnRejection } from "../pulumi/rejections";
import { getOperation, getRun } from "../pulumi/run";
import { resolveIfKnown, resolveOutput, unknownUnlessCreated } from "../pulumi/resolve-output";
import { isSelected, isSelective } from "../pulumi/selection";

/** How an update reaches the servers that store the tokens. */
export interface TokenRoute {
  /** Resolves to undefined under a fake Kubernetes provider, which has no pod to send requests through. */
  readonly open: () => Promise<ConsulRoute | undefined>;
  /** How long to retry if the servers do not respond. New servers take minutes to start. */
  readonly waitMinutes: number;
  /** If it changes, the objects are applied again, because these may be other servers. */
  readonly identity: pulumi.Input<ServerIdentity>;
  /** Secret. Servers without TLS that were rebuilt at the same addresses differ only in their management token. */
  readonly tokenDigest: pulumi.Input<string>;
  /** What the route needs. */
  readonly dependsOn?: pulumi.Input<pulumi.Resource[]>;
  /** Resolves when the servers are healthy, if the route does not wait for that. */
  readonly ready?: pulumi.Output<unknown>;
}

/** A token that its holder gets once Consul has it. */
interface PublishedToken {
  readonly holder: string;
  /** Secret. */
  readonly token: pulumi.Output<string>;
  /** The URN by which an update selects what publishes it. Undefined for the stack's outputs, which none leaves out. */
  readonly publisher?: pulumi.Output<string> | undefined;
}

export interface GrantsArgs extends Pick<SyncArgs, "formatRotation"> {
  readonly route: TokenRoute;
  /** The owner label in the descriptions of the objects. */
  readonly owner: pulumi.Output<string>;
  /** Secret. */
  readonly objects: pulumi.Output<AclObject[]>;
  /** The holders whose previous tokens stay valid until `revokeOnChange` or `revokeAfter`. */
  readonly keep: readonly string[];
  readonly published: readonly PublishedToken[];
  readonly deployed: Promise<ClusterState | undefined>;
  /** Unless this is set, an update without changes checks that Consul still has the objects. */
  readonly skipsCheck?: boolean | undefined;
}

interface Progress {
  hasSynced: boolean;
  /** The holders of `keep` that have a previous token. Undefined until this update has listed the tokens. */
  kept?: readonly string[];
}

/**
 * ACL objects that `pulumi up` applies to Consul. The component creates nothing in the cloud. Its inputs record the
 * desired objects without their secrets, and a hook applies them before Pulumi saves the change to its state.
 */
export class Grants extends pulumi.ComponentResource {
  /**
   * For `dependsOn`, which would not wait for a component without custom resources. It records no dependency in the
   * state, so that deleting this component from the state takes no Secret with it.
   */
  readonly applied: pulumi.Output<pulumi.Resource[]>;
  /** Each resolves when a part of the work on Consul is done. */
  readonly tasks: pulumi.Output<unknown>[] = [];
  private readonly progress: Progress;

  constructor(
    private readonly name: string,
    private readonly args: GrantsArgs,
    opts: pulumi.ComponentResourceOptions,
  ) {
    const run = getRun();
    const progress: Progress = { hasSynced: false };

    const hooks = createSyncHooks(name, () => sync(name, args, progress));
    const grants = pulumi.unsecret(args.objects.apply((objects) => objects.map(omitSecrets)));
    const { identity, tokenDigest } = args.route;
    const attempt = createAttemptId(name, grants, opts.parent);
    const inputs = { owner: args.owner, servers: identity, tokenDigest, grants, attempt };
    const allOpts = pulumi.mergeOptions(opts, { dependsOn: args.route.dependsOn, hooks });
    super("consul:index:Grants", name, markDestroy(inputs), skipInRefresh(name, allOpts));
    this.registerOutputs();

    this.progress = progress;
    const checked = runAfter(this.urn, async () => progress.hasSynced || checkWithoutHook(name, args, progress));
    this.applied = checked.apply((): pulumi.Resource[] => {
      // With `--continue-on-error`, the URN resolves even if the hook has failed.
      if (run.failure) throw run.failure;
      return [];
    });
    this.tasks.push(checked);
  }

  /**
   * Revokes the previous tokens of a holder in `keep`, once `user` has the current one.
   * @param revision changes whenever `user` gets another token
   */
  revokeOnChange(
    holder: string,
    user: pulumi.CustomResource,
    revision: pulumi.Input<string>,
    parent: pulumi.Resource,
  ): void {
    const name = `${this.name}-revoke`;
    const opts = { parent, dependsOn: user, hooks: createSyncHooks(name, () => this.revoke(holder)) };
    const { urn } = new pulumi.ComponentResource(
      "consul:index:Revocation",
      name,
      markDestroy({ revision }),
      skipInRefresh(name, opts),
    );

    // A restore can bring back a previous token, although the revision has not changed.
    this.revokeAfter(holder, unknownUnlessCreated(user, urn), 0);
  }

  /** Revokes the previous tokens of a holder in `keep`, some time after `delivered` has resolved. */
  revokeAfter(holder: string, delivered: pulumi.Output<unknown>, delaySeconds: number): void {
    const revoked = runAfter(pulumi.all([this.applied, delivered]), async () => {
      // Such an update may have left out whatever delivers the current token.
      if (isSelective(getRun().cli) || !this.progress.kept?.includes(holder)) return;

      createLog().progress(`${holder}: waiting ${delaySeconds} s before its old token is revoked`);
      await sleep(delaySeconds * 1000, undefined, { signal: getRun().signal });
      await this.revoke(holder);
    });
    failUpdateOnRejection(revoked);
    this.tasks.push(revoked);
  }

  private async revoke(holder: string): Promise<void> {
    if (this.progress.kept?.includes(holder) === false) return;

    const keep = this.args.keep.filter((other) => other !== holder);
    await sync(this.name, { ...this.args, keep }, this.progress);
  }
}

/**
 * A hook that fails or is killed may have changed Consul, although the state keeps the old inputs. This ID is replaced
 * before the hook runs, so the next update calls the hook even if the change has been reverted.
 */
function createAttemptId(
  name: string,
  grants: pulumi.Output<unknown>,
  parent?: pulumi.Resource,
): pulumi.Output<string> {
  const keepers = { grants: grants.apply((value) => shortDigest(JSON.stringify(value))) };
  const id = new RandomUuid7(`${name}-attempt`, { keepers }, { parent, protect: false });
  return unknownUnlessCreated(id, id.result);
}

function createSyncHooks(name: string, apply: () => Promise<void>): pulumi.ResourceHookBinding {
  const hook = createHook(name, getOperation() === "destroy" ? {} : { apply });
  return { beforeCreate: [hook], beforeUpdate: [hook] };
}

/** A destroy that fails has stored the inputs. They must differ from the next update's, so that it calls the hook. */
function markDestroy(inputs: pulumi.Inputs): pulumi.Inputs {
  return getOperation() === "destroy" ? { ...inputs, isApplied: false } : inputs;
}

async function sync(name: string, args: GrantsArgs, progress: Progress): Promise<void> {
  const resolved = await resolveArgs(name, args, progress);
  if (resolved) await runStep({ log: createLog() }, steps.syncGrants, name, resolved);
  progress.hasSynced = true;
}

/** Pulumi has not called the hook: either the objects are unchanged, or `--target` or `--exclude` has left them out. */
async function checkWithoutHook(name: string, args: GrantsArgs, progress: Progress): Promise<void> {
  const state = await args.deployed;
  if (state === undefined) return;
  if (isSelective(getRun().cli)) return rejectUnappliedTokens(name, args.published, state);

  // With `--continue-on-error`, the objects are unknown if one of their resources has failed.
  if (args.skipsCheck || (await resolveIfKnown(args.objects)) === undefined) return;

  const resolved = await resolveArgs(name, args, progress);
  if (resolved) await runStep({ log: createLog() }, steps.restoreGrants, name, resolved);
}

async function rejectUnappliedTokens(
  name: string,
  published: readonly PublishedToken[],
  state: ClusterState,
): Promise<void> {
  const applied = readAppliedTokens(state, name);
  const holders: string[] = [];
  for (const { holder, token, publisher } of published) {
    const secretId = await resolveIfKnown(token);
    const isPublished = publisher === undefined || isSelected(getRun().cli, await resolveOutput(publisher));
    if (secretId !== undefined && isPublished && applied?.has(deriveAccessorId(secretId)) === false) {
      holders.push(holder);
    }
  }
  if (holders.length === 0) return;

  throw new Error(
    `this update leaves out ${name}, so Consul would reject the new token of ${formatNames(holders)}. That token is ` +
      "not published. Run `pulumi up` without --target and --exclude",
  );
}

/** Undefined if there is no route. */
async function resolveArgs(name: string, args: GrantsArgs, progress: Progress): Promise<SyncArgs | undefined> {
  const { open, waitMinutes, ready } = args.route;
  const route = await open();
  if (route === undefined) return undefined;

  const state = await args.deployed;
  return {
    ...args,
    route,
    waitMinutes,
    owner: await resolveOutput(args.owner),
    objects: await resolveOutput(args.objects),
    applied: state && readAppliedTokens(state, name),
    waitForServers: ready && (() => resolveIfKnown(ready)),
    onPlan: ({ kept }) => (progress.kept = kept),
  };
}

/** A token's accessor ID changes with its secret. An auth method needs a digest for that. */
function omitSecrets({ content }: AclObject): unknown {
  return JSON.parse(content, (key, value: unknown) => {
    if (key === "SecretID") return undefined;
    return key === "ServiceAccountJWT" ? `digest ${shortDigest(String(value))}` : value;
  });
}
