import * as pulumi from "@pulumi/pulumi";
import type { ConsulClient } from "../../lib/consul/api/client";
import { DesiredState, resolveSecrets, secretsOf, SecretValues } from "../../lib/contents/desired";
import { formatChanges, formatCounts, formatFileWarnings, formatKept } from "../../lib/contents/format";
import { checkDefects, checkDeletions, checkKeyNames, listNewFileWarnings } from "../../lib/contents/guards";
import { DeclaredItem, digestOf, idOf } from "../../lib/consul/kinds/model";
import { previewChanges, Revision } from "../../lib/contents/preview";
import type { UpdateLock } from "../../lib/update/lock";
import { runStep } from "../../lib/update/run";
import { steps } from "../../lib/update/steps";
import { createLog, runAfter, skipInRefresh } from "../lifecycle";
import { resolveOutput } from "../pulumi/resolve-output";
import { trackRevision } from "../pulumi/revision";
import { getRun } from "../pulumi/run";
import { logNow } from "../pulumi/sdk";
import type { ContentsFolder } from "./folder";
import { beforeChange } from "./hooks";

// The Pulumi side of "contents" (docs/operations/contents.md): KV entries and config entries that are declared as files in one or
// more folders and written to Consul during `pulumi up`. The sync itself is in lib/contents/.

type SecretInputs = Readonly<Record<string, pulumi.Input<string>>>;

export interface ContentsSyncArgs {
  readonly desired: DesiredState;
  readonly folders: readonly ContentsFolder[];
  /** KV entries whose values come from secret config instead of a file. */
  readonly secretKeys: SecretInputs;
  /** Secrets that the files refer to by name. */
  readonly contentsSecrets: SecretInputs;
  /** The ACL token of each application that has its own folder, by that folder's ID. */
  readonly tokens: SecretInputs;
  /** Undefined for a local cluster, which `npm start` syncs. */
  readonly connect: (() => Promise<ConsulClient>) | undefined;
  /** Other stacks, whose folders may be missing from `desired.elsewhere`. */
  readonly unreadStacks?: readonly string[];
  readonly lock?: UpdateLock | undefined;
  /**
   * Resolves when the rest of the cluster is updated. The sync waits for it: it fails if a key has changed both in its
   * file and in Consul, and that failure must not interrupt a server rollout.
   */
  readonly clusterUpdated: pulumi.Output<unknown>;
}

/** All inputs are secret, because an ordinary file may contain a password that Pulumi's diff would print. */
interface Inputs extends SecretValues {
  /** The declared items as JSON. */
  readonly items: string;
}

/**
 * Syncs all folders of a stack to Consul on every update. The inputs hold the last revision that was synced. They serve
 * only previews: an update plans against Consul itself.
 */
export class ContentsSync extends pulumi.ComponentResource {
  static readonly type = "consul:index:ContentsSync";

  /** Resolves when Consul has the contents. */
  readonly synced: pulumi.Output<void>;

  constructor(name: string, args: ContentsSyncArgs, opts: pulumi.ComponentResourceOptions) {
    const { desired, connect } = args;
    const inputs = {
      items: pulumi.secret(JSON.stringify(desired.items)),
      secretKeys: pulumi.secret(args.secretKeys),
      contentsSecrets: pulumi.secret(args.contentsSecrets),
    };

    let syncing: Promise<void> | undefined;
    const syncOnce = async (): Promise<void> => (syncing ??= connect && runSync(name, await connect(), args));
    const hooks =
      connect &&
      beforeChange<Inputs>(`${name}:sync`, {
        lock: args.lock,
        preview: ({ old, next }) => reportPreview(name, args, previousRevision(old, args), next),
        apply: syncOnce,
      });
    super(ContentsSync.type, name, inputs, { ...skipInRefresh(name, opts), hooks });

    // Pulumi calls no hook if the inputs are unchanged, but Consul may have changed, for example by a restore.
    const isCurrent = connect && trackRevision(`${name}-revision`, pulumi.output(inputs).apply(digestOf), this);
    const checked = runAfter(pulumi.all([isCurrent, args.clusterUpdated]), async ([isCurrent]) => {
      if (isCurrent) await syncOnce();
    });
    this.registerOutputs({ checked });
    this.synced = checked;
  }
}

async function runSync(name: string, client: ConsulClient, args: ContentsSyncArgs): Promise<void> {
  const { secretKeys, contentsSecrets, tokens } = args;
  const values = await resolveOutput(pulumi.output({ secretKeys, contentsSecrets, tokens }));

  const update = { log: createLog(), lock: args.lock };
  await runStep(update, steps.syncContents, name, client, resolveSecrets(args.desired, values), values.tokens);
}

function previousRevision(old: Partial<Inputs>, { desired, folders }: ContentsSyncArgs): Revision {
  if (old.items !== undefined) return { ...old, items: JSON.parse(old.items) as DeclaredItem[] };

  // State from an earlier release keeps the items in each folder's resource. Migrating it deletes nothing.
  const declared = new Set(desired.items.map(idOf));
  return { items: folders.flatMap(({ legacy }) => legacy).filter((item) => declared.has(idOf(item))) };
}

async function reportPreview(
  name: string,
  { desired, unreadStacks = [] }: ContentsSyncArgs,
  previous: Revision,
  next: SecretValues,
): Promise<void> {
  const secrets = {
    secretKeys: replaceUnknown(next.secretKeys),
    contentsSecrets: replaceUnknown(next.contentsSecrets),
  };
  const { changes, kept } = previewChanges(previous, desired, secrets);
  if (changes.length + kept.length === 0) return;

  const diff = formatChanges(changes, [...secretsOf(previous), ...secretsOf(secrets)]);
  const report = [`${name}: ${formatCounts(changes)}`, diff, ...formatKept(kept)].filter(Boolean).join("\n");
  // A message in the SDK's queue is lost if one of the checks below ends the preview.
  if (getRun().isMocked) void pulumi.log.info(report);
  else await logNow("INFO", report);

  const created = changes.filter(({ before }) => before === undefined);
  const warnings = listNewFileWarnings(desired, created);
  for (const text of formatFileWarnings(warnings)) void pulumi.log.warn(`${name}: ${text}`);

  checkKeyNames(created);
  checkDefects(resolveSecrets(desired, secrets), changes);

  const deletions = changes.filter(({ after }) => after === undefined);
  checkDeletions(desired, previous.items, deletions);
  if (deletions.length > 0 && unreadStacks.length > 0) {
    void pulumi.log.warn(
      `${name}: cannot see the folders that Pulumi ESC declares for ${unreadStacks.join(" or ")}. ` +
        "If a deleted item has moved there, deploy that stack first",
    );
  }
}

/** In a preview, the output of a resource that does not exist yet has no value. The substitute needs no quotes in YAML. */
function replaceUnknown(secrets: Readonly<Record<string, unknown>> = {}): Record<string, string> {
  return Object.fromEntries(
    Object.entries(secrets).map(([name, value]) => [name, typeof value === "string" ? value : "(unknown)"]),
  );
}
