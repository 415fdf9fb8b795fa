import * as pulumi from "@pulumi/pulumi";
import { deepEqual, equal, ok, rejects } from "assert/strict";
import type { Member } from "../../cli/local-cluster/api";
import { loopbackConfig } from "../../cli/local-cluster/supervisor";
import { SimulatedRollout } from "../support/harness/simulated-rollout";
import type { ConsulNode } from "../../lib/consul/node";
import { useCluster } from "../support/local/cluster";

/**
 * The servers' stack rotates the gossip key in three steps while a separate stack of agents lags behind.
 * Its agents keep restarting and being added, and each must be able to join with the keys that its own stack has.
 */
describe("gossip key rotation with an outdated agent stack", function () {
  this.timeout(300_000);
  let rollout: SimulatedRollout;
  /** The node configurations from the other stack's last update. */
  let otherStack: ReadonlyMap<string, ConsulNode>;
  const logs: string[] = [];
  const { info, warn } = pulumi.log;
  const recordLog = (line: string) => Promise.resolve(void logs.push(line));
  before(() => Object.assign(pulumi.log, { info: recordLog, warn: recordLog }));
  after(() => Object.assign(pulumi.log, { info, warn }));
  const cluster = useCluster({ agents: 3 });

  const otherAgents = ["agent-2", "agent-3"];
  const gossipSettings = (generation: number, ...alsoAccepted: number[]) => ({
    "consul:gossip": JSON.stringify({ generation, alsoAccepted }),
  });
  type Keyring = { Keys: Record<string, number>; PrimaryKeys: Record<string, number>; NumNodes: number };
  const fetchKeyring = () =>
    cluster.waitFor("not every node reports its keyring", async () => {
      const [lan] = await cluster.api("server-1").get<Keyring[]>("operator/keyring");
      ok(lan?.NumNodes === cluster.runningNodes.length, JSON.stringify(lan));
      return lan;
    });
  const getServerPids = () => ["server-1", "server-2", "server-3"].map((name) => cluster.pid(name));
  /** Simulates `pulumi up` on the other stack, which then has the current configuration. */
  const updateOtherStack = () => (otherStack = new Map(cluster.nodes.map((node) => [node.name, node])));

  before(async () => {
    rollout = new SimulatedRollout(cluster);

    // Declare the nodes that autoscaling adds to the other stack later, one at a time.
    const agents = loopbackConfig(cluster.prefix, 3, 7)["consul:agents"] ?? "";
    await cluster.update({ "consul:agents": agents });
    updateOtherStack();
    rollout.otherStackAgents = [...otherAgents, "agent-4", "agent-5", "agent-6", "agent-7"];
  });

  /** Starts or restarts a node with its configuration from `stack`, and waits until it has joined all members. */
  async function restartAndJoin(name: string, stack = otherStack) {
    await cluster.stopNode(name);
    cluster.start(name, stack.get(name));

    const all = cluster.runningNodes.map((node) => node.name).sort();
    await cluster.waitFor(`${name} has not joined`, async () => {
      const members = await cluster.api(name).get<Member[]>("agent/members");
      deepEqual(members.flatMap(({ Name, Status }) => (Status === 1 ? [Name] : [])).sort(), all);
      const seen = await cluster.api("server-1").get<Member[]>("agent/members");
      equal(seen.find((member) => member.Name === name)?.Status, 1);
    });
  }

  /** Agents of the other stack restart, a server recovers from a crash, and autoscaling adds an agent. */
  async function simulateChurn(added: string) {
    await restartAndJoin("agent-3");
    await restartAndJoin("server-3", new Map(cluster.nodes.map((node) => [node.name, node])));
    await restartAndJoin(added);
    otherAgents.push(added);
    await restartAndJoin("agent-2");
    await cluster.waitUntilReady();
    await cluster.waitForCatalogSync();
  }

  /** Asserts that the update fails, lists the outdated agents, and leaves the keyring and the servers untouched. */
  async function assertBlocked(step: Record<string, string>) {
    const before = await fetchKeyring();
    const serverPids = getServerPids();

    rollout.waitMinutes = 0.2;
    try {
      await rejects(rollout.up(step), (error: Error) => {
        const pattern = /are not configured with the gossip keys for this rotation step yet: ([^:]*): run `pulumi up`/;
        deepEqual(pattern.exec(error.message)?.[1]?.split(", ").sort(), [...otherAgents].sort(), error.message);
        return true;
      });
    } finally {
      rollout.waitMinutes = 3;
    }

    const now = await fetchKeyring();
    deepEqual([now.PrimaryKeys, Object.keys(now.Keys).sort()], [before.PrimaryKeys, Object.keys(before.Keys).sort()]);
    deepEqual(getServerPids(), serverPids);
  }

  /** Updates the other stack and restarts its agents one at a time. */
  async function rollOtherStack() {
    updateOtherStack();
    for (const name of otherAgents) await restartAndJoin(name);
    await cluster.waitUntilReady();
    await cluster.waitForCatalogSync();
  }

  let oldKey = "";
  let newKey = "";

  it("lets agents with only the old key join after the new key is installed", async () => {
    const serverPids = getServerPids();
    oldKey = Object.keys((await fetchKeyring()).Keys)[0] ?? "";
    await rollout.up(gossipSettings(1, 2));

    const { Keys, PrimaryKeys } = await fetchKeyring();
    newKey = Object.keys(Keys).find((key) => key !== oldKey) ?? "";
    deepEqual([Keys, PrimaryKeys], [{ [oldKey]: 6, [newKey]: 6 }, { [oldKey]: 6 }]);
    deepEqual(getServerPids(), serverPids);
    await simulateChurn("agent-4");
  });

  it("blocks the switch of the primary key and lists the outdated agents", async () => {
    await assertBlocked(gossipSettings(2, 1));
    await rollout.up(gossipSettings(1, 2));
  });

  it("lets agents whose primary key is the old one join after the switch", async () => {
    await rollOtherStack();
    await rollout.up(gossipSettings(2, 1));

    const { Keys, PrimaryKeys } = await fetchKeyring();
    deepEqual([Keys, PrimaryKeys], [{ [oldKey]: 7, [newKey]: 7 }, { [newKey]: 7 }]);
    await simulateChurn("agent-5");
    equal((await fetchKeyring()).PrimaryKeys[oldKey], 3, "the three restarted agents encrypt with the old key");
  });

  it("blocks the removal of the old key and lists the outdated agents", async () => {
    await assertBlocked(gossipSettings(2));
    await rollout.up(gossipSettings(2, 1));
  });

  it("keeps the old key after the servers' stack drops it, while agents are still configured with it", async () => {
    await rollOtherStack();
    logs.length = 0;
    await rollout.up(gossipSettings(2));

    const lastLog = logs.at(-1) ?? "";
    for (const name of otherAgents) ok(lastLog.includes(name), lastLog);
    ok(oldKey in (await fetchKeyring()).Keys);
    await simulateChurn("agent-6");
  });

  it("completes the rotation once the agent stack is updated", async () => {
    await rollOtherStack();
    await rollout.up({});

    const { Keys, PrimaryKeys, NumNodes } = await fetchKeyring();
    deepEqual([Keys, PrimaryKeys, NumNodes], [{ [newKey]: 9 }, { [newKey]: 9 }, 9]);
    await simulateChurn("agent-7");
  });
});
