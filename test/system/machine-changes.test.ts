import * as pulumi from "@pulumi/pulumi";
import { deepEqual, equal, match, notEqual, ok, rejects } from "assert/strict";
import { readFileSync } from "fs";
import { chunk } from "../../lib/util/collections";
import { decompressUserData } from "../../lib/instance/boothook";
import { Tags } from "../../lib/instance/tags";
import { supportsLeadershipTransfer } from "../../lib/consul/versions/releases";
import { parseLabeledLines } from "../../lib/consul/acl/without-token";
import { resolveTestedConsul, testedVersion } from "../support/runner/consul-binary";
import { eventually } from "../support/harness/health";
import { editConfigBlock } from "../support/program/edit";
import { isWeeklyRun, itBeforeRelease, itWeekly } from "../support/runner/scope";
import { createNetwork, Disk, Machine, Network } from "../support/system/machine";
import { MachineCloud } from "../support/system/machine-cloud";
import { mirrorAddress } from "../support/system/machine-services";
import { requireMachines } from "../support/system/machines-available";
import {
  applyOnMachine,
  checkThreeHealthyVoters,
  createMockProviders,
  createRollout,
  deriveDiskId,
  getProdConfig,
  getProdVswitches,
  RenderedServer,
  renderProd,
  updateServers,
  withManagementToken,
} from "../support/system/prod-servers";
import { patchVersion, pickNewerVersion } from "../support/system/versions";
import { useCleanups } from "../support/runner/cleanup";

// In-place updates of the servers of Pulumi.prod.yaml. The rollout of `pulumi up` probes and updates machines that were
// booted by cloud-init, as it does through Cloud Assistant.

const curlWithToken = 'curl -sSf -H "X-Consul-Token: $(cat /etc/consul.management-token)"';

/** Continuously writes keys and polls each server. Prints the longest write gap and each server's longest outage. */
const observerScript = `
import json, ssl, sys, threading, time, urllib.request
import os
servers = sys.argv[1].split(",")
token = open("/etc/consul.management-token").read().strip()
gap, writes = 0.0, 0
def is_running():
    return not os.path.exists("/run/observer.stop")
down = dict((s, 0.0) for s in servers)
context = ssl.create_default_context(cafile="/etc/consul.d/ca.pem")
def send(server, path, data=None):
    url = "https://%s:8501/v1/%s" % (server, path)
    request = urllib.request.Request(url, data=data, method="PUT" if data else "GET")
    request.add_header("X-Consul-Token", token)
    return urllib.request.urlopen(request, timeout=5, context=context).read().decode()
def watch(server):
    last = time.time()
    while is_running():
        try:
            send(server, "agent/self")
            last = time.time()
        except Exception:
            pass
        down[server] = max(down[server], time.time() - last)
        time.sleep(0.2)
for server in servers:
    threading.Thread(target=watch, args=(server,), daemon=True).start()
last = time.time()
while is_running():
    for server in servers:
        try:
            send(server, "kv/load/%d" % writes, b"x")
            gap, last, writes = max(gap, time.time() - last), time.time(), writes + 1
            break
        except Exception:
            continue
    time.sleep(0.1)
print(json.dumps({"gap": round(gap, 2), "writes": writes, "down": dict((s, round(d, 2)) for s, d in down.items())}))
`;

describe("in-place updates of running servers", function () {
  this.timeout("10m");
  const version = testedVersion;
  const newer = pickNewerVersion(version);
  const settings = { "consul:downloadMirror": `http://${mirrorAddress}/consul` };
  const providers = createMockProviders();
  let network: Network;
  const defer = useCleanups();
  let machines: Machine[];
  let server1: Machine;
  let server2: Machine;
  const disks: Disk[] = [];
  let cloud: MachineCloud;
  /** The tags in Pulumi's state, by server. */
  let committedTags: Record<string, Tags> = {};
  const { info, warn } = pulumi.log;
  const ignore = () => Promise.resolve();
  /** The warnings about servers. Those about settings, such as an old Consul version, are left out. */
  const warnings: string[] = [];
  const recordWarning = (message: string) => Promise.resolve(message.startsWith("consul:") || warnings.push(message));

  let outputs: Readonly<Record<string, string>> = {};
  /** The checksum of each version's zip. The settings reject an http mirror without one. */
  const checksums: Record<string, string> = {};

  async function render(overrides: Readonly<Record<string, string>>) {
    const checksum = { "consul:downloadSha256": checksums[overrides["consul:version"] ?? version] ?? "" };
    const stack = await renderProd({ ...getProdConfig(), ...settings, ...checksum, ...overrides }, providers);
    outputs = stack.outputs;
    return stack;
  }

  async function renderServers(overrides: Readonly<Record<string, string>>): Promise<readonly RenderedServer[]> {
    return (await render(overrides)).servers;
  }

  /** Simulates `pulumi up`. @returns the duration in seconds */
  async function up(
    overrides: Readonly<Record<string, string>>,
    replaceImage?: (id: string) => Promise<void>,
  ): Promise<number> {
    const startedAt = Date.now();
    const stack = await render(overrides);
    const rollout = createRollout(cloud, stack, { waitMinutes: 4, skip: [] }, 500);
    await updateServers(rollout, stack.servers, committedTags, replaceImage);
    return (Date.now() - startedAt) / 1000;
  }

  /** In the weekly run, prints the availability that a client sees during `action`. It depends on the host's speed. */
  async function measureAvailability(action: () => Promise<number>): Promise<void> {
    if (!isWeeklyRun) {
      await action();
      return;
    }

    const servers = machines.map(({ address }) => address).join(",");
    await server2.run("cat >/run/observer.py; rm -f /run/observer.stop", { input: observerScript });
    const running = server2.run(`python3 /run/observer.py ${servers}`, { timeout: 300 });
    running.catch(() => undefined);
    await new Promise((resolve) => setTimeout(resolve, 1500));

    const seconds = await action().finally(() => server2.run("sleep 1; touch /run/observer.stop"));
    console.log(`      ${seconds.toFixed(0)} s; ${(await running).trim()}; ${cloud.calls.join(", ")}`);
  }

  const readBootIds = () =>
    Promise.all(
      machines.map((machine) =>
        machine.run("cat /proc/sys/kernel/random/boot_id /proc/1/stat | awk '{ print $1, $22 }'"),
      ),
    );
  const readPids = () =>
    Promise.all(machines.map((machine) => machine.run("systemctl show -P MainPID consul.service")));
  /** Returns the configuration that the running Consul reports. */
  const readRuntimeConfig = async (machine: Machine) => {
    // A server that has just started rejects the token until it has applied the Raft log.
    const self = await machine.waitUntil(`${curlWithToken} http://127.0.0.1:8500/v1/agent/self`, 120);
    interface RuntimeConfig {
      readonly Logging: { readonly LogLevel: string };
      readonly DNSServiceTTL: Readonly<Record<string, string>>;
      readonly GossipLANGossipNodes: number;
    }
    return (JSON.parse(self) as { DebugConfig: RuntimeConfig }).DebugConfig;
  };
  const readLogLevel = async (machine: Machine) => (await readRuntimeConfig(machine)).Logging.LogLevel;

  const quorumProbe = "quorum.sh i-consul-1 i-consul-2 i-consul-3";
  /** Reads the certificate dates. A certificate renewal looks different: it targets one machine at a time. */
  const certificateProbe = "certificate.sh i-consul-1 i-consul-2 i-consul-3";
  const credentialProbe = "stale-credentials.sh i-consul-1";
  /** The only calls of an `up` that has nothing to change, sorted. */
  const noOpCalls = [certificateProbe, quorumProbe, credentialProbe];

  before(async function () {
    this.timeout("30m");
    await requireMachines(this);
    Object.assign(pulumi.log, { info: ignore, warn: recordWarning });

    const consul = readFileSync(await resolveTestedConsul());
    network = await createNetwork({ vswitches: getProdVswitches() });
    defer(() => network.destroy());
    checksums[version] = network.mirror.publish(version, consul);
    checksums[newer] = network.mirror.publish(newer, patchVersion(consul, version, newer));

    const servers = await renderServers({});
    machines = [];
    for (const { name, address, userData } of servers) {
      const machine = await network.createMachine({ name, address, userData });
      machines.push(machine);
      const disk = await network.createDisk({ serial: deriveDiskId(`consul-${name}-data`), size: 512 });
      disks.push(disk);
      await machine.attach(disk);
    }
    [server1, server2] = machines as [Machine, Machine];
    await Promise.all(machines.map((machine) => machine.boot()));

    cloud = new MachineCloud(machines);
    committedTags = Object.fromEntries(servers.map(({ name, tags }) => [name, tags]));
    await up({});
  });
  beforeEach(() => {
    cloud.calls.length = 0;
    cloud.metadataUpdate = "at once";
    warnings.length = 0;
  });
  after(() => {
    Object.assign(pulumi.log, { info, warn });
  });

  it("only probes the servers if nothing changed", async () => {
    await up({});
    deepEqual([...new Set(cloud.calls)].sort(), noOpCalls);
  });

  for (const [metadataUpdate, logLevel] of [
    ["at once", "warn"],
    ["at restart", "debug"],
  ] as const) {
    it(`applies a log level by a reload if metadata is updated ${metadataUpdate}`, async () => {
      cloud.metadataUpdate = metadataUpdate;
      const before = [await readBootIds(), await readPids()];

      await measureAvailability(() => up({ "consul:logLevel": logLevel }));

      deepEqual([await readBootIds(), await readPids()], before);
      for (const machine of machines) equal(await readLogLevel(machine), logLevel);
      ok(!cloud.calls.some((call) => /install|transfer-leadership|stop|reboot/.test(call)), cloud.calls.join());
      deepEqual(
        cloud.calls.filter((call) => /^(?!acl-drift)\S+ i-consul-1$/.test(call) && call !== credentialProbe),
        ["store i-consul-1", "upload.sh i-consul-1", "apply.sh i-consul-1"],
      );
    });
  }

  it("leaves no secret in Cloud Assistant's history, and no upload on the instances", async () => {
    const history = cloud.history.join("\n");
    for (const name of ["managementToken", "agentToken", "gossipKey"]) ok(!history.includes(outputs[name] ?? ""), name);
    ok(!history.includes("PRIVATE KEY-----\n"));

    equal(await server1.run("find /run -maxdepth 1 -name 'consul-upload.*' -o -name 'consul-output.*'"), "");
    equal(await server1.run("stat -c '%a %U' /var/lib/consul-user-data"), "700 root\n");
  });

  it("keeps a change after a reboot that does not update the metadata, until a restart does", async () => {
    const readBootedUserData = async () =>
      decompressUserData(await server1.run("cat /var/lib/cloud/instance/user-data.txt"));

    await server1.shutdown();
    await server1.boot();
    await server1.waitUntil(checkThreeHealthyVoters, 120);
    match(await readBootedUserData(), /"log_level": "warn"/);
    equal(await readLogLevel(server1), "debug");

    await cloud.power("i-consul-1", "reboot");
    await server1.waitUntil(checkThreeHealthyVoters, 120);
    match(await readBootedUserData(), /"log_level": "debug"/);
    equal(await readLogLevel(server1), "debug");
    await server1.run("test ! -e /var/lib/consul-user-data");
  });

  let restartCalls: readonly string[] = [];

  it("restarts Consul one server at a time without rebooting, even if metadata is updated at restart", async () => {
    cloud.metadataUpdate = "at restart";
    const [before, pids] = [await readBootIds(), await readPids()];

    await measureAvailability(() => up({ "consul:logLevel": "debug", "consul:raftMultiplier": "2" }));

    deepEqual(await readBootIds(), before);
    for (const [i, pid] of (await readPids()).entries()) notEqual(pid, pids[i]);
    ok(!cloud.calls.some((call) => /stop|reboot/.test(call)), cloud.calls.join());
    restartCalls = [...cloud.calls];
  });

  it("has transferred leadership before it restarted the leader", function () {
    if (!supportsLeadershipTransfer(version)) {
      console.error(`skipped: Consul ${version} does not support leadership transfer`);
      return this.skip();
    }
    ok(
      restartCalls.some((call) => call.startsWith("transfer-leadership.sh")),
      restartCalls.join(),
    );
  });

  it("grows the file system of an enlarged disk while it is full, or reports why it cannot", async () => {
    const rollout = createRollout(cloud, await render({}), { waitMinutes: 2, skip: [] }, 500);
    const readSizeMiB = async () => Number.parseInt(await server1.run("df --output=size -BM /opt/consul | tail -n 1"));
    await server1.run("systemctl stop consul; ! cat /dev/zero >/opt/consul/filler");
    await disks[0]?.grow(1024);

    const inputs = { oldInputs: { size: 0.5 }, newInputs: { size: 1 } };
    await rollout.createResizeHook("consul-1").callback({ urn: "", id: "", name: "", type: "", ...inputs });

    await server1.run("rm /opt/consul/filler; systemctl start consul");
    deepEqual(cloud.calls, ["grow.sh i-consul-1"]);
    // ext4 requires CAP_SYS_RESOURCE. Root on this host may lack it, and a namespace cannot grant it.
    if (warnings.length === 0) {
      ok((await readSizeMiB()) > 900);
    } else {
      match(warnings.join(), /^cannot grow the file system of consul-1 to 1 GiB .*Permission denied.*every 10 minutes/);
    }
  });

  it("repairs a server whose user data an image change dropped, before it stops the next one", async () => {
    const nodeId = await server1.run("cat /opt/consul/data/node-id");
    cloud.metadataUpdate = "at restart";

    await up({ "consul:logLevel": "debug", "consul:raftMultiplier": "2" }, async (id) => {
      if (id === "i-consul-1") return cloud.replaceSystemDisk(id, { dropUserData: true });

      await server1.run("systemctl is-active consul");
      // The hook has stopped it for the provider.
      return cloud.power(id, "start");
    });

    match(warnings.join("\n"), /^consul-1 \(i-consul-1\) booted without running its user data: [^\n]*$/);
    equal(await server1.run("cat /opt/consul/data/node-id"), nodeId);
    equal(await readLogLevel(server1), "debug");
    await server1.waitUntil("systemctl is-active consul-acl && systemctl is-active consul-grow.timer");
  });

  itBeforeRelease(
    "lists 1,500 services without a token, although Cloud Assistant would truncate the list",
    async () => {
      const names = Array.from({ length: 1500 }, (_, i) => `billing-reconciliation-worker-${i}`);
      const transact = (operations: readonly object[]) =>
        server1.run(`${curlWithToken} -X PUT -d @- http://127.0.0.1:8500/v1/txn`, {
          input: JSON.stringify(operations),
        });
      const Node = { Node: "legacy", Address: "10.0.0.9" };
      // The audit skips nodes without an agent, which it recognizes by this check.
      const Check = { Node: Node.Node, CheckID: "serfHealth", Name: "Serf Health Status", Status: "passing" };

      // Once a minute, the leader deletes nodes that have this check but are not members. The test then starts over.
      const result = await eventually("the leader keeps deleting the node", async () => {
        await transact([{ Node: { Verb: "set", Node } }]);
        for (const batch of chunk(names, 64)) {
          await transact(
            batch.map((ID) => ({ Service: { Verb: "set", Node: Node.Node, Service: { ID, Service: ID } } })),
          );
        }
        await transact([{ Check: { Verb: "set", Check } }]);

        const results = await cloud.run(["i-consul-1"], [{ script: "remote/consul/without-token.sh", args: [] }]);
        await transact([{ Node: { Verb: "get", Node } }, { Node: { Verb: "delete", Node } }]);
        return results.get("i-consul-1");
      });

      ok(result && "output" in result, JSON.stringify(result));
      deepEqual(parseLabeledLines("without-token", result.output).sort(), names.sort());
    },
  );

  itWeekly("applies extraConfig by a reload or a restart, and rejects invalid values", async () => {
    const withExtraConfig = (extraConfig: object) => {
      const config = getProdConfig();
      editConfigBlock(config, "servers", (servers) => Object.assign(servers, { extraConfig }));
      return { "consul:servers": config["consul:servers"] ?? "" };
    };
    await up({});
    const [before, pids] = [await readBootIds(), await readPids()];

    const ttl = { dns_config: { service_ttl: { orders: "30s" } } };
    cloud.calls.length = 0;
    await up(withExtraConfig(ttl));
    deepEqual(await readPids(), pids);
    for (const machine of machines) {
      deepEqual((await readRuntimeConfig(machine)).DNSServiceTTL, { "*": "5s", orders: "30s" });
    }
    ok(!cloud.calls.some((call) => call.startsWith("transfer-leadership.sh")), cloud.calls.join());

    await up(withExtraConfig({ ...ttl, gossip_lan: { gossip_nodes: 4 } }));
    for (const [i, pid] of (await readPids()).entries()) notEqual(pid, pids[i]);
    for (const machine of machines) equal((await readRuntimeConfig(machine)).GossipLANGossipNodes, 4);

    const restartedPids = await readPids();
    const invalidUpdate = up(withExtraConfig({ ...ttl, limits: { unknown_key: 1 } }));
    await rejects(
      invalidUpdate,
      /consul-1 .*the new Consul configuration is invalid and was not applied: .*unknown_key/s,
    );
    deepEqual([await readBootIds(), await readPids()], [before, restartedPids]);
    await up({});
  });

  itBeforeRelease("installs a new version next to the running one, and resumes after a mirror outage", async () => {
    await network.mirror.setFault("unreachable");
    const desired = { "consul:version": newer };
    const pids = await readPids();
    const versionsBefore = machines.map((machine) => machine.run("consul version | head -n 1"));

    await rejects(up(desired), /failed to update consul-1 \(i-consul-1\): .*cannot fetch http.*consul:downloadMirror/);
    deepEqual(await readPids(), pids);
    deepEqual(
      await Promise.all(machines.map((machine) => machine.run("consul version | head -n 1"))),
      await Promise.all(versionsBefore),
    );
    ok(!cloud.calls.some((call) => call.startsWith("store")), "stored user data for a version that is not installed");

    await network.mirror.setFault("none");
    cloud.calls.length = 0;
    const before = await readBootIds();
    await measureAvailability(() => up(desired));

    deepEqual(await readBootIds(), before);
    const builds = await server1.run(`${withManagementToken} consul members | awk 'NR > 1 { print $5 }' | sort -u`);
    equal(builds, `${newer}\n`);
  });

  const upgraded = { "consul:version": newer };

  itBeforeRelease("rejects an invalid configuration and keeps the previous one, even after a reboot", async () => {
    const pids = await readPids();
    // No setting can produce this, but a bug in a release of this program could.
    const servers = await renderServers({ ...upgraded, "consul:logLevel": "warn" });
    const broken = decompressUserData(servers[0]?.userData ?? "").replace(
      '"log_level": "warn"',
      '"log_level": "warn", "no_such_key": 1',
    );

    server1.setUserData(broken);
    const result = await applyOnMachine(server1, broken, "restart");

    match(JSON.stringify(result), /the new Consul configuration is invalid and was not applied: .*no_such_key/);
    deepEqual(await readPids(), pids);

    await server1.shutdown();
    await server1.boot();
    await server1.waitUntil("systemctl is-active consul.service");
    equal(await server1.run("grep -c no_such_key /etc/consul.d/consul.json || true"), "0\n");
    await up(upgraded);
  });

  itWeekly("enables and disables snapshots without a restart, and removes their files", async () => {
    const pids = await readPids();

    await up({ ...upgraded, "consul:backups": '{"everyHours":6}' });
    for (const machine of machines) await machine.run("systemctl is-active consul-snapshot.timer");
    await server1.run("systemctl start consul-snapshot.service");

    await up(upgraded);
    for (const machine of machines) {
      equal((await machine.exec("systemctl is-active consul-snapshot.timer")).stdout, "inactive\n");
      equal(await machine.run("find /etc/systemd /usr/local/lib/consul -name '*snapshot*'"), "");
    }
    deepEqual(await readPids(), pids);
  });

  itWeekly("keeps an applied change after a reboot, so the next `up` changes nothing", async () => {
    await up({ ...upgraded, "consul:logLevel": "warn" });
    await server1.shutdown();
    await server1.boot();
    await server1.waitUntil("systemctl is-active consul.service");
    cloud.calls.length = 0;

    await up({ ...upgraded, "consul:logLevel": "warn" });

    deepEqual([...new Set(cloud.calls)].sort(), noOpCalls);
    equal(await readLogLevel(server1), "warn");
  });

  const killed = new Error("pulumi was killed");
  const moments = ["before store", "after store", "after upload.sh", "after apply.sh"] as const;
  for (const moment of moments) {
    for (const rebooted of [false, true]) {
      const defineTest = moment === "after upload.sh" && !rebooted ? itBeforeRelease : itWeekly;
      defineTest(`resumes an \`up\` that was killed ${moment}${rebooted ? ", after a reboot" : ""}`, async () => {
        const [when, call] = moment.split(" ") as ["before" | "after", string];
        const desired = { ...upgraded, "consul:logLevel": rebooted ? "warn" : "debug" };
        await up({ ...upgraded, "consul:logLevel": "info" });

        cloud.onCall = (currentCall, currentWhen) => {
          if (currentWhen === when && currentCall === `${call} i-consul-2`) throw killed;
        };
        await rejects(up(desired), killed);
        cloud.onCall = () => undefined;
        if (rebooted) {
          await server2.shutdown();
          await server2.boot();
        }

        await up(desired);
        for (const machine of machines) {
          equal(await readLogLevel(machine), desired["consul:logLevel"]);
        }

        cloud.calls.length = 0;
        await up(desired);
        // Right after a restart, it may take several probes until the cluster is healthy.
        deepEqual(
          [...new Set(cloud.calls)].filter((call) => call !== certificateProbe),
          [quorumProbe, credentialProbe],
        );
      });
    }
  }

  itBeforeRelease("uploads the user data again if the instance reboots before it is applied", async () => {
    cloud.onCall = async (call, when) => {
      if (call !== "upload.sh i-consul-2" || when !== "after") return;
      cloud.onCall = () => undefined;
      await server2.shutdown();
      await server2.boot();
      await server2.waitUntil(checkThreeHealthyVoters, 120);
    };

    await up({ ...upgraded, "consul:logLevel": "error" });

    ok(cloud.calls.filter((call) => call === "apply.sh i-consul-2").length >= 2, cloud.calls.join());
    for (const machine of machines) equal(await readLogLevel(machine), "error");
  });

  itBeforeRelease("corrects drift on a server at the next `up`", async () => {
    // The instance tags do not show this drift.
    await server2.run('sed -i \'s/"error"/"trace"/\' /etc/consul.d/consul.json && rm /run/consul.runs');

    await up({ ...upgraded, "consul:logLevel": "error" });

    equal(await readLogLevel(server2), "error");
    match(await server2.run("cat /etc/consul.d/consul.json"), /"log_level": "error"/);
  });

  it("upgrades from release 0.1.0 in one gated `up`, without stopping a machine", async () => {
    const servers = await renderServers(upgraded);
    for (const [i, machine] of machines.entries()) {
      machine.setUserData(toLegacyUserData(decompressUserData(servers[i]?.userData ?? ""), newer));
      await machine.run(
        "rm -rf /usr/local/lib/consul /usr/local/bin/consul /run/consul.runs /etc/systemd/system/consul*",
      );
      await machine.shutdown();
      await machine.boot();
      await machine.waitUntil(`${withManagementToken} consul operator raft list-peers | grep -c true | grep -q 3`, 120);
    }
    committedTags = Object.fromEntries(
      servers.map(({ name, tags }) => [
        name,
        Object.fromEntries(Object.entries(tags).filter(([tag]) => !/^consul-(config|start|files)$/.test(tag))),
      ]),
    );
    const before = await readBootIds();
    cloud.calls.length = 0;
    cloud.metadataUpdate = "at restart";

    await measureAvailability(() => up(upgraded));

    deepEqual(await readBootIds(), before);
    ok(!cloud.calls.some((call) => /stop|reboot/.test(call)), cloud.calls.join());
    for (const machine of machines) {
      equal(await machine.run("readlink /usr/local/bin/consul"), `/usr/local/lib/consul/versions/${newer}/consul\n`);
      equal(await machine.run("systemctl show -P RestartPreventExitStatus consul.service"), "0\n");
    }
  });
});

/** Converts user data to that of release 0.1.0: other scripts, another unit, and no record of the running config. */
function toLegacyUserData(text: string, version: string): string {
  const addedLater = [
    "/usr/local/lib/consul/mirror",
    "/usr/local/lib/consul/catch-up.sh",
    "/usr/local/lib/consul/watchdog.sh",
    "/etc/systemd/system/consul-catch-up.service",
    "/etc/systemd/system/consul-watchdog.service",
    "/etc/systemd/system/consul.service.d/leave.conf",
    "/etc/systemd/system/consul.service.d/watchdog.conf",
  ];
  const files = [...text.matchAll(/^put (\S+) (\S+) (\S+) <<'END_OF_FILE'\n([^]*?)^END_OF_FILE$/gm)]
    .filter(([, path = ""]) => !addedLater.includes(path))
    .map(([whole, path = "", mode = "", group = "", content = ""]) => {
      if (path.endsWith("install.sh")) return whole.replace(content, legacyInstallScript);
      if (!path.endsWith("consul.service")) return whole;
      const unit = content
        .replace(
          /^ExecStartPre=\+\S*install\.sh.*$/m,
          `ExecStartPre=+/usr/local/lib/consul/install.sh ${version} http://${mirrorAddress}/consul`,
        )
        .replace(/^#.*\nExecStartPre=\+\/bin\/cp.*\n/m, "")
        .replace(/^ExecStart=\S+/m, "ExecStart=/usr/local/bin/consul");
      return `put ${path} ${mode} ${group} <<'END_OF_FILE'\n${unit}END_OF_FILE`;
    });
  const units = "consul.service consul-acl.service";
  return `#cloud-boothook
#!/bin/sh
set -eu
umask 077
getent passwd consul >/dev/null ||
  useradd --system --user-group --home-dir /opt/consul --no-create-home --shell /usr/sbin/nologin consul
rm -rf /etc/consul.d /etc/consul.acl
install -d -m 0750 -o root -g consul /etc/consul.d
install -d -m 0700 /etc/consul.acl
install -d -m 0755 /usr/local/lib/consul
put() {
  cat >"$1.new"
  chown "root:$3" "$1.new"
  chmod "$2" "$1.new"
  mv -f "$1.new" "$1"
}
${files.join("\n")}
systemctl daemon-reload
systemctl enable --quiet ${units}
systemctl start --no-block ${units}
`;
}

/** install.sh of release 0.1.0, without its checks. It installs a single binary at a fixed path. */
const legacyInstallScript = `#!/bin/sh
set -eu
version=$1 mirror=$2 bin=/usr/local/bin/consul
case $("$bin" version 2>/dev/null | head -n 1) in "Consul v$version") exit 0 ;; esac
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
curl -fsSL -o "$tmp/zip" "$mirror/$version/consul_\${version}_linux_$(dpkg --print-architecture).zip"
python3 -m zipfile -e "$tmp/zip" "$tmp"
install -m 0755 "$tmp/consul" "$bin.new"
mv -f "$bin.new" "$bin"
`;
