// Plays a timeline on real Consul servers and the real clock. Arguments: SCENARIO DIRECTORY. Prints the result as JSON.
//
// It changes firewall rules, so it runs only in a new network namespace (test/system/alert-timelines.test.ts).

import { ok } from "assert/strict";
import { execFileSync } from "child_process";
import { networkInterfaces } from "os";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { reportStatus } from "../../../cli/commands/status/status";
import { openDeployment } from "../../../cli/deployment/deployment";
import { Api } from "../../../cli/local-cluster/api";
import { Cluster, loopbackConfig, startCluster } from "../../../cli/local-cluster/supervisor";
import { operationLockKey } from "../../../lib/consul/lock/operation-lock";
import { findPython, runAlertScript } from "../local/alert-script";
import { createCertificate } from "../fixtures/legacy-pki";
import { WebhookReceiver } from "../fakes/webhook-receiver";
import { scenarios } from "./scenarios";
import { Fault, History, isActive, isServerFault, Message, sampleSeconds, Timeline } from "./timeline";

export interface RealHistory extends History {
  /** The names of the timeline's servers 1, 2 and 3 in this cluster. Those in `messages` are the timeline's. */
  readonly names: readonly string[];
  /** What `status` reports at the end. */
  readonly problems: readonly string[];
  /** The metrics of each server in `names`, every 30 seconds. Empty if it does not respond. */
  readonly scrapes: readonly (readonly string[])[];
}

const prefix = "127.76.0";
const config = { ...loopbackConfig(prefix, 3, 1), "consul:raftMultiplier": "5" };

/** Gossip over TCP has no source address of its own on loopback, so a cut drops all of it. */
function renderRules(kind: Fault["kind"], address: string): string[] {
  if (kind === "blockInbound") return [`ip daddr ${address} meta l4proto { tcp, udp } th dport { 8300, 8301 } drop`];
  if (kind !== "cut") return [];

  return [
    `ip saddr ${address} ip daddr != ${address} ip daddr ${prefix}.0/24 drop`,
    `ip daddr ${address} ip saddr != ${address} ip saddr ${prefix}.0/24 drop`,
    "tcp dport 8301 drop",
  ];
}

function applyRules(rules: readonly string[]): void {
  const chain = `chain input { type filter hook input priority 0\n${rules.join("\n")}\n}`;
  execFileSync("/usr/sbin/nft", ["-f", "-"], {
    input: `table ip faults\ndelete table ip faults\ntable ip faults {\n${chain}\n}\n`,
  });
}

async function play(timeline: Timeline, cluster: Cluster, directory: string): Promise<RealHistory> {
  const leader = await cluster.waitForLeader();
  const names = [leader, ...["server-1", "server-2", "server-3"].filter((name) => name !== leader)];
  const servers = names.map((name) => ({ name, address: cluster.node(name).address }));
  const toTimelineName = (name: string): string => name && `server-${names.indexOf(name) + 1}`;

  const python = findPython();
  const certificate = createCertificate(directory, "server").cert_file;
  const receiver = new WebhookReceiver();
  await receiver.listen();

  const started = Date.now();
  const getTime = (): number => Math.round((Date.now() - started) / 1000);
  const listActive = (): Fault[] => timeline.faults.filter((fault) => isActive(fault, getTime()));

  /** Like a systemd timer, starts no step while the previous one runs. */
  async function repeat(seconds: number, step: () => Promise<unknown>): Promise<void> {
    while (getTime() < timeline.seconds) {
      await step();
      await sleep(seconds * 1000 - ((Date.now() - started) % (seconds * 1000)));
    }
  }

  let appliedRules = "";
  async function injectFaults(): Promise<void> {
    const active = listActive();
    const listKinds = (index: number) => active.filter(({ server }) => server === index + 1).map(({ kind }) => kind);

    const rules = servers.flatMap(({ address }, i) => listKinds(i).flatMap((kind) => renderRules(kind, address)));
    if (rules.join() !== appliedRules) applyRules(rules);
    appliedRules = rules.join();

    for (const [i, name] of names.entries()) {
      if (listKinds(i).includes("crash")) await cluster.kill(name);
      else if (cluster.pid(name) === undefined) cluster.start(name);
    }
  }

  const client = new Api(`http://${cluster.node("agent-1").address}:8500`, cluster.managementToken, 2500);
  const write = (key: string): Promise<boolean> =>
    client.put(`kv/${key}`, String(getTime())).then(
      () => true,
      () => false,
    );
  const samples: History["samples"][number][] = [];
  async function sampleClient(): Promise<void> {
    const absent = listActive()
      .filter(isServerFault)
      .map(({ server }) => `server-${server}`);
    if (listActive().some(({ kind }) => kind === "update")) void write(operationLockKey);

    const failed = Number(!(await write("client")));
    while (samples.length * sampleSeconds <= getTime()) {
      samples.push({ at: samples.length * sampleSeconds, failed, absent });
    }
  }

  const messages: Message[] = [];
  const heartbeats: number[] = [];
  receiver.onHeartbeat = () => heartbeats.push(getTime());
  receiver.onMessage = (body) => {
    const { status, alert, server, sender, summary } = body as Message;
    messages.push({
      at: getTime(),
      status,
      alert,
      server: toTimelineName(server),
      sender: toTimelineName(sender),
      summary,
    });
  };

  const alerts = { webhookUrl: `${receiver.url}/json`, heartbeatUrl: `${receiver.url}/heartbeat`, servers };
  async function runScript({ name, address }: (typeof servers)[number]): Promise<void> {
    const layout = {
      api: `http://${address}:8500/v1/`,
      tokenFile: cluster.tokenFile,
      certificateFile: certificate,
      caFile: certificate,
    };
    const { output } = await runAlertScript({ python, directory: join(directory, name), server: name, alerts, layout });
    if (output !== "") console.error(`${getTime()} ${name}: ${output}`);
  }

  const scrapes: string[][] = [];
  const scrape = (name: string) =>
    cluster
      .api(name)
      .get<string>("agent/metrics?format=prometheus")
      .catch(() => "");

  await Promise.all([
    repeat(1, injectFaults),
    repeat(sampleSeconds, sampleClient),
    repeat(30, async () => scrapes.push(await Promise.all(names.map(scrape)))),
    ...servers.map((server) => repeat(15, () => runScript(server))),
  ]);

  const { problems } = (await reportStatus(await openDeployment("local", { dir: cluster.dir, config }))).json;
  return { samples, messages, heartbeats, names, problems, scrapes };
}

async function main([scenario = "", directory = ""]: string[]): Promise<RealHistory> {
  ok(Object.keys(networkInterfaces()).join() === "lo", "this must run in a new network namespace");

  const cluster = await startCluster({ dir: join(directory, "cluster"), config });
  try {
    // On a busy host, a late contact would count as a fault.
    const api = cluster.api("server-1");
    const autopilot = await api.get<object>("operator/autopilot/configuration");
    await api.put("operator/autopilot/configuration", { ...autopilot, LastContactThreshold: "3s" });

    return await play(scenarios[scenario as keyof typeof scenarios].timeline, cluster, directory);
  } finally {
    await cluster.stop();
  }
}

void main(process.argv.slice(2)).then((history) => process.stdout.write(JSON.stringify(history), () => process.exit()));
