import assert from "assert";
import { readFileSync } from "fs";
import { MockProviders } from "../../cli/offline/run-program";
import { probeQuorum, renderInstanceCommand } from "../../lib/consul/commands";
import { decompressUserData } from "../../lib/instance/boothook";
import { supportsConfigKey } from "../../lib/consul/config/versioned-keys";
import { resolveTestedConsul, testedVersion } from "../support/runner/consul-binary";
import { eventually } from "../support/harness/health";
import { findCommand, toScript } from "../support/docs/runbook";
import { itWeekly } from "../support/runner/scope";
import { createNetwork, Disk, findOrphanedResources, Machine, Network } from "../support/system/machine";
import { mirrorAddress } from "../support/system/machine-services";
import { requireMachines } from "../support/system/machines-available";
import {
  checkThreeHealthyVoters,
  applyOnMachine,
  createMockProviders,
  getProdConfig,
  getProdVswitches,
  RenderedServer,
  renderProd,
  withManagementToken,
} from "../support/system/prod-servers";
import { patchVersion, pickNewerVersion } from "../support/system/versions";
import { useCleanups } from "../support/runner/cleanup";

// Boots the servers of Pulumi.prod.yaml from exactly the user data that the program renders, with keys, certificates
// and tokens generated as the real providers would. The tests share one cluster and depend on their order.

/** Runs the program for prod with config overrides, and returns its servers in order. */
async function renderServers(
  providers: MockProviders,
  overrides: Readonly<Record<string, string>>,
  serverOverrides: Readonly<Record<string, unknown>> = {},
): Promise<RenderedServer[]> {
  const config: Record<string, string> = { ...getProdConfig(), ...overrides };
  const serverSettings = JSON.parse(config["consul:servers"] ?? "{}") as Record<string, unknown>;
  config["consul:servers"] = JSON.stringify({ ...serverSettings, ...serverOverrides });

  const { servers } = await renderProd(config, providers);
  return servers.map((server) => ({
    ...server,
    // The fake mirror has no certificate, but an http URL in the settings would require consul:downloadSha256.
    userData: decompressUserData(server.userData).replaceAll(`https://${mirrorAddress}`, `http://${mirrorAddress}`),
  }));
}

const curlWithManagementToken = `printf 'X-Consul-Token: %s' "$(cat /etc/consul.management-token)" | curl -sSf -H @-`;

describe("servers booted from the program's user data", function () {
  this.timeout("5m");
  const providers = createMockProviders();
  const version = testedVersion;
  const newer = pickNewerVersion(version);
  // This suite verifies downloads against the mirror's SHA256SUMS. The other machine suites set consul:downloadSha256.
  const settings = { "consul:downloadMirror": `https://${mirrorAddress}/consul`, "consul:downloadSha256": "" };
  let network: Network;
  const defer = useCleanups();
  let servers: RenderedServer[];
  let machines: Machine[];
  let disks: Disk[];
  let server1: Machine;
  let server2: Machine;
  let server3: Machine;
  const secrets: string[] = [];

  /** Stores new user data and metadata options for every machine, without rebooting. */
  const updateUserData = async (overrides: Readonly<Record<string, string>>, serverOverrides = {}): Promise<void> => {
    servers = await renderServers(providers, { ...settings, ...overrides }, serverOverrides);
    for (const [index, machine] of machines.entries()) {
      machine.setUserData(servers[index]?.userData ?? assert.fail("missing server"));
      machine.setMetadataTokens(servers[index]?.httpTokens ?? "required");
    }
  };
  const readNodeId = (machine: Machine): Promise<string> => machine.run("cat /opt/consul/data/node-id");
  // Retries, because a machine that was just stopped may have been the leader.
  const putKey = (machine: Machine, key: string): Promise<string> =>
    machine.waitUntil(`${withManagementToken} consul kv put ${key} ${key}`);
  const getKey = (machine: Machine, key: string): Promise<string> =>
    machine.run(`${withManagementToken} consul kv get ${key}`);
  const waitUntilHealthy = (machine: Machine): Promise<string> => machine.waitUntil(checkThreeHealthyVoters, 120);

  before(async function () {
    this.timeout("30m");
    await requireMachines(this);

    const consul = readFileSync(await resolveTestedConsul());
    network = await createNetwork({ vswitches: getProdVswitches() });
    defer(() => network.destroy());
    network.mirror.publish(version, consul);
    network.mirror.publish(newer, patchVersion(consul, version, newer));

    servers = await renderServers(providers, settings);
    disks = await Promise.all(servers.map(({ serial }) => network.createDisk({ serial, size: 512 })));
    machines = [];
    for (const server of servers) machines.push(await network.createMachine(server));
    [server1, server2, server3] = machines as [Machine, Machine, Machine];
  });

  it("forms a cluster unattended, with disks attached after boot as on ECS", async () => {
    await Promise.all(
      machines.map(async (machine, index) => {
        await machine.boot({ wait: false });
        // The boot waits for Consul, and Consul waits for its disk.
        await machine.waitUntil("systemctl list-jobs --plain --no-legend | grep -w consul.service");
        await machine.attach(disks[index] ?? assert.fail("no disk"));
        await machine.waitForCloudInit();
      }),
    );
    await waitUntilHealthy(server1);

    for (const machine of machines) {
      assert.equal(await machine.run("hostname"), `${machine.name}\n`);
      await machine.waitUntil("systemctl is-active consul.service consul-acl.service");
      await machine.waitUntil("systemctl is-active consul-watchdog.service");
      assert.equal(await machine.run("systemctl --failed --plain --no-legend"), "");
      assert.equal(await machine.run("systemctl show -P NRestarts consul.service"), "0\n");
      assert.match(await machine.run("consul version"), new RegExp(`^Consul v${version}\n`));
    }

    const members = await server1.run(
      `${withManagementToken} consul members | awk 'NR > 1 { print $1, $2, $3, $4 }' | sort`,
    );
    const expected = servers.map(({ name, address }) => `${name} ${address}:8301 alive server\n`);
    assert.equal(members, expected.join(""));

    for (const machine of machines) secrets.push(...(await readSecrets(machine)));
  });

  it("finishes cloud-init without warnings or errors", async () => {
    for (const machine of machines) {
      assert.match(await machine.run("cat /run/cloud-init/result.json"), /"DataSourceAliYunLocal"/);
      assert.equal(await machine.run("grep -E 'WARNING|ERROR|Traceback' /var/log/cloud-init.log || true"), "");
    }

    // These commands are slow to start, and the servers differ only in their names and keys.
    assert.match(await server1.run("cloud-init status --long"), /^extended_status: done$/m);

    // The schema check validates only cloud-config. For a boothook it just reports the type.
    const schemaReport = await server1.run("cloud-init schema --system 2>&1");
    assert.match(schemaReport, /User-data type 'text\/cloud-boothook' not currently evaluated/);
    assert.doesNotMatch(schemaReport, /invalid|error/i);
  });

  it("sends a token with every metadata request", () => {
    for (const machine of machines) {
      const requests = machine.metadataRequests().filter(({ method }) => method === "GET");
      assert(requests.some(({ path, status }) => path.endsWith("/user-data") && status === 200));
      assert.deepEqual(
        requests.filter(({ token }) => !token),
        [],
      );
    }
  });

  it("listens only on the expected addresses and ports", async () => {
    for (const machine of machines) {
      const listening = await machine.run(`ss -ltnupH | awk '/"consul"/ { print $1, $5 }' | sort`);
      const own = ["tcp 8300", "tcp 8301", "tcp 8501", "udp 8301"].map((port) =>
        port.replace(" ", ` ${machine.address}:`),
      );
      const loopback = ["tcp 127.0.0.1:8500", "tcp 127.0.0.1:8600", "udp 127.0.0.1:8600"];
      assert.deepEqual(listening.trim().split("\n"), [...own, ...loopback].sort());
    }
    assert.equal((await server2.exec(`curl -sS http://${server1.address}:8500/v1/status/leader`)).code, 7);
  });

  it("serves TLS with per-server certificates from the stack's CA", async () => {
    const leader = `https://${server1.address}:8501/v1/status/leader`;
    assert.match(await server2.run(`curl -sSf --cacert /etc/consul.d/ca.pem ${leader}`), /:8300"$/);
    assert.equal((await server2.exec(`curl -sS ${leader}`)).code, 60, "trusted without the CA certificate");

    const named = `https://${server1.name}.server.aly-consul.consul:8501/v1/status/leader`;
    const resolve = `--resolve ${server1.name}.server.aly-consul.consul:8501`;
    await server2.run(`curl -sSf --cacert /etc/consul.d/ca.pem ${resolve}:${server1.address} ${named}`);

    // curl also exits with 60 if the CA is right but the certificate is for another server.
    const other = await server2.exec(`curl -sS --cacert /etc/consul.d/ca.pem ${resolve}:${server3.address} ${named}`);
    assert.equal(other.code, 60, "a server can impersonate another");
  });

  it("denies anonymous access and limits each token to its policy", async () => {
    const http = "curl -s -o /dev/null -w '%{http_code}' http://127.0.0.1:8500/v1";
    const header = (token: string) => ({ input: `header = "X-Consul-Token: ${token}"\n` });

    assert.equal(await server1.run(`${http}/kv/x -X PUT -d x`), "403");
    assert.equal(await server1.run(`${http}/kv/x`), "403");
    assert.equal(await server1.run(`${http}/catalog/nodes`), "200");
    assert.equal(
      await server1.run(`${http}/catalog/nodes -K -`, header("00000000-1111-2222-3333-444444444444")),
      "403",
    );

    // Every token on disk matches what the API reports for it.
    for (const machine of machines) {
      const files = await machine.run("cd /etc/consul.acl && grep -l SecretID token.*.json | sort");
      assert.equal(files.trim().split("\n").length, machines.length + 1, "a token per server, one for the agents");
      for (const file of files.trim().split("\n")) {
        const token = JSON.parse(await machine.run(`cat /etc/consul.acl/${file}`)) as Record<string, string>;
        const self = "curl -sSf http://127.0.0.1:8500/v1/acl/token/self -K -";
        const reported = JSON.parse(await machine.run(self, header(token.SecretID ?? ""))) as Record<string, string>;
        assert.equal(reported.AccessorID, token.AccessorID);
        assert.equal(reported.Description, token.Description);
      }
    }

    // consul-acl recreates a missing token, as it must after a restore.
    const agentTokenFile = (await server1.run("grep -l '\"Agents ' /etc/consul.acl/token.*.json")).trim();
    const accessor = agentTokenFile.replace(/.*token\.|\.json/g, "");
    await server1.run(`${curlWithManagementToken} -X DELETE http://127.0.0.1:8500/v1/acl/token/${accessor}`);
    await server1.run("systemctl restart consul-acl && systemctl status consul-acl");
    await server1.run(`${curlWithManagementToken} http://127.0.0.1:8500/v1/acl/token/${accessor}`);

    const agentToken = (JSON.parse(await server1.run(`cat ${agentTokenFile}`)) as { SecretID: string }).SecretID;
    assert.equal(await server1.run(`${http}/kv/x -X PUT -d x -K -`, header(agentToken)), "403");
    // The agent token may register a new node name, but not a server's.
    const register = (node: string) => `-X PUT -d '{"Node":"${node}","Address":"10.9.8.7"}'`;
    assert.equal(await server1.run(`${http}/catalog/register ${register("node-x")} -K -`, header(agentToken)), "200");
    assert.equal(await server1.run(`${http}/catalog/register ${register("consul-2")} -K -`, header(agentToken)), "403");

    await putKey(server1, "first");
    await server1.run(
      `${curlWithManagementToken} -X PUT -d '{"Node":"node-x"}' http://127.0.0.1:8500/v1/catalog/deregister`,
    );
  });

  it("encrypts gossip with only the configured key", async () => {
    const key = (JSON.parse(await server1.run("cat /etc/consul.d/secrets.json")) as { encrypt: string }).encrypt;
    const keys = await server1.waitUntil(`${withManagementToken} consul keyring -list`);
    assert.deepEqual(keys.match(/\S+ \[\d\/\d\]/g), [`${key} [3/3]`]);
    const keyring = await server1.run("cd /opt/consul/data/serf && stat -c '%a %U' local.keyring && cat local.keyring");
    assert.equal(keyring, `600 consul\n["${key}"]\n`);
  });

  it("creates exactly the expected files, owners and modes", async () => {
    for (const machine of machines) {
      const acl = await machine.run("ls /etc/consul.acl");
      const expected: Readonly<Record<string, string>> = {
        "/etc/consul.acl": "700 root root",
        ...Object.fromEntries(
          acl
            .trim()
            .split("\n")
            .map((name) => [`/etc/consul.acl/${name}`, "600 root root"]),
        ),
        "/etc/consul.d": "750 root consul",
        ...(supportsConfigKey(version, "telemetry.enable_host_metrics") && {
          "/etc/consul.d/00-host-metrics.json": "640 root consul",
        }),
        "/etc/consul.d/ca.pem": "640 root consul",
        "/etc/consul.d/consul.json": "640 root consul",
        "/etc/consul.d/gossip.keyring": "640 root consul",
        "/etc/consul.d/secrets.json": "640 root consul",
        "/etc/consul.d/server-key.pem": "640 root consul",
        "/etc/consul.d/server.pem": "640 root consul",
        "/etc/consul.management-token": "600 root root",
        "/etc/systemd/system/consul-acl.service": "644 root root",
        "/etc/systemd/system/consul-catch-up.service": "644 root root",
        "/etc/systemd/system/consul-disk.service": "644 root root",
        "/etc/systemd/system/consul-grow.service": "644 root root",
        "/etc/systemd/system/consul-grow.timer": "644 root root",
        "/etc/systemd/system/consul-watchdog.service": "644 root root",
        "/etc/systemd/system/consul.service": "644 root root",
        "/etc/systemd/system/consul.service.d": "755 root root",
        "/etc/systemd/system/consul.service.d/leave.conf": "644 root root",
        "/etc/systemd/system/consul.service.d/watchdog.conf": "644 root root",
        "/opt/consul": "755 root root",
        "/opt/consul/data": "700 consul consul",
        "/usr/local/bin/consul": "777 root root",
        "/usr/local/lib/consul": "755 root root",
        "/usr/local/lib/consul/acl.sh": "755 root root",
        "/usr/local/lib/consul/catch-up.sh": "755 root root",
        "/usr/local/lib/consul/disk.sh": "755 root root",
        "/usr/local/lib/consul/install.sh": "755 root root",
        "/usr/local/lib/consul/mirror": "644 root root",
        "/usr/local/lib/consul/versions": "755 root root",
        [`/usr/local/lib/consul/versions/${version}`]: "755 root root",
        [`/usr/local/lib/consul/versions/${version}/consul`]: "755 root root",
        "/usr/local/lib/consul/wanted": "644 root root",
        "/usr/local/lib/consul/watchdog.sh": "755 root root",
      };

      const roots =
        "/etc/consul* /etc/systemd/system/consul* /opt/consul /opt/consul/data /usr/local/bin/consul /usr/local/lib/consul";
      const found = await machine.run(
        `find ${roots} -path '/opt/consul/*/*' -prune -o -path /opt/consul/lost+found -prune -o -printf '%p %m %u %g\n' | sort -u`,
      );

      const list = Object.entries(expected).map(([path, mode]) => `${path} ${mode}`);
      assert.deepEqual(found.trim().split("\n").sort(), list.sort());
      assert.equal(await machine.run("ps -o user= -C consul"), "consul\n");
    }
  });

  it("hides secrets from other users, process arguments and the journal", async () => {
    assert(secrets.length >= 3 * 8);
    const input = `${[...new Set(secrets)].join("\n")}\n`;
    for (const machine of machines) {
      // Control: as root, the search finds the secrets. So it would find them in any file that another user can read.
      const search = "grep -rIlF -f - --devices=skip --exclude-dir=proc --exclude-dir=sys / 2>/dev/null";
      const foundAsRoot = await machine.run(`${search} | sort`, { input, timeout: 120 });
      for (const path of [
        "/etc/consul.d/secrets.json",
        "/etc/consul.d/server-key.pem",
        "/etc/consul.management-token",
      ]) {
        assert(foundAsRoot.includes(`${path}\n`), `the search missed ${path}`);
      }

      const nobody = await machine.exec(`setpriv --reuid=nobody --regid=nogroup --clear-groups ${search}`, { input });
      assert.equal(nobody.stdout, "");
      const consul = await machine.exec(`setpriv --reuid=consul --regid=consul --clear-groups ${search}`, { input });
      assert.deepEqual(consul.stdout.trim().split("\n").sort(), [
        "/etc/consul.d/gossip.keyring",
        "/etc/consul.d/secrets.json",
        "/etc/consul.d/server-key.pem",
        "/opt/consul/data/serf/local.keyring",
      ]);

      // The only match in each search is the control line that the test appends.
      const count = "cat /etc/consul.management-token; } | grep -acF -f <(cat <&3)";
      assert.equal(await machine.run(`exec 3<&0; { cat /proc/[0-9]*/cmdline; echo; ${count}`, { input }), "1\n");
      assert.equal(await machine.run(`exec 3<&0; { journalctl --no-pager; ${count}`, { input }), "1\n");
    }
  });

  it("blocks Consul's access to the metadata service", async () => {
    const fetchUserData = "curl -s --max-time 3 -o /dev/null -w '%{http_code}' http://100.100.100.200/latest/user-data";
    assert.equal(await server1.run(fetchUserData), "403");
    const group = "/sys/fs/cgroup/system.slice/consul.service/cgroup.procs";
    assert.equal((await server1.exec(`echo $$ >${group} && ${fetchUserData}`)).stdout, "000");
  });

  it("stays out of the cluster after `consul leave`, until an operator rejoins it", async () => {
    const last = machines.at(-1) ?? assert.fail("no machine");
    await last.run(toScript(findCommand("docs/operations/servers.md", "Remove two servers", "consul leave")));
    const checkTwoVoters = `test "$(${withManagementToken} consul operator raft list-peers | grep -cw true)" = 2`;
    await server1.waitUntil(checkTwoVoters);

    // Wait longer than the unit's RestartSec.
    assert.notEqual((await last.exec("sleep 7; systemctl is-active consul")).code, 0);
    await server1.run(checkTwoVoters);

    await last.run(toScript(findCommand("docs/operations/servers.md", "Rejoin after leaving", "systemctl start")));
    await waitUntilHealthy(server1);
  });

  it("stops a server whose disk is full, and starts it again once there is space", async () => {
    const leader = await server1.waitUntil("curl -sf http://127.0.0.1:8500/v1/status/leader | grep :8300");
    const [follower, writer] = leader.includes(`"${server3.address}:`) ? [server2, server3] : [server3, server2];
    await follower.run("! cat /dev/zero >/opt/consul/filler");

    // Raft's files have unused space, so the server falls behind only after some writes.
    const put = `head -c 400000 /dev/zero | ${withManagementToken} consul kv put large - >/dev/null`;
    await writer.waitUntil(
      `for _ in $(seq 8); do ${put}; done; ! curl -s -o /dev/null -k https://${follower.address}:8501`,
      120,
    );
    await follower.waitUntil("grep -x disk-full /run/consul-watchdog/stopped");

    // Wait longer than the unit's RestartSec.
    assert.notEqual((await follower.exec("sleep 7; systemctl is-active consul")).code, 0);
    assert.match(await follower.run("sh", { input: renderInstanceCommand(probeQuorum(1)) }), /"unit":"disk-full"/);

    const userData = servers.find(({ name }) => name === follower.name)?.userData ?? "";
    const applied = await applyOnMachine(follower, userData, "restart");
    assert.deepEqual(applied, { output: "restarted\n" }, "an update must not wait for the disk");

    await follower.run("rm /opt/consul/filler");
    await waitUntilHealthy(follower);
    await writer.waitUntil(`${withManagementToken} consul kv delete large`);
  });

  it("resumes writes without a command after all disks were full", async () => {
    // With a little space left, a WAL completes its segment and cannot allocate the next.
    const fill = "set -- $(df -Pk /opt/consul | tail -n 1); fallocate -l $(($4 - 4096))K /opt/consul/filler";
    await Promise.all(machines.map((machine) => machine.run(fill)));

    const put = `${curlWithManagementToken} -m 10 -T /tmp/large http://127.0.0.1:8500/v1/kv/large`;
    await server1.run("head -c 400000 /dev/zero >/tmp/large");
    const journal = `journalctl -u consul --since @${Math.floor(Date.now() / 1000)}`;
    await eventually(
      "a majority still stores writes",
      async () => {
        await server1.run(`for _ in $(seq 200); do ${put} || break; done; ! ${put}`);
        const logs = await Promise.all(machines.map((machine) => machine.run(journal)));
        assert(logs.filter((log) => log.includes("no space left on device")).length >= 2);
      },
      180,
    );

    await Promise.all(machines.map((machine) => machine.run("rm /opt/consul/filler")));
    const freedAt = Date.now();
    await server1.waitUntil(put, 180);
    console.log(`      writes resumed after ${((Date.now() - freedAt) / 1000).toFixed(1)} s`);

    await server1.waitUntil(`${withManagementToken} consul kv delete large`);
    for (const machine of machines) await waitUntilHealthy(machine);
    assert.equal(await getKey(server3, "first"), "first\n");
  });

  // The next three tests reboot servers, and check their node IDs and data.
  itWeekly("rejoins after a reboot with the same node ID and data", async () => {
    const id = await readNodeId(server3);
    const peers = await server1.run(
      `${withManagementToken} consul operator raft list-peers | awk '{ print $1, $2, $3 }' | sort`,
    );

    await server3.shutdown();
    await putKey(server1, "meanwhile");
    await server3.boot();

    await waitUntilHealthy(server3);
    assert.equal(await readNodeId(server3), id);
    assert.equal(await getKey(server3, "first"), "first\n");
    assert.equal(await getKey(server3, "meanwhile"), "meanwhile\n");
    assert.equal(
      await server1.run(`${withManagementToken} consul operator raft list-peers | awk '{ print $1, $2, $3 }' | sort`),
      peers,
    );
    await server3.waitUntil("systemctl is-active consul-acl.service");
  });

  it("recovers unattended after all servers lose power at once", async () => {
    const ids = await Promise.all(machines.map(readNodeId));
    await putKey(server1, "before-power-loss");

    await Promise.all(machines.map((machine) => machine.powerOff()));
    await Promise.all(machines.map((machine) => machine.boot()));

    await waitUntilHealthy(server1);
    assert.deepEqual(await Promise.all(machines.map(readNodeId)), ids);
    assert.equal(await getKey(server2, "before-power-loss"), "before-power-loss\n");
  });

  it("applies a new log level at the next boot and keeps its identity", async () => {
    const before = await server1.run("cat /etc/machine-id /opt/consul/data/node-id");
    const readLogLevel = async (): Promise<string> => {
      const self = await server1.waitUntil(`${curlWithManagementToken} http://127.0.0.1:8500/v1/agent/self`);
      return (JSON.parse(self) as { DebugConfig: { Logging: { LogLevel: string } } }).DebugConfig.Logging.LogLevel;
    };
    assert.equal(await readLogLevel(), "info");

    await updateUserData({ "consul:logLevel": "debug" });
    assert.match(await server1.run("cat /etc/consul.d/consul.json"), /"log_level": "info"/);

    const countCgroupWarnings =
      "journalctl --boot --output=cat | grep -c 'cgroup v1: systemd ignores IPAddressDeny' || :";
    assert.equal(await server1.run(countCgroupWarnings), "0\n");

    // A fake stat simulates cgroup v1 for this boot.
    await server1.run("printf '#!/bin/sh\\necho tmpfs\\n' >/usr/local/bin/stat; chmod 755 /usr/local/bin/stat");
    await server1.shutdown();
    await server1.boot();
    await server1.run("rm /usr/local/bin/stat");

    assert.notEqual(await server1.run(countCgroupWarnings), "0\n");
    await waitUntilHealthy(server1);
    assert.equal(await readLogLevel(), "debug");
    assert.equal(await server1.run("cat /etc/machine-id /opt/consul/data/node-id"), before);
    assert.match(await server1.run("ls /var/lib/cloud/instances"), /^i-\S+\n$/);
  });

  it("upgrades Consul at the next boot, one server at a time", async () => {
    await updateUserData({ "consul:version": newer });
    for (const machine of machines) {
      const before = await machine.run("cat /etc/machine-id /opt/consul/data/node-id");
      await machine.shutdown();
      await machine.boot();
      await waitUntilHealthy(machine);
      assert.match(await machine.run("consul version"), new RegExp(`^Consul v${newer}\n`));
      assert.equal(await machine.run("cat /etc/machine-id /opt/consul/data/node-id"), before);
    }

    const builds = await server1.run(`${withManagementToken} consul members | awk 'NR > 1 { print $5 }' | sort -u`);
    assert.equal(builds, `${newer}\n`);
    assert.equal(await getKey(server1, "first"), "first\n");

    // One download at the first boot and one for the upgrade: an installed version is not downloaded again.
    const downloads = network.mirror.requests.filter(({ path }) => path.endsWith(".zip"));
    assert.equal(downloads.length, 2 * machines.length);
  });

  it("resizes the file system after the disk grows, without restarting Consul", async function () {
    const pid = await server1.run("systemctl show -P MainPID consul.service");
    assert.match(
      await server1.waitUntil("systemctl list-timers --no-legend consul-grow.timer | grep -v '^-'"),
      /:\d3:00 /,
    );
    await server1.run("systemctl start consul-grow.service");
    assert.equal(await server1.run("journalctl --boot --unit=consul-grow.service --output=cat"), "");

    await disks[0]?.grow(700);
    const size = "df --output=size -BM /opt/consul | tail -n 1";
    const before = Number.parseInt(await server1.run(size));
    const { code } = await server1.exec("systemctl start consul-grow.service");

    const journal = await server1.run("journalctl --boot --unit=consul-grow.service --output=cat");
    assert.equal(await server1.run("systemctl show -P MainPID consul.service"), pid);
    if (code !== 0) {
      // ext4 requires CAP_SYS_RESOURCE. Root on this host may lack it, and a namespace cannot grant it.
      assert.match(journal, /cannot resize the file system: [^]*Permission denied/);
      await server1.run("systemctl reset-failed");
      console.error("skipped: root on this host cannot resize a mounted file system (CAP_SYS_RESOURCE)");
      return this.skip();
    }
    assert.match(journal, /resized the file system: .* blocks long/);
    assert(Number.parseInt(await server1.run(size)) > before + 150);
  });

  it("formats the data disk only at the first boot", async () => {
    for (const machine of machines) {
      const formatCount = await machine.run("journalctl --no-pager --output=cat | grep -c 'created a file system'");
      assert.equal(formatCount, "1\n");
      assert(Number(await machine.run("journalctl --list-boots | grep -c .")) >= 4);
    }
  });

  it("keeps its node ID after a system disk replacement", async () => {
    const id = await readNodeId(server3);

    await server3.shutdown();
    await server3.replaceSystemDisk();
    await server3.boot();

    await waitUntilHealthy(server3);
    assert.equal(await readNodeId(server3), id);
    assert.doesNotMatch(await server3.run("journalctl --no-pager --output=cat"), /created a file system/);
  });

  it("installs nothing on a checksum mismatch, and recovers at the next boot", () =>
    assertRecoversFromMirrorFault(
      () => network.mirror.setFault("checksum"),
      /checksum mismatch for http:\S+\.zip: got [0-9a-f]{64}, expected [0-9a-f]{64}; not installed/,
    ));

  itWeekly("reports an unreachable mirror, and recovers at the next boot", () =>
    assertRecoversFromMirrorFault(
      () => network.mirror.setFault("unreachable"),
      new RegExp(`cannot fetch http://${mirrorAddress}/\\S+\\.zip .*consul:downloadMirror`),
    ),
  );

  it("applies a corrected mirror without a reboot or the quorum gate if Consul was never installed", async () => {
    const userData = servers[2]?.userData ?? assert.fail("there is no third server");
    const id = await readNodeId(server3);
    await server3.shutdown();
    await server3.replaceSystemDisk();
    server3.setUserData(userData.replaceAll(`${mirrorAddress}/consul`, `${mirrorAddress}/nowhere`));
    await server3.boot({ wait: false });
    await server3.waitUntil("journalctl --boot --unit=consul.service | grep -E 'cannot fetch'", 120);

    const readBootId = () => server3.run("cat /proc/sys/kernel/random/boot_id /proc/1/stat | awk '{ print $1, $22 }'");
    const bootId = await readBootId();

    server3.setUserData(userData);
    assert.deepEqual(await applyOnMachine(server3, userData, "reload"), { output: "restarted\n" });

    await waitUntilHealthy(server3);
    assert.equal(await readBootId(), bootId);
    assert.equal(await readNodeId(server3), id);
  });

  /** Boots the third machine from a new system disk with a faulty mirror, then reboots it with a working one. */
  async function assertRecoversFromMirrorFault(injectFault: () => Promise<void>, expectedError: RegExp): Promise<void> {
    const id = await readNodeId(server3);
    await server3.shutdown();
    await server3.replaceSystemDisk();
    await injectFault();
    await server3.boot({ wait: false });

    await server3.waitUntil("journalctl --boot --unit=consul.service | grep -E 'checksum mismatch|cannot fetch'", 120);
    assert.match(await server3.journal("consul.service"), expectedError);
    assert.equal((await server3.exec("test -e /usr/local/bin/consul || pgrep -x consul")).code, 1);

    await network.mirror.setFault("none");
    await server3.shutdown();
    await server3.boot();
    await waitUntilHealthy(server3);
    assert.equal(await readNodeId(server3), id);
  }

  itWeekly("reports and waits for a missing disk, and recovers at the next boot", async () => {
    const [, , disk] = disks as [Disk, Disk, Disk];
    const id = await readNodeId(server3);
    await server3.shutdown();
    await server3.detach(disk);
    await server3.boot({ wait: false });
    await server3.waitUntil(`journalctl --boot | grep 'no disk with serial ${disk.serial}'`, 120);
    assert.equal((await server3.exec("pgrep -x consul || mountpoint -q /opt/consul")).code, 32);

    await server3.shutdown();
    await server3.attach(disk);
    await server3.boot();
    await waitUntilHealthy(server3);
    assert.equal(await readNodeId(server3), id);
  });

  it("does not touch a disk with a foreign file system", async () => {
    const [, , disk] = disks as [Disk, Disk, Disk];
    const foreign = await network.createDisk({ serial: disk.serial, size: 64 });
    await server2.attach(foreign);
    await server2.run(`mkfs.ext4 -q -L precious /dev/${foreign.device}`);
    await server2.detach(foreign);

    await server3.shutdown();
    await server3.detach(disk);
    await server3.attach(foreign);
    const before = await foreign.checksum();
    await server3.boot({ wait: false });
    await server3.waitUntil("journalctl --boot | grep 'is not a Consul data disk.*LABEL=precious'", 120);
    assert.equal((await server3.exec("pgrep -x consul")).code, 1);
    await server3.shutdown();
    assert.equal(await foreign.checksum(), before);

    await server3.detach(foreign);
    await server3.attach(disk);
    await server3.boot();
    await waitUntilHealthy(server3);
  });

  itWeekly("works on cloud-init 22.4.2 (Debian 12), which needs optional metadata tokens", async () => {
    const id = await readNodeId(server3);
    await updateUserData({ "consul:version": newer }, { metadataTokens: "optional" });
    await server3.shutdown();
    await server3.replaceSystemDisk("bookworm");
    await server3.boot();

    await waitUntilHealthy(server3);
    assert.match(await server3.run("cloud-init --version"), / 22\.4\.2/);
    assert.equal(await readNodeId(server3), id);
    await server3.waitUntil("systemctl is-active consul.service consul-acl.service");
    assert.equal(await getKey(server3, "first"), "first\n");
    // The boothook ran and succeeded. This version's other warnings are about the image having no SSH.
    assert.doesNotMatch(await server3.run("cat /var/log/cloud-init.log"), /boothook.*fail|fail.*boothook/i);
  });

  it("leaves no orphaned resources after destroy", async () => {
    await network.destroy();
    assert.deepEqual(findOrphanedResources(network.id), []);
  });
});

/** Returns every secret on a server, each as a single line that grep can search for. */
async function readSecrets(machine: Machine): Promise<string[]> {
  const config = JSON.parse(await machine.run("cat /etc/consul.d/secrets.json")) as {
    encrypt: string;
    acl: { tokens: Record<string, string> };
  };
  const key = (await machine.run("cat /etc/consul.d/server-key.pem")).split("\n")[1] ?? "";
  const tokens = await machine.run(`cat /etc/consul.acl/token.*.json | sed -n 's/.*"SecretID": "\\(.*\\)".*/\\1/p'`);
  return [config.encrypt, ...Object.values(config.acl.tokens), key, ...tokens.trim().split("\n")];
}
