import { ports } from "../consul/config/node-config";
import { cacheName, cachePort } from "../node-cache/config";

/** Where applications reach Consul's HTTP API: a port on their node, and the node-local Service for it. */
export interface AppEndpoint {
  readonly role: "agent" | "cache";
  readonly service: string;
  readonly port: number;
}

export const agentEndpoint: AppEndpoint = { role: "agent", service: "consul-agent", port: ports.http };
export const cacheEndpoint: AppEndpoint = { role: "cache", service: cacheName, port: cachePort };
