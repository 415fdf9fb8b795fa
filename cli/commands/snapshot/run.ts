import { loadCloudConfig } from "../../../settings";
import { Deployment, openDeployment, openServersDeployment } from "../../deployment/deployment";
import { throwAsUsageError, UsageError } from "../../framework/command";
import { resolveAndPrintStack } from "../../framework/options";
import { formatOutput, showProgress } from "../../framework/output";
import { interruptedExitCode, waitForInterrupt } from "../../framework/signals";
import type { Operation, RunOptions } from "../../operation/runner";
import { createSnapshotContext, SnapshotContext } from "../../snapshots/context";
import { listSnapshots } from "../../snapshots/inventory";
import { fetchSnapshot, isFileOperand, openSnapshotFile, Snapshot } from "../../snapshots/select";
import { Workspace } from "../../snapshots/workspace";
import { list, reportInventory } from "./list";
import type { RestoreOptions } from "./restore";
import type { RestoreKeysOptions } from "./restore-keys";
import { SnapshotResult } from "./result";
import { checkEndpoint, fetchFromSource, isFileSource, listSource, openSource, Source, SourceOptions } from "./source";
import { rejectStackOperand } from "./stack-operand";
import type { BackupsOptions } from "./verify-backups";

export interface ActionOptions extends BackupsOptions, RunOptions, RestoreOptions, RestoreKeysOptions, SourceOptions {
  readonly from?: string | undefined;
  readonly stack?: string | undefined;
  readonly output?: string | undefined;
  readonly backups?: boolean | undefined;
  readonly stale?: boolean | undefined;
  readonly kvPrefix?: readonly string[] | undefined;
  /** The key of `get`, or the later snapshot of `diff`. */
  readonly secondOperand?: string | undefined;
  readonly history?: string | undefined;
  readonly since?: Date | undefined;
  readonly keys?: boolean | undefined;
}

/** An action that changes the cluster returns its operation. */
type Action = (
  operand: string | undefined,
  options: ActionOptions,
  workspace: Workspace,
) => Promise<SnapshotResult | Operation>;

// Each action imports its own code, which is a hundred modules for all of them.
const actions = {
  save: async (file, options, workspace) => {
    const { save } = await import("./save");
    if (!options.stale) return save(await connect(options, workspace), file);

    if (file === undefined) throw new UsageError("--stale applies only to save FILE");
    const { saveStale } = await import("./save-stale");
    return saveStale(await connect(options, workspace), file);
  },

  list: async (_, options, workspace) => {
    if (options.from === undefined) return list(await connect(options, workspace));

    const { source } = await openSourceWithoutServers(options.from, options);
    return reportInventory(await listSource(source));
  },

  get: async (operand, options, workspace) => {
    const { history, since, secondOperand: key } = options;
    if (history !== undefined) return readHistory(history, operand, options, workspace);

    if (since !== undefined) throw new UsageError("--since applies only with --history");
    if (operand === undefined || key === undefined) throw new UsageError("get needs SNAPSHOT KEY, or --history KEY");
    const { snapshot } = await openSnapshot(operand, options, workspace);
    const { get } = await import("./get");
    return get(snapshot, key, options);
  },

  diff: async (operand, options, workspace) => {
    const { stack, since, secondOperand: to } = options;
    if ((operand === undefined) === (since === undefined)) {
      throw new UsageError("diff needs either SNAPSHOT or --since");
    }

    const { diffFiles, diffSnapshots, diffWithCluster } = await import("./diff");
    const from = operand ?? "latest";
    if (to === undefined) return diffWithCluster(await connect(options, workspace), from, since);

    if (stack === undefined && [from, to].every(isFileOperand)) return diffFiles(workspace, from, to);
    return diffSnapshots(await connect(options, workspace), from, to);
  },

  download: async (operand = "latest", options, workspace) => {
    if (!options.output) throw new UsageError("download needs --output FILE");
    const { download } = await import("./download");
    return download(await connect(options, workspace), operand, options.output);
  },

  restore: async (operand, options, workspace) => {
    checkRestoreArguments(operand, options);
    const { from, kvPrefix } = options;

    // With --from, only the stack that receives the data is read. The source's stack and region may be gone.
    const context = await connect(options, workspace, from === undefined ? undefined : operand);
    const target = from === undefined ? (operand ?? "") : await openSource(from, context.cloud, options);

    const [{ restore }, { restoreKeys }] = await Promise.all([import("./restore"), import("./restore-keys")]);
    return kvPrefix === undefined ? restore(context, target, options) : restoreKeys(context, target, kvPrefix, options);
  },

  verify: async (operand = "latest", options, workspace) => {
    checkVerifyArguments(operand, options);
    const { backups, stack } = options;
    if (backups) {
      const { verifyBackups } = await import("./verify-backups");
      return verifyBackups(await resolveAndPrintStack(undefined, stack), options, workspace).catch(throwAsUsageError);
    }

    const { snapshot, deployment } = await openSnapshot(operand, options, workspace);
    const { verify } = await import("./verify");
    return verify(snapshot, workspace, deployment?.settings);
  },

  "accept-loss": async (_, options, workspace) => {
    const { acceptLoss } = await import("./accept-loss");
    return acceptLoss(await connect(options, workspace));
  },
} satisfies Record<string, Action>;

export type ActionName = keyof typeof actions;

/** Of the actions whose operand is a snapshot. */
const usages: Readonly<Partial<Record<ActionName, string>>> = {
  save: "save",
  get: "get SNAPSHOT KEY",
  diff: "diff SNAPSHOT",
  download: "download --output FILE",
  restore: "restore SNAPSHOT",
  verify: "verify",
};

/** Runs an action and prints its result. Its temporary files are removed, also after Ctrl-C. @returns the exit code */
export async function runAction(
  name: ActionName,
  operand: string | undefined,
  options: ActionOptions,
  write: (text: string) => void,
): Promise<number> {
  checkLocationOptions(options);
  await checkOperand(name, operand, options);

  const workspace = new Workspace();
  const finished = new AbortController();
  try {
    const result = await Promise.race([waitForInterrupt(finished.signal), actions[name](operand, options, workspace)]);
    showProgress("", true);
    if (typeof result === "string") {
      showProgress(`${name} was interrupted. Run the same command again to resume`);
      return interruptedExitCode;
    }
    if ("plan" in result) {
      const { runOperation } = await import("../../operation/runner");
      return await runOperation(result, options, write);
    }

    write(formatResult(result, options));
    return result.exitCode;
  } finally {
    await workspace.close();
    finished.abort();
  }
}

function formatResult({ lines, json, raw }: SnapshotResult, options: ActionOptions): string {
  if (options.json) return formatOutput([JSON.stringify(json, null, 2)]);
  return raw === undefined || process.stdout.isTTY ? formatOutput(lines) : raw;
}

async function readHistory(
  key: string,
  operand: string | undefined,
  options: ActionOptions,
  workspace: Workspace,
): Promise<SnapshotResult> {
  const { getHistory } = await import("./history");
  const { from, since } = options;
  if (operand !== undefined) throw new UsageError("--history takes no snapshot. To select a stack, pass --stack");

  if (from !== undefined) {
    const { source, deployment } = await openSourceWithoutServers(from, options);
    if ("file" in source || source.id !== undefined) {
      throw new UsageError("--history needs --from oss://BUCKET/PREFIX/");
    }
    return getHistory(await listSource(source), key, workspace, { since, settings: deployment?.settings });
  }

  const context = await connect(options, workspace);
  showProgress("listing the snapshots");
  const { consul, settings, store } = context;
  return getHistory(await listSnapshots(context), key, workspace, { since, budget: store.budget, consul, settings });
}

/** Fetches a snapshot for an action that only reads it. */
async function openSnapshot(
  operand: string,
  options: ActionOptions,
  workspace: Workspace,
): Promise<{ snapshot: Snapshot; deployment?: Deployment | undefined }> {
  if (options.from !== undefined) {
    const { source, deployment } = await openSourceWithoutServers(options.from, options);
    return { snapshot: await fetchFromSource(source, workspace, { operand }), deployment };
  }

  // A file can be read without a stack, also when the Pulumi state is lost.
  if (options.stack === undefined && isFileOperand(operand)) return { snapshot: await openSnapshotFile(operand) };

  const context = await connect(options, workspace);
  return { snapshot: await fetchSnapshot(context, operand), deployment: context };
}

/** A stack supplies only the credentials, the region and the Consul version. */
async function openSourceWithoutServers(
  from: string,
  options: ActionOptions,
): Promise<{ source: Source; deployment: Deployment | undefined }> {
  const needsStack = options.stack !== undefined || !(isFileSource(from) || options.fromRegion !== undefined);
  const deployment = needsStack ? await openServers(options).catch(throwAsUsageError) : undefined;

  return { source: await openSource(from, deployment?.cloud ?? loadCloudConfig({}), options), deployment };
}

async function openServers(options: ActionOptions, stack?: string): Promise<Deployment> {
  return openServersDeployment(await openDeployment(await resolveAndPrintStack(stack, options.stack), options));
}

function connect(options: ActionOptions, workspace: Workspace, stack?: string): Promise<SnapshotContext> {
  return openServers(options, stack)
    .then((deployment) => createSnapshotContext(deployment, workspace))
    .catch(throwAsUsageError);
}

/** With --stack, the operand cannot be meant as a stack. With --from, that of `restore` is one. */
async function checkOperand(name: ActionName, operand: string | undefined, options: ActionOptions): Promise<void> {
  const usage = usages[name];
  if (usage === undefined || operand === undefined) return;
  if (options.stack ?? options.from ?? options.backups ?? options.history) return;

  await rejectStackOperand(operand, usage);
}

function checkRestoreArguments(operand: string | undefined, options: ActionOptions): void {
  const { from, stack, kvPrefix, restoreDeletedAcls, fullState, withUserTokens, ignoreDatacenter } = options;

  if ((operand ?? from) === undefined) throw new UsageError("restore needs an ID, a file, or `latest`");
  // The selected stack may well be the source.
  if (from !== undefined && (operand === "latest" || (operand ?? stack) === undefined)) {
    throw new UsageError("name the stack to restore into: snapshot restore STACK --from SOURCE");
  }
  if (options.onlyMissing && kvPrefix === undefined) {
    throw new UsageError("--only-missing restores only keys, so it needs --kv-prefix PREFIX");
  }
  if (kvPrefix !== undefined && (restoreDeletedAcls || fullState)) {
    throw new UsageError(
      "--kv-prefix restores only keys, so it cannot be combined with --restore-deleted-acls or --full-state",
    );
  }
  if ((withUserTokens || ignoreDatacenter) && (from === undefined || kvPrefix !== undefined)) {
    throw new UsageError(
      "--with-user-tokens and --ignore-datacenter apply only to restore --from, without --kv-prefix",
    );
  }
}

function checkVerifyArguments(operand: string, { backups, from, replicaEndpoint }: ActionOptions): void {
  if (backups && (operand !== "latest" || from !== undefined)) {
    throw new UsageError("--backups takes no snapshot and no --from. To select a stack, pass --stack");
  }
  if (!backups && replicaEndpoint !== undefined) throw new UsageError("--replica-endpoint applies only with --backups");
}

function checkLocationOptions({ from, fromRegion, fromEndpoint, ossEndpoint, backups }: ActionOptions): void {
  if (from === undefined && (fromRegion ?? fromEndpoint) !== undefined) {
    throw new UsageError("--from-region and --from-endpoint apply only with --from");
  }
  if (fromRegion !== undefined && !/^[a-z]+(-[a-z0-9]+)+$/.test(fromRegion)) {
    throw new UsageError("--from-region must be a region ID, such as cn-shanghai");
  }

  checkEndpoint("--from-endpoint", fromEndpoint);
  // --backups reports an invalid endpoint as the failure of that bucket, and still verifies the other.
  if (!backups) checkEndpoint("--oss-endpoint", ossEndpoint);
}
