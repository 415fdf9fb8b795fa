// Launches a test machine for each instance that the fake provider records in a region file. It boots with the
// instance's user data once the record has a disk, which then arrives during that boot.

import { PowerAction } from "../../../lib/alicloud/cloud";
import { SimulatedInstance } from "../alicloud/instances";
import { readResources, writeResource } from "../engine/alicloud/resources";
import { FakeInstance, listRecordedInstances, readRegion, setInstanceStatus, updateRegion } from "../engine/region";
import { Disk, Machine, Network } from "../system/machine";
import { MachineCloud } from "../system/machine-cloud";

export const dataDiskMiB = 256;

/** A data disk that has been attached to an instance, and has not been deleted. */
interface DataDisk {
  readonly server: string;
  readonly device: Disk;
}

export class RegionApi {
  readonly handlers: MachineCloud["handlers"];
  readonly history: MachineCloud["history"];
  /** By ID. */
  readonly disks = new Map<string, DataDisk>();
  /** The addresses of instances whose Cloud Assistant agent is offline, although ECS reports them as running. */
  readonly unreachable: Set<string>;
  private readonly cloud: LaunchingCloud;

  /** @param machines back the instances of the same name. A machine is added for any other instance. */
  constructor(
    private readonly regionFile: string,
    private readonly network: Network,
    readonly machines: Machine[],
  ) {
    this.cloud = new LaunchingCloud(regionFile, (record) => this.launch(record));
    this.handlers = this.cloud.handlers;
    this.history = this.cloud.history;
    this.unreachable = this.cloud.unreachable;
  }

  /** Stops or starts the instance of a server, and waits until that is done. */
  async setPower(name: string, action: "stop" | "start"): Promise<void> {
    const instance = listRecordedInstances(this.regionFile).find((candidate) => candidate.name === name);
    if (instance === undefined) throw new Error(`there is no instance ${name}`);
    await this.cloud.power(instance.id, action);
  }

  /** Powers an instance off for good. Its data disk stays, and its machine can back a new instance. */
  async deleteInstance(id: string): Promise<void> {
    const { name, disks = [] } = readRegion(this.regionFile).instances[id] ?? {};
    const machine = this.machines.find((candidate) => candidate.name === name);
    if (machine === undefined) throw new Error(`there is no instance ${id}`);

    await machine.powerOff();
    for (const [diskId, { device }] of this.disks) {
      if (disks.includes(diskId)) await machine.detach(device);
    }
    await machine.replaceSystemDisk();
    updateRegion(this.regionFile, ({ instances }) => Reflect.deleteProperty(instances, id));
  }

  deleteDisk(id: string): void {
    this.disks.delete(id);
    writeResource(this.regionFile, id, undefined);
  }

  private async launch({
    name,
    address,
    userData = "",
    roleName,
    disks: [diskId = ""],
  }: FakeInstance): Promise<Machine> {
    let machine = this.machines.find((candidate) => candidate.name === name);
    if (machine === undefined) {
      machine = await this.network.createMachine({ name, address });
      this.machines.push(machine);
    }

    machine.setUserData(Buffer.from(userData, "base64").toString());
    machine.setRole(roleName);

    const newDisk = { serial: diskId, size: dataDiskMiB };
    const device = this.disks.get(diskId)?.device ?? (await this.network.createDisk(newDisk));
    this.disks.set(diskId, { server: name, device });
    await machine.attach(device);
    await machine.boot({ wait: false });
    return machine;
  }
}

class LaunchingCloud extends MachineCloud {
  readonly unreachable = new Set<string>();
  private readonly launches = new Map<string, Promise<void>>();
  /** The record that each instance's machine corresponds to. */
  private readonly applied = new Map<string, FakeInstance>();
  /** The image that each instance's machine has last booted. */
  private readonly images = new Map<string, unknown>();

  constructor(
    private readonly regionFile: string,
    private readonly launch: (record: FakeInstance) => Promise<Machine>,
  ) {
    super([]);
    this.metadataUpdate = "at restart";
    this.waitsForBoot = false;
  }

  protected override hasDisk(id: string): boolean {
    return readResources(this.regionFile)[id] !== undefined;
  }

  protected override async listInstances(): Promise<SimulatedInstance[]> {
    for (const [id, record] of Object.entries(readRegion(this.regionFile).instances)) {
      const previous = this.applied.get(id);
      const isCurrent = previous?.status === record.status && previous.providerStarts === record.providerStarts;
      if (record.disks.length === 0 || isCurrent) continue;

      this.applied.set(id, record);
      const launching = previous ? this.catchUp(id, record) : this.launchInstance(id, record);
      this.launches.set(id, launching);
    }
    await Promise.all(this.launches.values());

    const launched = await super.listInstances();
    return listRecordedInstances(this.regionFile).map((instance) => ({
      ...instance,
      status: launched.find(({ id }) => id === instance.id)?.status ?? "Starting",
    }));
  }

  protected override isAgentOnline(instance: SimulatedInstance): boolean {
    return super.isAgentOnline(instance) && !instance.addresses?.some((address) => this.unreachable.has(address));
  }

  /** Records the status, which decides what the provider does. */
  protected override async setPower(instance: SimulatedInstance, action: PowerAction): Promise<void> {
    const { id } = instance;
    const record = readRegion(this.regionFile).instances[id];
    if (!record) throw new Error(`there is no instance ${id}`);

    const status = action === "stop" ? "Stopped" : "Running";
    setInstanceStatus(this.regionFile, id, status);
    this.applied.set(id, { ...record, status });

    if (action === "start") await this.applyOfflineChanges(id, record);
    await super.setPower(instance, action);
  }

  private async launchInstance(id: string, record: FakeInstance): Promise<void> {
    this.images.set(id, record.properties.imageId);
    this.addInstance(id, await this.launch(record));
  }

  /** Follows the provider, which has stopped the instance, started it, or both. */
  private async catchUp(id: string, record: FakeInstance): Promise<void> {
    const instance = { id, name: record.name, status: record.status };
    await super.setPower(instance, "stop");
    if (record.status === "Stopped") return;

    await this.applyOfflineChanges(id, record);
    await super.setPower(instance, "start");
  }

  private async applyOfflineChanges(id: string, { address, properties }: FakeInstance): Promise<void> {
    const machine = this.getMachine(id);
    if (properties.imageId !== this.images.get(id)) await machine.replaceSystemDisk();
    this.images.set(id, properties.imageId);
    if (address !== machine.address) await machine.setAddress(address);
  }
}
