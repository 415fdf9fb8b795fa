import { deepEqual, equal, match, notDeepEqual, ok, rejects } from "assert/strict";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { formatPreview } from "../../cli/commands/preview/format";
import { preview } from "../../cli/commands/preview/preview";
import { FixtureProviders, FixtureRun, prodServersOutputs, runFixture } from "../../cli/offline/fixtures";
import { programDir } from "../../cli/project/paths";
import { deriveAccessorId } from "../../lib/consul/acl/objects";
import { getResource, listValidAccessorIds, readSecretData } from "../support/program/resources";
import { prepareAgentData } from "../support/program/agent-init";
import { addRequiredSettings } from "../support/program/edit";
import { createTempDir, useTempDir } from "../support/runner/temp-dir";

type Tree = Readonly<Record<string, unknown>>;

const addresses = ["10.16.190.28", "10.16.190.29", "10.16.190.30"];
const gossipKey = "Qy3w6MjoXVOMvOMSkuj43+buObaHLS8p4JONwvH0RUg=";
const caCertificate = "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----";

function runWithExistingServers(servers: Tree = {}, overrides: Tree = {}) {
  const settings = {
    cluster: { context: "prod" },
    servers: { platform: "existing", addresses, ...servers },
    agents: {},
    exportSecrets: true,
    ...overrides,
  };
  const entries = Object.entries<unknown>(settings)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => [`consul:${key}`, JSON.stringify(value)] as const);
  const config = { "consul:environment": "prod", "consul:datacenter": "aly-consul", ...Object.fromEntries(entries) };

  return runFixture("existing", addRequiredSettings, new FixtureProviders(prodServersOutputs), config);
}

const getInputs = (run: FixtureRun, name: string): Tree => getResource(run, name).inputs;
const getAgentFiles = (run: FixtureRun) => getInputs(run, "consul-agent-config").data as Record<string, string>;

describe("a stack with existing servers", () => {
  it("creates agents and no server resources", async () => {
    const run = await runWithExistingServers();

    const types = new Set(run.resources.map(({ type }) => type.replace(/.*:/, "")));
    for (const type of ["Instance", "StatefulSet", "Trust", "PrivateKey", "Job"]) ok(!types.has(type), type);
    ok(types.has("DaemonSet"));

    const config = JSON.parse(getAgentFiles(run)["consul.json"] ?? "") as {
      acl: Tree;
      tls: unknown;
      auto_encrypt: unknown;
      retry_join: unknown;
    };
    deepEqual(config.retry_join, addresses);
    equal(config.acl.enabled, false);
    deepEqual(config.auto_encrypt, { tls: false });
    deepEqual(config.tls, {
      defaults: { ca_file: "", tls_min_version: "TLSv1_2", verify_outgoing: false },
      internal_rpc: { verify_server_hostname: false },
    });

    const { outputs } = run;
    deepEqual(outputs.serverUrls?.value, [
      "http://10.16.190.28:8500",
      "http://10.16.190.29:8500",
      "http://10.16.190.30:8500",
    ]);
    deepEqual([outputs.expiry?.value, outputs.daysLeft?.value], [{}, {}]);
    ok((outputs.appEnvironment?.value as unknown[]).length > 0);
  });

  it("keeps checks' output away from nodes that stream it, unless extraConfig decides that", async () => {
    const isDiscarded = async (extraConfig: Tree): Promise<boolean> => {
      const run = await runWithExistingServers({}, { agents: { extraConfig } });
      return Object.values(readSecretData(run, "consul-agent-secrets")).some((text) =>
        text.includes('"discard_check_output": true'),
      );
    };

    equal(await isDiscarded({}), true);
    equal(await isDiscarded({ discard_check_output: false }), false);
    equal(await isDiscarded({ check_output_max_size: 4096 }), false);
  });

  it("gives agents the gossip key, CA certificate and token, without exposing a secret", async () => {
    const agentToken = "5eed0000-0000-4000-8000-000000000002";
    const run = await runWithExistingServers({ gossipKey, caCertificate, agentToken });

    const secrets = readSecretData(run, "consul-agent-secrets");
    equal(secrets["ca.pem"], `${caCertificate}\n`);
    equal(secrets["gossip.keyring"], `["${gossipKey}"]\n`);
    match(secrets["secrets.json"] ?? "", new RegExp(`"agent": "${agentToken}"`));

    for (const { name, inputs, secretInputs } of run.resources) {
      const plainInputs = Object.entries(inputs).filter(([key]) => !secretInputs.includes(key));
      const text = JSON.stringify(plainInputs);
      for (const secret of [gossipKey, agentToken]) ok(!text.includes(secret), name);
    }
    for (const name of ["gossipKey", "gossipKeys", "agentToken"]) equal(run.outputs[name]?.secret, true, name);
    equal(run.outputs.caCertificate?.secret, false);
  });

  it("turns the script checks in an old agent's data directory into TTL checks", async () => {
    const directory = createTempDir();
    const file = join(directory, "checks/report");
    mkdirSync(join(directory, "checks"));
    writeFileSync(file, JSON.stringify({ Check: { CheckID: "report" }, ChkType: { ScriptArgs: ["false"] } }));

    await prepareAgentData(directory, "node-1");

    deepEqual((JSON.parse(readFileSync(file, "utf8")) as Tree).ChkType, { TTL: "60s" });
  });

  it("rolls out a new credential through the canary, because it may be wrong", async () => {
    const before = await runWithExistingServers({ agentToken: "5eed0000-0000-4000-8000-000000000002" });
    const after = await runWithExistingServers({ agentToken: "5eed0000-0000-4000-8000-000000000003" });

    notDeepEqual(getAgentFiles(after), getAgentFiles(before));
  });

  it("creates the agent token with the management token, and refuses a destroy until it is revoked", async () => {
    const servers = { managementToken: "the_one_ring", caCertificate };
    const describeRun = (run: FixtureRun) => ({
      valid: listValidAccessorIds(run, "consul-agents-access-grants"),
      refusesDestroy: getResource(run, "consul-tokens-to-revoke-first").options.protect,
    });

    const run = await runWithExistingServers(servers);
    const accessorId = deriveAccessorId(String(run.outputs.agentToken?.value));
    deepEqual(describeRun(run), { valid: [accessorId], refusesDestroy: true });

    const emptied = await runWithExistingServers(servers, { agents: undefined });
    deepEqual(describeRun(emptied), { valid: [], refusesDestroy: false });
  });

  it("creates application tokens under another owner, so that they do not revoke the agent token", async () => {
    const apps = [{ name: "orders", namespace: "shop", services: ["orders"] }];
    // These agents forward no ACL request, so both components have a Job's account.
    const agents = { extraConfig: { http_config: { block_endpoints: ["/v1/acl"] } } };
    const run = await runWithExistingServers({ managementToken: "the_one_ring" }, { apps, agents });

    const owners = ["consul-agents-access-grants", "consul-access-grants"].map((name) => getInputs(run, name).owner);
    equal(new Set(owners).size, 2, owners.join());

    const accounts = ["consul-agents-access-account", "consul-access-account"].map(
      (name) => (getInputs(run, name).metadata as { name: string }).name,
    );
    equal(new Set(accounts).size, 2, accounts.join());
  });

  it("scrapes servers that have no ACLs or TLS over plain HTTP, without a token", async () => {
    const run = await runWithExistingServers({}, { monitoring: {} });

    const { endpoints } = getInputs(run, "consul-monitoring-server-monitor").spec as { endpoints: Tree[] };
    deepEqual(
      endpoints.map(({ scheme, port, authorization, tlsConfig }) => [scheme, port, authorization, tlsConfig]),
      [["http", "http", undefined, undefined]],
    );

    const [{ ports }] = getInputs(run, "consul-monitoring-servers-addresses").subsets as [{ ports: Tree[] }];
    deepEqual(ports, [{ name: "http", port: 8500, protocol: "TCP" }]);
  });

  it("scrapes the servers on their own API port, and verifies the name in their certificates", async () => {
    const api = { port: 9501, serverName: "consul.example.com" };
    const run = await runWithExistingServers({ caCertificate, api }, { monitoring: {} });

    const { endpoints } = getInputs(run, "consul-monitoring-server-monitor").spec as {
      endpoints: { tlsConfig: Tree }[];
    };
    equal(endpoints[0]?.tlsConfig.serverName, api.serverName);

    const [{ ports }] = getInputs(run, "consul-monitoring-servers-addresses").subsets as [{ ports: Tree[] }];
    deepEqual(ports, [{ name: "https", port: api.port, protocol: "TCP" }]);
  });

  it("exports user data for VMs even without agents on Kubernetes", async () => {
    const run = await runWithExistingServers({ gossipKey }, { cluster: undefined, agents: undefined, machines: {} });

    match(String(run.outputs.machineUserData?.value), /^#cloud-boothook/);
  });

  it("allows gossip from the servers if the nodes' security group is set", async () => {
    const run = await runWithExistingServers({}, { agents: { nodeSecurityGroupId: "sg-1" } });

    const rules = run.resources.filter(({ type }) => type.endsWith(":SecurityGroupRule"));
    deepEqual(
      [...new Set(rules.map((rule) => rule.inputs.cidrIp))].sort(),
      addresses.map((address) => `${address}/32`),
    );
  });

  it("cannot be referenced as consul:serversStack", async () => {
    const outputs = { ...prodServersOutputs, serverNames: [] };
    await rejects(
      runFixture("prod-agents", undefined, new FixtureProviders(outputs)),
      /consul:serversStack: organization\/consul\/prod-servers uses existing servers.*Copy its consul:servers setting to this stack/,
    );
  });

  describe("in a preview", () => {
    const directory = useTempDir();

    before(() => {
      cpSync(join(programDir, "Pulumi.yaml"), join(directory, "Pulumi.yaml"));
    });

    const renderPreview = async (extraFields: string) => {
      const servers = `{ platform: existing, addresses: [10.16.190.28]${extraFields} }`;
      const settings = `  consul:environment: prod\n  consul:version: 2.1.1\n  consul:cluster: { context: prod }\n  consul:agents: { cache: { enabled: false } }\n`;
      writeFileSync(join(directory, "Pulumi.mine.yaml"), `config:\n${settings}  consul:servers: ${servers}\n`);
      return formatPreview(await preview("mine", undefined, directory), { full: true });
    };

    it("masks nothing if the stack has no secrets", async () => {
      const text = await renderPreview("");
      match(text, /^ *consul-agent \(consul KubernetesAgents\b/m);
      ok(!text.includes("[secret]"));
    });

    it("masks the gossip keys and the agent token", async () => {
      const otherKey = `${"B".repeat(43)}=`;
      const text = await renderPreview(
        `, gossipKey: "${gossipKey}", otherGossipKey: "${otherKey}", agentToken: the_one_ring`,
      );
      for (const secret of [gossipKey, otherKey, "the_one_ring"]) ok(!text.includes(secret), secret);
    });

    it("works with encrypted values that only the Pulumi CLI can read", async () => {
      const encrypted = ["gossipKey", "otherGossipKey", "agentToken", "managementToken", "caCertificate"];
      const text = await renderPreview(encrypted.map((key) => `, ${key}: { secure: v1:a }`).join(""));
      match(text, /consul-agent \(consul KubernetesAgents\b/);
    });
  });
});
