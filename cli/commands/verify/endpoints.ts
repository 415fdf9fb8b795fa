import { agentEndpoint, AppEndpoint, cacheEndpoint } from "../../../lib/apps/endpoint";
import { isCacheEnabled } from "../../../settings/node-cache";
import type { Cluster } from "./context";

/** Applications that predate the cache still use the agent. */
export function listEndpoints(settings: Cluster["settings"]): AppEndpoint[] {
  return isCacheEnabled(settings) ? [agentEndpoint, cacheEndpoint] : [agentEndpoint];
}

/** The endpoint through which the test pods register, look up and use KV. */
export function selectEndpoint(settings: Cluster["settings"]): AppEndpoint {
  return isCacheEnabled(settings) ? cacheEndpoint : agentEndpoint;
}
