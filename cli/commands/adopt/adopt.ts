import { writeFileSync } from "fs";
import { join } from "path";
import { throwAsUsageError } from "../../framework/command";
import { showProgress } from "../../framework/output";
import { Environment, parseApiUrl, readCaFile, readToken } from "./connection";
import { inspectCluster } from "./inspect";
import { planAdoption } from "./plan";
import { renderStackFile } from "./render-stack-file";
import { formatAdoptionReport, formatEscapedJson, PlanWithStackFile } from "./report";

export interface AdoptOptions {
  readonly stack?: string;
  readonly tokenFile?: string;
  readonly caFile?: string;
  readonly tlsServerName?: string;
  /** Seconds. */
  readonly timeout: number;
  readonly json?: boolean;
}

/**
 * Inspects a cluster and writes a stack file for each migration strategy.
 * @returns the report to print
 */
export async function adoptCluster(
  address: string,
  options: AdoptOptions,
  directory: string,
  environment: Environment,
): Promise<string> {
  const caFile = options.caFile ?? environment.CONSUL_CACERT;
  const ca = caFile ? readCaFile(caFile) : undefined;
  const serverName = options.tlsServerName ?? environment.CONSUL_TLS_SERVER_NAME;
  const url = parseApiUrl(address);
  const token = readToken(options.tokenFile, environment);

  showProgress(`querying ${url}…`, true);
  const cluster = await inspectCluster({ url, token, ca, serverName, timeout: options.timeout * 1000 }).catch(
    throwAsUsageError,
  );
  showProgress("", true);

  const stack = options.stack ?? /^[a-z0-9_-]+$/.exec(cluster.datacenter ?? "")?.[0] ?? "adopted";
  const strategies = planAdoption(cluster, stack).map((strategy): PlanWithStackFile => {
    const file = `Pulumi.${stack}${strategy.way === "stay" ? "-agents" : ""}.yaml`;
    const content = renderStackFile(cluster, strategy, ca);
    return { ...strategy, file, content, written: writeIfAbsent(join(directory, file), content) };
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
