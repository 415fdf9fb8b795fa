import { existsSync } from "fs";
import { join } from "path";
import { createLineLog } from "../../../lib/update/log";
import { showProgress } from "../../framework/output";
import { runUntilInterrupted } from "../../framework/signals";
import { syncLocalAppTokens } from "../../local-cluster/app-tokens";
import { ClusterDirectory } from "../../local-cluster/cluster-directory";
import { createContentsSteps } from "../../local-cluster/contents";
import { serveSupervisor } from "../../local-cluster/control";
import { prepareSupervisor } from "../../local-cluster/deployer";
import { syncLocalPeers } from "../../local-cluster/peers";
import { Cluster } from "../../local-cluster/supervisor";
import { editStackFile } from "../../project/edit-stack-file";
import { projectDir } from "../../project/paths";
import { getStackFileName, loadPlaintextConfig } from "../../project/stack-file";
import { formatWelcome, getOverview } from "./overview";
import { createSmokeTests } from "./smoke-tests";
import { runSteps } from "./steps";
import { buildTrialConfig } from "./trial";

export interface StartOptions {
  readonly stack: string;
  readonly config?: Readonly<Record<string, string>>;
  readonly check?: boolean;
  readonly reset?: boolean;
  readonly dir?: string;
  readonly json?: boolean;
}

/**
 * Starts a local cluster and keeps it running until interrupted or, with `check`, until its smoke tests are done.
 * @returns the exit code
 */
export async function start(options: StartOptions): Promise<number> {
  const { config: overrides = {}, check = false, reset = false, json = false } = options;
  const trialConfig = check ? buildTrialConfig(options.stack, overrides) : undefined;
  if (trialConfig) showProgress(`Trying the Consul settings of ${options.stack} on the nodes of stack local`);

  const stack = trialConfig ? "local" : options.stack;
  const config = trialConfig ?? overrides;
  if (stack === "local" && !check) copyBundledStackFile();

  const cluster = new Cluster({
    dir: options.dir ?? join(projectDir, ".local", check ? "check" : `cluster-${stack}`),
    stack,
    config,
    reset: reset || check,
    onCrash: (reason) => console.error(reason),
  });

  // Ctrl-C is the normal way to stop a running cluster, but it aborts a start or a check.
  let exitCodeOnInterrupt = 130;

  const run = async (): Promise<number> => {
    const steps = [
      ...cluster.steps(),
      ...createContentsSteps(cluster, { ...loadPlaintextConfig(stack), ...config }, check),
    ];
    await runSteps(steps, { json, stopOnFailure: true });
    const update = { log: createLineLog(showProgress) };
    await syncLocalAppTokens(cluster, update);
    await syncLocalPeers(cluster, update);
    if (check) return runSmokeTests(cluster, json);

    await serveSupervisor(cluster.dir, prepareSupervisor(cluster));
    const overview = await getOverview(cluster);
    console.log(json ? JSON.stringify(overview, null, 2) : await formatWelcome(cluster, overview));
    exitCodeOnInterrupt = 0;
    return new Promise<never>(() => undefined);
  };

  const result = await runUntilInterrupted(cluster, run, (signal) =>
    console.error(`${signal}: stopping all nodes. Keys and data are kept in ${cluster.dir}`),
  );
  return typeof result === "number" ? result : exitCodeOnInterrupt;
}

/** Gives a project that has installed the package the stack file that the manual tells its user to edit. */
function copyBundledStackFile(): void {
  const fileName = getStackFileName("local");
  if (existsSync(join(projectDir, fileName))) return;

  editStackFile("local", []);
  showProgress(`Wrote ${fileName}, which has the settings of the local cluster`);
}

/** Checks the cluster and stops it. Its directory is kept only if a check fails. */
async function runSmokeTests(cluster: Cluster, json: boolean): Promise<number> {
  const results = await runSteps(createSmokeTests(cluster), { json, stopOnFailure: false });
  const overview = await getOverview(cluster);
  const ok = results.every((result) => result.ok);

  await cluster.stop();
  if (ok) new ClusterDirectory(cluster.dir).remove();

  const seconds = Math.round(process.uptime() * 10) / 10;
  if (json) {
    console.log(JSON.stringify({ ok, seconds, checks: results, ...overview }, null, 2));
  } else if (ok) {
    console.log(`All checks passed in ${seconds} s`);
  } else {
    console.log(`Checks FAILED after ${seconds} s. Logs: ${cluster.dir}/*/consul.log`);
  }
  return ok ? 0 : 1;
}
