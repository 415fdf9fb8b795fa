import { doesNotMatch, match } from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { Project, requirePulumi } from "../support/engine/project";
import { readRegion, setInstanceStatus } from "../support/engine/region";
import { itInFullRun } from "../support/scope";
import { applyChange } from "../support/setting-changes";

describe("a change that would delete an object in use", function () {
  this.timeout(900_000);
  let project: Project;
  let deployed: Buffer;

  const configure = (settings: object): void => project.editConfig((config) => Object.assign(config, settings));
  const setRole = (roleName: string): void =>
    project.editConfig((config) => Object.assign(config["consul:servers"] as object, { roleName }));

  before(async function () {
    await requirePulumi(this);
    project = new Project("prod-servers");
    project.useFakeServers();
    configure({
      "consul:environment": "staging",
      "consul:cluster": { context: "test" },
      "consul:agents": {},
      "consul:dns": { coredns: "patch" },
      "consul:backups": { bucket: "example-snapshots", ramPrefix: "ours" },
      "consul:registryCredentials": { username: "ci" },
    });

    const setPassword = "pulumi config set --secret --path consul:registryCredentials.password example";
    await project.expectSuccess(`pulumi stack init prod-servers && ${setPassword} && ${project.up}`);
    deployed = readFileSync(project.stackFile);
  });

  afterEach(() => writeFileSync(project.stackFile, deployed));
  after(() => (project as Project | undefined)?.remove());

  it("fails the update for the pull secret, and keeps it", async () => {
    configure({ "consul:registryCredentials": undefined, "consul:imagePullSecrets": ["consul-registry"] });

    match(await project.expectFailure(project.up), /names the Secret consul-registry, which this stack created/);
    match(await project.expectSuccess("pulumi stack export"), /Secret::consul-registry"/);
  });

  it("fails the preview for the servers' role", async () => {
    setRole("ours-servers");
    match(await project.expectFailure("pulumi preview"), /servers.roleName names the RAM role ours-servers/);
  });

  it("fails the preview for the servers", async () => {
    const servers = { platform: "existing", addresses: ["10.18.190.28"] };
    configure({ "consul:servers": servers, "consul:backups": undefined });

    match(await project.expectFailure("pulumi preview"), /servers.addresses names the server 10.18.190.28/);
  });

  it("fails the preview for another namespace, and for servers on other volumes", async () => {
    const change = { "cluster.namespace": "other", servers: { platform: "kubernetes" }, backups: undefined };
    project.editConfig((config) => applyChange(config, change));

    match(await project.expectFailure("pulumi preview"), /add namespace to[^]*add server-volumes to/);
  });

  itInFullRun("rolls back a move that has failed halfway only once that is confirmed too", async () => {
    const confirm = (): void => configure({ "consul:gate": { allowDeletion: ["namespace"] } });
    const setServerStatus = (status: "Running" | "Stopped"): void => {
      const [id = ""] = Object.keys(readRegion(project.regionFile).instances);
      setInstanceStatus(project.regionFile, id, status);
    };

    project.editConfig((config) => applyChange(config, { "cluster.namespace": "other" }));
    confirm();
    setServerStatus("Stopped");
    match(await project.expectFailure(project.up), /is Stopped/);
    setServerStatus("Running");

    writeFileSync(project.stackFile, deployed);
    match(await project.expectFailure("pulumi preview"), /last update: other; now: consul\).*corrects a failed update/);

    confirm();
    match(await project.expectSuccess(project.up), /allowDeletion namespace turns off a check/);
    writeFileSync(project.stackFile, deployed);
    await project.expectSuccess("pulumi preview --expect-no-changes");
  });

  it("deletes the CoreDNS patch and the nodes' rules only once that is confirmed", async () => {
    const objects = /ConfigMapPatch|nodes-gossip/;
    project.editConfig((config) => applyChange(config, { dns: undefined, "servers.nodeSecurityGroupId": undefined }));

    match(await project.expectFailure("pulumi preview"), /add coredns-patch to[^]*add node-gossip-rules to/);
    match(await project.expectSuccess("pulumi stack export"), objects);

    configure({ "consul:gate": { allowDeletion: ["coredns-patch", "node-gossip-rules"] } });
    await project.expectSuccess(project.up);
    doesNotMatch(await project.expectSuccess("pulumi stack export"), objects);
  });

  itInFullRun("accepts objects with other names, as the errors advise", async () => {
    configure({ "consul:registryCredentials": undefined, "consul:imagePullSecrets": ["theirs"] });
    setRole("theirs");

    await project.expectSuccess(project.up);
    doesNotMatch(await project.expectSuccess("pulumi stack export"), /Secret::consul-registry"|ram\/role:Role::/);
  });
});
