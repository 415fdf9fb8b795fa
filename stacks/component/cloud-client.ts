import * as pulumi from "@pulumi/pulumi";
import { getCloudSettings } from "../../components/cloud-settings";
import { resolveOutput } from "../../components/pulumi/resolve-output";
import { Cloud } from "../../lib/alicloud/cloud";
import { CloudConfig } from "../../lib/alicloud/config";
import { ecsApi } from "../../lib/alicloud/ecs-api";
import { loadCloudConfig } from "../../settings";

// This is separate from cluster.ts so that the package's public types do not depend on settings/, and therefore on zod.

/** Returns an ECS client with the same configuration as the component's alicloud provider. */
export function createCloudClient(component: pulumi.Resource): Cloud {
  const client = resolveCloudConfig(component).then(ecsApi);
  return {
    machines: async (...args) => (await client).machines(...args),
    run: async (...args) => (await client).run(...args),
    storeUserData: async (...args) => (await client).storeUserData(...args),
    power: async (...args) => (await client).power(...args),
    listAllowedTypes: async (id) => (await client).listAllowedTypes?.(id),
  };
}

/**
 * Returns the configuration of the component's alicloud provider, or the stack's if the provider's is unavailable.
 * May never resolve in a preview, which makes no API calls.
 */
export async function resolveCloudConfig(component: pulumi.Resource): Promise<CloudConfig> {
  return loadCloudConfig(await resolveOutput(getCloudSettings(component)));
}
