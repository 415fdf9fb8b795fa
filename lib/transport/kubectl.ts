import { existsSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { homedir, tmpdir } from "os";
import { join, resolve } from "path";
import { execute } from "./execute";

/** How to reach a cluster. Without a kubeconfig, the user's own is used. */
export interface KubectlOptions {
  readonly namespace: string;
  /** The contents or the path of a kubeconfig file. */
  readonly kubeconfig?: string | undefined;
  readonly context?: string | undefined;
}

/** The flags and the environment that point kubectl at a cluster and a namespace. */
export interface KubectlInvocation {
  readonly args: string[];
  readonly env: NodeJS.ProcessEnv;
  /** Deletes the temporary kubeconfig, if there is one. Also runs when this process exits. */
  readonly cleanUp: () => void;
}

export interface KubectlRunOptions {
  /** Written to standard input. */
  readonly input?: string;
  /** The timeout. Defaults to 30. */
  readonly seconds?: number;
}

/**
 * Pulumi's provider accepts a kubeconfig as a path too.
 * @returns the absolute path, or undefined if `kubeconfig` is the contents of a file
 * @throws if it is the path of a file that does not exist
 */
export function findKubeconfigFile(kubeconfig: string): string | undefined {
  const path = resolve(kubeconfig.replace(/^~(?=\/)/, homedir()));
  if (existsSync(path)) return path;

  const looksLikePath = /[/.]/.test(kubeconfig) && !/[\n:]/.test(kubeconfig);
  if (!looksLikePath) return undefined;

  // The value is not quoted, because it may be a kubeconfig in base64.
  throw new Error(
    "consul:cluster.kubeconfig is neither a kubeconfig nor the path of a file on this machine. " +
      "Set it with `pulumi config set --secret --path consul:cluster.kubeconfig < FILE`",
  );
}

/** If the options have the contents of a kubeconfig, writes them to a temporary file. */
export function prepareKubectl(cluster: KubectlOptions): KubectlInvocation {
  const { namespace, kubeconfig, context } = cluster;
  const env = { ...process.env };

  let tempDirectory: string | undefined;
  const cleanUp = (): void => {
    process.off("exit", cleanUp);
    if (tempDirectory !== undefined) rmSync(tempDirectory, { recursive: true, force: true });
  };
  process.once("exit", cleanUp);

  try {
    const file = kubeconfig === undefined ? undefined : findKubeconfigFile(kubeconfig);
    if (file !== undefined) {
      env.KUBECONFIG = file;
    } else if (kubeconfig !== undefined) {
      tempDirectory = mkdtempSync(join(tmpdir(), "consul-kubeconfig-"));
      env.KUBECONFIG = join(tempDirectory, "config");
      writeFileSync(env.KUBECONFIG, kubeconfig, { mode: 0o600 });
    }

    const contextFlags = context === undefined ? [] : [`--context=${context}`];
    return { args: [...contextFlags, `--namespace=${namespace}`], env, cleanUp };
  } catch (error) {
    cleanUp();
    throw error;
  }
}

/**
 * Runs kubectl in the cluster's Consul namespace and returns its standard output.
 * @throws the last line of its standard error, if it fails
 */
export async function kubectl(
  cluster: KubectlOptions,
  args: readonly string[],
  { input = "", seconds = 30 }: KubectlRunOptions = {},
): Promise<string> {
  try {
    const invocation = prepareKubectl(cluster);
    const options = { input, seconds, env: invocation.env };
    return await execute("kubectl", [...invocation.args, ...args], options).finally(invocation.cleanUp);
  } catch (error) {
    throw new Error(`kubectl ${args[0] ?? ""}: ${(error as Error).message}`, { cause: error });
  }
}

/** Finds the only context for an ACK cluster in the user's kubeconfig. ACK context names end with the cluster ID. */
export async function findAckContext(ackClusterId: string): Promise<string | undefined> {
  const options = { input: "", seconds: 10, env: process.env };
  const output = await execute("kubectl", ["config", "get-contexts", "-o", "name"], options).catch(() => "");

  const matches = output.split("\n").filter((name) => name.endsWith(ackClusterId));
  return matches.length === 1 ? matches[0] : undefined;
}
