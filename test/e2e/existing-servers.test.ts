import { deepEqual, doesNotMatch, equal, match, rejects } from "assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { programDir } from "../../cli/project/paths";
import { useCleanups } from "../support/runner/cleanup";
import { resolveTestedConsul } from "../support/runner/consul-binary";
import { Cluster, startCluster } from "../support/e2e/cluster";
import { imageRegistry } from "../support/e2e/images";
import { requireCluster } from "../support/e2e/prerequisites";
import { createStacks, StackConfig, Stacks } from "../support/e2e/stacks";
import { consulNamespace } from "../support/e2e/testbed";
import { eventually } from "../support/harness/health";
import {
  aclHcl,
  AdoptResult,
  gossipKey,
  managementToken,
  ManualConsul,
  serverHcl,
  TlsOptions,
} from "../support/local/manual-consul";
import { itWeekly } from "../support/runner/scope";

// For each kind of manually configured server: runs `adopt`, fills in only the secrets of the stack file that it
// writes, and deploys it with a contents folder.

const agents = "daemonset/consul-agent";
const agentToken = "5eed0000-0000-4000-8000-000000000002";
const autoEncrypt = "auto_encrypt { allow_tls = true }";
const https = "ports { https = 8501 }";

interface Scenario {
  readonly hcl: readonly string[];
  readonly tls?: (address: string) => TlsOptions;
  /** The token that the stack file must ask for. Undefined if ACLs are disabled. */
  readonly token: "managementToken" | "agentToken" | undefined;
  readonly limit?: RegExp;
  /** The domains that must resolve in addition to .consul. */
  readonly domains?: readonly string[];
  /** Whether to start a primary datacenter, and join it over the WAN. */
  readonly secondary?: boolean;
  readonly plainGossip?: boolean;
  /** The others run weekly. */
  readonly isInRelease?: boolean;
}

const scenarios: Readonly<Record<string, Scenario>> = {
  "a custom domain, custom Serf, RPC and HTTPS ports, and TLS 1.3": {
    hcl: [autoEncrypt, 'domain = "corp.example."', "ports {\n serf_lan = 9301\n server = 9300\n https = 9501\n}"],
    tls: () => ({ domain: "corp.example", minVersion: "TLSv1_3" }),
    token: "managementToken",
    limit: /forwards only \.consul/,
    domains: ["corp.example"],
    isInRelease: true,
  },
  "the configuration from HashiCorp's deployment guide": {
    hcl: [autoEncrypt, https],
    tls: () => ({}),
    token: "managementToken",
  },
  "a certificate with another DNS name": {
    hcl: [autoEncrypt, https],
    tls: () => ({ certificate: ["-client", "-additional-dnsname=consul.example.com"], verifyServerHostname: false }),
    token: "managementToken",
  },
  "a certificate for its IP address, and no auto_encrypt": {
    hcl: [https],
    tls: (address) => ({
      certificate: ["-client", `-additional-ipaddress=${address}`],
      verifyServerHostname: false,
      verifyIncoming: false,
    }),
    token: "managementToken",
  },
  "port 8501 closed": { hcl: [autoEncrypt], tls: () => ({}), token: "agentToken", limit: /HTTPS port is closed/ },
  "client certificates required on port 8501": {
    hcl: [autoEncrypt, https],
    tls: () => ({ verifyHttpsClients: true }),
    token: "agentToken",
    limit: /requires client certificates/,
    isInRelease: true,
  },
  "an alt_domain, and unverified incoming gossip": {
    hcl: ['alt_domain = "internal"', "encrypt_verify_incoming = false"],
    token: "managementToken",
    limit: /To resolve \.internal/,
    domains: ["internal"],
  },
  "no security": { hcl: [], token: undefined, plainGossip: true },
  "TLS and ACLs, but no gossip key": {
    hcl: [autoEncrypt, https],
    tls: () => ({}),
    token: "managementToken",
    plainGossip: true,
  },
  "a primary datacenter elsewhere": {
    hcl: [autoEncrypt, https],
    tls: () => ({}),
    token: undefined,
    secondary: true,
  },
};

describe("the stack file that adopt writes for existing servers", function () {
  let cluster: Cluster;
  let stacks: Stacks;
  let manual: ManualConsul;
  let serverCount = 0;
  const defer = useCleanups();
  const serverPids: string[] = [];

  const runInVpc = (command: string, args: readonly string[]) =>
    cluster.network.sandbox.runInSandbox('"$@"', command, ...args);
  const kubectl = (...args: string[]) => cluster.kubectl.run(["-n", consulNamespace, ...args]);

  before(async function () {
    await requireCluster(this);
    cluster = await startCluster();
    defer(() => cluster.destroy());
    stacks = await createStacks(cluster, []);
    defer(() => stacks.remove());
    mkdirSync(join(stacks.workDir, "contents/kv"), { recursive: true });
    writeFileSync(join(stacks.workDir, "contents/kv/greeting"), "hello");
  });

  beforeEach(async () => (manual = new ManualConsul(await resolveTestedConsul())));

  afterEach(async function () {
    const { currentTest } = this;
    if (currentTest?.isFailed()) console.error(`${currentTest.err?.stack}\n${await cluster.describe()}`);

    await kubectl("delete", "namespace", consulNamespace, "--ignore-not-found");
    for (const node of cluster.nodes) await node.run("rm -rf /var/lib/consul-agent");
    await runInVpc("kill", ["-KILL", ...serverPids.splice(0)]);
    await manual.stop();
  });

  async function startServer(buildHcl: (address: string) => string[]): Promise<string> {
    const address = `10.18.200.${++serverCount}`;
    const args = manual.configure(`server-${serverCount}`, address, [serverHcl, ...buildHcl(address)]);

    const script = `ip address add ${address}/32 dev lo; "$@" >/dev/null 2>&1 & echo $!`;
    serverPids.push(await cluster.network.sandbox.runInSandbox(script, manual.binary, ...args));
    await eventually("the server is in the catalog", async () =>
      match(await request(address, "GET", "catalog/service/consul"), /"Node"/),
    );
    return address;
  }

  const request = (address: string, method: string, path: string, body?: object) =>
    runInVpc("curl", [
      ...["-sS", "--fail-with-body", "-X", method, "-H", `X-Consul-Token: ${managementToken}`],
      ...(body ? ["-d", JSON.stringify(body)] : []),
      `http://${address}:8500/v1/${path}`,
    ]);

  /** Runs the command inside the test network. */
  async function adopt(address: string, args: readonly string[]): Promise<AdoptResult> {
    const load = (path: string) => `require(${JSON.stringify(join(programDir, path))})`;
    const script = `
      ${load("lib/typescript-loader.js")};
      const command = ${load("cli/commands/adopt/command")}.createAdoptCommand(
        ${JSON.stringify(manual.directory)}, { CONSUL_HTTP_TOKEN: "${managementToken}" });
      ${load("test/support/cli/run-command")}.runCommand(command, process.argv.slice(1), console.log, console.error);`;
    return JSON.parse(await runInVpc(process.execPath, ["-e", script, address, "--json", ...args])) as AdoptResult;
  }

  /** Follows docs/operations/existing-servers.md#tokens. */
  async function prepareAcls(server: string): Promise<void> {
    const read = 'node_prefix "" { policy = "read" }\nservice_prefix "" { policy = "read" }';
    await request(server, "PUT", "acl/policy", { Name: "dns", Rules: read });
    await request(server, "PUT", "acl/token/00000000-0000-0000-0000-000000000002", { Policies: [{ Name: "dns" }] });

    const docs = readFileSync(join(programDir, "docs/operations/existing-servers.md"), "utf8");
    await request(server, "PUT", "acl/policy", {
      Name: "node",
      Rules: /```hcl\n(node_prefix[^`]+)```/.exec(docs)?.[1],
    });
    await request(server, "PUT", "acl/token", { SecretID: agentToken, Policies: [{ Name: "node" }] });
  }

  /** Replaces the placeholders for secrets and the kubeconfig context. Any other one fails validation. */
  function fillIn(file: string): StackConfig {
    const values: Record<string, string> = { gossipKey, managementToken, agentToken, context: "e2e" };
    const { config } = parse(readFileSync(file, "utf8")) as { config: Record<string, unknown> };

    return JSON.parse(JSON.stringify(config, (key, value: unknown) => values[key] ?? value)) as StackConfig;
  }

  async function startScenario(scenario: Scenario): Promise<string> {
    const { tls, token, secondary, plainGossip } = scenario;
    const hcl = plainGossip ? scenario.hcl : [`encrypt = "${gossipKey}"`, ...scenario.hcl];

    if (!secondary) {
      return startServer((address) => [
        ...hcl,
        ...(tls ? [manual.createTlsHcl(tls(address))] : []),
        ...(token ? [aclHcl("deny")] : []),
      ]);
    }

    const primary = await startServer(() => [...hcl, manual.createTlsHcl()]);
    return startServer(() => [
      ...hcl,
      manual.createTlsHcl({ certificate: ["-server", "-dc=dc2"] }),
      `datacenter = "dc2"\nprimary_datacenter = "dc1"\nretry_join_wan = ["${primary}"]\nretry_interval_wan = "1s"`,
    ]);
  }

  /** Follows docs/operations/two-stacks.md#remove-an-agent-stack. */
  async function removeStack(stack: string, server: string): Promise<void> {
    const destroy = `destroy -s ${stack} --yes --skip-preview`;
    const ownerLabel = /\[consul-alicloud:apps:/;
    match(await request(server, "GET", "acl/tokens"), ownerLabel);
    await rejects(stacks.pulumi(destroy), /protected/);

    stacks.configure(stack, { "consul:agents": undefined, "consul:dns": undefined, "consul:contents": undefined });
    await stacks.up(stack);
    doesNotMatch(await request(server, "GET", "acl/tokens"), ownerLabel);
    await stacks.pulumi(destroy);
  }

  for (const [description, scenario] of Object.entries(scenarios)) {
    (scenario.isInRelease ? it : itWeekly)(`works for a server with ${description}`, async () => {
      const server = await startScenario(scenario);
      const { ways } = await adopt(server, scenario.tls ? ["--ca-file", manual.getCaFile()] : []);
      const [takeover, stay] = ways;

      deepEqual(stay.obstacles, []);
      match(stay.limits.join("\n"), scenario.limit ?? /^$/);
      equal(/\w+Token/.exec(stay.content)?.[0], scenario.token);
      if (scenario.secondary) match(takeover.obstacles.join("\n"), /WAN federation|secondary datacenter/);
      if (scenario.token) {
        match(stay.steps.map(({ what }) => what).join("\n"), /Let the anonymous token read/);
        await prepareAcls(server);
      }

      const stack = `existing-${serverCount}`;
      const written = fillIn(join(manual.directory, stay.file));
      await stacks.create(stack, {
        ...written,
        "consul:agents": { ...(written["consul:agents"] as object), registerMember: true },
        "consul:imageRegistry": imageRegistry,
        "consul:contents": scenario.token === "agentToken" ? undefined : "contents",
      });
      await stacks.up(stack);
      await cluster.kubectl.waitForRollout(consulNamespace, agents);

      doesNotMatch(await kubectl("logs", agents, "-c", "consul"), /unreachable on port 8300/);
      if (scenario.token !== "agentToken") equal(await request(server, "GET", "kv/greeting?raw"), "hello");
      equal(await kubectl("exec", agents, "-c", "consul", "--", "ls", "/dev/shm"), "");

      const [agent] = cluster.nodes;
      await eventually("the agent token does not register consul-members", async () =>
        match(await request(server, "GET", `catalog/node/${agent.name}`), /"consul-members"/),
      );
      await request(agent.address, "PUT", "agent/service/register", { Name: "orders", Address: "10.9.8.7" });
      for (const domain of ["consul", ...(scenario.domains ?? [])]) {
        const lookup = `const resolver = new (require("dns").promises.Resolver)();
          resolver.setServers(["${agent.address}:8600"]);
          resolver.resolve4("orders.service.${domain}").then((found) => console.log(found.join()));`;
        await eventually(`.${domain} resolves`, async () => {
          equal(await runInVpc(process.execPath, ["-e", lookup]), "10.9.8.7");
        });
      }

      if (scenario.token === "managementToken") await removeStack(stack, server);
    });
  }
});
