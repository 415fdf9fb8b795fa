import { basename } from "path";
import { ScriptPath, scriptPaths } from "../../../lib/consul/script-paths";
import { existsSync, readFileSync, renameSync, writeFileSync } from "fs";
import {
  createFakePodTransport,
  createHealthySamples,
  fakeCertificateDates,
  fakeRequestOutput,
  fakeUploadKey,
  summarizeCommand,
} from "../../../cli/offline/fake-cloud";
import { PowerAction } from "../../../lib/alicloud/cloud";
import { InvocationResult } from "../../../lib/alicloud/ecs-client";
import type { Command } from "../../../lib/consul/commands";
import { CommandResult, Transport } from "../../../lib/transport/transport";
import { reportSimulatedResult } from "../alicloud/assistant-agent";
import { SimulatedInstance } from "../alicloud/instances";
import { Job, SimulatedCloud } from "../alicloud/simulated-cloud";
import { readResources } from "./alicloud/resources";
import { isExchange, runFakeExchange } from "./fake-acl";

// A fake ECS region for the engine suite. Its state is a file, because two processes share it: the provider creates
// instances, and the program's quorum gate probes them. Consul is healthy on every running instance
// that has its disk.

export interface FakeInstance {
  /** Of the Consul that it was created with. Defaults to its tag, which can be removed. */
  datacenter?: string | undefined;
  /** The server's name. The instance's own is in `properties`, and can change. */
  readonly name: string;
  address: string;
  status: "Running" | "Stopped";
  tags: Record<string, string>;
  /** The digest of the configuration that Consul is running. */
  configDigest: string;
  version: string;
  /** Set by `server`. The other servers forget this one at once. */
  isConsulStopped?: boolean;
  /** A version that is installed, and runs after the next restart. */
  installedVersion?: string;
  /** The user data that the instance was created with, in base64. */
  readonly userData?: string;
  roleName?: string | undefined;
  disks: string[];
  /** The user data that has replaced it, as text. */
  storedUserData?: string;
  /** How often the provider has started or rebooted the instance after a change. */
  providerStarts?: number;
  /** Set for a subscription instance. */
  paidUntil?: string;
  renewal?: SimulatedInstance["renewal"];
  /** Whatever else the provider reads, by the name of its output. */
  properties: Readonly<Record<string, unknown>>;
}

export interface Region {
  /** By instance ID. */
  readonly instances: Record<string, FakeInstance>;
  leader?: string;
  minQuorum?: number;
  /** What the servers report as their cluster ID. A test changes it to simulate the loss of all disks. */
  clusterId?: string;
  /** What a script that only reads prints on every instance. */
  scriptOutputs?: Record<string, string>;
  /** Images and instance types that the region no longer offers, and addresses that something else uses. */
  unavailable?: string[];
  /** The error code for the provider's next call of an action. */
  failures?: Partial<Record<string, string>>;
  /** A zone in which the provider's calls of these actions fail. */
  outage?: { readonly zone: string; readonly actions: readonly string[] } | undefined;
  /** Kubernetes namespaces whose objects a refresh no longer finds. */
  deletedNamespaces?: string[];
  /** While this is set, the provider attaches disks, but does not report that to the engine. */
  holdsAttachments?: boolean;
  /** Every change to an instance and every command run on one, except probes and uploads. */
  readonly log: string[];
}

export function readRegion(file: string): Region {
  return existsSync(file) ? (JSON.parse(readFileSync(file, "utf8")) as Region) : { instances: {}, log: [] };
}

export function detachDisk(file: string, diskId: string): void {
  updateRegion(file, ({ instances }) => {
    for (const instance of Object.values(instances)) instance.disks = instance.disks.filter((id) => id !== diskId);
  });
}

/** Updates the region's file atomically. */
export function updateRegion<T>(file: string, update: (region: Region) => T): T {
  const region = readRegion(file);
  const before = JSON.stringify(region);
  const result = update(region);
  // A probe changes nothing, and must not overwrite what the other process has written meanwhile.
  if (JSON.stringify(region) === before) return result;

  writeFileSync(`${file}.${process.pid}`, JSON.stringify(region, null, 1));
  renameSync(`${file}.${process.pid}`, file);
  return result;
}

export function failNextCall(file: string, action: string, code: string): void {
  updateRegion(file, (region) => (region.failures = { ...region.failures, [action]: code }));
}

/** @param instanceId the instance that the call changes, if any */
export function throwIfCallFails(file: string, action: string, instanceId = ""): void {
  const { failures: pending, outage, instances } = readRegion(file);
  if (outage?.actions.includes(action) && instances[instanceId]?.properties.availabilityZone === outage.zone) {
    throw new Error(`${action} Failed!!! ErrorCode: ServiceUnavailable`);
  }

  const code = pending?.[action];
  if (code === undefined) return;

  updateRegion(file, ({ failures = {} }) => Reflect.deleteProperty(failures, action));
  throw new Error(`${action} Failed!!! ErrorCode: ${code}`);
}

/** Returns the region's log and clears it. */
export function drainLog(file: string): string[] {
  return updateRegion(file, ({ log }) => log.splice(0));
}

export function setInstanceStatus(file: string, id: string, status: FakeInstance["status"]): void {
  updateRegion(file, ({ instances }) => {
    const instance = instances[id];
    if (!instance) throw new Error(`the region has no instance ${id}`);
    instance.status = status;
  });
}

/** Changes an instance outside Pulumi. `properties` are added to the ones that it has. */
export function editInstance(file: string, name: string, changes: Partial<FakeInstance>): void {
  updateRegion(file, ({ instances }) => {
    const instance = Object.values(instances).find((candidate) => candidate.name === name);
    if (!instance) throw new Error(`the region has no instance ${name}`);
    Object.assign(instance, changes, { properties: { ...instance.properties, ...changes.properties } });
  });
}

export function listRecordedInstances(file: string): SimulatedInstance[] {
  const records = Object.entries(readRegion(file).instances);
  return records.map(([id, { properties, status, tags, address, paidUntil, renewal }]) => ({
    id,
    name: String(properties.instanceName),
    status,
    tags,
    paidUntil,
    renewal,
    addresses: [address],
  }));
}

/** Backs the instances of the simulated cloud with the records in a region's file. */
export class RegionCloud extends SimulatedCloud {
  constructor(private readonly file: string) {
    super();
  }

  override run(
    ids: readonly string[],
    command: Command,
    seconds?: number,
  ): Promise<ReadonlyMap<string, CommandResult>> {
    return super.run(ids, translateLegacyScripts(command), seconds);
  }

  protected listInstances(): SimulatedInstance[] {
    return listRecordedInstances(this.file);
  }

  protected execute({ id }: SimulatedInstance, { command }: Job): InvocationResult | Promise<InvocationResult> {
    const instance = readRegion(this.file).instances[id];
    if (isExchange(command) && instance && runsConsul(instance)) {
      return runFakeExchange(command).then(reportSimulatedResult);
    }

    return reportSimulatedResult(updateRegion(this.file, (region) => simulateCommand(region, id, command)));
  }

  protected override hasDisk(id: string): boolean {
    return readResources(this.file)[id] !== undefined;
  }

  protected override getUserData({ id }: SimulatedInstance): string | undefined {
    return readRegion(this.file).instances[id]?.storedUserData;
  }

  protected setUserData({ id, name }: SimulatedInstance, storedUserData: string): void {
    updateRegion(this.file, ({ instances, log }) => {
      Object.assign(instances[id] ?? {}, { storedUserData });
      log.push(`${name}: user data stored`);
    });
  }

  protected setPower({ id, name }: SimulatedInstance, action: PowerAction): Promise<void> {
    updateRegion(this.file, ({ log }) => log.push(`${name}: ${action}`));
    setInstanceStatus(this.file, id, action === "stop" ? "Stopped" : "Running");
    return Promise.resolve();
  }
}

/** Creates the transports that project.ts passes to the program instead of the real ones. */
export function createFakeTransports() {
  const { REGION_FILE = "", PODS_VERSION = "" } = process.env;

  const createPodTransport = (count: number): Transport => {
    const transport = createFakePodTransport(count, PODS_VERSION);
    const run: Transport["run"] = async (pods, command) => {
      if (!isExchange(command)) return transport.run(pods, translateLegacyScripts(command));

      const result = await runFakeExchange(command);
      return new Map(pods.map(({ id }) => [id, result]));
    };
    return { ...transport, run };
  };
  return [new RegionCloud(REGION_FILE), createPodTransport] as const;
}

const renamedScripts: Readonly<Record<string, ScriptPath>> = {
  "machine/hand-over.sh": "remote/consul/transfer-leadership.sh",
  "pod/certificate.sh": "remote/server-pod/certificate.sh",
  "scripts/behind.sh": "remote/consul/outdated-nodes.sh",
  "scripts/unwanted.sh": "remote/consul/stale-credentials.sh",
};

/** The upgrade tests run earlier releases against these fakes. Maps their script paths to the current ones. */
export function translateLegacyScripts(command: Command): Command {
  return command.map((call) => {
    if (scriptPaths.includes(call.script)) return call;

    const moved = scriptPaths.find((path) => basename(path) === basename(call.script));
    return { ...call, script: renamedScripts[call.script] ?? moved ?? call.script };
  });
}

function simulateCommand(region: Region, id: string, command: Command): CommandResult {
  const instance = region.instances[id];
  if (instance?.status !== "Running") return { problem: "the instance is not running" };

  const { script, args } = command[0] ?? { script: "", args: [] };
  const [first = "", second] = args;
  if ((script === "remote/consul/quorum.sh" || isExchange(command)) && !runsConsul(instance)) {
    return { problem: "Consul is stopped" };
  }
  if (script === "remote/consul/quorum.sh") return { output: simulateQuorumProbe(region, instance, Number(first)) };
  if (script === "remote/instance/certificate.sh" && first === "dates") return { output: fakeCertificateDates() };
  if (script === "remote/instance/upload.sh") return { output: fakeUploadKey() };
  if (script === "remote/diagnostics/unused-version.sh" || script === "remote/consul/acl-drift.sh") {
    return { output: "" };
  }
  if (script === "remote/consul/request.sh") return { output: fakeRequestOutput };
  // The servers know every management token, so a rotation has none to install.
  if (script === "remote/consul/management-token.sh" && first === "find") return { output: "valid\n" };
  const output = region.scriptOutputs?.[script];
  if (output !== undefined) return { output };
  if (script === "snapshots/cluster.sh") {
    return { output: region.clusterId === undefined ? "" : `id ${region.clusterId}\n` };
  }

  region.log.push(`${instance.name}: ${summarizeCommand(command)}`);
  switch (script) {
    case "host/shared/install.sh":
      instance.installedVersion = first;
      break;
    case "remote/instance/apply.sh":
      instance.configDigest = first;
      if (second !== "restart") return { output: "reloaded\n" };
      instance.version = instance.installedVersion ?? instance.version;
      return { output: "restarted\n" };
    case "remote/consul/transfer-leadership.sh":
      region.leader = first.replace("id-of-", "");
      break;
    case "remote/instance/service.sh":
      instance.isConsulStopped = first === "stop";
      break;
    case "snapshots/files.sh":
      return { output: args[2] === "safety" ? `1\t\t${second}/${args[3]}\n` : "" };
    case "remote/consul/autopilot.sh":
      region.minQuorum = Number(first);
  }
  return { output: "" };
}

function runsConsul({ status, isConsulStopped, disks }: FakeInstance): boolean {
  return status === "Running" && isConsulStopped !== true && disks.length > 0;
}

function getDatacenter({ datacenter, tags }: FakeInstance): string | undefined {
  return datacenter ?? tags["consul-datacenter"];
}

/** Returns what quorum.sh prints on an instance: every running instance of its datacenter is a healthy voter. */
function simulateQuorumProbe(region: Region, instance: FakeInstance, sampleCount: number): string {
  const { name, version } = instance;
  const peers = Object.values(region.instances).filter((peer) => getDatacenter(peer) === getDatacenter(instance));
  const running = peers.filter(runsConsul);
  const names = running.map((peer) => peer.name).sort();
  if (!names.includes(region.leader ?? "")) region.leader = names[0];

  const configDigests = Object.fromEntries(running.map((peer) => [peer.name, peer.configDigest]));
  const [sample] = createHealthySamples({ names, version, leader: region.leader, configDigests }, name);
  for (const server of sample?.health?.Servers ?? []) {
    server.Version = running.find((peer) => peer.name === server.Name)?.version ?? "";
  }
  // Raft has the instances' own addresses, which tell the two instances of a moving server apart.
  const getAddress = (server: string | undefined) => `${running.find((peer) => peer.name === server)?.address}:8300`;
  for (const server of sample?.raft?.Servers ?? []) server.Address = getAddress(server.Node);

  const leader = getAddress(region.leader);
  return `${JSON.stringify({ ...sample, leader, minQuorum: region.minQuorum ?? names.length })}\n`.repeat(sampleCount);
}
