import { formatDocsPath } from "../../../lib/util/hints";
import { hasStatus } from "../../../lib/kubernetes/api";
import { getNameOfStack } from "../../../lib/util/stack-reference";
import type { Deployment } from "../../deployment/deployment";
import { formatReference } from "../../deployment/hints";
import type { Report } from "../../report/define-report";
import { hasFailure } from "../../report/finding";
import type { Progress } from "../../tools/progress";
import type { Agent } from "./agents";
import { checkAlerts } from "./alerts";
import {
  checkAnonymousWrite,
  checkHttpLookup,
  checkKv,
  checkPodToAgent,
  checkRegistration,
  checkServiceRouting,
  Pair,
} from "./application";
import { cleanUp } from "./cleanup";
import { Context, retryUntil, Cluster } from "./context";
import { checkController } from "./controller";
import { checkAgentDns, checkClusterDns } from "./dns";
import { listEndpoints } from "../../health/applications/endpoints";
import { checkInjection } from "./injection";
import { readClusterTime } from "./kubernetes";
import { checkApplications } from "./missing-services";
import { checkNetwork } from "./network";
import { startPods } from "./pods";
import { HopCheck, completeChecks, fail, toReport, warn } from "./report";
import { createRunName } from "./run-name";
import { createCredentials } from "./token";

export interface VerifyOptions {
  /** The nodes to test. If empty, they are chosen automatically. */
  readonly nodes: readonly string[];
  readonly timeoutSeconds: number;
  /** Stops the checks. The cleanup still runs. Its reason is the name of a process signal. */
  readonly signal: AbortSignal;
  readonly progress: Progress;
}

/**
 * Tests every hop that an application depends on, then removes what it created.
 * @throws if the Kubernetes API cannot be reached, or a permission is missing
 */
export async function verify(cluster: Cluster, options: VerifyOptions): Promise<Report> {
  try {
    const { timeoutSeconds, signal } = options;
    const context = { ...cluster, timeoutSeconds, signal, runName: createRunName(await readClusterTime(cluster)) };
    const checks = await runChecks(context, options);

    const subject = {
      stack: getNameOfStack(cluster.stack),
      component: cluster.component,
      datacenter: cluster.datacenter,
    };
    if (!signal.aborted) return toReport(subject, completeChecks(checks, "depends on a hop that did not pass"));

    // A hop that was still being retried has not failed.
    const finished = checks.filter(({ status }) => status !== "fail");
    return toReport(subject, completeChecks(finished, "interrupted"), signal.reason as NodeJS.Signals);
  } catch (error) {
    if (!hasStatus(error, 401, 403)) throw error;
    throw new Error(
      `${error.message}. ${formatDocsPath("reference/permissions.md#kubernetes")} lists the Kubernetes permissions that are needed`,
      {
        cause: error,
      },
    );
  }
}

/** For servers without agents in Kubernetes, where no other hop can be tested. */
export async function verifyAlertsOnly(deployment: Deployment): Promise<Report> {
  const { name, component, settings, servers } = deployment;
  const checks = [
    warn("agents", "this project has no agents in Kubernetes for these servers", "Run this command on the agent stack"),
    await checkAlerts(servers, formatReference(deployment)),
  ];
  const subject = { stack: name, component, datacenter: settings.datacenter };
  return toReport(subject, completeChecks(checks, "needs agents in Kubernetes"));
}

async function runChecks(context: Context, { nodes, progress }: VerifyOptions): Promise<HopCheck[]> {
  progress("probing the servers, the agents and the ports between them", true);
  const network = await retryUntil(
    context,
    () => checkNetwork(context, nodes),
    ({ checks }) => !hasFailure(checks),
  );

  const checks = [...network.checks];
  const agents = network.usableAgents.slice(0, 2);
  if (!context.signal.aborted) checks.push(...(await checkController(context)));
  if (!context.signal.aborted) checks.push(...(await checkInjection(context)));
  if (!hasFailure(network.checks) && !context.signal.aborted) checks.push(...(await checkApplications(context)));
  if (context.alertSenders && !context.signal.aborted) {
    progress("sending a test alert", true);
    checks.push(await checkAlerts(context.alertSenders, context.stack));
  }

  try {
    if (agents.length > 0 && !context.signal.aborted) checks.push(...(await checkFromPods(context, agents, progress)));
  } finally {
    progress("cleaning up", true);
    checks.push(await cleanUp(context, agents.length > 0));
    progress("", true);
  }
  return checks;
}

async function checkFromPods(context: Context, agents: readonly Agent[], progress: Progress): Promise<HopCheck[]> {
  const checks: HopCheck[] = [];
  const canContinueAfter = (check: HopCheck): boolean => {
    checks.push(check);
    return check.status === "ok" && !context.signal.aborted;
  };

  progress(`starting pods on ${agents.map(({ node }) => node).join(" and ")}`, true);
  const { check: started, pods } = await startPods(context, agents);
  const [writer, reader = writer] = pods;
  if (!canContinueAfter(started) || writer === undefined || reader === undefined) return checks;

  const endpoints = listEndpoints(context.settings);
  for (const endpoint of endpoints) {
    if (!canContinueAfter(await checkPodToAgent(context, pods, endpoint))) return checks;
  }

  progress("registering a service", true);
  const credentials = await createCredentials(context, writer.agent.node);
  if (typeof credentials === "string") {
    const fix = `Check that the servers have a stable leader, and that their disks are not full (${formatDocsPath("runbooks/README.md")})`;
    return [...checks, fail("register", `cannot create a temporary token and session: ${credentials}`, fix)];
  }

  const pair: Pair = { ...credentials, writer, reader };
  const isRegistered = canContinueAfter(await checkRegistration(context, pair));
  if (context.signal.aborted) return checks;

  const checkDiscovery = async (): Promise<void> => {
    if (!isRegistered || !canContinueAfter(await checkHttpLookup(context, pair))) return;
    if (canContinueAfter(await checkAgentDns(context, pair))) checks.push(await checkClusterDns(context, pair));
  };

  const checkRouting = async (): Promise<void> => {
    if (!isRegistered) return;
    for (const endpoint of endpoints) checks.push(await checkServiceRouting(context, pair, endpoint));
  };

  progress("testing discovery, KV and ACLs", true);
  const results = await Promise.allSettled([
    checkDiscovery(),
    checkRouting(),
    checkKv(context, pair).then((check) => checks.push(check)),
    checkAnonymousWrite(context, pair).then((check) => checks.push(check)),
  ]);
  for (const result of results) if (result.status === "rejected") throw result.reason;
  return checks;
}
