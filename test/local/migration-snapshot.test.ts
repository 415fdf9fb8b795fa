import { deepEqual, equal, match, ok } from "assert/strict";
import { join } from "path";
import { createAdoptCommand } from "../../cli/commands/adopt/command";
import { useCleanups } from "../support/runner/cleanup";
import { eventually } from "../support/harness/health";
import { LegacyCluster } from "../support/local/legacy-cluster";
import { managementToken } from "../support/local/manual-consul";
import { useSnapshotCluster } from "../support/local/snapshot-cluster";
import { readProjectFile } from "../support/project/project-files";
import { runCommand } from "../support/cli/run-command";
import { runSnapshotProcess } from "../support/cli/snapshot-actions";
import { findToolOrSkip } from "../support/runner/tools";

const page = "docs/operations/migration.md";
const appToken = "5eed0000-0000-4000-8000-000000000005";
const legacyToken = "5eed0000-0000-4000-8000-000000000006";

describe("a migration from Consul 1.7.3 by snapshot", function () {
  this.timeout(900_000);
  const defer = useCleanups();
  const target = useSnapshotCluster({ config: { "consul:datacenter": "dc1" } });
  const { config, prefix, tempDir: directory } = target.cluster;
  let old: LegacyCluster;
  let report = "";

  const putOld = (path: string, body: object) => old.api("old-1", managementToken).put(path, body);
  const runOld = (...args: string[]) => old.cli("old-1", args, managementToken);

  async function postOld(path: string, body: object): Promise<void> {
    const request = { method: "POST", headers: { "X-Consul-Token": managementToken }, body: JSON.stringify(body) };
    const response = await fetch(`${old.api("old-1").address}/v1/${path}`, request);
    equal(response.status, 200, await response.text());
  }

  async function fillOldCluster(): Promise<void> {
    const Rules = 'key_prefix "config/" { policy = "read" }\nservice "orders" { policy = "write" }';
    await eventually("ACLs are not ready", () => putOld("acl/policy", { Name: "orders", Rules }));
    await putOld("acl/token", { SecretID: appToken, Policies: [{ Name: "orders" }] });
    await putOld("acl/create", { ID: legacyToken, Name: "old-cron", Rules: 'key "" { policy = "read" }' });

    for (const key of ["config/limit", "padded "]) await runOld("kv", "put", key, "1");
    await putOld("config", { Kind: "service-defaults", Name: "orders", Protocol: "http" });
    await putOld("catalog/register", { Node: "rds", Address: "192.0.2.1", Service: { Service: "db" } });
    await postOld("query", { Name: "nearest-db", Service: { Service: "db" } });
    await runOld("intention", "create", "orders", "db");

    await putOld("agent/service/register", { Name: "orders" });
    await eventually("orders is not in the catalog", async () => match(await runOld("catalog", "services"), /orders/));
  }

  /** Runs the restore that `adopt` printed, on the local stack. */
  async function saveAndRestore(mode: "--dry-run" | "--yes"): Promise<string> {
    const [command, options = ""] = /restore --stack prod-new --from before\.snap ([^`]+) --dry-run/.exec(report) ?? [];
    ok(command !== undefined && readProjectFile(page).includes(command), report);
    await runOld("snapshot", "save", "before.snap");

    const args = ["restore", "--from", join(directory, "before.snap"), ...options.split(" "), mode];
    const { code, stdout, stderr } = await runSnapshotProcess(target.cluster, config, args);
    equal(code, 0, stdout + stderr);
    return stdout;
  }

  before(async function () {
    const consul = await findToolOrSkip(this, "consul-1.7");

    const acl = { enabled: true, default_policy: "deny", tokens: { master: managementToken, agent: managementToken } };
    const server = { server: true, bootstrap_expect: 1, primary_datacenter: "dc1", acl, connect: { enabled: true } };
    const servers = [{ name: "old-1", address: `${prefix}.41` }];
    old = new LegacyCluster({ consul, directory, servers, server, clients: [], client: {} });
    old.start("old-1");
    defer(() => old.stop());

    await fillOldCluster();

    const adopt = createAdoptCommand(directory, { CONSUL_HTTP_TOKEN: managementToken });
    const write = (text: string): void => void (report += text);
    equal(await runCommand(adopt, [old.api("old-1").address, "--stack", "prod"], write, write), 0, report);
  });

  it("is offered by adopt, which first names rejected keys and the services on servers", () => {
    match(report, /Pulumi\.prod-new\.yaml: created$/m);
    match(report, /^What will break\n- Keys cannot be read.*\n {2}"padded " \(starts or ends with a space\)$/m);
    match(report, /lost with that server: .*\n {2}orders on old-1$/m);
  });

  it("names the token that it leaves out in the rehearsal, and changes nothing", async () => {
    await runOld("kv", "delete", "padded ");
    match(await saveAndRestore("--dry-run"), /old-cron/);
    equal(await target.readKey("config/limit"), undefined);
  });

  it("copies the data", async () => {
    await saveAndRestore("--yes");

    equal(await target.readKey("config/limit"), "1");
    equal((await target.get<{ Protocol: string }>("config/service-defaults/orders")).Protocol, "http");
    equal((await target.get<{ Nodes: unknown[] }>("query/nearest-db/execute")).Nodes.length, 1);
    deepEqual(await target.get("connect/intentions/check?source=orders&destination=db"), { Allowed: true });
    for (const token of [managementToken, legacyToken]) equal(await target.isValid(token), false);
  });

  it("lets an application read its keys and register again with its old token", async () => {
    await old.stop();
    deepEqual(await target.get("catalog/service/orders"), []);

    const agent = target.cluster.api("agent-1", appToken);
    await eventually("orders is not discoverable", async () => {
      equal(await agent.get("kv/config/limit?raw"), "1");
      await agent.put("agent/service/register", { Name: "orders" });
      equal((await target.get<unknown[]>("health/service/orders?passing")).length, 1);
    });
  });

  it("also copies the data of a cluster without ACLs", async () => {
    old.start("old-1", { acl: { enabled: false }, connect: { enabled: false }, data_dir: join(directory, "open") });
    await eventually("there is no leader", () => runOld("kv", "put", "config/limit", "2"));
    await eventually("the server is not in the catalog", async () => match(await runOld("catalog", "nodes"), /old-1/));
    await saveAndRestore("--yes");

    equal(await target.readKey("config/limit"), "2");
    equal((await target.request("GET", "kv/config/limit", undefined, "")).status, 403);
  });
});
