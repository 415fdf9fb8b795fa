// The pods of one workload, as servers on loopback addresses that register with real agents.
import { once } from "events";
import { createServer, Server } from "http";
import { setTimeout as sleep } from "timers/promises";
import { Pending, poll } from "../../lib/util/poll";
import { buildContainer, httpProbe } from "../../test/support/controller/pod-objects";
import type { ScriptedPod, ScriptedPods } from "../../test/support/controller/scripted-pods";
import { listNodeNames } from "../../test/support/harness/health";
import { reservePrefix } from "../../test/support/local/addresses";
import type { TestCluster } from "../../test/support/local/cluster";

interface RunningPod extends ScriptedPod {
  readonly server: Server;
}

const container = buildContainer("orders", { readinessProbe: httpProbe });
const { port } = httpProbe.httpGet;
/** A Deployment's default `maxSurge`. */
const surge = 0.25;
const drainMs = 10_000;
const catalogPollMs = 50;
const timeoutMs = 120_000;

export class ScriptedRollout {
  private readonly running: RunningPod[] = [];
  /** When each instance was first seen to be hidden for terminating. */
  private readonly hiddenAt = new Map<string, number>();

  /** @param size at most 254 pods */
  constructor(
    private readonly cluster: TestCluster,
    private readonly pods: ScriptedPods,
    private readonly size: number,
  ) {}

  /**
   * Starts new pods, and deletes an old one, if any, whenever a gate has opened.
   * @returns for each old pod, the seconds from its deletion until the catalog hid it
   */
  async run(): Promise<number[]> {
    const prefix = reservePrefix();
    const old = this.running.splice(0);
    const stops: Promise<number>[] = [];
    let started = 0;

    const replacePods = async (): Promise<void> => {
      while (started < this.size) {
        this.running.push(await this.startPod(prefix, ++started));
        const pod = old.shift();
        if (pod) stops.push(this.stopPod(pod));
      }
    };

    const finished = new AbortController();
    const rollout = Promise.all(Array.from({ length: Math.ceil(this.size * surge) }, replacePods))
      .then(() => Promise.all(stops))
      .finally(() => finished.abort());
    const [seconds] = await Promise.all([rollout, this.followCatalog(finished.signal)]);
    return seconds;
  }

  close(): void {
    for (const { server } of this.running) server.close().closeAllConnections();
  }

  private async followCatalog(signal: AbortSignal): Promise<void> {
    const api = this.cluster.api(await this.cluster.waitForLeader());

    while (!signal.aborted) {
      const checks = await api.get<{ CheckID: string; ServiceID: string }[]>("health/state/critical");
      for (const { CheckID, ServiceID } of checks) {
        const isNew = CheckID.startsWith("pod:terminating:") && !this.hiddenAt.has(ServiceID);
        if (isNew) this.hiddenAt.set(ServiceID, performance.now());
      }
      await sleep(catalogPollMs);
    }
  }

  private async startPod(prefix: string, index: number): Promise<RunningPod> {
    const { cluster, pods } = this;
    const nodes = listNodeNames(cluster, "agent");
    const ip = `${prefix}.${index}`;
    const server = createServer((_request, response) => response.end()).unref();
    const pod = { name: `orders-${ip}`, ip, nodeName: nodes[index % nodes.length] ?? "", container, server };
    const instance = { ID: pod.name, Name: "orders", Address: ip, Port: port, Check: { TTL: "1h", Status: "passing" } };
    const startedAt = Date.now();

    await pods.create(pod);
    await pods.report(pod, { startedAt, ready: false });
    await once(server.listen(port, ip), "listening");
    await cluster.api(pod.nodeName).put("agent/service/register", instance);
    await sleep(httpProbe.periodSeconds * 1000);
    await pods.report(pod, { startedAt });

    const check = async () => ((await pods.isGateOpen(pod)) ? pod : new Pending(`the gate of ${pod.name} is closed`));
    return poll(check, { timeoutMs, intervalMs: 1000 });
  }

  private async stopPod(pod: RunningPod): Promise<number> {
    const deletedAt = performance.now();
    await this.pods.terminate(pod);
    await sleep(drainMs);

    // A real pod would stop now, but that would cap the time.
    const check = () => Promise.resolve(this.hiddenAt.get(pod.name) ?? new Pending(`${pod.name} was not hidden`));
    const hiddenAt = await poll(check, { timeoutMs, intervalMs: 1000 });

    await this.cluster.api(pod.nodeName).put(`agent/service/deregister/${pod.name}`);
    pod.server.close().closeAllConnections();
    await this.pods.remove(pod);
    return (hiddenAt - deletedAt) / 1000;
  }
}
