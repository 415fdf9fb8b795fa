import type { V1Pod } from "@kubernetes/client-node";
import { execute } from "../system/machine";

/** kubectl for one cluster. Every method throws with kubectl's error message if it fails. */
export class Kubectl {
  constructor(
    readonly binary: string,
    readonly kubeconfigFile: string,
  ) {}

  /** @returns kubectl's stdout */
  async run(args: readonly string[], input?: string): Promise<string> {
    const common = [`--kubeconfig=${this.kubeconfigFile}`, `--cache-dir=${this.kubeconfigFile}.cache`];
    const { code, stdout, stderr } = await execute(this.binary, [...common, ...args], input);
    if (code !== 0) throw new Error(`kubectl ${args.join(" ")}: ${stderr.trim()}`);
    return stdout;
  }

  async json<T>(args: readonly string[], input?: string): Promise<T> {
    return JSON.parse(await this.run([...args, "--output=json"], input)) as T;
  }

  async apply(...items: readonly object[]): Promise<void> {
    await this.run(
      ["apply", "--server-side", "--filename=-"],
      JSON.stringify({ apiVersion: "v1", kind: "List", items }),
    );
  }

  async listPods(namespace: string, selector: string): Promise<V1Pod[]> {
    return (await this.json<{ items: V1Pod[] }>(["get", "pods", "-n", namespace, "-l", selector])).items;
  }

  /** @param workload such as `deployment/coredns` */
  async waitForRollout(namespace: string, workload: string, seconds = 600): Promise<void> {
    await this.run(["rollout", "status", "-n", namespace, workload, `--timeout=${seconds}s`]);
  }

  async restart(namespace: string, workload: string, seconds?: number): Promise<void> {
    await this.run(["rollout", "restart", "-n", namespace, workload]);
    await this.waitForRollout(namespace, workload, seconds);
  }
}

export function isPodReady({ metadata, status }: V1Pod): boolean {
  const isReady = status?.conditions?.some(({ type, status }) => type === "Ready" && status === "True") ?? false;
  return isReady && metadata?.deletionTimestamp === undefined;
}
