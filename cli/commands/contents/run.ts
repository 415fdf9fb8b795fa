// Runs `pull`, `diff` or `push`: on a stack and its folders, or on a folder and the Consul that CONSUL_HTTP_ADDR names.

import { existsSync } from "fs";
import { configuredFolders, DesiredState } from "../../../lib/contents/desired";
import { formatSection } from "../../../lib/contents/format";
import { getNameOfStack } from "../../../lib/util/stack-reference";
import { findStacksWithFolder } from "../../../settings/loading/related-stacks";
import { DeploymentOptions, openDeployment } from "../../deployment/deployment";
import { throwAsUsageError, UsageError } from "../../framework/command";
import { resolveAndPrintStack } from "../../framework/options";
import { formatOutput, showProgress } from "../../framework/output";
import { interruptedExitCode, waitForInterrupt } from "../../framework/signals";
import { resolveEndpoint } from "../../http-api/connection";
import { describeEndpoint, withConnectionPool } from "../../http-api/http-client";
import { runOperation } from "../../operation/runner";
import { projectDir } from "../../project/paths";
import { loadWithoutStack } from "./check";
import { Context, loadFolders, FolderResult, mergeResults } from "./context";
import { diff, diffDirectly } from "./diff";
import { createDirectSend } from "./direct-client";
import { isFolderOperand, isStackOperand, parseTarget, pathHint } from "./operands";
import { pull } from "./pull";
import { interrupted, planDirectPush, planPush, PushOptions } from "./push-plan";
import { select } from "./selection";

export type Action = "pull" | "diff" | "push";

export interface ActionOptions extends DeploymentOptions, PushOptions {
  readonly stack?: string;
  readonly names?: boolean;
  readonly overwrite?: boolean;
  readonly without?: readonly string[];
}

type Write = (text: string) => void;

const requestTimeoutSeconds = 30;

/** @returns the exit code */
export async function runAction(
  action: Action,
  operands: readonly string[],
  options: ActionOptions,
  write: Write,
): Promise<number> {
  const exitCode = await dispatch(action, operands, options, write).catch(throwAsUsageError);

  if (exitCode === interruptedExitCode) showProgress(`${action} was interrupted. It is safe to run it again`);
  return exitCode;
}

/** With `--stack`, no operand is a stack. */
async function dispatch(
  action: Action,
  operands: readonly string[],
  options: ActionOptions,
  write: Write,
): Promise<number> {
  const [first, ...rest] = operands;
  if (options.stack === undefined && first !== undefined && isStackOperand(first)) {
    return runOnStack(action, await resolveAndPrintStack(first, undefined), rest, options, write);
  }

  const selectsStack =
    (options.stack ?? options.component ?? options.context ?? options.dir ?? options.config) !== undefined;
  if (selectsStack || first === undefined || !isFolderOperand(first)) {
    return runOnStack(action, await resolveAndPrintStack(undefined, options.stack), operands, options, write);
  }

  const { folder = first } = parseTarget([first]);
  const owners = findStacksWithFolder(projectDir, folder);
  if (owners.length === 0 && action !== "pull") return runDirectly(action, operands, options, write);

  // A stack's folder goes only to that stack, and not if the variable may be meant instead.
  const stack = process.env.CONSUL_HTTP_ADDR ? "" : await resolveAndPrintStack(undefined, undefined);
  if (owners.includes(getNameOfStack(stack))) return runOnStack(action, stack, operands, options, write);
  throw new UsageError(`${action} of ${folder} needs a stack. Pass --stack ${owners.join(" or ") || "NAME"}`);
}

async function runOnStack(
  action: Action,
  stack: string,
  operands: readonly string[],
  options: ActionOptions,
  write: Write,
): Promise<number> {
  const deployment = await Promise.race([waitForInterrupt(), openDeployment(stack, options)]).catch(
    (cause: unknown) => {
      if (!existsSync(`${stack}/kv`)) throw cause;
      throw new Error(`${(cause as Error).message}\n${stack} was read as a stack. For the folder, write ./${stack}`, {
        cause,
      });
    },
  );
  if (typeof deployment === "string") return interruptedExitCode;

  const configured = configuredFolders(deployment.settings, projectDir).map(({ directory }) => directory);
  const { folder, paths } = parseTarget(operands, configured);
  if (action === "push" && paths.length === 0) throw new UsageError(`push needs a PATH. ${pathHint}`);

  const desired = loadFolders(deployment, folder, action === "pull");
  const context = { ...openSelection(desired, paths, options), client: deployment.consul };
  if (action === "pull") return printResults(pull(context, options.overwrite === true), options, write);
  if (action === "diff") return printResults(diff(context, options.names === true), options, write);

  const plan = () => planPush(deployment, context, options);
  return runOperation({ name: "contents push", clusters: [deployment], plan, interrupted }, options, write);
}

async function runDirectly(
  action: Action,
  operands: readonly string[],
  options: ActionOptions,
  write: Write,
): Promise<number> {
  const { folder = ".", paths } = parseTarget(operands);
  if (!process.env.CONSUL_HTTP_ADDR) {
    throw new UsageError("set CONSUL_HTTP_ADDR and CONSUL_HTTP_TOKEN, or pass --stack");
  }
  if (options.prune && (paths.length === 0 || paths.some((path) => /^kv\/?$/.test(path)))) {
    throw new UsageError("without a stack, --prune needs a prefix as its PATH, such as kv/config/orders");
  }

  const endpoint = resolveEndpoint(undefined, { timeout: requestTimeoutSeconds }, process.env, showProgress);
  const selected = openSelection(loadWithoutStack(folder, describeEndpoint(endpoint)), paths, options);

  return withConnectionPool(endpoint, (pooled) => {
    const context = { ...selected, send: createDirectSend(pooled) };
    if (action === "diff") return printResults(diffDirectly(context, options.names === true), options, write);

    const plan = () => planDirectPush(context, options);
    return runOperation({ name: "contents push", clusters: [], plan, interrupted }, options, write);
  });
}

function openSelection(
  desired: DesiredState,
  paths: readonly string[],
  options: ActionOptions,
): Omit<Context, "client"> {
  for (const line of formatSection("Check these files:", desired.warnings)) showProgress(line);

  showProgress(`reading the contents of ${desired.stack}`);
  return { desired, selection: select(desired, paths, options.without ?? []) };
}

/** For `pull` and `diff`, which change nothing in Consul. @returns the exit code */
async function printResults(running: Promise<FolderResult[]>, options: ActionOptions, write: Write): Promise<number> {
  const results = await Promise.race([waitForInterrupt(), running]);
  showProgress("", true);
  if (typeof results === "string") return interruptedExitCode;

  const { exitCode, lines, json } = mergeResults(results);
  write(formatOutput(options.json ? [JSON.stringify(json, null, 2)] : lines));
  return exitCode;
}
