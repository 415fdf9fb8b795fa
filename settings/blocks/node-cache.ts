import { z } from "zod";
import { defaultCacheImage } from "../../lib/node-cache/config";
import { image, prodCpuRequest, resources } from "./kubernetes-values";
import { duration, flag, kvPrefix, list, parseDuration } from "./values";

const expectedMaxAge = "a duration from 1s to 168h, such as 30m";
const maxAge = duration(expectedMaxAge).refine(
  (value) => parseDuration(value) >= 1 && parseDuration(value) <= parseDuration("168h"),
  { error: `must be ${expectedMaxAge}` },
);

/** The prefixes become one parameter in nginx's configuration, which is limited to 4 KiB after URL encoding. */
const maxPrefixBytes = 1000;
const keyPrefix = kvPrefix("a KV prefix without a leading slash, such as config/", /^[^/]/);
const keyPrefixes = list(keyPrefix, "a list of KV prefixes").refine(
  (prefixes) => Buffer.byteLength(prefixes.join()) <= maxPrefixBytes,
  { error: `must be at most ${maxPrefixBytes} bytes in total: use fewer, shorter prefixes` },
);

export const defaultCacheCpuRequest = "100m";

export const nodeCache = z
  .strictObject({
    enabled: flag
      .default(false)
      .meta({ default: undefined })
      .describe("Required. Runs the cache on every node that has an agent."),
    advertise: flag
      .default(true)
      .describe(
        "Whether the outputs and the `consul-access` ConfigMaps point applications at an enabled cache. Before you disable the cache, set this to false and redeploy the applications.",
      ),
    image: image.default(defaultCacheImage).describe("The official nginx image or a copy of it, not a `slim` variant."),
    maxAge: maxAge.default("1h").describe("Maximum age of an answer that is served when no agent can respond."),
    keyPrefixes: keyPrefixes.default(["config/"]).describe("KV prefixes whose reads may get an old answer."),
    resources: resources({
      cpu: defaultCacheCpuRequest,
      prodCpu: prodCpuRequest,
      memory: "32Mi",
      memoryLimit: "512Mi",
      lowersCpuRequest: true,
    }),
  })
  .prefault({})
  .describe(
    "A node-local HTTP cache that answers lookups while an agent or the servers are down. See docs/reference/cache.md.",
  );

export function isCacheEnabled({ agents }: { readonly agents?: AgentsWithCache | undefined }): boolean {
  return agents?.cache?.enabled === true;
}

interface AgentsWithCache {
  readonly platform: string;
  readonly cache?: { readonly enabled: boolean };
}
