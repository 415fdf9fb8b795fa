import { setTimeout as sleep } from "timers/promises";
import { Machine } from "../../system/machine";
import { findLeader, runConsul, Testbed, waitUntilCorrect } from "../../e2e/testbed";
import { appNamespace } from "../../e2e/workload";
import { isWeeklyRun } from "../../runner/scope";
import { cutPower, findAgentPid, listAgentPods, pinAgentsTo, restorePower } from "./faults";
import { ClusterEvent, expectDiscoverable, expectNoImpact, timeUntil } from "./scenario";

export const leaderPowerFailure: ClusterEvent = {
  name: "The leader loses power",
  prepare: async (testbed) => pinAgentsTo(await findLeader(testbed), testbed),
  async inject(testbed) {
    const leader = await findLeader(testbed);
    await cutPower(leader);
    await sleep(30_000);
    await restorePower(leader);
    return {};
  },
  targets: expectDiscoverable,
};

async function findFollower(testbed: Testbed): Promise<Machine> {
  const leader = await findLeader(testbed);
  return testbed.servers.find((server) => server !== leader) ?? leader;
}

/** Writes more to the Raft log than its file has free pages for. */
async function growRaftLog({ deployment }: Testbed, leader: Machine): Promise<void> {
  await leader.run(`set -e
    head -c 400000 /dev/urandom >/run/ballast
    for _ in $(seq 20); do
      sed 's/^/X-Consul-Token: /' ${deployment.tokenFile} | curl -sf -H @- -T /run/ballast http://127.0.0.1:8500/v1/kv/ballast
    done`);
}

export const fullDisk: ClusterEvent = {
  name: "A follower's disk fills, and an instance is replaced",
  prepare: async (testbed) => pinAgentsTo(await findFollower(testbed), testbed),
  async inject(testbed) {
    const { kubectl } = testbed;
    const [leader, follower] = [await findLeader(testbed), await findFollower(testbed)];

    // The second write takes the blocks that delayed allocation had reserved for the first.
    await follower.run("for _ in 1 2; do cat /dev/zero >>/opt/consul/filler 2>/dev/null; sync -f /opt/consul; done; :");
    await growRaftLog(testbed, leader);

    const [pod] = await kubectl.listPods(appNamespace, "app=stock");
    await kubectl.run(["delete", "pod", "-n", appNamespace, pod?.metadata?.name ?? ""]);
    const recovered = await waitUntilCorrect(testbed, { seconds: 90 }).then(
      () => true,
      () => false,
    );

    await follower.run("rm /opt/consul/filler");
    return {
      note: recovered ? "" : "wrong until space was freed",
      targets: { "discovery is correct while the disk is still full": recovered },
    };
  },
  targets: ({ failedDns, deadSeconds }) => ({
    "no DNS lookup fails": failedDns === 0,
    "a dead instance is served for at most 30 s": deadSeconds <= 30,
  }),
};

async function countAgentRestarts(testbed: Testbed): Promise<number> {
  const containers = (await listAgentPods(testbed)).flatMap(({ status }) => status?.containerStatuses ?? []);
  return containers.reduce((total, { restartCount }) => total + restartCount, 0);
}

/** CI's shorter outage still outlasts the ACL cache, and the 40 s after which the liveness probe would kill an agent. */
const outage = isWeeklyRun
  ? { beforeRestartMs: 20_000, afterRestartMs: 70_000 }
  : { beforeRestartMs: 5_000, afterRestartMs: 45_000 };

export const totalOutage: ClusterEvent = {
  name: "All servers lose power for 90 s, and an agent restarts",
  core: true,
  // Servers that return replay their log, and have only its older part until they finish.
  async prepare(testbed) {
    const leader = await findLeader(testbed);
    await leader.run(`sed 's/^/X-Consul-Token: /' ${testbed.deployment.tokenFile} |
      curl -sf -H @- --parallel -X PUT 'http://127.0.0.1:8500/v1/kv/ballast?flags=[1-4000]' >/dev/null`);
  },
  async inject(testbed) {
    const { kubectl, servers, nodes } = testbed;
    // The instances of an agent that is down would rightly be missing.
    const pods = await kubectl.listPods(appNamespace, "app=stock");
    const node = nodes.find(({ name }) => pods.every(({ spec }) => spec?.nodeName !== name)) ?? nodes[0];

    const restartsBefore = await countAgentRestarts(testbed);
    await Promise.all(servers.map(cutPower));
    await sleep(outage.beforeRestartMs);
    await node.run(`kill -KILL ${await findAgentPid(node)}`);
    await sleep(outage.afterRestartMs);

    // On a slow host, gossip can mark healthy nodes as failed while three servers boot.
    const targetsUntil = Date.now();
    await Promise.all(servers.map(restorePower));
    const [server] = servers as [Machine];
    await server.waitUntil("curl -sf http://127.0.0.1:8500/v1/status/leader | grep -q :", 300);

    const query = `curl -sf --max-time 2 http://${node.address}:8500/v1/status/leader`;
    const seconds = await timeUntil(async () => (await server.exec(query)).stdout.includes(":"), 300);
    const restarts = (await countAgentRestarts(testbed)) - restartsBefore;

    return {
      note: `the agent returned ${seconds} s after the servers`,
      targets: { "Kubernetes kills no agent that waits for servers": restarts <= 1 },
      targetsUntil,
    };
  },
  targets: (all) => ({ ...expectDiscoverable(all), "no answer is wrong": all.missingSeconds + all.deadSeconds === 0 }),
};

export const snapshotRestore: ClusterEvent = {
  name: "A snapshot is saved and restored",
  async inject(testbed) {
    const leader = await findLeader(testbed);
    const key = "config/stock/data";

    await runConsul(testbed, leader, `kv put ${key} saved`);
    const restore = await testbed.deployment.saveSnapshot(leader);
    await runConsul(testbed, leader, `kv put ${key} overwritten`);
    await restore();

    const value = await runConsul(testbed, await findLeader(testbed), `kv get ${key}`);
    return { targets: { "the key is restored": value.trim() === "saved" } };
  },
  targets: expectNoImpact,
};
