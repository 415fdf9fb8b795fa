import { deepEqual, doesNotMatch, match } from "assert/strict";
import { writeFileSync } from "fs";
import { join } from "path";
import { parseState } from "../../components/pulumi/decrypted-state";
import { useCleanups } from "../support/runner/cleanup";
import { eventually } from "../support/harness/health";
import type { ExportsEntry } from "../../lib/peering/exports";
import { managedLabel } from "../../lib/peering/model";
import { Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import { useCluster } from "../support/local/cluster";
import { readStoredOutput } from "../support/engine/credentials";

// The real engine and fake instances, whose API requests reach a real Consul cluster. The peer does not exist, so every
// update here also shows that it needs no running peer.

describe("consul:peers with ECS servers", function () {
  this.timeout(900_000);
  const peer = { name: "prod-dr", cidrs: ["10.32.190.0/24"], exportedServices: ["orders"] };
  let project: Project;
  const defer = useCleanups();

  before(function () {
    return requirePulumi(this);
  });
  const cluster = useCluster({ config: { "consul:peers": "[]" } });
  const { tempDir: directory } = cluster;

  const request = <T>(method: "GET" | "PUT" | "POST" | "DELETE", path: string, body?: object): Promise<T> =>
    eventually(path, () => cluster.api("server-1").request<T>(method, path, JSON.stringify(body)));
  const setPeers = (peers: object[] | undefined): void =>
    project.editConfig((config) => (config["consul:peers"] = peers));

  async function listGrpcRules(): Promise<unknown[]> {
    const state = parseState(await project.expectSuccess("pulumi stack export -s prod-servers"));
    return state.filter(({ inputs }) => inputs?.portRange === "8503/8503").map(({ inputs }) => inputs?.cidrIp);
  }

  before(async function () {
    project = new Project("prod-servers");
    defer(() => project.remove());
    project.useFakeServers("consul-region");
    project.editConfig((config) => delete config["consul:backups"]);
    setPeers([peer]);
    await project.expectSuccess(`${formatStackInit("prod-servers")} && ${project.up}`);

    const token = await readStoredOutput((args) => project.expectSuccess(`pulumi ${args}`), "managementToken");
    await request("PUT", "acl/token", { SecretID: token, Policies: [{ Name: "global-management" }] });
    project.envVars.REAL_CONSUL_ADDRESS = cluster.node("server-1").address;
    project.envVars.REAL_CONSUL_TOKEN_FILE = join(directory, "token");
    writeFileSync(project.envVars.REAL_CONSUL_TOKEN_FILE, token);
  });

  it("fails the update if another owner has the query's name", async () => {
    const { ID } = await request<{ ID: string }>("POST", "query", { Name: "failover-", Service: { Service: "db" } });

    match(await project.expectFailure(project.up), /consul-peers: the prepared query "failover-" .* Rename or delete/);
    await request("DELETE", `query/${ID}`);
  });

  it("syncs Consul although no resource has changed, and opens the port to the peer only", async () => {
    match(await project.expectSuccess(project.up), /consul-peers: updated the exported services/);

    const { Services } = await request<ExportsEntry>("GET", "config/exported-services/default");
    deepEqual(Services, [{ Name: "orders", Consumers: [{ Peer: "prod-dr" }] }]);
    deepEqual(await listGrpcRules(), peer.cidrs);
    await project.expectSuccess("pulumi preview --expect-no-changes --non-interactive");
  });

  it("leaves Consul alone if the update excludes the peers", async () => {
    setPeers([]);

    doesNotMatch(await project.expectSuccess(`${project.up} --exclude '**::consul-peers*'`), /consul-peers: /);
  });

  it("removes the peering, the exports, the query and the rule with the setting", async () => {
    await request("POST", "peering/token", { PeerName: peer.name, Meta: { [managedLabel.key]: managedLabel.value } });
    setPeers(undefined);

    match(await project.expectSuccess(project.up), /removed the peering with prod-dr\. prod-dr is disconnected/);

    deepEqual(await listGrpcRules(), []);
    for (const path of ["peerings", "query", "config/exported-services"]) {
      await eventually(path, async () => deepEqual(await request("GET", path), []));
    }
  });
});
