import * as pulumi from "@pulumi/pulumi";
import { getCloudSettings } from "../../components/cloud-settings";
import { resolveIfKnown } from "../../components/pulumi/resolve-output";
import { Cloud } from "../../lib/alicloud/cloud";
import { CloudConfig } from "../../lib/alicloud/config";
import { ecsApi } from "../../lib/alicloud/ecs-api";
import { loadCloudConfig } from "../../settings";

// This is separate from cluster.ts so that the package's public types do not depend on settings/, and therefore on zod.

/** Returns an ECS client with the same configuration as the component's alicloud provider. */
export function createCloudClient(component: pulumi.Resource): Cloud {
  const client = resolveCloudConfig(component).then(ecsApi);
  // Only a call reports the failure. Most previews make none.
  client.catch(() => undefined);

  return {
    machines: async (...args) => (await client).machines(...args),
    findInstance: async (id) => (await client).findInstance(id),
    run: async (...args) => (await client).run(...args),
    storeUserData: async (...args) => (await client).storeUserData(...args),
    readUserData: async (id) => (await client).readUserData(id),
    power: async (...args) => (await client).power(...args),
    listAllowedTypes: async (id) => (await client).listAllowedTypes(id),
    readRenewal: async (id) => (await client).readRenewal(id),
    listExistingDisks: async (ids) => (await client).listExistingDisks(ids),
  };
}

/**
 * Returns the configuration of the component's alicloud provider, or the stack's if the provider's is unavailable.
 * @throws in a preview, if Pulumi does not know the provider's configuration
 */
export async function resolveCloudConfig(component: pulumi.Resource): Promise<CloudConfig> {
  const known = await resolveIfKnown(getCloudSettings(component).apply((settings) => ({ settings })));
  if (known === undefined) throw new Error("the configuration of the alicloud provider is unknown in this preview");

  return loadCloudConfig(known.settings);
}
