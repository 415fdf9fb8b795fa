import { getInstanceLayout } from "../../lib/consul/instance/layout";
import { getEcsResourceNames } from "../../lib/resource-names";
import { ClusterState, getName, listStored } from "../../lib/update/guards/state";
import { checkLiveCluster, listCheckedValues } from "../../lib/update/servers";
import { EcsServersSettings } from "../../settings";
import type { Preflight } from "../update-guard";
import { describeBilling } from "./billing";
import { readTags } from "./instance-diff";
import { PlacementGuard } from "./placement-guard";
import { EcsRollout } from "./rollout";

/** The checks in the hooks of the security group and the instances. */
export function createEcsPreflight(
  servers: EcsServersSettings,
  placement: PlacementGuard,
  rollout: EcsRollout,
): Preflight {
  const { update } = rollout;
  const { instanceChargeType } = describeBilling(servers.subscription).inputs;
  const wanted = servers.nodes.map(({ name, instanceType = servers.instanceType }) => ({
    server: name,
    inputs: { instanceType, instanceChargeType },
  }));

  async function check(state: ClusterState): Promise<void> {
    placement.check({ oldInputs: listStored(state, "SecurityGroup", "sg")[0]?.inputs });

    // A lost server may be replaced instead of updated.
    const deployed = wanted.flatMap(({ server, inputs }) => {
      const name = getEcsResourceNames(state.name).instance(server);
      const instance = listStored(state, "Instance").find((resource) => getName(resource) === name);
      if (instance === undefined || update.gate.isSkipped(server)) return [];
      return [{ change: { server, inputs, state: instance.outputs ?? {} }, tags: readTags(instance.inputs ?? {}) }];
    });

    // The instance's hook prints the warnings.
    for (const { change, tags } of deployed) await rollout.checkChange(change, tags, () => undefined);

    const targets = deployed.map(({ tags }) => tags);
    await checkLiveCluster(update, targets, getInstanceLayout(update.settings.version).dataDir);
  }

  return { triggers: [listCheckedValues(update), placement.tags, wanted], check };
}
