import { loadavg } from "os";
import { logToStderr } from "../../cli/tools/progress";
import { findClusterSkipReason } from "../../test/support/e2e/prerequisites";
import { scenarios } from "../../test/support/scenarios/pods";
import { cacheCost } from "../../test/support/scenarios/pods/cache";
import { formatResult, PodScenario, toResult } from "../../test/support/scenarios/pods/scenario";
import { hasController, recreateStock } from "../../test/support/scenarios/pods/stock";
import {
  consulNamespace,
  Deployment,
  findLeader,
  Site,
  startTestbed,
  Testbed,
  waitUntilCorrect,
} from "../../test/support/e2e/testbed";
import { deployTwoStacks } from "../../test/support/e2e/two-stacks";
import { startTestRun } from "../../test/support/runner/test-run";
import { runScenario } from "../../test/support/scenarios/runner";
import { deployBaseline } from "./baseline";
import { describeHost } from "./results";
import { DeploymentKey, ResultKey, resultLabels, Row } from "./table";

const deployments: Readonly<Record<DeploymentKey, (site: Site) => Promise<Deployment>>> = {
  result: (site) => deployTwoStacks(site, { withCache: true }),
  withoutCache: (site) => deployTwoStacks(site, { withCache: false }),
  baseline: deployBaseline,
};

/** A lookup or a call that takes longer counts as failed. */
const timeoutSeconds = 5;

/**
 * Runs the scenarios on a cluster for each of the deployments in `keys`, at the same time.
 * @param words selects the scenarios whose name contains one of them; all if empty
 * @param onProgress receives all rows whenever one has changed
 */
export async function measureAvailability(
  words: readonly string[],
  keys: readonly DeploymentKey[],
  onProgress: (rows: readonly Row[]) => void,
): Promise<Row[]> {
  const rows = new Map<PodScenario, Row>(
    selectScenarios(words).map((scenario) => [scenario, { event: scenario.name }]),
  );
  const reportProgress = (): void => onProgress([...rows.values()]);
  reportProgress();

  // Removes the processes and temporary files of the testbeds, however this process ends.
  startTestRun();
  const skipReason = await findClusterSkipReason({ withPulumi: keys.some((key) => key !== "baseline") });
  if (skipReason !== undefined) throw new Error(skipReason);

  const others = Promise.all(keys.filter((key) => key !== "result").map((key) => fillRows(key, rows, reportProgress)));
  await Promise.all([others, keys.includes("result") && fillRows("result", rows, reportProgress, others)]);
  return [...rows.values()];
}

function selectScenarios(words: readonly string[]): readonly PodScenario[] {
  if (words.length === 0) return scenarios;

  const matches = (word: string) => scenarios.filter(({ name }) => name.toLowerCase().includes(word.toLowerCase()));
  const unknown = words.find((word) => matches(word).length === 0);
  if (unknown !== undefined) {
    throw new Error(`no event contains "${unknown}". The events are:\n${scenarios.map(({ name }) => name).join("\n")}`);
  }
  return scenarios.filter((scenario) => words.some((word) => matches(word).includes(scenario)));
}

interface Step {
  readonly scenario: PodScenario;
  readonly row: Row;
  readonly key: ResultKey;
}

/** The comparisons run together, after the last of their events, so that the controller is disabled only once. */
function listSteps(key: DeploymentKey, rows: ReadonlyMap<PodScenario, Row>): Step[] {
  const steps = [...rows].map(([scenario, row]): Step => ({ scenario, row, key }));
  const compared = key === "result" ? steps.filter(({ scenario }) => scenario.isComparedWithoutController) : [];
  const comparisons = compared.map((step): Step => ({ ...step, key: "withoutController" }));

  return steps.flatMap((step) => (step === compared.at(-1) ? [step, ...comparisons] : [step]));
}

async function switchController(testbed: Testbed, enabled: boolean): Promise<void> {
  const { setControllerEnabled } = testbed.deployment;
  if (setControllerEnabled === undefined || hasController(testbed) === enabled) return;

  // The update is rejected while a pod lists the readiness gate.
  if (!enabled) await recreateStock({ ...testbed, deployment: { ...testbed.deployment, controller: undefined } });
  await setControllerEnabled(enabled);
  if (enabled) await recreateStock(testbed);
}

/**
 * Adds one deployment's result or error to each row. A cluster that a failed scenario leaves unhealthy is replaced.
 * @param otherClusters resolves when they are gone. They would add their own load to the cache's latency.
 */
async function fillRows(
  deploymentKey: DeploymentKey,
  rows: ReadonlyMap<PodScenario, Row>,
  onChange: () => void,
  otherClusters?: Promise<unknown>,
): Promise<void> {
  const log = (line: string, key: ResultKey = deploymentKey): void => logToStderr(`${resultLabels[key]}: ${line}`);
  const start = (): Promise<Testbed | undefined> => {
    log("starting the cluster and deploying Consul");
    return startTestbed(deployments[deploymentKey], timeoutSeconds).catch((error: unknown) => {
      log(String(error));
      return undefined;
    });
  };

  let testbed = await start();
  let hasFailed = false;

  for (const { scenario, row, key } of listSteps(deploymentKey, rows)) {
    if (scenario.name === cacheCost.name) await otherClusters;
    if (testbed && hasFailed && !(await isHealthy(testbed))) {
      await testbed.destroy();
      testbed = await start();
    }

    try {
      if (testbed === undefined) throw new Error("the deployment did not start");
      await switchController(testbed, key !== "withoutController");
      if (scenario.appliesTo?.(testbed) === false) continue;

      const result = toResult(await runScenario(scenario, testbed));
      row[key] = { ...result, host: describeHost(), load: Math.round(loadavg()[0] ?? 0) };
      log(`${scenario.name}: ${formatResult(result)}`, key);
    } catch (error) {
      row.errors = { ...row.errors, [key]: String(error) };
      log(`${scenario.name}: not measured: ${String(error)}`, key);
      if (testbed) logToStderr(await testbed.describe());
    }
    hasFailed = row[key] === undefined;
    onChange();
  }

  await testbed?.destroy();
}

async function isHealthy(testbed: Testbed): Promise<boolean> {
  try {
    await testbed.kubectl.waitForRollout(consulNamespace, testbed.deployment.agentDaemonSet, 150);
    await waitUntilCorrect(testbed, { seconds: 60 });
    await findLeader(testbed);
    return true;
  } catch {
    return false;
  }
}
