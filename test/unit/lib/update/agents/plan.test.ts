import { deepEqual, equal, ok } from "assert/strict";
import fc from "fast-check";
import { Deadlines, defaultTimeouts } from "../../../../../lib/update/agents/deadlines";
import { buildPlacement } from "../../../../../lib/update/agents/placement";
import {
  Agent,
  findBrokenNodes,
  findLapsedNodes,
  PlanOptions,
  planRollout,
  RolloutState,
} from "../../../../../lib/update/agents/plan";
import { AgentPod, PodPhase } from "../../../../../lib/update/agents/pod-status";

type Changes = Partial<AgentPod> & Partial<Pick<Agent, "nodeReady" | "joined">>;

const updated: Changes = { revision: "new" };
const starting: Changes = { revision: "new", phase: "starting", ageSeconds: 1, wasReady: false };
const failing: Changes = { revision: "new", phase: "error", wasReady: false };
const notReady: Changes = { nodeReady: false, phase: "terminating" };

/** Nodes n0, n1, … with available agents of the old revision, except for the first ones, which get `changes`. */
function createState(count: number, ...changes: Changes[]): RolloutState {
  const agents = Array.from({ length: count }, (_, index): Agent => {
    const { nodeReady = true, joined = false, ...pod } = changes[index] ?? {};
    const identity = { name: `p${index}`, uid: "", revision: "old", detail: "" };
    const status = { phase: "ready" as const, ageSeconds: 600, readySeconds: 600, wasReady: true, overdue: false };
    return { node: `n${index}`, nodeReady, joined, pod: { ...identity, ...status, ...pod } };
  });
  return { revision: "new", minReadySeconds: 10, maxUnavailable: 1, agents, missingPods: 0 };
}

function plan(state: RolloutState, options: Partial<PlanOptions> = {}) {
  return planRollout(state, { maxUnavailable: undefined, alreadyBroken: new Set(), placement: new Map(), ...options });
}

const listNodes = (agents: readonly Agent[]) => agents.map(({ node }) => node);

describe("planRollout", () => {
  it("restarts nothing while the DaemonSet controller can pick a node, or is about to", () => {
    deepEqual(plan(createState(100)).restart, []);
    deepEqual(plan(createState(100, updated, { ...updated, readySeconds: 8 })).restart, []);
    equal(plan(createState(100, updated, { ...updated, readySeconds: 2 })).restart.length, 4);
  });

  it("restarts nothing if the DaemonSet surges", () => {
    deepEqual(plan({ ...createState(5, notReady), maxUnavailable: 0 }).restart, []);
  });

  it("deletes the previous pod of a surging node once the new one is available, and no sooner", () => {
    const state = createState(4, updated, { ...updated, readySeconds: 9 }, failing);
    const previousPod = { ...state.agents[3]?.pod, name: "previous" } as AgentPod;
    const agents = state.agents.map((agent, index) => (index < 3 ? { ...agent, previousPod } : agent));

    const { restart } = plan({ ...state, agents, maxUnavailable: 0 });

    deepEqual(
      restart.map(({ node, pod }) => ({ node, pod: pod?.name })),
      [{ node: "n0", pod: "previous" }],
    );
  });

  it("restarts a single canary if a NotReady node blocks the controller", () => {
    deepEqual(listNodes(plan(createState(100, notReady)).restart), ["n1"]);
    deepEqual(plan(createState(100, notReady, starting)).restart, []);
  });

  it("sizes the window by the setting, or else by whether the services are known", () => {
    const state = createState(1000, updated, notReady);
    const limits = [{}, { placement: undefined }, { maxUnavailable: 1 }, { maxUnavailable: "10%" }];
    deepEqual(
      limits.map((options) => plan(state, options).restart.length),
      [50, 20, 1, 100],
    );
  });

  it("pauses as soon as a new pod reports an error", () => {
    deepEqual(plan(createState(100, updated, failing)).restart, []);
  });

  it("does not wait for a node that joined meanwhile, unless it is the canary", () => {
    ok(plan(createState(2, updated, { ...starting, joined: true })).done);
    deepEqual(listNodes(plan(createState(2, { ...starting, joined: true })).restarting), ["n0"]);
  });

  it("gives the new pod on an already broken node a short time, then continues without it", () => {
    const options = { alreadyBroken: new Set(["n0"]) };
    deepEqual(plan(createState(3, { ...failing, ageSeconds: 5 }), options).restart, []);

    const { skipped, restart } = plan(createState(3, failing), options);
    deepEqual([listNodes(skipped), listNodes(restart)], [["n0"], ["n1"]]);
  });

  it("finishes in any order of events, within the window and without emptying a service", async () => {
    const nodeCount = 12;
    const nodeIndex = fc.nat(nodeCount - 1);
    const scenario = fc.record({
      services: fc.array(fc.uniqueArray(nodeIndex, { minLength: 1, maxLength: 5 }), { maxLength: 12 }),
      lost: fc.uniqueArray(nodeIndex, { maxLength: 2 }),
      window: fc.integer({ min: 1, max: 6 }),
      choices: fc.iterator(fc.nat(), { minLength: Infinity }),
    });

    const property = fc.property(scenario, ({ services, lost, window, choices }) => {
      const nodes = Array.from({ length: nodeCount }, (_, index): Changes => (lost.includes(index) ? notReady : {}));
      const isDown = (index: number) => nodes[index] === starting || nodes[index] === notReady;
      const pick = (agents: readonly Agent[]) => agents[(choices.next().value ?? 0) % agents.length];
      const set = ({ node }: Agent, changes: Changes) => (nodes[Number(node.slice(1))] = changes);

      for (let step = 0; step <= 2 * nodeCount; step++) {
        const checks = services.flatMap((hosts, id) =>
          hosts.map((host) => {
            const status = isDown(host) ? "critical" : "passing";
            return { Node: `n${host}`, Status: status, ServiceID: `s${id}`, ServiceName: `s${id}` };
          }),
        );
        const next = plan(createState(nodeCount, ...nodes), {
          maxUnavailable: window,
          placement: buildPlacement(checks),
        });
        if (next.done) return nodes.every((node) => node === updated || node === notReady);

        // The controller picks any node if none is unavailable.
        const controllerPick = nodes.some((_, index) => isDown(index)) ? undefined : pick(next.outdated);
        for (const agent of [...next.restart, ...(controllerPick ? [controllerPick] : [])]) set(agent, starting);

        ok(nodes.filter((node) => node === starting).length <= (nodes.includes(updated) ? window : 1));
        for (const hosts of services) {
          const reachable = hosts.filter((host) => !lost.includes(host));
          ok(reachable.length < 2 || !reachable.every(isDown), `the service on ${hosts.join()} is empty`);
        }

        const recovered = pick(next.restarting);
        if (recovered) set(recovered, updated);
      }
      return false;
    });
    await fc.assert(property, { seed: 1, numRuns: 200 });
  });
});

describe("nodes that do not hold up a rollout", () => {
  it("include one that fails with a revision that works elsewhere, but not a failed canary", () => {
    deepEqual(findBrokenNodes(createState(3, { phase: "error" })), ["n0"]);
    deepEqual(findBrokenNodes(createState(3, failing)), []);
  });

  it("exclude failures that are too many to be local", () => {
    deepEqual(findBrokenNodes(createState(10, updated, failing, failing)), []);
  });

  it("include agents that lost the servers, but only if they have worked and nothing is outdated", () => {
    const lapsed: Changes = { ...updated, phase: "unready" };
    deepEqual(findLapsedNodes(createState(2, lapsed, { ...lapsed, wasReady: false })), ["n0"]);
    deepEqual(findLapsedNodes(createState(2, lapsed)), []);
  });
});

describe("rollout deadlines", () => {
  /** Returns the second at which a canary that cycles through these phases fails. */
  function findFailureTime(...phases: PodPhase[]): number | undefined {
    const deadlines = new Deadlines(defaultTimeouts);
    for (let second = 0; second < 3600; second++) {
      const state = createState(2, { ...starting, phase: phases[second % phases.length] });
      if (deadlines.findExpired(plan(state), second).length > 0) return second;
    }
    return undefined;
  }

  it("end a crash loop early, and allow a slow image pull", () => {
    deepEqual(
      [findFailureTime("error", "unready"), findFailureTime("unready"), findFailureTime("starting")],
      [62, 301, 901],
    );
  });
});
