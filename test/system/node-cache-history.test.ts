import assert from "assert/strict";
import { eventually } from "../support/harness/health";
import { useCluster } from "../support/local/cluster";
import { useCleanups } from "../support/runner/cleanup";
import { generatePlan, KeyHistory } from "../support/system/cache-key-faults";
import { listViolations } from "../support/system/cache-key-history";
import { requireMachines } from "../support/system/machines-available";
import { startCache } from "../support/system/node-cache";

/** `CACHE_SEEDS=1-50` selects a range. */
function listSeeds(): number[] {
  const [first = 1, last = first] = (process.env.CACHE_SEEDS ?? "1-3").split("-").map(Number);
  return Array.from({ length: last - first + 1 }, (_, offset) => first + offset);
}

describe("the node-local cache, while keys are written elsewhere and servers are killed, paused and restarted", () => {
  before(function () {
    return requireMachines(this);
  });

  const cluster = useCluster({ agents: 2 });
  const defer = useCleanups();
  let token: string;

  before(async () => {
    const config = { anyAgentIp: cluster.node("agent-2").address, maxAgeSeconds: 3600, keyPrefixes: ["config/"] };
    const cache = await startCache(cluster.node("agent-1").address, config);
    defer(() => cache.stop());

    const api = cluster.api("server-1");
    await api.put("acl/policy", { Name: "reader", Rules: 'key_prefix "config/" { policy = "read" }' });
    token = (await api.put<{ SecretID: string }>("acl/token", { Policies: [{ Name: "reader" }] })).SecretID;
  });

  // A server that has just returned may not be a voter yet.
  beforeEach(() =>
    eventually("not every server votes", async () => {
      const { Servers } = await cluster
        .api("server-1")
        .get<{ Servers: { Voter: boolean }[] }>("operator/raft/configuration");
      assert.equal(Servers.filter(({ Voter }) => Voter).length, 3);
    }),
  );

  for (const seed of listSeeds()) {
    it(`gives answers that agree with the acknowledged writes, for seed ${seed}`, async () => {
      const history = new KeyHistory(cluster, token, seed, await generatePlan(seed));
      await history.record();

      const { reads, samples, plan } = history;
      const answered = reads.filter(({ version }) => version !== undefined);
      const old = answered.filter(({ isStale }) => isStale);
      const faults = plan.faults.map(({ action, server, delayMs }) => `${action} ${server} for ${delayMs} ms`);
      console.log(`      ${faults.join(", ")}: ${reads.length} reads, ${answered.length} answered, ${old.length} old`);

      assert.deepEqual(listViolations(reads, samples), []);
      assert.ok(answered.length > reads.length / 2, "most reads have failed");
    });
  }
});
