// Service registration and client load, shared by all drills.

import assert from "assert/strict";
import { Resolver } from "../../../../cli/local-cluster/dns";
import type { Cluster } from "../../../../cli/local-cluster/supervisor";
import { chunk } from "../../../../lib/util/collections";
import { elementAt, eventually, listNodeNames, ObservableCluster } from "../../harness/health";
import { formatErrorWithCause, LoadGenerator, lookUpWithRetry, RequestStats } from "../../harness/load";
import { Guarantees, Limit } from "../runner";

export const lookupProtocols = ["DNS", "HTTP"] as const;
export type LookupProtocol = (typeof lookupProtocols)[number];

/** A lookup that returns no instances counts as failed. */
interface LookupStats extends RequestStats {
  /** The error of the first lookup that still failed after all retries. Empty if every lookup eventually succeeded. */
  readonly unanswered: string;
}

type LookupResults = Readonly<Record<LookupProtocol, LookupStats>>;

/** A service, and the node at which it is registered or looked up. */
export interface ServiceTarget {
  readonly service: string;
  readonly node: string;
}

/** A TTL check that the application keeps passing, like Spring Cloud's `heartbeat.enabled`. */
export const ttlCheck = { TTL: "30s", Status: "passing" };

export function passCheck(cluster: Cluster, { service, node }: ServiceTarget): Promise<unknown> {
  return cluster.api(node).put(`agent/check/pass/service:${service}`);
}

/** Looks up services over DNS and HTTP. */
export class LookupClient {
  private readonly resolver = new Resolver();
  private generators: readonly LoadGenerator[] = [];
  private readonly retries: Promise<unknown>[] = [];
  private results: Promise<LookupResults> | undefined;
  private readonly unanswered = { DNS: "", HTTP: "" };

  constructor(private readonly cluster: Cluster) {}

  /** Sends one lookup per protocol at each interval, until stopped. */
  start(intervalMs: number, pickTarget: (sequence: number) => ServiceTarget): this {
    this.generators = lookupProtocols.map(
      (protocol) => new LoadGenerator(intervalMs, async (sequence) => this.probe(protocol, pickTarget(sequence))),
    );
    return this;
  }

  /** May be called more than once. */
  stop(): Promise<LookupResults> {
    return (this.results ??= this.collectResults());
  }

  private async collectResults(): Promise<LookupResults> {
    const stats = await Promise.all(this.generators.map((generator) => generator.stop()));
    await Promise.all(this.retries);
    this.resolver.close();

    const entries = lookupProtocols.map((protocol, index) => [
      protocol,
      { ...stats[index], unanswered: this.unanswered[protocol] },
    ]);
    return Object.fromEntries(entries) as LookupResults;
  }

  /** Looks up a service once. @throws if the lookup fails or returns no instances */
  async find(protocol: LookupProtocol, target: ServiceTarget): Promise<void> {
    const instances = await this.query(protocol, target);
    assert(instances.length > 0, `service ${target.service} not found via ${target.node}`);
  }

  /** @returns the last error, or "" if the service was found. `stop` waits for it. */
  findWithRetry(protocol: LookupProtocol, target: ServiceTarget): Promise<string> {
    const result = lookUpWithRetry(() => this.query(protocol, target)).then(() => "", formatErrorWithCause);
    this.retries.push(result);
    return result;
  }

  /** A failed lookup is retried in the background, but counts as failed whatever the retry's result. */
  private async probe(protocol: LookupProtocol, target: ServiceTarget): Promise<void> {
    try {
      await this.find(protocol, target);
    } catch (error) {
      this.retries.push(
        this.findWithRetry(protocol, target).then((message) => (this.unanswered[protocol] ||= message)),
      );
      throw error;
    }
  }

  private query(protocol: LookupProtocol, { service, node }: ServiceTarget): Promise<unknown[]> {
    return protocol === "DNS"
      ? this.resolver.addresses(this.cluster.node(node).address, `${service}.service.consul`)
      : this.cluster.api(node, null).get<unknown[]>(`health/service/${service}?passing`);
  }
}

/** Registers services, optionally with a health check, and waits until they are in the catalog. */
export async function registerServices(
  cluster: Cluster,
  targets: readonly ServiceTarget[],
  check?: object,
): Promise<void> {
  const register = ({ service, node }: ServiceTarget) =>
    cluster.api(node).put("agent/service/register", { ID: service, Name: service, Port: 8080, Check: check });
  await sendInBatches(targets, register);
  await waitForCatalog(cluster, targets, "present");
}

/** Deregisters services and waits until they have left the catalog. */
export async function deregisterServices(cluster: Cluster, targets: readonly ServiceTarget[]): Promise<void> {
  const deregister = ({ service, node }: ServiceTarget) => cluster.api(node).put(`agent/service/deregister/${service}`);
  await sendInBatches(targets, deregister);
  await waitForCatalog(cluster, targets, "absent");
}

/** An agent syncs with the servers during each request. With a hundred at once, the last ones can time out. */
async function sendInBatches(
  targets: readonly ServiceTarget[],
  send: (target: ServiceTarget) => Promise<unknown>,
): Promise<void> {
  for (const batch of chunk(targets, 10)) await Promise.all(batch.map(send));
}

/** Waits until all of the services are present in the catalog, or all are absent. */
export async function waitForCatalog(
  cluster: Cluster,
  targets: readonly ServiceTarget[],
  state: "present" | "absent",
): Promise<void> {
  const shouldExist = state === "present";
  const problem = shouldExist ? "services are missing from the catalog" : "services are still in the catalog";

  await eventually(problem, async () => {
    const catalog = await cluster.api(await cluster.waitForLeader()).get<Record<string, unknown>>("catalog/services");
    const pending = targets.filter(({ service }) => (shouldExist ? !(service in catalog) : service in catalog));
    assert.equal(pending.length, 0, `${pending.length} in total, including ${pending[0]?.service ?? ""}`);
  });
}

/** One service for each agent. */
export function listAgentServices(cluster: Cluster): ServiceTarget[] {
  return listNodeNames(cluster, "agent").map((node) => ({ service: `drill-${node}`, node }));
}

/** Registers one service per agent, waits until every agent resolves all of them, and starts continuous lookups. */
export async function startLookupLoad(cluster: Cluster): Promise<LookupClient> {
  const agents = listNodeNames(cluster, "agent");
  const services = listAgentServices(cluster);
  await registerServices(cluster, services);

  // After an earlier drill, an agent may still be reconnecting to the servers.
  const lookupClient = new LookupClient(cluster);
  for (const node of agents) {
    for (const { service } of services) {
      for (const protocol of lookupProtocols) {
        await eventually(`${protocol} lookups still fail`, () => lookupClient.find(protocol, { service, node }));
      }
    }
  }

  return lookupClient.start(50, (sequence) => ({
    node: elementAt(agents, sequence % agents.length),
    service: elementAt(services, Math.floor(sequence / agents.length) % services.length).service,
  }));
}

/** Starts 40 KV writes per second, round-robin across the servers. */
export function startWriteLoad(cluster: ObservableCluster): LoadGenerator {
  const servers = listNodeNames(cluster, "server");
  return new LoadGenerator(25, (sequence) => {
    const server = elementAt(servers, sequence % servers.length);
    return cluster.api(server).put("kv/drill/write", `${sequence}`);
  });
}

/** An agent does not retry a lookup if its server has just failed or restarted, so the client must. */
export function expectAnswers({ DNS, HTTP }: LookupResults): Guarantees {
  return {
    "every DNS lookup succeeds, with retries": DNS.total > 10 && DNS.unanswered === "",
    "every HTTP lookup succeeds, with retries": HTTP.total > 10 && HTTP.unanswered === "",
  };
}

/** @param ratio the fraction of HTTP lookups that may need a retry */
export function limitHttpFailures({ HTTP }: LookupResults, ratio: number): Limit {
  return ["failed HTTP lookups", HTTP.failed, Math.floor(HTTP.total * ratio)];
}
