import assert from "assert/strict";
import { setImmediate as settle } from "timers/promises";
import type { Action } from "../../../../../lib/controller/runtime/action";
import { buildStoppingCheck } from "../../../../../lib/controller/runtime/checks";
import { summarizeInstances } from "../../../../../lib/controller/runtime/instance";
import { Environment, Node } from "../../../../../lib/controller/runtime/node";
import { Pod, summarizePod } from "../../../../../lib/controller/runtime/pod";
import { buildContainer, buildPodObject, shop } from "../../../../support/controller/pod-objects";

const hostIp = "10.0.0.1";
const containers = [[buildContainer("orders"), { startedAt: 1000 }]] as const;
const object = buildPodObject({ name: "old", hostIp, ip: "10.1.0.1", containers, isTerminating: true });
const pod = summarizePod(object, shop);
const services = ["a", "b", "c"].map((ID) => ({ ID, Service: "orders", Address: pod.ip, Port: 8080 }));

/** A node with three instances of a terminating pod. */
async function startNode() {
  const state = { now: 0, hasLeader: true, hidden: [] as string[], onWrite: (): unknown => undefined };
  const refuse = () => Promise.reject(new Error("connection refused"));

  const agents: Environment["agents"] = {
    exists: () => true,
    isUp: refuse,
    readInstances: () => Promise.resolve(summarizeInstances(services, [], hostIp)),
    readCatalog: refuse,
    checkLeader: () => (state.hasLeader ? Promise.resolve() : refuse()),
    expireHeartbeat: refuse,
    addCheck: (_ip, id) => {
      state.hidden.push(id);
      state.onWrite();
      return Promise.resolve();
    },
    removeCheck: refuse,
    deregister: refuse,
    watch: () => () => undefined,
  };
  const podNames = new Set([pod.name]);
  const getPod = (_namespace: string, name: string) => Promise.resolve(podNames.has(name) ? object : undefined);
  const node = new Node("node-1", hostIp, ["orders"], {
    config: { agentPods: { namespace: "consul" }, agentPort: 8500, namespaces: [shop] },
    agents,
    kubernetes: { getPod, listNodePods: refuse, setGate: refuse },
    now: () => state.now,
    log: () => undefined,
    onChange: () => undefined,
  });

  function advance(actions: readonly Action[]): Promise<void> {
    node.advance(actions, state.now);
    return settle();
  }

  node.updatePod(pod);
  await advance([]);
  const hides = node.matches.map((match) => ({
    type: "add-check" as const,
    match,
    check: buildStoppingCheck(match.instance, pod),
  }));
  return { state, podNames, node, advance, hides };
}

describe("a pod that was deleted by force", () => {
  it("counts as running until another pod has its address, unless that is the node's", async () => {
    async function getState(deleted: Pod, other: Partial<Pod>): Promise<string | undefined> {
      const { node } = await startNode();
      node.rememberDeleted(deleted, 0);
      node.updatePod({ ...pod, uid: "new", phase: "live", services: ["stock"], ...other });
      return node.matches[0]?.containers[0]?.state;
    }

    assert.equal(await getState(pod, {}), "exited");
    assert.equal(await getState(pod, { ip: "10.1.0.2" }), "running");
    assert.equal(await getState(pod, { phase: "ended" }), "running");
    assert.equal(await getState({ ...pod, isHostNetwork: true }, {}), "running");
  });
});

describe("the controller's changes on one node", () => {
  it("are retried at once if the event of a deleted substitute arrives during the attempt", async () => {
    const { state, node, advance, hides } = await startNode();
    const substitute = { ...pod, name: "deleted", uid: "deleted" };

    const attempt = advance(hides.map((action) => ({ ...action, substitute })));
    node.retryOutdatedActions();
    await attempt;
    assert.equal(state.hidden.length, 0);

    await advance([]);
    await advance(hides);
    assert.deepEqual(state.hidden, ["a", "b", "c"]);
  });

  it("leave checks that start as passing to the next plan once another pod terminates", async () => {
    const { state, node, advance, hides } = await startNode();
    const other = { ...pod, name: "other", uid: "other", ip: "10.1.0.2" };
    node.updatePod({ ...other, phase: "live" });
    await advance([]);
    state.onWrite = () => node.updatePod(other);

    await advance(hides.map((action, i) => ({ ...action, check: { ...action.check, isPassing: i === 2 } })));
    assert.deepEqual(state.hidden, ["a", "b"]);
  });

  it("end with the write during which the substitute was lost, however quick it is", async () => {
    const { state, podNames, advance, hides } = await startNode();
    const substitute = { ...pod, name: "next", uid: "next" };
    podNames.add(substitute.name);
    state.onWrite = () => podNames.delete(substitute.name);

    await advance(hides.map((action) => ({ ...action, substitute })));
    assert.deepEqual(state.hidden, ["a"]);
  });

  it("end with the write during which the leader was lost, even if the clock is set back", async () => {
    for (const elapsedMs of [7000, -60_000]) {
      const { state, advance, hides } = await startNode();
      state.onWrite = () => Object.assign(state, { hasLeader: false, now: state.now + elapsedMs });

      await advance(hides);
      assert.deepEqual(state.hidden, ["a"]);
    }
  });

  it("check for a leader again after a quarter of a second, although no write has blocked", async () => {
    const { state, advance, hides } = await startNode();
    state.onWrite = () => Object.assign(state, { hasLeader: false, now: state.now + 125 });

    await advance(hides);
    assert.deepEqual(state.hidden, ["a", "b"]);
  });
});
