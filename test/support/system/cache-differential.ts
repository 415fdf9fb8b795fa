/** Sends each request of a history to agent-1 and through its cache, each side with its own keys and services. */
import assert from "assert/strict";
import { setTimeout as sleep } from "timers/promises";
import type { Cluster } from "../../../cli/local-cluster/supervisor";
import { ports } from "../../../lib/consul/config/node-config";
import { cacheMetricsPath, cachePort } from "../../../lib/node-cache/config";
import { eventually } from "../harness/health";
import { generateHistory, Operation, Script } from "./cache-history";
import { callCache } from "./node-cache";

interface Fault {
  readonly action: "stop" | "hang";
  readonly nodes: readonly string[];
}

const servers = ["server-1", "server-2", "server-3"];
const faults: Fault[] = [
  { action: "stop", nodes: ["agent-1"] },
  { action: "stop", nodes: ["agent-1", "agent-2"] },
  { action: "hang", nodes: ["agent-1"] },
  { action: "stop", nodes: servers },
  { action: "hang", nodes: servers },
];
/** Longer than the cache waits before it serves a stored answer. */
const faultMs = 3000;

/** Pairs of requests by result. One is inconclusive if Consul itself treated the two differently, as in an election. */
type Tally = Record<"identical" | "answeredByCache" | "registeredLater" | "inconclusive", number>;

interface Run {
  readonly cluster: Cluster;
  readonly sessions: readonly string[];
  readonly tally: Tally;
}

interface Outcome {
  /** The status and the data, without names and indexes. */
  readonly summary: string;
  readonly isStale: boolean;
}

const noResponse = "no response";
/** A returning server denies valid tokens. */
const isConsulError = ({ summary }: Outcome): boolean => /^(403|500)/.test(summary);

class Client {
  /** What a lookup must return. Unknown until the first write. */
  private expected: string | undefined;
  /** Every state that the key has been in. A new leader can answer with any of them until it has applied its log. */
  private readonly pastAnswers = new Set(["404"]);
  /** Set after a write that may have been applied on only one side. */
  private hasDiverged = false;
  private readonly waiting: { operation: Operation; outcome: Promise<Outcome> }[] = [];
  private lastWrite: Operation | undefined;

  constructor(
    private readonly run: Run,
    private readonly name: string,
    private readonly fault: Fault,
    private readonly script: Script,
  ) {}

  async play(phase: keyof Script): Promise<void> {
    for (const operation of this.script[phase]) {
      if (this.hasDiverged) return;

      const cached = this.send("cache", operation);
      const direct = await this.send("agent", operation);
      if (operation.method !== "GET") this.lastWrite = operation;

      if (operation.kind === "registration" && direct.summary === noResponse) {
        this.waiting.push({ operation, outcome: cached });
        // Once this returns, the cache has read the registration.
        await callCache(this.address, cacheMetricsPath);
      } else {
        this.run.tally[this.compare(phase, operation, direct, await cached)]++;
        if (operation.method !== "GET") await this.recordWrite(direct, await cached);
      }
    }
  }

  private get address(): string {
    return this.run.cluster.node("agent-1").address;
  }

  private compare(
    phase: keyof Script,
    { kind, method, path }: Operation,
    direct: Outcome,
    cached: Outcome,
  ): keyof Tally {
    const context = `${this.name}, ${phase} ${JSON.stringify(this.fault)}: ${method} ${path}`;
    const isAnswer = kind === "lookup" && /^(200|404)/.test(cached.summary);
    if (isAnswer && (cached.isStale || direct.summary === noResponse)) {
      assert.equal(cached.summary, this.expected, `${context} got ${cached.summary}, not ${this.expected}`);
      return "answeredByCache";
    }

    // For a folder of keys, the cache closes the connection in place of the servers' error.
    const replacesError = phase !== "before" && this.fault.nodes === servers && path.endsWith("?recurse");
    if (replacesError && cached.summary === noResponse) return isConsulError(direct) ? "identical" : "inconclusive";

    const hasOtherAgent = !this.fault.nodes.includes("agent-2");
    if (kind === "lookup" && hasOtherAgent) assert.notEqual(cached.summary, noResponse, `${context} did not fail over`);
    if (cached.summary === direct.summary) return "identical";

    const mayHaveNewLeader = phase === "during" && this.fault.nodes === servers;
    const isPossibleAnswer = mayHaveNewLeader && isAnswer && this.pastAnswers.has(cached.summary);
    const isExplained = isConsulError(direct) || isConsulError(cached) || isPossibleAnswer;
    assert.ok(isExplained, `${context} got ${cached.summary} from the cache and ${direct.summary} from the agent`);
    return "inconclusive";
  }

  private async recordWrite(direct: Outcome, cached: Outcome): Promise<void> {
    this.hasDiverged = isConsulError(direct) || isConsulError(cached);
    if (this.hasDiverged || direct.summary === noResponse) return;

    this.expected = await eventually("the key cannot be read", async () => {
      const outcome = await this.send("agent", { kind: "read", method: "GET", path: "kv/config/NAME/key?consistent" });
      assert.match(outcome.summary, /^(200|404)/);
      return outcome.summary;
    });
    this.pastAnswers.add(this.expected);
  }

  async checkWaitingRegistrations(): Promise<void> {
    for (const { operation, outcome } of this.waiting.splice(0)) {
      const cached = await outcome;
      if (cached.summary === noResponse) {
        this.run.tally.identical++;
        continue;
      }

      assert.equal(operation, this.lastWrite, `${this.name}: a registration was sent after a later change`);
      const direct = await this.send("agent", operation);
      const result = this.compare("after", operation, direct, cached);
      this.run.tally[result === "identical" ? "registeredLater" : result]++;
      await this.recordWrite(direct, cached);
    }
  }

  private async send(side: "agent" | "cache", { method, path, body = "" }: Operation): Promise<Outcome> {
    const { cluster, sessions } = this.run;
    const fill = (text: string) =>
      text.replace("NAME", `${side}-${this.name}`).replace(/SESSION(\d)/, (_, index) => sessions[Number(index)] ?? "");

    const reply = await callCache(this.address, `/v1/${fill(path)}`, {
      port: side === "cache" ? cachePort : ports.http,
      headers: { "X-Consul-Token": cluster.managementToken },
      method,
      body: fill(body),
    }).catch(() => undefined);
    if (reply === undefined) return { summary: noResponse, isStale: false };

    const data = String(reply.body).match(/^(true|false)|"(Value|Session|Port)":[^,]+/g) ?? [];
    return { summary: [reply.status, ...data].join(" "), isStale: reply.isStale };
  }
}

async function playDuringFault(
  cluster: Cluster,
  { action, nodes }: Fault,
  play: () => Promise<unknown>,
): Promise<void> {
  if (action === "stop") await Promise.all(nodes.map((node) => cluster.kill(node)));
  else nodes.forEach((node) => cluster.pause(node));

  // A stopped agent refuses connections, so the clients must finish without it. In any other fault, they block.
  const running = play();
  const settled = Promise.allSettled([running]);
  await (action === "stop" && nodes !== servers ? settled : sleep(faultMs));

  nodes.forEach((node) => (action === "stop" ? cluster.start(node) : cluster.resume(node)));
  await cluster.waitUntilReady();
  await running;
}

/** @throws if the cache's result is neither the agent's nor the correct answer to a lookup */
export async function compareWithAgent(cluster: Cluster, seed: number, repetitions: number): Promise<Tally> {
  const createSession = async () =>
    (await cluster.api("server-1").put<{ ID: string }>("session/create", { NodeChecks: [] })).ID;
  const tally = { identical: 0, answeredByCache: 0, registeredLater: 0, inconclusive: 0 };
  const run = { cluster, sessions: [await createSession(), await createSession()], tally };

  const history = await generateHistory(seed, faults, repetitions);
  for (const [round, { fault, scripts }] of history.entries()) {
    const clients = scripts.map((script, index) => new Client(run, `round${round}-client${index}`, fault, script));
    const play = (phase: keyof Script) => Promise.all(clients.map((client) => client.play(phase)));

    await play("before");
    await playDuringFault(cluster, fault, () => play("during"));
    await Promise.all(clients.map((client) => client.checkWaitingRegistrations()));
    await play("after");
  }
  return tally;
}
