import { readServersStack } from "../../deployment/servers-stack";
import { readStack, StackOptions } from "../../deployment/stack";
import { throwAsUsageError, UsageError } from "../../framework/command";
import { resolveStack } from "../../framework/options";
import { acceptLoss } from "./accept-loss";
import type { Action } from "./actions";
import { list } from "./list";
import { restore, RestoreOptions } from "./restore";
import { restoreKeys } from "./restore-keys";
import { save } from "./save";
import { fetchSnapshot, isFileOperand, openSnapshotFile } from "./select";
import { openSession, Report, Session, SessionOptions } from "./session";
import { verify } from "./verify";
import { Workspace } from "./workspace";

export interface ActionOptions extends StackOptions, SessionOptions, RestoreOptions {
  readonly stack?: string | undefined;
  readonly kvPrefix?: string | undefined;
}

export async function runAction(
  action: Action,
  operand: string | undefined,
  options: ActionOptions,
  workspace: Workspace,
): Promise<Report> {
  checkArguments(action, operand, options);

  // A file can be verified without a stack, also when the Pulumi state is lost.
  const target = operand ?? "latest";
  if (action === "verify" && options.stack === undefined && isFileOperand(target)) {
    return verify(await openSnapshotFile(target), workspace);
  }

  const session = await connect(options, workspace).catch(throwAsUsageError);
  switch (action) {
    case "save":
      return save(session, operand);
    case "list":
      return list(session);
    case "restore":
      if (options.kvPrefix === undefined) return restore(session, target, options);
      return restoreKeys(session, target, options.kvPrefix, options);
    case "verify":
      return verify(await fetchSnapshot(session, target), workspace, session.stack.settings);
    case "accept-loss":
      return acceptLoss(session, options);
  }
}

async function connect(options: ActionOptions, workspace: Workspace): Promise<Session> {
  const stack = await readStack(await resolveStack(undefined, options.stack), options);
  return openSession(await readServersStack(stack), options, workspace);
}

function checkArguments(action: Action, operand: string | undefined, options: ActionOptions): void {
  const { kvPrefix, restoreDeletedAcls, dryRun, ossEndpoint } = options;

  if (action === "restore" && operand === undefined) throw new UsageError("restore needs an ID, a file, or `latest`");
  if ((action === "list" || action === "accept-loss") && operand !== undefined) {
    throw new UsageError(`${action} takes no argument. To select a stack, pass --stack ${operand}`);
  }
  if (action !== "restore" && (kvPrefix !== undefined || restoreDeletedAcls)) {
    throw new UsageError("--kv-prefix and --restore-deleted-acls apply only to restore");
  }
  if (kvPrefix !== undefined && restoreDeletedAcls) {
    throw new UsageError("--kv-prefix restores only keys, so it cannot be combined with --restore-deleted-acls");
  }
  if (dryRun && action === "save") throw new UsageError("--dry-run applies only to restore and accept-loss");
  if (ossEndpoint !== undefined && !(/^https?:\/\//.test(ossEndpoint) && URL.canParse(ossEndpoint))) {
    throw new UsageError("--oss-endpoint must be a URL, such as https://oss-cn-hangzhou-internal.aliyuncs.com");
  }
}
