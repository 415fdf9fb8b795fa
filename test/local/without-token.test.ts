import { deepEqual, match, rejects } from "assert/strict";
import { randomUUID } from "crypto";
import { setTimeout as sleep } from "timers/promises";
import { reportStatus } from "../../cli/commands/status/status";
import { openDeployment } from "../../cli/deployment/deployment";
import { buildAppRules, buildGrantObjects } from "../../lib/consul/acl/applications";
import { anonymousAccessor } from "../../lib/consul/acl/objects";
import { waitUntilHealthy } from "../support/harness/health";
import { useCluster } from "../support/local/cluster";

// An application without a token registers with its node's agent, during and after a migration. migration.test.ts
// covers the migration from a legacy cluster itself.

describe("a request without a token", function () {
  this.timeout(300_000);
  const aclCacheSeconds = 3;
  const cluster = useCluster({ config: { "consul:migration": "{}" }, aclCacheSeconds });

  before("wait for autopilot's first report", () => waitUntilHealthy(cluster));

  const anonymousApi = () => cluster.api("agent-1", null);
  const register = () => anonymousApi().put("agent/service/register", { Name: "billing", Port: 8081 });
  const countInstances = async () => (await cluster.api("server-1").get<unknown[]>("catalog/service/billing")).length;
  const queryStatus = async () =>
    (await reportStatus(await openDeployment("local", { dir: cluster.dir, config: cluster.config }))).json;

  it("keeps the legacy cluster's permissions during a migration, including deregistration", async () => {
    const api = cluster.api("server-1");
    await api.put("acl/policy", { Name: "open", Rules: 'service_prefix "" { policy = "write" }' });
    await api.put(`acl/token/${anonymousAccessor}`, { Policies: [{ Name: "open" }] });
    await cluster.waitFor("the registration is denied", register);
    await cluster.waitFor("billing is not in the catalog", async () => deepEqual(await countInstances(), 1));

    await cluster.applyAcl();
    const { problems, toDo, agents } = await queryStatus();
    match(toDo.join(), /^services without an ACL token: billing\. Add each to consul:apps/);
    deepEqual({ problems, abandoned: "abandoned" in agents && agents.abandoned }, { problems: [], abandoned: [] });

    // An agent caches a token's permissions, and uses them once more while it refreshes them.
    await sleep((aclCacheSeconds + 1) * 1000);
    await anonymousApi().get("agent/services");
    await sleep(aclCacheSeconds * 1000);
    await anonymousApi().put("agent/service/deregister/billing");
    await cluster.waitFor("billing is still in the catalog", async () => deepEqual(await countInstances(), 0));
  });

  it("is no longer reported once an application lists its service, as status advises", async () => {
    async function addApp(services: string[]): Promise<void> {
      const rules = buildAppRules({ services, kv: { read: ["billing/"], write: [] } });
      const grant = { name: "billing", rules, secrets: [randomUUID()] };
      await cluster.applyAcl(buildGrantObjects({ project: "consul", stack: "test" }, [grant]));
    }

    await register();
    await cluster.waitFor("billing is not in the catalog", async () => deepEqual(await countInstances(), 1));

    await addApp([]);
    match((await queryStatus()).toDo.join(), /: billing\. Add each to consul:apps, in an application's `services`/);

    await addApp(["billing"]);
    await cluster.waitFor("status still reports it", async () => deepEqual((await queryStatus()).toDo, []));
  });

  it("can discover services after the migration, but cannot register any", async () => {
    await cluster.update({ "consul:migration": undefined });
    await cluster.applyAcl();

    await cluster.waitFor("registrations are still accepted", () => rejects(register(), /403/));
    await anonymousApi().get("health/service/consul");
  });
});
