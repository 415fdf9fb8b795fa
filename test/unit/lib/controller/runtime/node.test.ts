import assert from "assert/strict";
import { setImmediate as settle } from "timers/promises";
import type { Action } from "../../../../../lib/controller/runtime/action";
import { buildStoppingCheck } from "../../../../../lib/controller/runtime/checks";
import { summarizeInstances } from "../../../../../lib/controller/runtime/instance";
import { Environment, Node } from "../../../../../lib/controller/runtime/node";
import { summarizePod } from "../../../../../lib/controller/runtime/pod";
import { buildContainer, buildPodObject, shop } from "../../../../support/controller/pod-objects";

const hostIp = "10.0.0.1";
const containers = [[buildContainer("orders"), { startedAt: 1000 }]] as const;
const object = buildPodObject({ name: "old", hostIp, ip: "10.1.0.1", containers, isTerminating: true });
const pod = summarizePod(object, shop);
const services = ["a", "b", "c"].map((ID) => ({ ID, Service: "orders", Address: pod.ip, Port: 8080 }));

/** A node with three instances of a terminating pod. Every other pod has been deleted. */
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
  const getPod = (_namespace: string, name: string) => Promise.resolve(name === pod.name ? object : undefined);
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
  return { state, node, advance, hides };
}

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

  it("end with the write during which the leader was lost", async () => {
    const { state, advance, hides } = await startNode();
    state.onWrite = () => Object.assign(state, { hasLeader: false, now: state.now + 7000 });

    await advance(hides);
    assert.deepEqual(state.hidden, ["a"]);
  });
});
