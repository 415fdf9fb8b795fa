// Running applications keep the cache's address until they are redeployed. So reverting the commit that enabled the
// cache would cut all of them off from Consul. The agents' DaemonSet records that the cache is advertised, because a
// delete hook or `protect` on the cache itself would also block `pulumi destroy`.
import * as pulumi from "@pulumi/pulumi";
import { formatDocsPath } from "../../lib/util/hints";
import { cachePort } from "../../lib/node-cache/config";
import { listStored } from "../../lib/update/guards/state";
import { KubernetesAgentsSettings, Settings } from "../../settings";
import { isCacheEnabled } from "../../settings/node-cache";
import { resolveOutput } from "../pulumi/resolve-output";
import type { Preflight } from "../update-guard";

type Annotations = Readonly<Record<string, string>>;

const advertisedAnnotation = "consul-alicloud/cache-advertised";

export function buildCacheAnnotations({ cache }: KubernetesAgentsSettings): Annotations {
  return cache.enabled && cache.advertise ? { [advertisedAnnotation]: "true" } : {};
}

export function createCachePreflight(settings: Settings): Preflight {
  return {
    triggers: { cache: isCacheEnabled(settings) },
    check: (state) => checkCacheRemoval(settings, { oldInputs: listStored(state, "DaemonSet", "agent")[0]?.inputs }),
  };
}

/** For a `beforeUpdate` hook of the agents' DaemonSet. @throws if the update removes a cache that is advertised */
export async function checkCacheRemoval(
  settings: Settings,
  { oldInputs }: Pick<pulumi.ResourceHookArgs, "oldInputs">,
): Promise<void> {
  if (isCacheEnabled(settings)) return;

  const deployed = oldInputs?.metadata as pulumi.Input<{ annotations?: Annotations } | undefined>;
  const metadata = await resolveOutput(pulumi.output(deployed));
  if (metadata?.annotations?.[advertisedAnnotation] === undefined) return;

  throw new Error(
    `this update would remove the node-local cache while applications are configured to use its port ${cachePort}. ` +
      "First set consul:agents.cache to { enabled: true, advertise: false }, run `pulumi up`, and redeploy the " +
      `applications (${formatDocsPath("reference/cache.md#disable-the-cache")})`,
  );
}
