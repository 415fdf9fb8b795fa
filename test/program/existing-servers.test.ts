import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { formatPreview } from "../../cli/commands/preview/format";
import { preview } from "../../cli/commands/preview/preview";
import { FixtureProviders, FixtureRun, prodServersOutputs, runFixture } from "../../cli/mocks/fixtures";
import { programDir } from "../../cli/project/paths";
import { deriveAccessorId } from "../../lib/consul/acl";

type Tree = Readonly<Record<string, unknown>>;

const addresses = ["10.16.190.28", "10.16.190.29", "10.16.190.30"];
const gossipKey = "Qy3w6MjoXVOMvOMSkuj43+buObaHLS8p4JONwvH0RUg=";
const caCertificate = "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----";

/** The resources of a stack whose servers are there already. */
const run = (servers: Tree = {}, more: Tree = {}) => {
  const settings = {
    cluster: { context: "prod" },
    servers: { platform: "existing", addresses, ...servers },
    agents: {},
    ...more,
  };
  const config = Object.entries(settings).map(([key, value]) => [`consul:${key}`, JSON.stringify(value)] as const);
  const all = { "consul:environment": "prod", "consul:datacenter": "aly-consul", ...Object.fromEntries(config) };
  return runFixture("existing", undefined, new FixtureProviders(prodServersOutputs), all);
};

const inputs = ({ resources }: FixtureRun, name: string): Tree => {
  const found = resources.find((resource) => resource.name === name);
  ok(found, `no resource ${name}: ${resources.map((resource) => resource.name).join(", ")}`);
  return found.inputs;
};
const dataOf = (made: FixtureRun, name: string) => inputs(made, name).data as Record<string, string>;
const secretsOf = (made: FixtureRun, name: string) =>
  Object.fromEntries(
    Object.entries(dataOf(made, name)).map(([file, text]) => [file, Buffer.from(text, "base64").toString()]),
  );
const agentConfig = (made: FixtureRun) =>
  JSON.parse(dataOf(made, "consul-agent-config")["consul.json"] ?? "") as Record<string, never>;

describe("a stack whose servers are there already", () => {
  it("makes agents, and nothing of the servers", async () => {
    const made = await run();
    const types = new Set(made.resources.map(({ type }) => type.replace(/.*:/, "")));
    for (const type of ["Instance", "StatefulSet", "Trust", "PrivateKey", "Job"]) ok(!types.has(type), type);
    ok(types.has("DaemonSet"));
    const config = agentConfig(made) as unknown as {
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
    const { outputs } = made;
    deepEqual(outputs.serverUrls?.value, [
      "http://10.16.190.28:8500",
      "http://10.16.190.29:8500",
      "http://10.16.190.30:8500",
    ]);
    deepEqual([outputs.expiry?.value, outputs.daysLeft?.value], [{}, {}]);
    ok((outputs.appEnvironment?.value as unknown[]).length > 0);
  });

  it("gives agents the keys, the authority and the token, and shows no secret", async () => {
    const agentToken = "5eed0000-0000-4000-8000-000000000002";
    const made = await run({ gossipKey, caCertificate, agentToken });
    equal(dataOf(made, "consul-agent-config")["ca.pem"], `${caCertificate}\n`);
    const secrets = secretsOf(made, "consul-agent-secrets");
    equal(secrets["gossip.keyring"], `["${gossipKey}"]\n`);
    match(secrets["secrets.json"] ?? "", new RegExp(`"agent": "${agentToken}"`));
    for (const { name, inputs: all, secretInputs } of made.resources) {
      const plain = Object.entries(all).filter(([key]) => !secretInputs.includes(key));
      const text = JSON.stringify(plain);
      for (const secret of [gossipKey, agentToken]) ok(!text.includes(secret), name);
    }
    for (const name of ["gossipKey", "gossipKeys", "agentToken"]) equal(made.outputs[name]?.secret, true, name);
    equal(made.outputs.caCertificate?.secret, false);
  });

  it("has the agents' token made by the management token, before any agent starts", async () => {
    const made = await run({ managementToken: "the_one_ring", caCertificate });
    const { agentToken } = made.outputs;
    const files = secretsOf(made, "consul-agents-access-secrets");
    ok(`token.${deriveAccessorId(String(agentToken?.value))}.json` in files, Object.keys(files).join());
    equal(files["management-token"], "the_one_ring");
    const found = (type: string, name = "") =>
      made.resources.find((resource) => resource.type.endsWith(`:${type}`) && resource.name.startsWith(name));
    const dependsOn = found("DaemonSet")?.options.dependsOn ?? [];
    ok(dependsOn.includes(found("Job", "consul-agents-access")?.urn ?? "no Job"), dependsOn.join());
  });

  it("gives applications tokens of their own by another Job, which leaves the agents' alone", async () => {
    const apps = [{ name: "orders", namespace: "shop", services: ["orders"] }];
    const made = await run({ managementToken: "the_one_ring" }, { apps });
    const ownerOf = (job: string) =>
      /"name":"ACL_OWNER","value":"([^"]+)"/.exec(JSON.stringify(inputs(made, job)))?.[1];
    const owners = [ownerOf("consul-agents-access-job"), ownerOf("consul-access-job")];
    equal(new Set(owners).size, 2, owners.join());
    const accounts = ["consul-agents-access-account", "consul-access-account"].map(
      (name) => (inputs(made, name).metadata as { name: string }).name,
    );
    equal(new Set(accounts).size, 2, accounts.join());
  });

  it("has servers without ACLs and TLS scraped without a token, by plain HTTP", async () => {
    const made = await run({}, { monitoring: {} });
    const { endpoints } = inputs(made, "consul-monitoring-server-monitor").spec as { endpoints: Tree[] };
    deepEqual(
      endpoints.map(({ scheme, port, authorization, tlsConfig }) => [scheme, port, authorization, tlsConfig]),
      [["http", "http", undefined, undefined]],
    );
    const [{ ports }] = inputs(made, "consul-monitoring-servers-addresses").subsets as [{ ports: Tree[] }];
    deepEqual(ports, [{ name: "http", port: 8500, protocol: "TCP" }]);
  });

  it("makes user data for machines, with or without agents in a cluster", async () => {
    const made = await run({ gossipKey }, { cluster: undefined, agents: undefined, machines: {} });
    match(String(made.outputs.machineUserData?.value), /^#cloud-boothook/);
  });

  it("lets the servers' gossip in to the nodes, where it is told their security group", async () => {
    const made = await run({}, { agents: { nodeSecurityGroupId: "sg-1" } });
    const rules = made.resources.filter(({ type }) => type.endsWith(":SecurityGroupRule"));
    deepEqual(
      [...new Set(rules.map((rule) => rule.inputs.cidrIp))].sort(),
      addresses.map((address) => `${address}/32`),
    );
  });

  it("is not taken for a stack that has made its servers", async () => {
    const outputs = { ...prodServersOutputs, serverNames: [] };
    await rejects(
      runFixture("prod-agents", undefined, new FixtureProviders(outputs)),
      /consul:serversStack: the servers of organization\/consul\/prod-servers are existing ones.*give this stack the same/,
    );
  });

  describe("in a preview", () => {
    let directory: string;
    before(() => {
      directory = mkdtempSync(join(tmpdir(), "consul-preview-"));
      cpSync(join(programDir, "Pulumi.yaml"), join(directory, "Pulumi.yaml"));
    });
    after(() => rmSync(directory, { recursive: true }));
    const previewOf = async (own: string) => {
      const servers = `{ platform: existing, addresses: [10.16.190.28]${own} }`;
      const settings = `  consul:environment: prod\n  consul:cluster: { context: prod }\n  consul:agents: {}\n`;
      writeFileSync(join(directory, "Pulumi.mine.yaml"), `config:\n${settings}  consul:servers: ${servers}\n`);
      return formatPreview(await preview("mine", undefined, directory), { full: true });
    };

    it("is readable where there is no secret at all", async () => {
      const text = await previewOf("");
      match(text, /^ *consul-agent \(consul KubernetesAgents\)/m);
      ok(!text.includes("[secret]"));
    });

    it("shows neither gossip key nor token", async () => {
      const other = `${"B".repeat(43)}=`;
      const text = await previewOf(`, gossipKey: "${gossipKey}", otherGossipKey: "${other}", agentToken: the_one_ring`);
      for (const secret of [gossipKey, other, "the_one_ring"]) ok(!text.includes(secret), secret);
    });

    it("does with values that only Pulumi's CLI can read", async () => {
      const encrypted = ["gossipKey", "otherGossipKey", "agentToken", "managementToken", "caCertificate"];
      const text = await previewOf(encrypted.map((key) => `, ${key}: { secure: v1:a }`).join(""));
      match(text, /consul-agent \(consul KubernetesAgents\)/);
    });
  });
});
