// The engine, Consul and the API server are real. The providers are fakes, so the fixture applies the tokens.
import { CoreV1Api } from "@kubernetes/client-node";
import { deepEqual, doesNotMatch, equal, match, notEqual } from "assert/strict";
import { execFile } from "child_process";
import { randomUUID } from "crypto";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { promisify } from "util";
import { getLocalServers } from "../../cli/local-cluster/contents";
import { expectRejection, exportResources } from "../support/engine/rejection";
import { formatStackInit } from "../support/engine/vault";
import { reservePrefix } from "../support/local/addresses";
import { startCli } from "../support/local/local-project";
import { readClusterArgs } from "../support/program/cluster-args";
import { agentsStack, logins, orders, serversStack, usePair } from "./removals/pair";

describe("removals and renames in an agent stack", function () {
  this.timeout(900_000);
  const pair = usePair();
  const { configure, deploy, readToken, isValid, listAclObjects } = pair;

  const leaked = { apps: [{ ...orders, tokenGeneration: 2, revokeOldToken: true }] };
  const empty = { apps: [], logins: { ...logins, namespaces: [] } };
  const rename = (from: string, to: string) => pair.project.expectSuccess(`pulumi stack rename ${to} -s ${from}`);

  describe("`pulumi stack rename`", () => {
    it("keeps the tokens of an earlier release, and still revokes one that has leaked", async () => {
      const [token, objects] = [await readToken(), await listAclObjects()];
      equal(objects.length, 3);

      await deploy({});
      await rename(agentsStack, "renamed");
      await deploy({}, "renamed");
      deepEqual({ token: await readToken("renamed"), isValid: await isValid(token) }, { token, isValid: true });
      await pair.project.expectSuccess("pulumi preview -s renamed --expect-no-changes");

      await deploy(leaked, "renamed");
      deepEqual(
        { old: await isValid(token), new: await isValid(await readToken("renamed")) },
        { old: false, new: true },
      );
      deepEqual(await listAclObjects(), objects);
    });

    it("revokes a leaked token if the stack was renamed before the upgrade", async () => {
      const token = await readToken();

      await rename(agentsStack, "renamed");
      await deploy(leaked, "renamed");

      equal(await isValid(token), false);
    });

    it("revokes a leaked token of a server stack that was renamed before the upgrade", async () => {
      const { project, consul } = pair;
      const readOutput = async (name: string): Promise<string> =>
        (await project.expectSuccess(`pulumi stack output ${name} --show-secrets`)).trim();
      const deployServers = async (release: "earlier" | "current", stack: string, app: object): Promise<string> => {
        pair.useRelease(release);
        project.editConfig(
          (config) =>
            Object.assign(config, {
              "consul:apps": [app],
              "consul:exportSecrets": true,
              "consul:springDiscovery": "heartbeat",
            }),
          stack,
        );
        await project.expectSuccess("pulumi up --yes --skip-preview");
        return (JSON.parse(await readOutput("appTokens --json")) as { billing: string }).billing;
      };
      await project.expectSuccess(`pulumi stack select ${serversStack}`);
      const SecretID = await readOutput("managementToken");
      await consul.api("server-1").put("acl/token", { SecretID, Policies: [{ Name: "global-management" }] });
      const tokenFile = join(consul.tempDir, "stack-token");
      writeFileSync(tokenFile, SecretID);
      Object.assign(project.envVars, {
        REAL_CONSUL_ADDRESS: consul.node("server-1").address,
        REAL_CONSUL_TOKEN_FILE: tokenFile,
      });

      try {
        const billing = { name: "billing" };
        const token = await deployServers("earlier", serversStack, billing);
        equal(await isValid(token), true);

        await rename(serversStack, "core");
        const next = await deployServers("current", "core", { ...billing, tokenGeneration: 2, revokeOldToken: true });
        deepEqual({ old: await isValid(token), new: await isValid(next) }, { old: false, new: true });
      } finally {
        delete project.envVars.REAL_CONSUL_ADDRESS;
      }
    });

    it("lets a new stack take the old name, without revoking the other's tokens", async () => {
      const token = await readToken();
      await rename(agentsStack, "renamed");
      await pair.project.expectSuccess(formatStackInit(agentsStack));

      await deploy({ cluster: { context: "second" } });
      const other = await readToken();
      equal(await isValid(token), true);
      await deploy({}, "renamed");

      notEqual(other, token);
      deepEqual({ renamed: await isValid(token), new: await isValid(other) }, { renamed: true, new: true });
    });

    it("keeps the tokens through a rollback to the earlier release", async () => {
      const token = await readToken();
      await deploy({});
      await rename(agentsStack, "renamed");

      pair.useRelease("earlier");
      await pair.project.expectSuccess("pulumi state unprotect --all -s renamed --yes");
      await deploy({}, "renamed");
      equal(await isValid(token), true);

      pair.useRelease("current");
      await deploy(leaked, "renamed");
      equal(await isValid(token), false);
      match(
        (await queryOrphans()).join(),
        /that team of the project consul created .*auth-methods: 1, tokens: 0, policies: 2/,
      );
    });

    it("of the server stack stops a rotation until the agent stack has the new name", async () => {
      pair.project.useFakeServersInRotate();
      await rename(serversStack, "core");
      await pair.project.expectSuccess("pulumi up -s core --yes --skip-preview");
      const plan = async (): Promise<string> => {
        const { stdout, stderr } = await startCli(pair.project, "rotate", "ca", "--stack", "core", "--dry-run").result;
        return stdout + stderr;
      };

      match(await plan(), /team has agents of core, but .* Set it to organization\/consul\/core in Pulumi\.team\.yaml/);

      await deploy({ serversStack: "organization/consul/core" });
      match(await plan(), /deploy core, then team/);
    });
  });

  it("refuses a destroy until an update has revoked the tokens", async () => {
    const { project } = pair;
    const token = await readToken();
    await deploy({});
    const before = await exportResources(project);

    match(await project.expectFailure(project.destroy), /protected/);
    deepEqual(await exportResources(project), before);

    // An update that does not apply the tokens. The engine may fail it, because a skipped resource loses a dependency.
    configure(empty);
    await project.run(`${project.up} --target '**::consul-owned-objects'`);
    const protectedResources = (await exportResources(project)).filter(({ protect }) => protect);
    match(protectedResources.map(({ urn }) => urn).join(), /tokens-to-revoke-first/);

    await deploy(empty);
    await project.expectSuccess(project.destroy);
    deepEqual({ isValid: await isValid(token), objects: await listAclObjects() }, { isValid: false, objects: [] });
  });

  it("rejects the deletion of the keys until an empty list has revoked the tokens", async () => {
    const token = await readToken();
    configure({ apps: undefined, logins: undefined });

    await expectRejection(pair.project, /leave them valid in Consul\. Set consul:apps to \[\]/, { inPreview: true });

    await deploy({ apps: [], logins: undefined });
    deepEqual({ isValid: await isValid(token), objects: await listAclObjects() }, { isValid: false, objects: [] });
    await deploy({ apps: undefined, logins: undefined });
  });

  describe("while pods run", () => {
    const getCoreApi = () => pair.kube.kubeconfig.makeApiClient(CoreV1Api);
    const describePod = (namespace: string, name: string, env: object) => ({
      apiVersion: "v1",
      kind: "Pod",
      metadata: { namespace, name },
      spec: {
        serviceAccountName: "default",
        containers: [{ name: "app", image: "example:1", env: [{ name: "VALUE", valueFrom: env }] }],
      },
    });
    const pods = [
      describePod("shop", "orders-1", { secretKeyRef: { name: "orders-consul-token", key: "token" } }),
      describePod("shop", "unrelated", { secretKeyRef: { name: "database", key: "password" } }),
      describePod("web", "edge-1", { configMapKeyRef: { name: "consul-login", key: "method" } }),
    ];
    const moved = { cluster: { context: "second" } };

    beforeEach(() => pair.kube.apply(pods));
    afterEach(() => pair.kube.remove(pods));

    it("rejects removing their application", async () => {
      configure({ apps: [] });

      const error = /remove the tokens of shop\/orders, which these pods still use: shop\/orders-1\. First/;
      await expectRejection(pair.project, error, { inPreview: true });
    });

    it("rejects removing their login", async () => {
      configure({ logins: { ...logins, namespaces: [] } });

      await expectRejection(pair.project, /revoke logins in web, which these pods still use: web\/edge-1\./);
    });

    it("revokes the token of an application whose pods are broken", async () => {
      const token = await readToken();
      const body = [{ op: "add", path: "/status/conditions", value: [{ type: "Ready", status: "False" }] }];
      await getCoreApi().patchNamespacedPodStatus({ namespace: "shop", name: "orders-1", body });

      match(await deploy({ apps: [] }), /warning: .*unready pods use: shop\/orders-1/);
      equal(await isValid(token), false);
    });

    it("rejects a move to another cluster, unless the first is gone", async () => {
      const token = await readToken();
      await deploy({});
      configure(moved);

      const error = /delete the agents in the first one, which these pods still use: shop\/orders-1, web\/edge-1\./;
      await expectRejection(pair.project, error, { inPreview: true });

      pair.writeKubeconfig({ isFirstGone: true });
      match(await deploy(moved), /warning: cannot reach the agents' cluster/);
      deepEqual({ token: await readToken(), isValid: await isValid(token) }, { token, isValid: true });
    });

    it("rejects a move from a cluster whose kubeconfig is only in the state", async () => {
      const kubeconfig = readFileSync(pair.project.envVars.KUBECONFIG ?? "", "utf8");
      await deploy({ cluster: { kubeconfig, context: "first" } });
      pair.writeKubeconfig({ isFirstGone: true });
      configure(moved);

      await expectRejection(pair.project, /which these pods still use: shop\/orders-1/);
    });
  });

  it("rejects the rename of a ConsulCluster with an alias, also in a preview", async () => {
    const { project } = pair;
    configure({ agents: { cache: { enabled: false }, controller: { enabled: true } } });
    const args = JSON.stringify(readClusterArgs(agentsStack, project.workDir));
    const writeProgram = (name: string, opts: object): void =>
      project.writeProgram(`new ConsulCluster("${name}", ${args}, ${JSON.stringify(opts)}, transports);`);
    writeProgram("consul", {});
    await project.expectSuccess(project.up);

    writeProgram("mesh", { aliases: [{ name: "consul" }] });
    for (const command of ["pulumi preview", project.up]) {
      match(await project.expectFailure(command), /the ConsulCluster consul cannot be renamed to mesh/);
    }

    writeProgram("consul", {});
    doesNotMatch(await project.expectSuccess(project.up), /replace|kubernetes:.* (created|deleted)/);
  });

  /** What `status` reports for the server stack, with the real Consul in place of its fake servers. */
  async function queryOrphans(): Promise<string[]> {
    const script = join(pair.project.workDir, "orphans.js");
    writeFileSync(
      script,
      `const consul = require("./cli/local-cluster/contents").createLocalClient(${JSON.stringify(getLocalServers(pair.consul))});
      require("./cli/deployment/stack")
        .readStack("${serversStack}")
        .then((stack) => require("./cli/health/cluster/orphaned-acl-objects").queryOrphanedAclObjects({ ...stack, consul }))
        .then((lines) => console.log(JSON.stringify(lines)));`,
    );
    return JSON.parse(await pair.project.expectSuccess(`node -r ./lib/typescript-loader.js '${script}'`)) as string[];
  }

  describe("`status`", () => {
    it("finds a stack that was renamed, or moved to another project, since its last update", async () => {
      await rename(agentsStack, "renamed");
      deepEqual(await queryOrphans(), []);

      await rename("renamed", `organization/platform/${agentsStack}`);
      deepEqual(await queryOrphans(), []);
    });

    it("lists the ACL objects of a stack that has moved to other servers, until it moves back", async () => {
      const { project } = pair;
      const token = await readToken();
      const servers = {
        platform: "existing",
        addresses: [`${reservePrefix()}.1`],
        agentToken: randomUUID(),
        managementToken: randomUUID(),
      };
      configure({ serversStack: undefined, servers });
      await project.expectSuccess(project.up);

      equal(await isValid(token), true);
      match(
        (await queryOrphans()).join(),
        /^team of the project consul uses other servers.*auth-methods: 1, tokens: 1, policies: 2/,
      );

      await deploy({});
      deepEqual(await queryOrphans(), []);
    });

    it("lists the ACL objects of a removed stack, with a command that revokes only those", async () => {
      const { project, consul } = pair;
      const token = await readToken();
      await project.expectSuccess(`pulumi stack rm ${agentsStack} --force --yes && ${formatStackInit(agentsStack)}`);
      await deploy({ cluster: { context: "second" } });

      const [line = "", ...others] = await queryOrphans();
      match(line, /that team of the project consul created for .*orders.*auth-methods: 1, tokens: 1, policies: 2/);
      deepEqual({ others, isValid: await isValid(token) }, { others: [], isValid: true });

      const env = {
        PATH: process.env.PATH,
        CONSUL_HTTP_ADDR: consul.api("server-1").address,
        CONSUL_HTTP_TOKEN_FILE: consul.tokenFile,
      };
      await promisify(execFile)("sh", ["-c", line.slice(line.indexOf("printf"))], { env });

      deepEqual({ old: await isValid(token), new: await isValid(await readToken()) }, { old: false, new: true });
      deepEqual(await queryOrphans(), []);
    });
  });
});
