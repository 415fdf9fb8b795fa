import { writeFileSync } from "fs";
import { join } from "path";
import { stackFile } from "../../../operate/adopt-files";
import { look } from "../../../operate/adopt-look";
import { waysIn } from "../../../operate/adopt-plan";
import { print, visibleJson, WayWithFile } from "../../../operate/adopt-print";
import { throwAsUsageError } from "../../framework/command";
import { showProgress } from "../../framework/output";
import { Environment, parseApiUrl, readCaFile, readToken } from "./connection";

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
  const cluster = await look({ url, token, ca, serverName, timeout: options.timeout * 1000 }).catch(throwAsUsageError);
  showProgress("", true);

  const stack = options.stack ?? /^[a-z0-9_-]+$/.exec(cluster.datacenter ?? "")?.[0] ?? "adopted";
  const strategies = waysIn(cluster, stack).map((strategy): WayWithFile => {
    const file = `Pulumi.${stack}${strategy.way === "stay" ? "-agents" : ""}.yaml`;
    const content = stackFile(cluster, strategy, ca);
    return { ...strategy, file, content, written: writeIfAbsent(join(directory, file), content) };
  });

  return options.json ? visibleJson({ cluster, ways: strategies }) : print(cluster, strategies);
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
