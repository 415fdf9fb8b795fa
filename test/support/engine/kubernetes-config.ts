// How the Kubernetes provider treats its configuration. test/engine/kubernetes-provider.test.ts compares this with the
// real one.
import { execFileSync } from "child_process";
import { existsSync, readFileSync } from "fs";
import { isDeepStrictEqual } from "util";
import { parse } from "yaml";

export type ProviderConfig = Readonly<Partial<Record<string, string>>>;

interface Kubeconfig {
  readonly "current-context"?: string;
  readonly contexts?: { name: string; context: { cluster: string } }[];
  readonly clusters?: { name: string; cluster: object }[];
  readonly users?: { user: { token?: string; exec?: { command: string; args: string[] } } }[];
}

function readKubeconfig({ kubeconfig = "" }: ProviderConfig): Kubeconfig {
  const document: unknown = parse(existsSync(kubeconfig) ? readFileSync(kubeconfig, "utf8") : kubeconfig);
  return document ?? {};
}

function findActiveCluster(config: ProviderConfig): object | undefined {
  const { contexts, clusters, "current-context": currentContext } = readKubeconfig(config);
  const context = contexts?.find(({ name }) => name === (config.context ?? currentContext))?.context;
  return clusters?.find(({ name }) => name === context?.cluster)?.cluster;
}

/** Where a test with two clusters keeps the kubeconfig of the second one. */
export function getSecondKubeconfig(firstFile: string): string {
  return `${firstFile}.second`;
}

/** Returns the kubeconfig file of the test's cluster that a provider is configured for. */
export function selectKubeconfig(firstFile: string, config: ProviderConfig): string {
  const kubeconfig = getSecondKubeconfig(firstFile);
  const isSecond =
    existsSync(kubeconfig) &&
    isDeepStrictEqual(findActiveCluster({ kubeconfig }), findActiveCluster({ kubeconfig: config.kubeconfig }));
  return isSecond ? kubeconfig : firstFile;
}

/** Lists the inputs that have changed, and those that replace the provider with all its objects. */
export function diffConfig(olds: ProviderConfig, news: ProviderConfig): { diffs: string[]; replaces: string[] } {
  const diffs = Object.keys({ ...olds, ...news }).filter((key) => !isDeepStrictEqual(olds[key], news[key]));
  if (olds.clusterIdentifier !== undefined && news.clusterIdentifier !== undefined) {
    return { diffs, replaces: diffs.filter((key) => key === "clusterIdentifier") };
  }

  const [before, after] = [findActiveCluster(olds), findActiveCluster(news)];
  const hasMoved = before !== undefined && after !== undefined && !isDeepStrictEqual(before, after);
  return { diffs, replaces: hasMoved ? diffs.filter((key) => key === "kubeconfig" || key === "context") : [] };
}

/** Whether the kubeconfig yields no token, or one that ../alicloud/ack-identities.ts has revoked. */
export function isUnauthorized(config: ProviderConfig, env: NodeJS.ProcessEnv, stderr: NodeJS.WritableStream): boolean {
  const revokedFile = env.ACK_REVOKED_FILE;
  const user = readKubeconfig(config).users?.[0]?.user;
  if (revokedFile === undefined || user === undefined) return false;

  try {
    const output =
      user.exec &&
      execFileSync(user.exec.command, user.exec.args, { encoding: "utf8", env, cwd: env.PWD, stdio: "pipe" });
    const { token } = output === undefined ? user : (JSON.parse(output) as { status: { token?: string } }).status;
    return token !== undefined && readFileSync(revokedFile, "utf8").includes(token);
  } catch (error) {
    // The real provider passes on what a credential plugin prints.
    stderr.write((error as { stderr?: string }).stderr ?? "");
    return true;
  }
}
