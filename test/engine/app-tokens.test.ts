import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { getLocalServers } from "../../cli/local-cluster/contents";
import { deriveAccessorId } from "../../lib/consul/acl/objects";
import { useCleanups } from "../support/runner/cleanup";
import { Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import { eventually } from "../support/harness/health";
import { useCluster } from "../support/local/cluster";
import { isTokenValid } from "../support/local/tokens";

/** A program that issues tokens for applications outside Kubernetes, using the local servers. */
const program = `
import { existsSync, readFileSync, rmSync } from "fs";
import * as pulumi from "@pulumi/pulumi";
import { AccessTokens } from "./components/tokens/access-tokens";
import { readClusterState } from "./components/guards/cluster-state";
import { createLocalClient } from "./cli/local-cluster/contents";
import { keepComponentOutputs } from "./components/pulumi/deployed-outputs";
pulumi.runtime.registerStackTransformation(keepComponentOutputs);
const read = (file: string) => JSON.parse(readFileSync(file, "utf8"));
const holders = read("holders.json").map((holder: object) => ({ secretName: "", generation: 1, revokeOld: false, ...holder }));
const client = createLocalClient(read("servers.json"));
// If the file "hang" exists, the last request is never sent.
const send: typeof client.send = async (requests) => {
  if (!existsSync("hang") || requests.at(-1)?.path !== "acl/token") return client.send(requests);
  await client.send(requests.slice(0, -1));
  rmSync("hang");
  return new Promise(() => undefined);
};
const route = {
  open: async () => ({ connect: async () => send }),
  waitMinutes: 1,
  identity: { serverUrls: [], caCertificate: "" },
  tokenDigest: "",
};
const deployed = readClusterState("consul", undefined);
const stackName = { project: "consul", stack: "tokens" };
const access = new AccessTokens("consul-access", { holders, stackName, route, deployed, protect: true, formatRotation: String });
// Depends on the tokens, as an application's KV contents do.
new pulumi.ComponentResource("test:index:Contents", "contents", {}, { dependsOn: access });
export const tokens = pulumi.secret(access.secrets);
`;

describe("ACL tokens for applications outside Kubernetes", function () {
  this.timeout(300_000);
  let project: Project;

  before(function () {
    return requirePulumi(this);
  });
  const cluster = useCluster();

  const setHolders = (...holders: readonly object[]) =>
    writeFileSync(join(project.workDir, "holders.json"), JSON.stringify(holders));
  const billing = { name: "billing", rules: ['service "billing" { policy = "write" }'] };
  const readTokens = async () =>
    JSON.parse(await project.expectSuccess("pulumi stack output tokens -s tokens --json --show-secrets")) as Record<
      string,
      string
    >;
  const register = (token: string) =>
    cluster.api("server-1", token).put("agent/service/register", { Name: "billing", Port: 80 });
  let token = "";
  const defer = useCleanups();

  before(async function () {
    project = new Project("tokens");
    defer(() => project.remove());
    project.writeProgram(program);
    writeFileSync(join(project.workDir, "servers.json"), JSON.stringify(getLocalServers(cluster)));
    await project.expectSuccess(formatStackInit("tokens"));
  });

  it("are valid when `up` finishes, and are not in its output or state as plaintext", async () => {
    setHolders(billing);
    const text = await project.expectSuccess(project.up);
    token = (await readTokens()).billing ?? "";
    await cluster.waitFor("the token is not accepted", () => register(token));

    const state = readdirSync(project.backend, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => readFileSync(join(entry.parentPath, entry.name), "utf8"));
    ok(!text.includes(token) && !state.join().includes(token));
    await project.expectSuccess(`${project.up} --expect-no-changes`);
  });

  it("return with the next update after Consul has lost them, although no setting has changed", async () => {
    const management = cluster.api("server-1");
    for (const [list, kind] of Object.entries({ tokens: "token", policies: "policy" })) {
      const objects = await management.get<{ ID?: string; AccessorID?: string; Description: string }[]>(`acl/${list}`);
      const owned = objects.filter(({ Description }) => Description.includes(":apps:"));
      for (const { ID, AccessorID } of owned) await management.delete(`acl/${kind}/${AccessorID ?? ID}`);
    }
    await cluster.waitFor("the token is still accepted", () => rejects(register(token), /403/));

    match(await project.expectSuccess(project.up), /differed from the stack's/);
    await cluster.waitFor("the token is not accepted", () => register(token));
  });

  it("are not published by an update that leaves out the resource that applies them", async () => {
    setHolders({ ...billing, generation: 2 });

    const text = await project.expectFailure(`${project.up} --exclude '**::consul-access-grants' --exclude-dependents`);

    match(text, /leaves out consul-access-grants, so Consul would reject the new token of billing/);
    deepEqual(await readTokens(), { billing: token });
  });

  it("show changed rules in a preview, and get them only from `up`", async () => {
    const write = () => cluster.api("server-1", token).put("kv/state/billing", "7");
    setHolders({ ...billing, rules: [...billing.rules, 'key_prefix "state/" { policy = "write" }'] });
    match(await project.expectSuccess("pulumi preview -s tokens --diff --non-interactive"), /key_prefix/);
    await project.expectSuccess("pulumi refresh --run-program -s tokens --yes --skip-preview");
    match(await project.expectFailure(`${project.destroy} --run-program`), /protected/);
    await rejects(write(), /403/);

    await project.expectSuccess(project.up);
    await cluster.waitFor("the new rules are not in effect", write);
    deepEqual((await readTokens()).billing, token);
  });

  it("fail the update if Consul rejects a rule, and recover once it is fixed", async () => {
    setHolders(billing, { name: "wrong", rules: ['service "wrong" {'] });
    const text = await project.expectFailure(project.up);
    match(text, /consul-access-grants: failed to apply ACL policies and tokens: .*Failed to parse ACL rules/);

    setHolders(billing, { name: "wrong", rules: ['service "wrong" { policy = "write" }'] });
    await project.expectSuccess(project.up);
    deepEqual(Object.keys(await readTokens()).sort(), ["billing", "wrong"]);
  });

  it("are restored if a change is reverted after it has failed halfway", async () => {
    setHolders(billing);
    await project.expectSuccess(project.up);

    setHolders({ name: "wrong", rules: ['service "wrong" {'] });
    await project.expectFailure(project.up);
    await cluster.waitFor("the token is still accepted", () => rejects(register(token), /403/));

    setHolders(billing);
    await project.expectSuccess(project.up);
    await cluster.waitFor("the token is not accepted", () => register(token));
  });

  it("are completed by the next update if one is killed while it applies them", async () => {
    const added = ["first", "second"].map((name) => ({ ...billing, name }));
    setHolders(billing, ...added);
    const marker = join(project.workDir, "hang");
    writeFileSync(marker, "");

    const isHanging = () => Promise.resolve().then(() => ok(!existsSync(marker)));
    await project.run(project.up, eventually("no token was applied", isHanging, 240));
    await project.unlock();
    await project.expectSuccess(project.up);

    const tokens = await readTokens();
    deepEqual(Object.keys(tokens).sort(), ["billing", "first", "second"]);
    for (const each of Object.values(tokens)) await cluster.waitFor("a token is not accepted", () => register(each));
  });

  it("stay deleted, whatever else the update changes", async () => {
    const { first = "" } = await readTokens();
    await cluster.api("server-1").delete(`acl/token/${deriveAccessorId(first)}`);

    match(await project.expectSuccess(project.up), /warning: someone has deleted the token of first/);
    setHolders(billing, { ...billing, name: "first" });
    match(await project.expectSuccess(project.up), /warning: someone has deleted the token of first/);

    equal(await isTokenValid(cluster, first), false);
  });

  it("are revoked when their application is removed", async () => {
    setHolders();
    await project.expectSuccess(project.up);
    await cluster.waitFor("the token is still accepted", () => rejects(register(token), /403/));
  });
});
