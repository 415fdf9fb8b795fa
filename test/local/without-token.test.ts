import { deepEqual, match, rejects } from "assert/strict";
import { mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { getStatus } from "../../cli/commands/status/status";
import { Cluster, loopbackConfig, startCluster } from "../../cli/local-cluster/supervisor";
import { anonymousAccessor } from "../../lib/consul/acl";

// An application that has no token, registered at the agent of its node, before and after the end of a migration. The
// way there from a hand-made cluster is in migration.test.ts.

describe("a request without a token", function () {
  this.timeout(300_000);
  const directory = mkdtempSync(join(tmpdir(), "consul-without-token-"));
  const dir = join(directory, "cluster");
  const config = { ...loopbackConfig("127.93.0", 3, 1), "consul:migration": "{}" };
  let cluster: Cluster;

  before(async function () {
    this.timeout(1_800_000);
    cluster = await startCluster({ dir, config });
  });
  after(async () => {
    await (cluster as Cluster | undefined)?.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  const withoutToken = () => cluster.api("agent-1", null);
  const register = () => withoutToken().put("agent/service/register", { Name: "billing", Port: 8081 });
  const instances = async () => (await cluster.api("server-1").get<unknown[]>("catalog/service/billing")).length;

  it("may do during a migration what the old cluster allows, its own instances taken away", async () => {
    const api = cluster.api("server-1");
    await api.put("acl/policy", { Name: "open", Rules: 'service_prefix "" { policy = "write" }' });
    await api.put(`acl/token/${anonymousAccessor}`, { Policies: [{ Name: "open" }] });
    await cluster.waitFor("nothing can be registered", register);
    await cluster.waitFor("billing is not found", async () => deepEqual(await instances(), 1));
    await cluster.applyAcl();
    const { ok, toDo, agents } = await getStatus("local", { dir, config });
    match(toDo.join(), /^without a token of their own: billing\. Give each one by consul:apps/);
    deepEqual([ok, "abandoned" in agents && agents.abandoned], [true, []]);
    // Agents go by what they were told of a token for 30 s.
    await sleep(31_000);
    await withoutToken().put("agent/service/deregister/billing");
    await cluster.waitFor("billing is still found", async () => deepEqual(await instances(), 0));
  });

  it("finds services after the migration, and registers none", async () => {
    await cluster.update({ "consul:migration": undefined });
    await cluster.applyAcl();
    await cluster.waitFor("a registration is still taken", () => rejects(register(), /403/));
    await withoutToken().get("health/service/consul");
  });
});
