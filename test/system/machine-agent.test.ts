import assert from "assert/strict";
import { randomBytes } from "crypto";
import { readFileSync } from "fs";
import { decompressUserData, userDataLimit } from "../../lib/instance/boothook";
import { useCleanups } from "../support/runner/cleanup";
import { resolveTestedConsul, testedVersion } from "../support/runner/consul-binary";
import { createNetwork, findOrphanedResources, Machine, Network } from "../support/system/machine";
import { mirrorAddress } from "../support/system/machine-services";
import { requireMachines } from "../support/system/machines-available";
import { createNoisyNodeMeta } from "../support/system/noise";
import {
  createMockProviders,
  getProdConfig,
  getProdVswitches,
  RenderedServer,
  RenderedStack,
  renderProd,
  withManagementToken,
} from "../support/system/prod-servers";
import { AgentTestbed, createAgentTestbed } from "./machine-agent/testbed";
import { describeTakeover } from "./machine-agent/takeover";
import { describeUpdates } from "./machine-agent/updates";

// Client agents on machines outside Kubernetes, set up from the `machineUserData` output, next to the servers of
// Pulumi.prod.yaml. One machine boots with it as user data. The other already exists and runs it as a script.

/** Decompresses user data and switches the mirror to HTTP, because the fake mirror has no certificate. */
const prepareUserData = (text: string) =>
  decompressUserData(text).replaceAll(`https://${mirrorAddress}`, `http://${mirrorAddress}`);

describe("client agent on a machine", function () {
  this.timeout("5m");
  const providers = createMockProviders();
  const version = testedVersion;
  let network: Network;
  let servers: Machine[];
  let app: Machine;
  let existing: Machine;
  let userData: string;
  let downloadSha256: string;
  const defer = useCleanups();

  /** Runs the program and updates `userData`. */
  async function render(overrides: Readonly<Record<string, unknown>> = {}): Promise<RenderedStack> {
    const config: Record<string, string> = {
      ...getProdConfig(),
      "consul:downloadMirror": `https://${mirrorAddress}/consul`,
      "consul:downloadSha256": downloadSha256,
      "consul:machines": JSON.stringify({ dns: true }),
    };
    for (const [key, value] of Object.entries(overrides)) config[`consul:${key}`] = JSON.stringify(value);

    const stack = await renderProd(config, providers);
    userData = stack.outputs.machineUserData ?? "";
    return stack;
  }

  /** A server with so much configuration that its user data needs the dense encoding. */
  async function renderDenseServer(index: number): Promise<RenderedServer> {
    const entries = Array.from({ length: 22 }, (_, i) => [`key${i}`, randomBytes(360).toString("base64")] as const);
    const settings = JSON.parse(getProdConfig()["consul:servers"] ?? "") as object;
    const stack = await render({ servers: { ...settings, extraConfig: { node_meta: Object.fromEntries(entries) } } });

    const server = stack.servers[index] ?? assert.fail("missing server");
    assert.match(server.userData, /lzma\.decompress/);
    return server;
  }

  const waitForAppToJoin = async () =>
    servers[0]?.waitUntil(`${withManagementToken} consul members | grep -E '^app-1 .* alive .* client '`);

  const api = "http://127.0.0.1:8500/v1";
  const isCatchingUp = "systemctl is-active consul-catch-up";
  const onServers = (command: string) => Promise.all(servers.map((server) => server.run(command)));
  const connectTo = ({ address }: Machine) => `: </dev/tcp/${address}/8300`;

  /** Changes the unit's environment until the next call. */
  const setCatchUpEnvironment = (server: Machine, variables: string) =>
    server.run(
      "mkdir -p /run/systemd/system/consul-catch-up.service.d && cat >$_/test.conf && systemctl daemon-reload",
      {
        input: `[Service]\nEnvironment=${variables}\n`,
      },
    );

  before(async function () {
    this.timeout("30m");
    await requireMachines(this);
    const consul = readFileSync(await resolveTestedConsul());
    network = await createNetwork({ vswitches: [...getProdVswitches(), "10.16.8.0/24"] });
    defer(() => network.destroy());
    downloadSha256 = network.mirror.publish(version, consul);

    // Only a first boot formats the disk and installs Consul, so one server does that from the dense encoding.
    const denseServer = await renderDenseServer(2);
    const stack = await render();
    servers = [];
    for (const server of stack.servers.with(2, denseServer)) {
      const machine = await network.createMachine({ ...server, userData: prepareUserData(server.userData) });
      await machine.attach(await network.createDisk({ serial: server.serial, size: 512 }));
      servers.push(machine);
    }

    app = await network.createMachine({ name: "app-1", address: "10.16.8.5", userData: prepareUserData(userData) });
    existing = await network.createMachine({ name: "Old-Billing", address: "10.16.8.6" });
    await Promise.all([...servers, app, existing].map((machine) => machine.boot()));

    // Without its user data, cloud-init still finishes. Every test would then time out without naming the cause.
    const checkUserData = "id consul || { grep -iE 'warn|error|fail' /var/log/cloud-init.log; exit 1; }";
    await Promise.all([...servers, app].map((machine) => machine.run(checkUserData)));
  });

  it("joins automatically with the machine's host name and address", async () => {
    assert.match((await waitForAppToJoin()) ?? "", /^app-1\s+10\.16\.8\.5:8301\s+alive/);
    await app.waitUntil("systemctl is-active consul.service");
    assert.equal(await app.run("systemctl --failed --plain --no-legend"), "");
  });

  it("serves local applications over HTTP, and over DNS through the system resolver", async () => {
    await app.waitUntil("curl -sSf http://127.0.0.1:8500/v1/status/leader | grep -q :8300");
    const found = await app.waitUntil("getent ahostsv4 consul.service.consul");
    for (const address of ["10.16.190.28", "10.16.190.40", "10.16.190.70"]) assert.ok(found.includes(address), found);
  });

  it("runs unprivileged and hides its secrets from other users", async () => {
    assert.equal(await app.run("stat -c '%a %U:%G' /etc/consul.d/secrets.json"), "640 root:consul\n");
    assert.equal(await app.run("ps -o user= -C consul"), "consul\n");
    assert.equal((await app.exec("runuser -u nobody cat /etc/consul.d/secrets.json")).code, 1);
    assert.doesNotMatch(await app.run("ps -eo args"), /[0-9a-f]{8}-[0-9a-f]{4}-4/);
  });

  it("installs on an existing machine when run as a script, and changes nothing on a second run", async () => {
    const script = prepareUserData(userData);
    await existing.run("cat >/root/agent.sh", { input: script });
    await existing.run("sh /root/agent.sh");
    await servers[0]?.waitUntil(`${withManagementToken} consul members | grep -E '^old-billing .* alive'`);
    assert.match(await existing.run("sh /root/agent.sh"), /consul-agent: unchanged/);
  });

  it("does not configure DNS forwarding if the image sets a global DNS server", async () => {
    const [consulConf, imageConf] = ["consul", "image"].map((name) => `/etc/systemd/resolved.conf.d/${name}.conf`);
    await existing.run(`test -e ${consulConf} && printf '[Resolve]\\nDNS=10.16.8.1\\n' >${imageConf}`);

    const { stderr } = await existing.exec("sh /root/agent.sh");

    assert.match(stderr, /DNS forwarding for \.consul is not configured, because \S+image\.conf has DNS=/);
    await existing.run(`test ! -e ${consulConf} && rm ${imageConf} && sh /root/agent.sh && test -e ${consulConf}`);
    await existing.waitUntil("getent ahostsv4 consul.service.consul");
  });

  it("applies an output that is too large for ECS when it is run as a script", async () => {
    const agents = JSON.parse(getProdConfig()["consul:agents"] ?? "{}") as object;
    await render({ agents: { ...agents, extraConfig: { node_meta: createNoisyNodeMeta(24_500) } } });
    assert.ok(userData.length > userDataLimit);

    assert.match(await existing.run("sh -s", { input: userData, timeout: 240 }), /consul-agent: restarted/);

    await existing.waitUntil(`curl -sSf ${api}/catalog/node/old-billing | grep noise48`);
    await existing.run("sh /root/agent.sh", { timeout: 240 });
  });

  it("keeps its node ID after a reboot", async () => {
    const id = await app.run("cat /opt/consul/data/node-id");

    await app.shutdown();
    await app.boot();

    await waitForAppToJoin();
    assert.equal(await app.run("cat /opt/consul/data/node-id"), id);
    await app.waitUntil("getent ahostsv4 consul.service.consul");
  });

  it("starts as the same node if a power loss damaged every file in its data directory", async () => {
    const id = await app.run("cat /opt/consul/data/node-id");
    const token = (await servers[0]?.run("cat /etc/consul.management-token")) ?? "";
    const put = `curl -sSf -X PUT -H "X-Consul-Token: ${token.trim()}" http://127.0.0.1:8500/v1/agent`;
    const service = JSON.stringify({ Name: "billing", Check: { TTL: "10m" } });
    const damages = {
      empty: "truncate -s 0 $file",
      truncated: "truncate -s $(($(stat -c %s $file) / 2)) $file",
      zeroed: "size=$(stat -c %s $file) && truncate -s 0 $file && truncate -s $size $file",
    };

    for (const [name, damage] of Object.entries(damages)) {
      await app.waitUntil(`${put}/service/register -d '${service}'`);
      await app.run(`${put}/check/pass/service:billing`);
      await app.run("systemctl stop consul && echo '{}' >/opt/consul/data/acl-tokens.json");
      await app.run(`for file in $(find /opt/consul/data -type f); do ${damage}; done`);

      await app.run("systemctl start consul");

      await app.waitUntil("curl -sSf http://127.0.0.1:8500/v1/status/leader | grep -q :8300");
      assert.equal(await app.run("cat /opt/consul/data/node-id"), id, name);
      await waitForAppToJoin();
    }
  });

  it("resets its state if a disk image contains another machine's data", async () => {
    const id = await app.run("cat /opt/consul/data/node-id");
    const data = await app.run("tar -C /opt/consul -cz data | base64 -w 0");
    const replaceData = "rm -r /opt/consul/data && base64 -d | tar -C /opt/consul -xz";

    await existing.run(`systemctl stop consul && ${replaceData} && systemctl start consul`, { input: data });

    await existing.waitUntil("journalctl -u consul | grep 'consul-agent: the data in .* resetting the agent.s state'");
    assert.notEqual(await existing.waitUntil("cat /opt/consul/data/node-id"), id);
    await servers[0]?.waitUntil(`${withManagementToken} consul members | grep -E '^old-billing .* alive'`);
    assert.equal(await app.run("cat /opt/consul/data/node-id"), id);
  });

  it("gets current data or an error while returning servers replay their logs", async () => {
    const [first, ...others] = servers as [Machine, Machine, Machine];
    const curl = `curl -sSf -H "X-Consul-Token: $(cat /etc/consul.management-token)" -X PUT`;
    await first.waitUntil(`${curl} -d old ${api}/kv/color`);
    await first.run(`${curl} --parallel -d x '${api}/kv/filler/[1-6000]' >/dev/null`, { timeout: 200 });
    await first.run(`${curl} -d new ${api}/kv/color`);
    const instance = { Node: "db", Address: "10.9.8.7", Service: { Service: "db" } };
    await first.run(`${curl} -d '${JSON.stringify(instance)}' ${api}/catalog/register`);
    const created = await first.run(`${curl} -d '{"Policies":[{"Name":"global-management"}]}' ${api}/acl/token`);
    const { SecretID: token } = JSON.parse(created) as { SecretID: string };

    await onServers("systemctl stop consul");
    const paths = ["kv/color?raw", "kv/color?raw&stale", "catalog/service/db?stale"];
    const readers = paths.map(async (path) => {
      const read = `curl -s -m 10 -H "X-Consul-Token: ${token}" -w ' %{http_code}' '${api}/${path}'`;
      const loop = `until [ -e /run/done ]; do echo $(${read}); sleep 0.05; done; echo $(${read})`;
      return (await app.run(loop, { timeout: 280 })).trim().split("\n");
    });

    try {
      await first.run("systemctl start consul");
      await first.waitUntil(`curl -sf ${api}/status/peers`);
      await Promise.all(others.map((server) => server.run("systemctl start consul")));
      for (const server of servers) await server.waitUntil(`! ${isCatchingUp}`, 200);
      await app.waitUntil(`curl -sf '${api}/catalog/service/db?consistent' | grep 10.9.8.7`);
    } finally {
      await app.run("touch /run/done");
    }

    for (const responses of await Promise.all(readers)) {
      const answers = responses.filter((response) => !/(500|000)$/.test(response));
      const outdated = answers.filter((answer) => !/^(new|.*10\.9\.8\.7.*) 200$/.test(answer));
      assert.deepEqual(outdated, []);
      assert.notEqual(answers.length, 0);
    }
    for (const server of servers) {
      assert.doesNotMatch(await server.journal("consul-catch-up"), /cannot|although|without a check/);
      assert.equal(await server.run("nft list ruleset"), "");
    }
  });

  it("is refused by a returning server beyond the time limit while most servers are down, until the check is killed", async () => {
    const [first, second] = servers as [Machine, Machine];
    await onServers("systemctl stop consul");
    // As after a move that this server's configuration has missed.
    await first.run(`sed -i.orig 's/"${second.address}"/"${first.address}"/' /etc/consul.d/consul.json`);
    await first.run("systemctl start consul");
    await first.waitUntil(`curl -sf ${api}/status/peers`);
    await setCatchUpEnvironment(first, "CATCH_UP_SECONDS=2");
    await first.run("systemctl restart consul-catch-up; mv /etc/consul.d/consul.json{.orig,}");

    await second.waitUntil(connectTo(first));
    await first.run(`sleep 4; ${isCatchingUp}`);
    assert.match((await app.exec(connectTo(first))).stderr, /Connection refused/);

    await first.run("kill -KILL $(systemctl show -P MainPID consul-catch-up)");
    await app.waitUntil(connectTo(first));
    await onServers("systemctl start consul");
  });

  const failures = [
    ["cannot query Consul", "CATCH_UP_SECONDS=1 CONSUL_HTTP_ADDR=http://127.0.0.1:1", "has not caught up after 1 s"],
    ["has an invalid token", "CONSUL_HTTP_TOKEN_FILE=/etc/machine-id", "rejects this server"],
    ["cannot find nft", "PATH=/usr/bin", "nftables is installed"],
  ] as const;
  for (const [failure, variables, message] of failures) {
    it(`is admitted by a returning server whose check ${failure}`, async () => {
      const [first] = servers as [Machine];
      await setCatchUpEnvironment(first, variables);

      await first.run("systemctl restart consul-catch-up");

      await first.waitUntil(`journalctl -u consul-catch-up | grep '${message}'`);
      await app.waitUntil(connectTo(first));
    });
  }

  it("finds a server whose user data fits only in the dense encoding", async () => {
    const [server] = servers as [Machine];
    server.setUserData((await renderDenseServer(0)).userData);
    await server.shutdown();
    await server.boot();

    await app.waitUntil(`curl -sf http://127.0.0.1:8500/v1/catalog/node/${server.name} | grep key21`);
  });

  it("rejoins with new user data after a gossip key rotation", async () => {
    const rotation = await render({ gossip: { generation: 1, alsoAccepted: [2] } });
    const extractKeyring = (text: string) =>
      /put \/etc\/consul\.d\/gossip\.keyring[^\n]*\n([\s\S]*?)END_OF_FILE/.exec(prepareUserData(text))?.[1] ?? "";
    assert.notEqual(extractKeyring(userData), "");
    const keys = JSON.parse(extractKeyring(userData)) as string[];
    assert.equal(keys.length, 2);

    // Rotate as `pulumi up` does: install the new key on every node, then make it the primary key.
    // A keyring operation fails unless every member responds in time, and one server has just booted.
    const curl = `curl -sSf -H "X-Consul-Token: $(cat /etc/consul.management-token)" -d '{"Key":"${keys[1]}"}'`;
    const request = (method: string) => `${curl} -X ${method} ${api}/operator/keyring`;
    await servers[0]?.waitUntil(`${request("POST")} && ${request("PUT")}`);
    assert.equal(rotation.servers.length, 3);

    // The new user data takes effect at the next boot, or when root runs it.
    app.setUserData(prepareUserData(userData));
    await app.shutdown();
    await app.boot();
    await waitForAppToJoin();
    await app.waitUntil("curl -sSf http://127.0.0.1:8500/v1/status/leader | grep -q :8300");
  });

  it("refuses to install on a server, and leaves its configuration unchanged", async () => {
    const before = await servers[0]?.run("cat /etc/consul.d/consul.json");

    const result = await servers[0]?.exec("sh -s", { input: prepareUserData(userData) });

    assert.equal(result?.code, 1);
    assert.match(result.stderr, /this machine is a Consul server; nothing was changed/);
    assert.equal(await servers[0]?.run("cat /etc/consul.d/consul.json"), before);
  });

  describe("that belongs to someone else", () => {
    let testbed: AgentTestbed;

    before(async () => {
      await Promise.all([app, existing].map((machine) => machine.powerOff()));
      testbed = await createAgentTestbed(network, servers, await render());
    });

    describeTakeover(() => testbed);
    describeUpdates(() => testbed);
  });

  describe("after destroy", () => {
    it("leaves no orphaned resources", async () => {
      await network.destroy();
      assert.deepEqual(findOrphanedResources(network.id), []);
    });
  });
});
