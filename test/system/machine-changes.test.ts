import * as pulumi from "@pulumi/pulumi";
import { deepEqual, equal, match, notEqual, ok, rejects } from "assert/strict";
import { readFileSync } from "fs";
import { stackConfig } from "../../cli/project/stack-file";
import { Tags } from "../../components/ecs/instance-diff";
import { applyUserData, renderInstanceCommand } from "../../lib/consul/commands";
import { decompressUserData } from "../../lib/consul/instance/boothook";
import { supportsLeadershipTransfer } from "../../lib/consul/releases";
import { testedConsul, testedVersion } from "../support/consul-binary";
import { edit } from "../support/program/edit";
import { createNetwork, Machine, Network } from "../support/system/machine";
import { MachineCloud } from "../support/system/machine-cloud";
import { mirrorAddress } from "../support/system/machine-services";
import { machinesOrSkip } from "../support/system/machines-available";
import {
  acceptingProviders,
  DescribedServer,
  describeProd,
  gateOf,
  idOf,
  resigned,
  testedProd,
  updateAll,
} from "../support/system/prod-servers";
import { newerThan, relabelled } from "../support/system/versions";

// Changes of the servers of Pulumi.prod.yaml while their machines run: the gate of `pulumi up` asks and changes machines
// that were booted by cloud-init, as it does through Cloud Assistant.

const asManager = "CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token";

/** Writes a key all the time, and asks a server for the leader; prints the longest time without an answer of each. */
const observer = `
import json, ssl, sys, threading, time, urllib.request
import os
servers = sys.argv[1].split(",")
token = open("/etc/consul.management-token").read().strip()
gap, writes = 0.0, 0
def going():
    return not os.path.exists("/run/observer.stop")
down = dict((s, 0.0) for s in servers)
def context():
    return ssl.create_default_context(cafile="/etc/consul.d/ca.pem")
def ask(server, path, data=None):
    request = urllib.request.Request("https://%s:8501/v1/%s" % (server, path), data=data, method="PUT" if data else "GET")
    request.add_header("X-Consul-Token", token)
    return urllib.request.urlopen(request, timeout=5, context=context()).read().decode()
def watch(server):
    last = time.time()
    while going():
        try:
            ask(server, "agent/self")
            last = time.time()
        except Exception:
            pass
        down[server] = max(down[server], time.time() - last)
        time.sleep(0.02)
for server in servers:
    threading.Thread(target=watch, args=(server,), daemon=True).start()
last = time.time()
while going():
    for server in servers:
        try:
            ask(server, "kv/load/%d" % writes, b"x")
            gap, last, writes = max(gap, time.time() - last), time.time(), writes + 1
            break
        except Exception:
            continue
    time.sleep(0.01)
print(json.dumps({"gap": round(gap, 2), "writes": writes, "down": dict((s, round(d, 2)) for s, d in down.items())}))
`;

describe("changes of servers whose machines run", function () {
  this.timeout("6m");
  const version = testedVersion;
  const newer = newerThan(version);
  const settings = { "consul:downloadMirror": `http://${mirrorAddress}/consul` };
  const providers = acceptingProviders();
  let net: Network;
  let machines: Machine[];
  let one: Machine;
  let two: Machine;
  let cloud: MachineCloud;
  /** Tags that were committed. */
  let committed: Record<string, Tags> = {};
  const said: string[] = [];
  const { info, warn } = pulumi.log;
  const say = (line: string) => Promise.resolve(void said.push(line));

  let trust: Readonly<Record<string, string>> = {};
  /** The zips' checksums by version: without one the settings refuse a mirror over http. */
  const sums: Record<string, string> = {};

  async function describeAll(changed: Readonly<Record<string, string>>) {
    const sum = { "consul:downloadSha256": sums[changed["consul:version"] ?? version] ?? "" };
    const described = await describeProd({ ...testedProd(), ...settings, ...sum, ...changed }, providers);
    trust = described.outputs;
    return described;
  }
  const describeServers = async (changed: Readonly<Record<string, string>>): Promise<DescribedServer[]> =>
    (await describeAll(changed)).servers;

  /** `pulumi up`: the hook of each server and then its tags, one after another; the check at the end. */
  async function up(changed: Readonly<Record<string, string>>, gateChange: object = {}): Promise<number> {
    const began = Date.now();
    const described = await describeAll(changed);
    const gate = gateOf(cloud, described, { waitMinutes: 2, skip: [], ...gateChange }, 500);
    await updateAll(gate, described.servers, committed);
    return (Date.now() - began) / 1000;
  }

  /** Prints what clients on the second machine see meanwhile. How long a write waits is a figure of this machine. */
  async function observed(act: () => Promise<number>): Promise<void> {
    const servers = machines.map(({ address }) => address).join(",");
    await two.run("cat >/run/observer.py; rm -f /run/observer.stop", { input: observer });
    const running = two.run(`python3 /run/observer.py ${servers}`, { timeout: 300 });
    running.catch(() => undefined);
    await new Promise((resolve) => setTimeout(resolve, 1500));
    const seconds = await act().finally(() => two.run("sleep 1; touch /run/observer.stop"));
    console.log(`      ${seconds.toFixed(0)} s; ${(await running).trim()}; ${cloud.log.join(", ")}`);
  }

  const boots = () =>
    Promise.all(
      machines.map((machine) =>
        machine.run("cat /proc/sys/kernel/random/boot_id /proc/1/stat | awk '{ print $1, $22 }'"),
      ),
    );
  const pids = () => Promise.all(machines.map((machine) => machine.run("systemctl show -P MainPID consul.service")));
  /** What Consul says that it runs with. */
  const runs = async (machine: Machine) => {
    const self = await machine.run(`${asManager} curl -sSf -K - http://127.0.0.1:8500/v1/agent/self`, {
      input: `header = "X-Consul-Token: ${trust.managementToken ?? ""}"\n`,
    });
    interface Runs {
      readonly Logging: { readonly LogLevel: string };
      readonly DNSServiceTTL: Readonly<Record<string, string>>;
      readonly GossipLANGossipNodes: number;
    }
    return (JSON.parse(self) as { DebugConfig: Runs }).DebugConfig;
  };
  const look = "quorum.sh i-consul-1 i-consul-2 i-consul-3";
  /** What an `up` asks where nothing is to be done. */
  const asked = [look.replace("quorum.sh", "certificate.sh"), look];
  /** What the gate asks besides where a look finds something. A renewal of certificates asks one machine at a time. */
  const dates = "certificate.sh i-consul-1 i-consul-2 i-consul-3";
  const level = async (machine: Machine) => (await runs(machine)).Logging.LogLevel;

  before(async function () {
    this.timeout("30m");
    await machinesOrSkip(this);
    Object.assign(pulumi.log, { info: say, warn: say });
    const consul = readFileSync(await testedConsul());
    const given = JSON.parse(stackConfig("prod")["consul:servers"] ?? "{}") as { nodes: { vswitchCidr: string }[] };
    net = await createNetwork({ vswitches: given.nodes.map(({ vswitchCidr }) => vswitchCidr) });
    sums[version] = net.mirror.offer(version, consul);
    sums[newer] = net.mirror.offer(newer, relabelled(consul, version, newer));
    const described = await describeServers({});
    machines = [];
    for (const { name, address, text } of described) {
      const machine = await net.machine({ name, address, userData: text });
      machines.push(machine);
      await machine.attach(await net.disk({ serial: idOf(`consul-${name}-data`), size: 512 }));
    }
    [one, two] = machines as [Machine, Machine];
    await Promise.all(machines.map((machine) => machine.boot()));
    cloud = new MachineCloud(machines);
    committed = Object.fromEntries(described.map(({ name, tags }) => [name, tags]));
    await up({});
  });
  beforeEach(() => {
    cloud.log.length = 0;
    said.length = 0;
  });
  after(async () => {
    Object.assign(pulumi.log, { info, warn });
    await (net as Network | undefined)?.destroy();
  });

  it("have nothing to do where nothing changed", async () => {
    await up({});
    deepEqual([...new Set(cloud.log)].sort(), asked);
  });

  it("reload a log level: no process ends, nobody is asked", async () => {
    const before = [await boots(), await pids()];
    await observed(() => up({ "consul:logLevel": "debug" }));
    deepEqual([await boots(), await pids()], before);
    for (const machine of machines) equal(await level(machine), "debug");
    ok(!cloud.log.some((call) => /install|hand-over|stop|reboot/.test(call)), cloud.log.join());
  });

  it("restart Consul for what takes a restart, one after another, and the machines run on", async () => {
    const [before, processes] = [await boots(), await pids()];
    await observed(() => up({ "consul:logLevel": "debug", "consul:raftMultiplier": "2" }));
    deepEqual(await boots(), before);
    for (const [i, pid] of (await pids()).entries()) notEqual(pid, processes[i]);
    ok(!cloud.log.some((call) => /stop|reboot/.test(call)), cloud.log.join());
    equal(
      cloud.log.some((call) => call.startsWith("transfer-leadership.sh")),
      supportsLeadershipTransfer(version),
    );
  });

  it("take more of Consul's configuration: by a reload, by restarts, and nothing that Consul refuses", async () => {
    const more = (extraConfig: object) => {
      const config = testedProd();
      edit(config, "servers", (servers) => Object.assign(servers, { extraConfig }));
      return { "consul:servers": config["consul:servers"] ?? "" };
    };
    await up({});
    const [before, processes] = [await boots(), await pids()];
    const ttl = { dns_config: { service_ttl: { orders: "30s" } } };
    cloud.log.length = 0;
    await up(more(ttl));
    deepEqual(await pids(), processes);
    for (const machine of machines) deepEqual((await runs(machine)).DNSServiceTTL, { "*": "5s", orders: "30s" });
    ok(!cloud.log.some((call) => call.startsWith("transfer-leadership.sh")), cloud.log.join());

    await up(more({ ...ttl, gossip_lan: { gossip_nodes: 4 } }));
    for (const [i, pid] of (await pids()).entries()) notEqual(pid, processes[i]);
    for (const machine of machines) equal((await runs(machine)).GossipLANGossipNodes, 4);

    const restarted = await pids();
    const refused = up(more({ ...ttl, limits: { rpc_rate: "many" } }));
    await rejects(refused, /consul-1 .*Consul refuses the new configuration, and the one before stays: .*rpc_rate/s);
    deepEqual([await boots(), await pids()], [before, restarted]);
    await up({});
  });

  it("take a new version beside the one that runs, and go on where a mirror was not reached", async () => {
    await net.mirror.setFault("unreachable");
    const wanted = { "consul:version": newer };
    const processes = await pids();
    const shown = machines.map((machine) => machine.run("consul version | head -n 1"));
    await rejects(up(wanted), /consul-1 \(i-consul-1\) is not updated: .*cannot fetch http.*consul:downloadMirror/);
    deepEqual(await pids(), processes);
    deepEqual(
      await Promise.all(machines.map((machine) => machine.run("consul version | head -n 1"))),
      await Promise.all(shown),
    );
    ok(!cloud.log.some((call) => call.startsWith("store")), "something points to a version that cannot be had");
    await net.mirror.setFault("none");
    cloud.log.length = 0;
    const before = await boots();
    await observed(() => up(wanted));
    deepEqual(await boots(), before);
    const builds = await one.run(`${asManager} consul members | awk 'NR > 1 { print $5 }' | sort -u`);
    equal(builds, `${newer}\n`);
  });

  const now = { "consul:version": newer };

  it("have a configuration that Consul refuses refused, and keep the one before, also through a boot", async () => {
    const processes = await pids();
    // No setting leads here; a release of this program that gets one wrong would.
    const described = await describeServers({ ...now, "consul:logLevel": "warn" });
    const first = described[0] ?? { text: "", name: "", address: "", tags: {} };
    const broken = decompressUserData(first.text).replace(
      '"log_level": "warn"',
      '"log_level": "warn", "no_such_key": 1',
    );
    const { digest, text } = resigned(broken);
    one.setUserData(text);
    const { code, stderr } = await one.exec("sh", {
      input: renderInstanceCommand(applyUserData(digest, "restart")),
      timeout: 120,
    });
    equal(code, 1);
    match(stderr, /Consul refuses the new configuration, and the one before stays: .*no_such_key/);
    deepEqual(await pids(), processes);
    await one.shutdown();
    await one.boot();
    await one.until("systemctl is-active consul.service");
    equal(await one.run("grep -c no_such_key /etc/consul.d/consul.json || true"), "0\n");
    await up(now);
  });

  it("start and end snapshots, and leave nothing of them behind", async () => {
    const processes = await pids();
    await up({ ...now, "consul:backups": '{"everyHours":6}' });
    for (const machine of machines) await machine.run("systemctl is-active consul-snapshot.timer");
    await one.run("systemctl start consul-snapshot.service");
    await up(now);
    for (const machine of machines) {
      equal((await machine.exec("systemctl is-active consul-snapshot.timer")).stdout, "inactive\n");
      equal(await machine.run("find /etc/systemd /usr/local/lib/consul -name '*snapshot*'"), "");
    }
    deepEqual(await pids(), processes);
  });

  it("have what was applied after a reboot, and nothing to do then", async () => {
    await up({ ...now, "consul:logLevel": "warn" });
    await one.shutdown();
    await one.boot();
    await one.until("systemctl is-active consul.service");
    cloud.log.length = 0;
    await up({ ...now, "consul:logLevel": "warn" });
    deepEqual([...new Set(cloud.log)].sort(), asked);
    equal(await level(one), "warn");
  });

  const stop = new Error("pulumi was killed");
  const moments = ["before store", "after store", "after apply.sh"] as const;
  for (const moment of moments) {
    for (const rebooted of [false, true]) {
      it(`finish what was begun, killed ${moment}${rebooted ? ", the machine rebooted since" : ""}`, async () => {
        const [when, call] = moment.split(" ") as ["before" | "after", string];
        const wanted = { ...now, "consul:logLevel": rebooted ? "warn" : "debug" };
        await up({ ...now, "consul:logLevel": "info" });
        cloud.interruption = (made, at) => {
          if (at === when && made === `${call} i-consul-2`) throw stop;
        };
        await rejects(up(wanted), stop);
        cloud.interruption = () => undefined;
        if (rebooted) {
          await two.shutdown();
          await two.boot();
        }
        await up(wanted);
        for (const machine of machines) {
          equal(await level(machine), wanted["consul:logLevel"]);
        }
        cloud.log.length = 0;
        await up(wanted);
        // Right after a restart it may take more than one look until all is well.
        deepEqual(
          [...new Set(cloud.log)].filter((call) => call !== dates),
          [look],
        );
      });
    }
  }

  it("wait for a metadata service that is late by a minute", async () => {
    cloud.metadataLate = { id: "i-consul-2", milliseconds: 60_000 };
    const described = await describeServers(now);
    ok(described.length === 3);
    const seconds = await up({ ...now, "consul:logLevel": "error" });
    cloud.metadataLate = undefined;
    ok(seconds > 60, String(seconds));
    for (const machine of machines) equal(await level(machine), "error");
  });

  it("are brought to what they are to run by the next `up`, whatever somebody did to them", async () => {
    // The tags say that all is well.
    await two.run('sed -i \'s/"error"/"trace"/\' /etc/consul.d/consul.json && rm /run/consul.runs');
    await up({ ...now, "consul:logLevel": "error" });
    equal(await level(two), "error");
    match(await two.run("cat /etc/consul.d/consul.json"), /"log_level": "error"/);
  });

  it("come over from release 0.1.0 by one `up`, gated, and no machine stops", async () => {
    const described = await describeServers(now);
    for (const [i, machine] of machines.entries()) {
      machine.setUserData(earlierUserData(decompressUserData(described[i]?.text ?? ""), newer));
      await machine.run(
        "rm -rf /usr/local/lib/consul /usr/local/bin/consul /run/consul.runs /etc/systemd/system/consul*",
      );
      await machine.shutdown();
      await machine.boot();
      await machine.until(`${asManager} consul operator raft list-peers | grep -c true | grep -q 3`, 120);
    }
    committed = Object.fromEntries(
      described.map(({ name, tags }) => [
        name,
        Object.fromEntries(Object.entries(tags).filter(([tag]) => !/^consul-(config|start|files)$/.test(tag))),
      ]),
    );
    const before = await boots();
    cloud.log.length = 0;
    await observed(() => up(now));
    deepEqual(await boots(), before);
    ok(!cloud.log.some((call) => /stop|reboot/.test(call)), cloud.log.join());
    for (const machine of machines) {
      equal(await machine.run("readlink /usr/local/bin/consul"), `/usr/local/lib/consul/versions/${newer}/consul\n`);
      equal(await machine.run("systemctl show -P RestartPreventExitStatus consul.service"), "0\n");
    }
  });
});

/** The user data that release 0.1.0 had for a server: other scripts, another unit, no mark of what runs. */
function earlierUserData(text: string, version: string): string {
  const addedLater = ["/usr/local/lib/consul/mirror", "/etc/systemd/system/consul.service.d/leave.conf"];
  const files = [...text.matchAll(/^put (\S+) (\S+) (\S+) <<'END_OF_FILE'\n([^]*?)^END_OF_FILE$/gm)]
    .filter(([, path = ""]) => !addedLater.includes(path))
    .map(([whole, path = "", mode = "", group = "", content = ""]) => {
      if (path.endsWith("install.sh")) return whole.replace(content, earlierInstall);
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

/** As install.sh of release 0.1.0, without its checks: one binary, in one place. */
const earlierInstall = `#!/bin/sh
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
