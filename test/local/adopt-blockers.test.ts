import "reflect-metadata";
import { X509CertificateGenerator } from "@peculiar/x509";
import { deepEqual, doesNotMatch, equal, match, ok } from "assert/strict";
import { KeyObject } from "crypto";
import { readdirSync, readFileSync, writeFileSync } from "fs";
import { Api } from "../../cli/local-cluster/api";
import { programDir } from "../../cli/project/paths";
import { resolveTestedConsul } from "../support/runner/consul-binary";
import { eventually } from "../support/harness/health";
import { reservePrefix } from "../support/local/addresses";
import {
  aclHcl,
  AdoptResult,
  gossipKey,
  managementToken,
  ManualConsul,
  serverHcl,
} from "../support/local/manual-consul";

const prefix = reservePrefix();

// Runs `adopt` against manually configured clusters that cannot be adopted as they are, or not without losses.

const server = `${prefix}.1`;
const second = `${prefix}.2`;
const third = `${prefix}.3`;
const encrypt = `encrypt = "${gossipKey}"`;
const autoEncrypt = "auto_encrypt { allow_tls = true }";
const join = `retry_join = ["${server}"]`;

/** Overwrites a certificate and its key with expired ones, which `consul tls` refuses to create. */
async function expireCertificate(pathPrefix: string): Promise<void> {
  const signingAlgorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
  const keys = await crypto.subtle.generateKey(signingAlgorithm, true, ["sign", "verify"]);
  const validity = { notBefore: new Date("2001-01-01"), notAfter: new Date("2002-01-01") };
  const certificate = await X509CertificateGenerator.createSelfSigned({
    name: "CN=old",
    keys,
    signingAlgorithm,
    ...validity,
  });

  writeFileSync(`${pathPrefix}.pem`, certificate.toString("pem"));
  writeFileSync(`${pathPrefix}-key.pem`, KeyObject.from(keys.privateKey).export({ type: "pkcs8", format: "pem" }));
}

describe("adopt", function () {
  this.timeout(300_000);
  const api = new Api(`http://${server}:8500`, managementToken);
  let manual: ManualConsul;

  beforeEach(async function () {
    this.timeout("40m"); // may build Consul
    manual = new ManualConsul(await resolveTestedConsul());
  });
  afterEach(() => manual.stop());

  const waitForNodes = (count: number) =>
    eventually("all nodes are in the catalog", async () => {
      equal((await api.get<unknown[]>("catalog/nodes")).length, count);
    });

  async function startServer(...hcl: string[]): Promise<void> {
    manual.start("old-1", server, [serverHcl, ...hcl]);
    await waitForNodes(1);
  }

  async function adopt(args: readonly string[] = [], token = managementToken) {
    const { status, stdout, stderr, directory } = await manual.adopt([server, "--json", ...args], {
      CONSUL_HTTP_TOKEN: token,
    });
    equal(status, 0, stderr);
    return { ...(JSON.parse(stdout) as AdoptResult), stdout, files: readdirSync(directory) };
  }

  /** Waits until each plan has exactly these blockers. Every plan gets a file, which lists them. */
  const expectBlockers = (expected: { takeover: RegExp[]; stay: RegExp[] }, args: readonly string[] = []) =>
    eventually(
      "adopt reports the blockers",
      async () => {
        const { ways, files } = await adopt(args);
        for (const { way, obstacles, file, written, content } of ways) {
          ok(way !== "restore");
          equal(obstacles.length, expected[way].length, `${way}: ${obstacles.join("\n")}`);
          for (const [index, pattern] of expected[way].entries()) match(obstacles[index] ?? "", pattern);
          deepEqual([written, files.includes(file)], [true, true]);
          deepEqual(content.match(/(?<=^# - ).*/gm) ?? [], obstacles);
        }
      },
      60,
    );

  it("blocks agents, but not a takeover, for verify_incoming without auto_encrypt", async () => {
    await startServer(manual.createTlsHcl());
    const args = ["--ca-file", manual.getCaFile()];
    await expectBlockers({ takeover: [], stay: [/require client certificates.*allow_tls = true/] }, args);

    const [takeover] = (await adopt(args)).ways;
    match(
      takeover.content,
      /legacyTls:\n +caBundle: "-----BEGIN.*\n +caKey: "<.*\n +verifyIncoming: true\n +verifyServerHostname: true/,
    );

    const otherCa = new ManualConsul(manual.binary);
    const untrusted = /the given CA does not verify/;
    await expectBlockers({ takeover: [untrusted], stay: [untrusted, /./] }, ["--ca-file", otherCa.getCaFile()]).finally(
      () => otherCa.stop(),
    );
  });

  it("blocks a certificate without the name that the servers verify", async () => {
    await startServer(autoEncrypt, manual.createTlsHcl({ certificate: ["-server", "-dc=other"] }));
    const blocker = /lacks the name server\.dc1\.consul.*consul tls cert create -server -dc dc1/;
    await expectBlockers({ takeover: [blocker], stay: [blocker] });
  });

  it("blocks an expired certificate", async () => {
    const tls = manual.createTlsHcl();
    await expireCertificate(`${manual.directory}/dc1-server-consul-0`);
    await startServer(autoEncrypt, tls);
    await expectBlockers({ takeover: [/expired on 2002-01-01/], stay: [/expired on/] }, [
      "--ca-file",
      manual.getCaFile(),
    ]);
  });

  it("blocks a takeover for a custom domain with TLS, custom ports, and a policy that it would overwrite", async () => {
    const ports = "ports {\n serf_lan = 9301\n server = 9300\n}";
    await startServer(autoEncrypt, manual.createTlsHcl({ domain: "corp" }), 'domain = "corp"', ports, aclHcl("deny"));
    await api.put("acl/policy", { Name: "agents", Rules: "" });
    await expectBlockers({ takeover: [/server\.dc1\.corp/, /port 9301 and 9300/, /policy "agents"/], stay: [] });
  });

  it("blocks Connect proxies, plaintext gossip and peerings", async () => {
    await startServer(encrypt, "encrypt_verify_outgoing = false", "ports { grpc_tls = 8503 }");
    await api.put("agent/service/register", {
      Name: "web",
      Port: 80,
      Connect: { SidecarService: { Checks: [{ TTL: "1h" }] } },
    });
    await eventually("a peering is created", async () => {
      const response = await fetch(`http://${server}:8500/v1/peering/token`, {
        method: "POST",
        body: '{"PeerName": "east"}',
      });
      equal(response.status, 200, await response.text());
    });

    const common = [/gossip from old-1 is not encrypted/, /Connect is in use \(web-sidecar-proxy on old-1\)/];
    await expectBlockers({ takeover: [...common, /peered with east/], stay: common });
  });

  it("blocks servers that differ, and an unfinished key rotation", async () => {
    await startServer(encrypt);
    const newKey = Buffer.alloc(32, 7).toString("base64");
    await fetch(`http://${server}:8500/v1/operator/keyring`, { method: "POST", body: JSON.stringify({ Key: newKey }) });
    await expectBlockers({ takeover: [], stay: [] });

    // A node that missed `consul keyring -use` has both keys, in another order.
    manual.writeKeyring("old-2", [newKey, gossipKey]);
    manual.start("old-2", second, ["server = true", "ports { serf_wan = -1 }", 'domain = "corp"', join]);

    const blockers = [/differ in domain \(consul on old-1; corp on old-2\)/, /2 different keys/];
    await expectBlockers({ takeover: blockers, stay: blockers });
    const { stdout } = await adopt();
    ok(!stdout.includes(newKey) && !stdout.includes(gossipKey));
  });

  it("needs only the ACL rules in its documentation", async () => {
    await startServer(aclHcl("deny"), encrypt, "connect { enabled = false }");
    const token = "5eed0000-0000-4000-8000-000000000005";
    const Rules = /```hcl\n([^`]+)```/.exec(readFileSync(`${programDir}/docs/operations/migration.md`, "utf8"))?.[1];
    await api.put("acl/policy", { Name: "adopt", Rules });
    await api.put("acl/token", { SecretID: token, Policies: [{ Name: "adopt" }] });
    await api.put("session/create", {});

    deepEqual((await adopt([], token)).cluster.unseen, []);
  });

  it("lists what is not preserved, and marks the lists that it could not complete", async () => {
    const defaultToken = "5eed0000-0000-4000-8000-000000000003";
    const readToken = "5eed0000-0000-4000-8000-000000000004";
    await startServer(aclHcl("allow"), 'service { name = "on-server" }');
    await api.put("acl/policy", { Name: "all", Rules: 'service_prefix "" { policy = "write" }' });
    await api.put("acl/policy", { Name: "pay", Rules: 'service_prefix "pay" { policy = "write" }' });
    await api.put("acl/policy", {
      Name: "blind",
      Rules: 'session_prefix "" { policy = "deny" }\nagent "vm" { policy = "deny" }',
    });
    await api.put("acl/token", { SecretID: defaultToken, Policies: [{ Name: "all" }] });
    await api.put("acl/token", { SecretID: readToken, Policies: [{ Name: "blind" }] });
    await api.put("acl/token", { Policies: [{ Name: "pay" }], ServiceIdentities: [{ ServiceName: "orders" }] });

    manual.start("vm", second, [
      join,
      `acl {\n enabled = true\n default_policy = "allow"\n tokens { default = "${defaultToken}" }\n}`,
      "enable_local_script_checks = true",
      'service {\n name = "db"\n check {\n id = "ping"\n args = ["true", "s3cret"]\n interval = "1h"\n}\n}',
      'check {\n name = "disk"\n ttl = "1h"\n}',
      'watches = [{ type = "service", service = "db", args = ["true", "s3cret"] }]',
      "ports { dns = 5353 }",
    ]);
    await waitForNodes(2);

    await api.put("agent/service/register", { Name: "by-api" });
    await api.put("agent/check/register", { Name: "backup", TTL: "1h" });

    const vm = new Api(`http://${second}:8500`, managementToken);
    for (const Name of ["orders", "payments"]) await vm.put("agent/service/register", { Name });
    for (const [Name, Node, Behavior] of [
      ["leader", "vm", "delete"],
      ["cron", "old-1", "release"],
    ] as const) {
      await api.put("session/create", { Name, Node, Behavior });
      const sessions = await api.get<{ ID: string }[]>(`session/node/${Node}`);
      await api.put(`kv/locks/${Name}?acquire=${sessions[0]?.ID ?? ""}`, {});
    }

    const listLosses = ({ losses }: AdoptResult["ways"][0]) =>
      Object.fromEntries(
        losses
          .filter(({ kind }) => !kind.startsWith("config."))
          .map(({ kind, items, complete }) => [kind, [...items, ...(complete ? [] : ["?"])].sort()]),
      );
    const onAgents = {
      sessions: ["leader on vm (deletes locks/leader)"],
      configServices: ["db on vm"],
      configChecks: ["disk on vm"],
      scriptChecks: ["script check ping of service db on vm"],
      watches: ["1 watch on vm"],
      defaultTokens: ["vm"],
      agentSettings: ["DNS port 5353 on vm"],
    };
    await eventually(
      "adopt lists the losses",
      async () => {
        const { ways, cluster, stdout } = await adopt();
        deepEqual([cluster.unseen, cluster.anonymousDiscovery], [[], true]);
        deepEqual(cluster.agentServices, ["db", "orders", "payments"]);
        deepEqual(listLosses(ways[1]), onAgents);
        deepEqual(listLosses(ways[0]), {
          ...onAgents,
          sessions: ["cron on old-1 (unlocks locks/cron)", ...onAgents.sessions],
          configServices: ["db on vm", "on-server on old-1"],
          serverRegistrations: ["by-api on old-1", "check backup on old-1", "on-server on old-1"],
          remainingAgents: [`vm (${second})`],
          servicesWithoutToken: ["by-api", "db", "on-server"],
          servicesWithUnprovenToken: ["orders", "payments"],
        });
        deepEqual(
          ways.map(({ losses }) => losses.find(({ kind }) => kind === "config.dns_config.only_passing")?.items.length),
          [2, 1],
        );
        doesNotMatch(stdout, /s3cret|5eed0000/);
      },
      60,
    );

    const partial = listLosses((await adopt([], readToken)).ways[1]);
    deepEqual([partial.sessions, partial.configServices, partial.watches], [["?"], ["?"], ["?"]]);

    manual.start("closed", third, [join, "ports { http = -1 }"]);
    await waitForNodes(3);
    const { stdout } = await manual.adopt([server], { CONSUL_HTTP_TOKEN: managementToken });
    match(stdout, /^- agent configuration: closed: connection refused/m);
    match(stdout, /^- Watches in configuration files stop: at least 1 \[takeover, stay\]\n {2}1 watch on vm$/m);
  });
});
