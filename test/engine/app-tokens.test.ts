import { deepEqual, match, ok, rejects } from "assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { getLocalServers } from "../../cli/local-cluster/contents";
import { Cluster, loopbackConfig, startCluster } from "../../cli/local-cluster/supervisor";
import { programDir } from "../../cli/project/paths";
import { testedConsul } from "../support/consul-binary";
import { needPrograms, Project } from "../support/engine/project";

/** A program with applications outside Kubernetes, for servers of this machine. */
const program = `
import { readFileSync } from "fs";
import * as pulumi from "@pulumi/pulumi";
import { AccessTokens } from "./components/kubernetes/access-tokens";
import { localClient } from "./local/contents";
const read = (file: string) => JSON.parse(readFileSync(file, "utf8"));
const holders = read("holders.json").map((holder: object) => ({ secretName: "", generation: 1, revokeOld: false, ...holder }));
const servers = { createClient: async () => localClient(read("servers.json")).send, waitMinutes: 1 };
const stackName = { project: "consul", stack: "tokens" };
const access = new AccessTokens("consul-access", { holders, stackName, servers, protect: true });
// As an application's contents of Consul do.
new pulumi.ComponentResource("test:index:Contents", "contents", {}, { dependsOn: access });
export const tokens = pulumi.secret(access.secrets);
`;

describe("tokens of applications outside Kubernetes, by the real engine", function () {
  this.timeout(300_000);
  const directory = mkdtempSync(join(tmpdir(), "consul-tokens-engine-"));
  let project: Project;
  let cluster: Cluster;

  const want = (...holders: readonly object[]) =>
    writeFileSync(join(project.workDir, "holders.json"), JSON.stringify(holders));
  const billing = { name: "billing", rules: ['service "billing" { policy = "write" }'] };
  const tokens = async () =>
    JSON.parse(await project.done("pulumi stack output tokens -s tokens --json --show-secrets")) as Record<
      string,
      string
    >;
  const register = (token: string) =>
    cluster.api("server-1", token).put("agent/service/register", { Name: "billing", Port: 80 });
  let token = "";

  before(async function () {
    needPrograms(this, "pulumi");
    cluster = await startCluster({
      dir: directory,
      config: loopbackConfig("127.98.0", 3, 1),
      binary: await testedConsul(),
    });
    project = new Project("tokens");
    project.write(program);
    writeFileSync(join(project.workDir, "servers.json"), JSON.stringify(getLocalServers(cluster)));
    await project.done("pulumi stack init tokens");
  });
  after(async () => {
    await (cluster as Cluster | undefined)?.stop();
    (project as Project | undefined)?.remove();
    rmSync(directory, { recursive: true, force: true });
  });

  it("are valid once up has ended, and nowhere in plain text", async () => {
    want(billing);
    const text = await project.done(project.up);
    token = (await tokens()).billing ?? "";
    await cluster.waitFor("the token is not known", () => register(token));
    const state = readdirSync(project.backend, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => readFileSync(join(entry.parentPath, entry.name), "utf8"));
    ok(!text.includes(token) && !state.join().includes(token));
    await project.done(`${project.up} --expect-no-changes`);
  });

  it("are back after a snapshot that did not know them, by what docs/restore.md says", async () => {
    const management = cluster.api("server-1");
    const all = await management.get<{ AccessorID: string; Description: string }[]>("acl/tokens");
    for (const { AccessorID, Description } of all) {
      if (Description.includes("billing")) await management.delete(`acl/token/${AccessorID}`);
    }
    await cluster.waitFor("the token is still taken", () => rejects(register(token), /403/));
    const urns = await project.done("pulumi stack --show-urns -s tokens");
    const [urn = ""] = /urn:\S+::consul-access-grants/.exec(urns) ?? [];
    const command = /pulumi state delete .*'<urn>'/.exec(readFileSync(join(programDir, "docs/restore.md"), "utf8"));
    await project.done(`${command?.[0].replace("<urn>", urn)} -s tokens --yes`);
    await project.done(project.up);
    await cluster.waitFor("the token is not known", () => register(token));
  });

  it("have their new rules shown by a preview, and put in place by up", async () => {
    const write = () => cluster.api("server-1", token).put("kv/state/billing", "7");
    want({ ...billing, rules: [...billing.rules, 'key_prefix "state/" { policy = "write" }'] });
    match(await project.done("pulumi preview -s tokens --diff --non-interactive"), /key_prefix/);
    await rejects(write(), /403/);
    await project.done(project.up);
    await cluster.waitFor("the new rules are not known", write);
    deepEqual((await tokens()).billing, token);
  });

  it("fail up where Consul refuses a rule, and are put right by the next one", async () => {
    want(billing, { name: "wrong", rules: ['service "wrong" {'] });
    const { status, text } = await project.run(project.up);
    ok(status !== 0);
    match(text, /consul-access-grants: not all policies and tokens are in place: .*Failed to parse ACL rules/);
    want(billing, { name: "wrong", rules: ['service "wrong" { policy = "write" }'] });
    await project.done(project.up);
    deepEqual(Object.keys(await tokens()).sort(), ["billing", "wrong"]);
  });

  it("are revoked once their application is off the list", async () => {
    want();
    await project.done(project.up);
    await cluster.waitFor("the token is still taken", () => rejects(register(token), /403/));
  });
});
