import { existsSync, readFileSync, renameSync, writeFileSync } from "fs";
import {
  createFakePodTransport,
  createHealthySamples,
  fakeCertificateDates,
  summarizeCommand,
} from "../../../cli/mocks/fake-cloud";
import { Cloud } from "../../../lib/alicloud/cloud";
import type { Command } from "../../../lib/consul/commands";
import { CommandResult, Host } from "../../../lib/transport/transport";

// A region in a file, for the level engine: `provider.ts` makes machines there, the gate asks them. A machine is
// a few words, and its Consul is well while the machine runs.

export interface RegionMachine {
  readonly name: string;
  readonly address: string;
  status: "Running" | "Stopped";
  tags: Record<string, string>;
  /** Digest of the configuration that its Consul runs. */
  runs: string;
  version: string;
  /** A version that was installed beside the one that runs. */
  installed?: string;
  readonly disks: string[];
}

export interface Region {
  readonly machines: Record<string, RegionMachine>;
  leader?: string;
  minQuorum?: number;
  /** Images and types of which the cloud has no more. */
  gone?: string[];
  /** What was done to machines, and what they were asked to do, but for looks. */
  readonly log: string[];
}

export function readRegion(file: string): Region {
  return existsSync(file) ? (JSON.parse(readFileSync(file, "utf8")) as Region) : { machines: {}, log: [] };
}

/** Changes the region, all of it or nothing. */
export function changeRegion<T>(file: string, change: (region: Region) => T): T {
  const region = readRegion(file);
  const result = change(region);
  writeFileSync(`${file}.${process.pid}`, JSON.stringify(region, null, 1));
  renameSync(`${file}.${process.pid}`, file);
  return result;
}

/** The way to the machines of a region. */
export class RegionCloud implements Cloud {
  constructor(private readonly file: string) {}

  machines(_: string, tag: { readonly key: string; readonly value: string }): Promise<Host[]> {
    const all = Object.entries(readRegion(this.file).machines);
    const found = all.filter(([, { tags }]) => tags[tag.key] === tag.value);
    return Promise.resolve(found.map(([id, { name, status }]) => ({ id, name, status })));
  }

  run(ids: readonly string[], command: Command): Promise<ReadonlyMap<string, CommandResult>> {
    const outcomes = changeRegion(this.file, (region) => ids.map((id) => [id, answer(region, id, command)] as const));
    return Promise.resolve(new Map(outcomes));
  }

  storeUserData(id: string): Promise<void> {
    changeRegion(this.file, ({ machines, log }) => log.push(`${machines[id]?.name}: user data is stored`));
    return Promise.resolve();
  }

  power(id: string, action: "reboot" | "stop" | "start"): Promise<void> {
    changeRegion(this.file, ({ machines, log }) => {
      const machine = machines[id];
      log.push(`${machine?.name}: ${action}`);
      if (machine) machine.status = action === "stop" ? "Stopped" : "Running";
    });
    return Promise.resolve();
  }
}

/** What the program takes in place of ways to real servers (`project.ts`). */
export function played() {
  const { REGION_FILE = "", PODS_VERSION = "" } = process.env;
  return [new RegionCloud(REGION_FILE), (count: number) => createFakePodTransport(count, PODS_VERSION)] as const;
}

function answer(region: Region, id: string, command: Command): CommandResult {
  const machine = region.machines[id];
  if (machine?.status !== "Running") return { problem: "the machine does not run" };
  const { script, args } = command[0] ?? { script: "", args: [] };
  const [first = "", second] = args;
  if (script === "instance/quorum.sh") return { output: looks(region, machine, Number(first)) };
  if (script === "instance/certificate.sh" && first === "dates") return { output: fakeCertificateDates() };
  region.log.push(`${machine.name}: ${summarizeCommand(command)}`);
  switch (script) {
    case "instance/install.sh":
      machine.installed = first;
      break;
    case "instance/apply.sh":
      machine.runs = first;
      if (second !== "restart") return { output: "reloaded\n" };
      machine.version = machine.installed ?? machine.version;
      return { output: "restarted\n" };
    case "instance/transfer-leadership.sh":
      region.leader = first.replace("id-of-", "");
      break;
    case "instance/autopilot.sh":
      region.minQuorum = Number(first);
  }
  return { output: "" };
}

const datacenter = "consul-datacenter";

/** What a machine's Consul says of the cluster: every machine that runs is a healthy voter. Each gate asks its own times. */
function looks(region: Region, { name, version, tags }: RegionMachine, times: number): string {
  const own = Object.values(region.machines).filter((other) => other.tags[datacenter] === tags[datacenter]);
  const running = own.filter(({ status }) => status === "Running");
  const names = running.map((machine) => machine.name).sort();
  if (!names.includes(region.leader ?? "")) region.leader = names[0];
  const runs = Object.fromEntries(running.map((machine) => [machine.name, machine.runs]));
  const [look] = createHealthySamples({ names, version, leader: region.leader, configDigests: runs }, name);
  for (const judged of look?.health?.Servers ?? []) {
    judged.Version = running.find((machine) => machine.name === judged.Name)?.version ?? "";
  }
  return `${JSON.stringify({ ...look, minQuorum: region.minQuorum ?? names.length })}\n`.repeat(times);
}
