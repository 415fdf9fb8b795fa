import { writeFileSync } from "fs";
import { join } from "path";
import { throwAsUsageError } from "../../framework/command";
import { showProgress } from "../../framework/output";
import { ConnectionOptions, Environment, resolveEndpoint } from "./connection";
import { describeEndpoint, withConnectionPool } from "./http-client";
import { inspectCluster } from "./inspect";
import type { AgentApi } from "./inspect-agents";
import { planAdoption } from "./plan";
import { renderStackFile } from "./render-stack-file";
import { formatAdoptionReport, formatEscapedJson, PlanWithStackFile } from "./report";

export interface AdoptOptions extends ConnectionOptions {
  readonly stack?: string;
  readonly agentApi?: AgentApi;
  readonly json?: boolean;
}

/**
 * Inspects a cluster and writes a stack file for each migration strategy.
 * @returns the report to print
 */
export async function adoptCluster(
  address: string | undefined,
  options: AdoptOptions,
  directory: string,
  environment: Environment,
): Promise<string> {
  const endpoint = resolveEndpoint(address, options, environment, (message) => showProgress(`warning: ${message}`));

  showProgress(`querying ${describeEndpoint(endpoint)}…`, true);
  const cluster = await withConnectionPool(endpoint, (pooled) =>
    inspectCluster(pooled, options.agentApi, showProgress),
  ).catch(throwAsUsageError);
  showProgress("", true);

  const stack = options.stack ?? /^[a-z0-9_-]+$/.exec(cluster.datacenter ?? "")?.[0] ?? "adopted";
  const strategies = planAdoption(cluster, stack).map((strategy): PlanWithStackFile => {
    const file = `Pulumi.${stack}${strategy.way === "stay" ? "-agents" : ""}.yaml`;
    const content = renderStackFile(cluster, strategy, endpoint.ca);
    const written = writeIfAbsent(join(directory, file), content);
    return { ...strategy, file, content, written };
  });

  return options.json ? formatEscapedJson({ cluster, ways: strategies }) : formatAdoptionReport(cluster, strategies);
}

/** @returns whether the file was written */
function writeIfAbsent(path: string, content: string): boolean {
  try {
    writeFileSync(path, content, { flag: "wx" });
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EEXIST") return false;
    throw error;
  }
}
