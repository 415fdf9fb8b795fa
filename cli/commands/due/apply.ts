import { isDeepStrictEqual } from "util";
import { formatUpCommand, packaged } from "../../../lib/util/hints";
import type { Change } from "../../../policy/change";
import type { Effect } from "../../../policy/effects";
import { formatReport } from "../../../policy/report";
import { showProgress } from "../../framework/output";
import { Job, runJob, runTool, ToolResult } from "../../pipeline/job";
import { listPulumiOptions, LivePreview, runLivePreview } from "../../pipeline/pulumi";
import { withDeployedCommit } from "./deployed-commit";
import { findChangedSettings } from "../../pipeline/deployed-settings";
import { readUpdates, scheduledUpdateMessage } from "../../pipeline/history";
import { DueReport } from "./report";

/** Matches the URNs of the server certificates. Their provider replaces one when it is due. */
const serverCertificates = "**tls:index/locallySignedCert:LocallySignedCert::**";

/** The effect on an instance if its certificate is the only file that changes. */
const certificateReload = "Consul will reload (server.pem)";

const maxListedResources = 10;

const contentsCommand = packaged
  ? (["npx", "--no", "consul-alicloud", "contents"] as const)
  : (["npm", "run", "--silent", "contents", "--"] as const);

/**
 * Scheduled maintenance. It repeats the last update, from its commit, and stops if that would change anything but the
 * certificates that are due. The one exception is in patches.ts.
 * @returns the exit code, which is 1 if a person has to act
 */
export async function applyDue(report: DueReport, directory: string): Promise<number> {
  const { stack, window, commit, due } = report.json;
  if (!window?.open) {
    showProgress(`the maintenance window of ${stack} is closed: skipping`);
    return 0;
  }

  if (report.isBlocked) {
    showProgress(`${stack}: the last update cannot be repeated, so nothing was changed. See the report above`);
    return 1;
  }

  return runJob(directory, async (job) => {
    const problems = await withDeployedCommit(job, commit, (deployed) => maintain(deployed, report)).catch(
      (error: unknown) => [`${stack}: ${(error as Error).message}`],
    );
    job.signal.throwIfAborted();

    if (due.some(({ by }) => by === "person")) problems.push(`${stack}: a manual task is due. See the report above`);
    for (const problem of problems) showProgress(problem);
    return problems.length > 0 ? 1 : 0;
  });
}

/** @returns the drift that was found */
async function maintain(job: Job, report: DueReport): Promise<string[]> {
  const { stack, run } = report.json;
  const deployedOptions = listOptions(job, stack, report.deployedConfig);

  // This comes first, because Pulumi writes the overrides to the stack file.
  await checkSettings(job, report);

  const resourceDrift = run ? [] : await findResourceDrift(job, stack, deployedOptions);
  const contentsDrift = await findContentsDrift(job, stack);
  if (!run) return [...resourceDrift, ...contentsDrift];

  // Every update syncs the folders. It keeps a hotfix, but would overwrite any other difference, or stop at it.
  if (contentsDrift.length > 0 && !(await hasOnlyHotfixes(job, stack))) {
    return [...contentsDrift, `${stack}: the update that is due was not run`];
  }

  await checkResources(job, report, deployedOptions);
  await update(job, report);
  return contentsDrift;
}

function listOptions(job: Job, stack: string, config: readonly string[]): string[] {
  return [...listPulumiOptions(job, stack), ...config.flatMap((setting) => ["--config", setting])];
}

/** @throws if the deployed commit has other settings than its update had */
async function checkSettings(job: Job, { json: { stack }, project }: DueReport): Promise<void> {
  const keys = await findChangedSettings(stack, project, { cwd: job.directory, signal: job.signal });
  if (keys.length === 0) return;

  throw new Error(
    `the deployed settings differ from their commit: ${keys.join(", ")}. They were deployed without being committed, ` +
      `or an ESC environment has changed. ${describeResume(stack)}`,
  );
}

/**
 * Finds what the history does not record: uncommitted code, packages or contents, an update that was killed or had
 * targets, and new outputs of the servers' stack.
 * @throws if the deployed commit would change a resource even without a renewal or a patch
 */
async function checkResources(job: Job, report: DueReport, options: readonly string[]): Promise<void> {
  const { stack } = report.json;
  const { changes, effects } = await preview(job, stack, [...options, "--exclude", serverCertificates]);

  const isExpected = (change: Change) => isBookkeeping(change) || (report.isRetry && finishesRenewal(change, effects));
  const names = changes.filter((change) => !isExpected(change)).map(({ name }) => name);
  if (names.length === 0) return;

  const listed = names.length > maxListedResources ? [...names.slice(0, maxListedResources), "…"] : names;
  throw new Error(
    `the deployed resources differ from their commit: ${listed.join(", ")}. An update had uncommitted changes or did ` +
      `not finish, or something that the stack reads has changed. ${describeResume(stack)}`,
  );
}

/**
 * A Stash exists only in the Pulumi state, and a provider's credentials differ between users. A provider for another
 * cluster is a replacement.
 */
function isBookkeeping({ op, type }: Change): boolean {
  return op === "update" && (type === "pulumi:index:Stash" || type.startsWith("pulumi:providers:"));
}

/** A renewal that failed halfway has issued certificates that some servers do not have yet. */
function finishesRenewal({ op, type, name, urn }: Change, effects: readonly Effect[]): boolean {
  if (type === "tls:index/locallySignedCert:LocallySignedCert") return true;
  if (op !== "update") return false;
  if (type === "kubernetes:core/v1:Secret") return urn.includes("consul:index:KubernetesServers$");

  const reloading = effects.filter(({ effect }) => effect === certificateReload);
  const servers = reloading.flatMap(({ subject }) => subject.split(", "));
  return type === "alicloud:ecs/instance:Instance" && servers.some((server) => name.endsWith(`-${server}`));
}

function describeResume(stack: string): string {
  return `Nothing was changed. Merge what should stay, and run \`${formatUpCommand(stack)}\` or the deploy job`;
}

async function preview(job: Job, stack: string, options: readonly string[]): Promise<LivePreview> {
  const result = await runLivePreview(job, stack, options);
  if (!result.succeeded) throw new Error("the preview failed. See the errors above");
  return result;
}

async function update(job: Job, { json: { stack, config }, lastUpdate }: DueReport): Promise<void> {
  const options = listOptions(job, stack, config);
  const { changes, effects, contentsDiff } = await preview(job, stack, options);

  showProgress(formatReport({ stack, changes, effects, contentsDiff }));
  if (changes.some(({ destroys }) => destroys !== undefined)) {
    throw new Error("an unattended update never destroys a server, disk, key or backup. Deploy this branch instead");
  }

  const [newestUpdate] = await readUpdates(stack);
  if (!isDeepStrictEqual(newestUpdate, lastUpdate)) {
    throw new Error("the stack was updated meanwhile, and this update could revert that. Run this again");
  }

  const { status } = await runTool(job, ["pulumi", "up", "--yes", "--message", scheduledUpdateMessage, ...options]);
  if (status !== 0) throw new Error("`pulumi up` failed. See the errors above");
}

async function findResourceDrift(job: Job, stack: string, options: readonly string[]): Promise<string[]> {
  const command = ["pulumi", "preview", ...options, "--refresh", "--diff", "--expect-no-changes"] as const;
  const { status, stderr } = await runTool(job, command);
  if (status === 0) return [];

  return stderr.includes("no changes were expected")
    ? [`${stack} has drifted: resources were changed outside Pulumi, or deployed but not committed. See the diff above`]
    : [`${stack}: cannot check for drift, because the preview failed. See the errors above`];
}

/** Asks the deployed release, which runs the update. An earlier one keeps nothing. */
async function hasOnlyHotfixes(job: Job, stack: string): Promise<boolean> {
  const { status, stdout } = await runTool(job, [...contentsCommand, "diff", stack, "--json"], { quiet: true });
  if (status !== 1) return status === 0;

  const folders = [JSON.parse(stdout)].flat() as { differences: { action: string }[] }[];
  return folders.flatMap(({ differences }) => differences).every(({ action }) => action === "keep");
}

async function findContentsDrift(job: Job, stack: string): Promise<string[]> {
  const getSetting = (key: string): Promise<ToolResult> =>
    runTool(job, ["pulumi", "config", "get", key, "--stack", stack], { quiet: true });

  const hasContents =
    (await getSetting("consul:contents")).status === 0 ||
    (await getSetting("consul:apps")).stdout.includes('"contents":');
  if (!hasContents) return [];

  // Only names, because not every reader of the job's log may see the values.
  const { status } = await runTool(job, [...contentsCommand, "diff", stack, "--names"]);
  if (status === 0) return [];

  return status === 1
    ? [`${stack}: Consul differs from the contents folder. See the diff above`]
    : [`${stack}: cannot compare Consul with the contents folder. See the errors above`];
}
