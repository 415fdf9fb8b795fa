// One node with simulated Spring services: its agent, its cache, a second agent and a server.
import { setTimeout as sleep } from "timers/promises";
import { buildAppRules } from "../../../lib/consul/acl/applications";
import { ports } from "../../../lib/consul/config/node-config";
import { cacheMetricsPath, cachePort } from "../../../lib/node-cache/config";
import {
  PodClient,
  registerInstance,
  Reply,
  runBackgroundTasks,
  runCalls,
  warmUp,
} from "../../../test/support/e2e/pods/spring-load";
import { TestCluster } from "../../../test/support/local/cluster";
import { callCache, startCache } from "../../../test/support/system/node-cache";
import { readCpuSeconds } from "../process-usage";
import { limitCpu } from "./cpu-quota";
import type { BuildFiles } from "./sources";

export interface Load {
  readonly pods: number;
  /** Each pod calls all of them. */
  readonly services: number;
  /** For each pod and service. */
  readonly callsPerSecond: number;
  readonly seconds: number;
  /** The CPU request of the agent, and of the cache. Undefined if the node has CPU to spare. */
  readonly millicores?: number;
}

export interface Outcome {
  /** Within the timeout of a probe. */
  readonly answersPerSecond: number;
  readonly oldAnswers: number;
  readonly answers: number;
  /** Healthy instances whose heartbeat has expired. */
  readonly expired: number;
  readonly failedProbes: number;
  /** The longest time for which an instance was called after it had been hidden. */
  readonly lastCallSeconds: number;
  /** Before the quotas. The load is the same then for each run, so this shows how slow the host's CPU was. */
  readonly serverMillicoresBefore: number;
  readonly millicores: Readonly<Record<"cache" | "agent" | "server", number>>;
}

/** An instance was hidden, or another has replaced it. */
interface Change {
  readonly index: number;
  readonly time: number;
}

const maxPods = 100;
const maxServices = 20;
const instancesPerService = 3;
const warmUpSeconds = 4;
const changeIntervalMs = 2000;
const probe = { periodMs: 3000, timeoutMs: 3000 };

const listServices = (count: number): string[] => Array.from({ length: count }, (_, number) => `service-${number}`);

export class SpringNode implements AsyncDisposable {
  /** One for each pod. */
  private readonly tokens: string[] = [];

  private constructor(readonly cluster: TestCluster) {}

  static async start(binary: string): Promise<SpringNode> {
    const node = new SpringNode(new TestCluster({ binary, servers: 1, agents: 2 }));
    await node.cluster.boot();
    const api = node.cluster.api("server-1");

    const rules = buildAppRules({ services: ["app-*"], kv: { read: ["config/"], write: [] } });
    await api.put("acl/policy", { Name: "app", Rules: rules.join("\n") });
    while (node.tokens.length < maxPods) {
      node.tokens.push((await api.put<{ SecretID: string }>("acl/token", { Policies: [{ Name: "app" }] })).SecretID);
    }

    await api.put("kv/config/application/data", "a: b");
    for (const service of listServices(maxServices)) {
      for (let number = 0; number < instancesPerService; number++) await node.registerCallee(service, number, number);
    }
    return node;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cluster.remove();
  }

  /** @param buildFiles of the cache. Without it, the pods use the agent. */
  async measure(load: Load, buildFiles?: BuildFiles): Promise<Outcome> {
    const { cluster } = this;
    const host = cluster.node("agent-1").address;
    const config = { anyAgentIp: cluster.node("agent-2").address, maxAgeSeconds: 3600, keyPrefixes: ["config/"] };
    const cache = buildFiles && (await startCache(host, config, buildFiles));

    const pods = this.tokens.slice(0, load.pods).map((token, number) => {
      const source = { localAddress: `${cluster.prefix}.${100 + number}`, headers: { "X-Consul-Token": token } };
      return new PodClient({ host, port: cache ? cachePort : ports.http, ...source });
    });
    const end = new AbortController();

    try {
      for (const [number, pod] of pods.entries()) {
        await registerInstance(pod, `app-${number}`, `app-${number}`);
        void runBackgroundTasks(pod, `app-${number}`, end.signal);
      }
      return await this.sendCalls(load, pods, cache?.workerPid, end.signal);
    } finally {
      end.abort();
      for (const pod of pods) pod.close();
      await cache?.stop();
      await this.waitUntilIdle();
      for (const number of pods.keys()) await cluster.api("agent-1").put(`agent/service/deregister/app-${number}`);
    }
  }

  private async sendCalls(
    { services, callsPerSecond, seconds, millicores }: Load,
    pods: readonly PodClient[],
    cachePid: number | undefined,
    signal: AbortSignal,
  ): Promise<Outcome> {
    const { cluster } = this;
    const changes = new Map(listServices(services).map((service) => [service, [] as Change[]]));
    const changesByLookup = new Map(
      [...changes].map(([name, list]) => [`/v1/health/service/${name}?passing=true`, list]),
    );
    const replies: Reply[] = [];
    let lastCallMs = 0;

    const lookups = [...changesByLookup.keys()];
    await warmUp(pods, lookups);
    void runCalls(pods, { lookups, callsPerSecond }, signal, {
      onLookup: (reply) => replies.push(reply),
      onCall(lookup, index) {
        const missed = changesByLookup.get(lookup)?.find((change) => change.index > index);
        if (missed !== undefined) lastCallMs = Math.max(lastCallMs, performance.now() - missed.time);
      },
    });
    const serverBefore = meterCpu(cluster.pid("server-1"));
    await sleep(1000 * warmUpSeconds);
    const serverMillicoresBefore = serverBefore();

    const logStart = cluster.logs("agent-1").length;
    const pids = { cache: cachePid, agent: cluster.pid("agent-1"), server: cluster.pid("server-1") };
    using quotas = new DisposableStack();
    for (const pid of [pids.cache, pids.agent]) {
      if (pid !== undefined && millicores !== undefined) quotas.use(limitCpu(pid, millicores));
    }

    replies.length = 0;
    const [cache, agent, server] = [meterCpu(pids.cache), meterCpu(pids.agent), meterCpu(pids.server)];
    const period = AbortSignal.timeout(1000 * seconds);
    const probes = cachePid === undefined ? 0 : this.countFailedProbes(period);
    const changing = this.replaceInstances(changes, period);
    await sleep(1000 * seconds);

    const answers = replies.filter(({ status, durationMs }) => status === 200 && durationMs <= probe.timeoutMs);
    const outcome = {
      answers: answers.length,
      answersPerSecond: answers.length / seconds,
      oldAnswers: answers.filter(({ isOld }) => isOld).length,
      expired: new Set(
        cluster
          .logs("agent-1")
          .slice(logStart)
          .match(/missed TTL.*app-\d+/g),
      ).size,
      lastCallSeconds: lastCallMs / 1000,
      serverMillicoresBefore,
      millicores: { cache: cache(), agent: agent(), server: server() },
    };
    await changing;
    return { ...outcome, failedProbes: await probes };
  }

  /** Like Spring's instances, on another node. @param generation changes its address */
  private async registerCallee(service: string, number: number, generation: number): Promise<void> {
    const ID = `${service}-${number}`;
    const Service = {
      ID,
      Service: service,
      Address: `10.0.0.${generation % 250}`,
      Port: 8080,
      Meta: { secure: "false" },
    };
    const Checks = [
      { CheckID: "serfHealth", Name: "Serf Health Status", Status: "passing" },
      { CheckID: `service:${ID}`, Name: `Service '${service}' check`, ServiceID: ID, Status: "passing" },
    ];
    const node = { Node: `node-${number}`, Address: `10.1.0.${number}` };
    await this.cluster.api("server-1").put("catalog/register", { ...node, Service, Checks });
  }

  /** Replaces an instance of one service after the other, as rollouts do. */
  private async replaceInstances(changes: ReadonlyMap<string, Change[]>, signal: AbortSignal): Promise<void> {
    const services = [...changes];

    for (let count = 0; !signal.aborted; count++) {
      const [service = "", list = []] = services[count % services.length] ?? [];
      await this.registerCallee(service, 0, Math.floor(performance.now()));
      const time = performance.now();

      const instances = await this.cluster.api("server-1").get<{ ModifyIndex: number }[]>(`catalog/service/${service}`);
      list.push({ index: Math.max(...instances.map(({ ModifyIndex }) => ModifyIndex)), time });
      await sleep(changeIntervalMs);
    }
  }

  private async countFailedProbes(signal: AbortSignal): Promise<number> {
    const results: Promise<boolean>[] = [];

    while (!signal.aborted) {
      const options = { signal: AbortSignal.timeout(probe.timeoutMs) };
      const reply = callCache(this.cluster.node("agent-1").address, cacheMetricsPath, options);
      results.push(reply.then(({ status }) => status === 200).catch(() => false));
      await sleep(probe.periodMs);
    }
    return (await Promise.all(results)).filter((hasPassed) => !hasPassed).length;
  }

  /** The agent still works on requests whose clients have left. */
  private async waitUntilIdle(): Promise<void> {
    let readMillicores: () => number;
    do {
      readMillicores = meterCpu(this.cluster.pid("agent-1"));
      await sleep(500);
    } while (readMillicores() > 100);
  }
}

/** @returns a function that gives the process's average millicores since this call */
function meterCpu(pid: number | undefined): () => number {
  if (pid === undefined) return () => 0;

  const [before, start] = [readCpuSeconds(pid), performance.now()];
  return () => (1_000_000 * (readCpuSeconds(pid) - before)) / (performance.now() - start);
}
