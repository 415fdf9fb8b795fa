import assert from "assert/strict";
import { applyAction } from "../../../../../lib/controller/runtime/apply";
import type { Instance } from "../../../../../lib/controller/runtime/instance";
import type { Match } from "../../../../../lib/controller/runtime/match";
import type { Action } from "../../../../../lib/controller/runtime/action";
import type { PodObject } from "../../../../../lib/controller/runtime/pod-object";
import { buildContainer, buildPodObject, shop } from "../../../../support/controller/pod-objects";

const node = { name: "node-1", ip: "10.0.0.1" };
const portCheckId = "pod:port:10.1.0.1:8080:orders";
const instance: Instance = {
  id: "orders",
  service: "orders",
  address: "10.1.0.1",
  port: 8080,
  tags: [],
  ownStatus: "passing",
  addedChecks: [{ id: portCheckId, isPassing: false, hasResult: true }],
};
const match: Match = {
  instance,
  pod: undefined,
  containers: [],
  isTcp: true,
  isInherited: false,
  hasBeenReady: false,
  hasOutlivedContainer: false,
  predatesEnd: false,
};

/** @param pods undefined if the API server is down. @returns the writes to the agent */
async function apply(action: Action, pods: readonly PodObject[] | undefined, onAgent = instance): Promise<string[]> {
  const writes: string[] = [];
  const record = (name: string) => () => Promise.resolve(void writes.push(name));
  const refuse = () => Promise.reject(new Error("connection refused"));

  const agents = {
    readInstances: () => Promise.resolve([onAgent]),
    exists: () => true,
    isUp: refuse,
    readCatalog: refuse,
    checkLeader: refuse,
    expireHeartbeat: record("expire"),
    addCheck: record("add"),
    removeCheck: record("remove"),
    deregister: record("deregister"),
    watch: () => () => undefined,
  };
  const kubernetes = { getPod: refuse, setGate: refuse, listNodePods: pods ? () => Promise.resolve(pods) : refuse };

  await applyAction(
    { config: { agentPods: { namespace: "consul" }, agentPort: 8500, namespaces: [shop] }, agents, kubernetes },
    node,
    action,
    () => Promise.resolve(),
  );
  return writes;
}

describe("the controller's confirmation of an action", () => {
  const deregister: Action = { type: "deregister", match, isCertain: false };
  const buildPod = (ip?: string) =>
    buildPodObject({ name: "new", hostIp: node.ip, ip, containers: [[buildContainer("orders"), {}]] });

  it("deregisters nothing that a new pod has, or may have, registered", async () => {
    assert.deepEqual(await apply(deregister, [buildPod("10.1.0.2")]), ["deregister"]);
    assert.deepEqual(await apply(deregister, [buildPod("10.1.0.1")]), []);
    assert.deepEqual(await apply(deregister, [buildPod()]), []);
    assert.deepEqual(await apply(deregister, [], { ...instance, address: "10.1.0.2" }), []);
  });

  it("deregisters an instance whose port has opened only if it is known to be dead, and has no new owner", async () => {
    const open = { ...instance, addedChecks: [{ id: portCheckId, isPassing: true, hasResult: true }] };
    const certain = { ...deregister, isCertain: true };

    assert.deepEqual(await apply(deregister, [], open), []);
    assert.deepEqual(await apply(certain, [], open), ["deregister"]);
    assert.deepEqual(await apply(certain, [buildPod()], open), []);
  });

  it("without the API server, adds no check but the fallback check", async () => {
    const add = (id: string, onAgent?: Instance) =>
      apply(
        { type: "add-check", match, check: { id, name: "", notes: "", isPassing: true, fields: {} } },
        undefined,
        onAgent,
      );

    assert.deepEqual(await add("pod:fallback:uid:orders"), ["add"]);
    assert.deepEqual(await add("pod:fallback:uid:orders", { ...instance, address: "10.1.0.2" }), []);
    await assert.rejects(add(portCheckId), /refused/);
  });

  it("without the API server, removes any check but that of the instance's port", async () => {
    const remove = (checkId: string) =>
      apply({ type: "remove-check", match, checkId, isNeededByCallers: false }, undefined);

    assert.deepEqual(await remove("pod:readiness:uid:orders"), ["add", "remove"]);
    assert.deepEqual(await remove("pod:port:10.1.0.9:8080:orders"), ["add", "remove"]);
    await assert.rejects(remove(portCheckId), /refused/);
    assert.deepEqual(await remove("pod:terminating:uid:orders"), ["add", "remove"]);
    await assert.rejects(apply(deregister, undefined), /refused/);
  });
});
