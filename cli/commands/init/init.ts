import { parse } from "yaml";
import { createCloudApi } from "../../../lib/alicloud/api";
import { AccessDeniedError } from "../../../lib/alicloud/errors";
import { escapeControlCharacters } from "../../../lib/util/escape";
import { formatDocsPath } from "../../../lib/util/hints";
import { getNameOfStack } from "../../../lib/util/stack-reference";
import { loadCloudConfig, parseSettings } from "../../../settings";
import { ecsServers } from "../../../settings/blocks/ecs-servers";
import { Streams, UsageError } from "../../framework/command";
import { showProgress } from "../../framework/output";
import { projectDir } from "../../project/paths";
import { readProject, readSecretsProvider } from "../../project/stack-file";
import { renderAgentStackFile } from "./agent-config";
import { AgentStackReport, buildAgentStackReport, discoverAgentStack, formatAgentStackReport } from "./agent-stack";
import {
  assertFilesAbsent,
  CreateArgs,
  createStacks,
  guessQualifiedName,
  readQualifiedName,
  renderStackFiles,
} from "./create";
import { discover } from "./discover";
import { readJoinedStack } from "./joined-stack";
import { InitOptions, Plan, Warn } from "./model";
import { chooseDatacenter, listNewStacks, NewStack } from "./names";
import { inspectBackend } from "./pipelines/backend";
import { assertPipelinesAbsent, planPipelines, warnAboutInstallation, warnAboutUnlistedStack } from "./pipelines/plan";
import { planProjectSetup } from "./project";
import { ask, hasTerminal, InterruptedError } from "./prompt";
import { connectToPulumi } from "./pulumi";
import { renderStackFile, warnAboutInjection } from "./render";
import { buildReport, formatFiles, formatReport, InitReport, listNextCommands, showWarnings } from "./report";

/** @returns the exit code */
export async function runInit(stack: string, options: InitOptions, write: Streams["write"]): Promise<number> {
  let report: InitReport | AgentStackReport;
  try {
    report = await (options.join === undefined ? init(stack, options) : initAgentStack(stack, options.join, options));
  } catch (error) {
    if (error instanceof InterruptedError) return 130;
    throw explainError(error as Error);
  } finally {
    showProgress("", true);
  }

  if (options.json) {
    write(`${JSON.stringify(report, null, 2)}\n`);
    return 0;
  }

  showWarnings(report.warnings);
  write(formatResult(report, options));
  return 0;
}

function formatResult(report: InitReport | AgentStackReport, { dryRun }: InitOptions): string {
  if ("serversStack" in report) return dryRun ? formatFiles(report.stacks) : formatAgentStackReport(report);
  return dryRun ? formatFiles([...report.stacks, ...(report.pipelines?.files ?? [])]) : formatReport(report);
}

async function init(stack: string, options: InitOptions): Promise<InitReport> {
  const { twoStacks = false, dryRun = false, filesOnly = false, secretsProvider } = options;
  const interactive = hasTerminal() && !options.json;

  // Local checks come before the first question and the first API call.
  const stacks = listNewStacks(stack, twoStacks);
  const datacenter = chooseDatacenter(stack, options.datacenter);
  validateOptions(options, interactive);
  const { project, pulumi } = await prepareProject(stacks, options, interactive);

  const region = options.region ?? (await ask("Region of the ACK cluster", parseRegion));
  const api = createCloudApi(loadCloudConfig({ ...readProject().config, "alicloud:region": region }));
  const warnings: string[] = [];
  const warn: Warn = (message) => void warnings.push(message);

  const plan = await discover({ api, stack, datacenter, options, interactive, warn });
  validatePlan(plan);
  warnAboutPrivateEndpoint(plan, warn);
  warnAboutInjection(plan.network, warn);

  const newStacks = stacks.map((newStack) => ({ ...newStack, environment: plan.environment }));
  const { pipelines: forge, offlinePreview } = options;
  const backend = forge ? await inspectBackend(projectDir, { runsPulumi: !filesOnly }) : {};
  const pipelines = forge && planPipelines({ forge, backend, offlinePreview }, projectDir, newStacks, warn);
  if (pipelines && !dryRun) assertPipelinesAbsent(pipelines, projectDir);

  const render = (role: NewStack["role"], serversStack: string): string => renderStackFile(plan, role, serversStack);
  const args = { render, stacks, project, pipelines, pulumi, secretsProvider };
  const files = dryRun ? renderStackFiles(args) : await createStacks(args);

  if (pipelines) warnAboutInstallation(projectDir, warn);
  else warnAboutUnlistedStack(projectDir, warn);

  const next = listNextCommands(plan, stacks, options, project.install);
  return { ...buildReport(plan, files, warnings, next), pipelines };
}

async function initAgentStack(ref: string, joinedRef: string, given: InitOptions): Promise<AgentStackReport> {
  const interactive = hasTerminal() && !given.json;
  const stack: NewStack = { ...listNewStacks(ref, false)[0], role: "agents" };
  const joined = readJoinedStack(joinedRef);
  const options = {
    ...given,
    secretsProvider: given.secretsProvider ?? readSecretsProvider(getNameOfStack(joinedRef)),
  };

  const region = parseRegion(joined.config["alicloud:region"] ?? options.region ?? "");
  if ((options.region ?? region) !== region) {
    throw new UsageError(`${joinedRef} is in ${region}, and its agents must be too. Pass --region ${region}`);
  }

  if (interactive) showProgress(`If ${joinedRef} has a passphrase, the new stack needs the same one.`);
  const { project, pulumi } = await prepareProject([stack], options, interactive);
  const serversStack =
    joined.serversStack ??
    (pulumi ? await readQualifiedName(pulumi, joinedRef, project.name) : guessQualifiedName(joinedRef, project.name));

  const api = createCloudApi(loadCloudConfig({ ...joined.config, "alicloud:region": region }));
  const warnings: string[] = [];
  const warn: Warn = (message) => void warnings.push(message);
  const plan = await discoverAgentStack(api, joined, options, interactive, warn);
  warnAboutPrivateEndpoint({ ...plan, context: options.context }, warn);
  if (!("consul:agents" in joined.config)) warnAboutInjection(plan.network, warn);

  const render = (): string => renderAgentStackFile(plan.config, joined, serversStack);
  const args = {
    render,
    stacks: [stack] as const,
    project,
    pipelines: undefined,
    pulumi,
    secretsProvider: options.secretsProvider,
  };
  const files = options.dryRun ? renderStackFiles(args) : await createStacks(args);
  warnAboutUnlistedStack(projectDir, warn);

  return buildAgentStackReport(plan, { stack, files, serversStack, install: project.install }, options, warnings);
}

async function prepareProject(
  stacks: readonly NewStack[],
  { dryRun, filesOnly, secretsProvider }: InitOptions,
  interactive: boolean,
): Promise<Pick<CreateArgs, "project" | "pulumi">> {
  if (dryRun) return { project: { name: readProject().name, files: {}, install: undefined }, pulumi: undefined };

  const project = planProjectSetup();
  assertFilesAbsent(stacks, project);
  return { project, pulumi: filesOnly ? undefined : await connectToPulumi(secretsProvider, interactive) };
}

function validateOptions({ region, cluster, instanceType, zones }: InitOptions, interactive: boolean): void {
  if (region !== undefined) parseRegion(region);
  else if (!interactive) {
    const missing = cluster === undefined ? "--region and --cluster are" : "--region is";
    throw new UsageError(`${missing} required without a terminal, and with --json`);
  }

  const issue = ecsServers.shape.instanceType.safeParse(instanceType).error?.issues[0];
  if (issue) throw new UsageError(`--instance-type ${JSON.stringify(instanceType)}: ${issue.message}`);
  if (zones?.length === 0) throw new UsageError("--zones is empty");
}

/** The region becomes part of the API's host name. */
function parseRegion(text: string): string {
  if (/^[a-z]{2,3}(-[a-z]+)+(-\d+)?$/.test(text) && !/-[a-z]$/.test(text)) return text;
  throw new UsageError(`${JSON.stringify(text)} is not a region ID such as cn-hangzhou or ap-southeast-5`);
}

/** The values come from an API, so they get the same validation as a stack file that a user wrote. */
function validatePlan(plan: Plan): void {
  const file = parse(renderStackFile(plan, "all")) as { config: Record<string, unknown> };
  const settings = Object.entries(file.config).filter(([key]) => key.startsWith("consul:"));

  const input = Object.fromEntries(settings.map(([key, value]) => [key.slice("consul:".length), value]));
  parseSettings(input, undefined, plan.region);
}

function warnAboutPrivateEndpoint({ network, context }: Pick<Plan, "network" | "context">, warn: Warn): void {
  if (network.hasPublicEndpoint || context !== undefined) return;

  warn(
    "the cluster's API server has only a private endpoint. Run the next commands, and any pipeline, from a network " +
      `that reaches ${network.vpcId}`,
  );
}

/** Messages quote API responses, which must not be able to control the terminal. */
function explainError(error: Error): Error {
  const hint = error instanceof AccessDeniedError ? `. Attach the policy in ${formatDocsPath("ram-policy.json")}` : "";
  const ErrorClass = error instanceof UsageError ? UsageError : Error;
  return new ErrorClass(escapeControlCharacters(error.message) + hint, { cause: error });
}
