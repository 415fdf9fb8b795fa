import { Cloud } from "../../../lib/alicloud/cloud";
import { FakeInstance, readRegion } from "../engine/region";
import { Machine, Network } from "../system/machine";
import { MachineCloud } from "../system/machine-cloud";

export const dataDiskMiB = 256;

/**
 * Returns an ECS API for the instances that the fake provider records in a region file. Each is backed by the machine of
 * the same name, which boots with the instance's user data once a disk is attached.
 */
export function createRegionCloud(regionFile: string, network: Network, machines: readonly Machine[]): Cloud {
  const cloud = new MachineCloud(machines);
  cloud.running.clear();
  const launches = new Map<string, Promise<void>>();

  const launch = async ({ name, userData = "", disks: [diskId = ""] }: FakeInstance): Promise<void> => {
    const machine = machines.find((candidate) => candidate.name === name);
    if (machine === undefined) throw new Error(`there is no machine for the instance ${name}`);

    machine.setUserData(Buffer.from(userData, "base64").toString());
    await machine.attach(await network.createDisk({ serial: diskId, size: dataDiskMiB }));
    await machine.boot({ wait: false });
    cloud.running.add(name);
  };

  const toMachineId = (id: string): string => `i-${readRegion(regionFile).instances[id]?.name}`;

  return {
    async machines() {
      const instances = Object.entries(readRegion(regionFile).instances);
      for (const [id, instance] of instances) {
        if (instance.disks.length > 0 && !launches.has(id)) launches.set(id, launch(instance));
      }
      await Promise.all(launches.values());

      return instances.map(([id, { name }]) => ({
        id,
        name,
        status: cloud.running.has(name) ? "Running" : "Starting",
      }));
    },

    async run(ids, command, seconds) {
      const results = await cloud.run(ids.map(toMachineId), command, seconds);
      return new Map(ids.map((id) => [id, results.get(toMachineId(id)) ?? { problem: "no result" }]));
    },

    storeUserData: (id, userData) => cloud.storeUserData(toMachineId(id), userData),
    power: (id, action) => cloud.power(toMachineId(id), action),
  };
}
