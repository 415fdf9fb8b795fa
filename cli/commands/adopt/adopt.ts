import { mkdirSync, writeFileSync } from "fs";
import { dirname, join } from "path";
import { throwAsUsageError, UsageError } from "../../framework/command";
import { showProgress } from "../../framework/output";
import { getStackFileName } from "../../project/stack-file";
import type { Report } from "../../report/define-report";
import { ConnectionOptions, Environment, resolveEndpoint } from "../../http-api/connection";
import { describeEndpoint, withConnectionPool } from "../../http-api/http-client";
import { inspectCluster } from "./inspect";
import type { AgentApi } from "./inspect-agents";
import { planAdoption, stackSuffixes } from "./plan";
import { renderStackFile } from "./render-stack-file";
import { formatAdoptionReport, listFindings, PlanWithStackFile } from "./report";

export interface AdoptOptions extends ConnectionOptions {
  readonly stack?: string;
  readonly agentApi?: AgentApi;
}

/** Inspects a cluster and writes a stack file for each migration strategy. */
export async function adoptCluster(
  address: string | undefined,
  options: AdoptOptions,
  directory: string,
  environment: Environment,
): Promise<Report> {
  const endpoint = resolveEndpoint(address, options, environment, (message) => showProgress(`warning: ${message}`));

  showProgress(`querying ${describeEndpoint(endpoint)}…`, true);
  const cluster = await withConnectionPool(endpoint, (pooled) =>
    inspectCluster(pooled, options.agentApi, showProgress),
  ).catch(throwAsUsageError);
  showProgress("", true);

  const stack = options.stack ?? /^[a-z0-9_-]+$/.exec(cluster.datacenter ?? "")?.[0] ?? "adopted";
  const strategies = planAdoption(cluster, stack).map((strategy): PlanWithStackFile => {
    const file = getStackFileName(stack + stackSuffixes[strategy.way], directory);
    const content = renderStackFile(cluster, strategy, endpoint.ca);
    const written = writeIfAbsent(join(directory, file), content);
    return { ...strategy, file, content, written };
  });

  return {
    findings: strategies.flatMap(listFindings),
    // A blocker rules out one plan. The inspection has still succeeded.
    tolerated: ["fail"],
    json: { cluster, ways: strategies },
    formatText: () => formatAdoptionReport(cluster, strategies),
  };
}

/** @returns whether the file was written */
function writeIfAbsent(path: string, content: string): boolean {
  if (path.endsWith(".json")) {
    throw new UsageError("`adopt` writes stack files in YAML. Convert Pulumi.json to Pulumi.yaml");
  }
  mkdirSync(dirname(path), { recursive: true });

  try {
    writeFileSync(path, content, { flag: "wx" });
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EEXIST") return false;
    throw error;
  }
}
