import { listConfigEntries } from "../lib/consul/config/tree";
import { connectsThroughAgents } from "./blocks/servers";
import type { PlainSettings, Settings } from "./schema";

type AnySettings = Settings | PlainSettings;

/** Whether the stack has pods that call the servers' API directly: Prometheus, or one that applies tokens. */
export function callsApiFromNodes(settings: AnySettings): boolean {
  const { apps, logins, monitoring } = settings;
  const hasTokens = apps !== undefined || logins !== undefined;

  return monitoring?.scrape === true || (hasTokens && selectTokenRoute(settings) === "job");
}

/** Through what an update applies the tokens of applications, logins and add-ons. */
export function selectTokenRoute(settings: AnySettings): "servers" | "agents" | "job" {
  if (!connectsThroughAgents(settings)) return "servers";
  return canForwardAcl(settings) ? "agents" : "job";
}

/** Whether the stack has agents in Kubernetes whose `extraConfig` is sure to let them write ACL objects. */
function canForwardAcl({ agents }: AnySettings): boolean {
  if (agents?.platform !== "kubernetes") return false;

  const listValues = (name: string): string[] =>
    listConfigEntries(agents.extraConfig).flatMap(({ key, value }) =>
      key === `http_config.${name}` ? [value].flat().map(String) : [],
    );
  const blocksAcl = (prefix: string): boolean => "/v1/acl/".startsWith(prefix) || prefix.startsWith("/v1/acl/");

  return listValues("allow_write_http_from").length === 0 && !listValues("block_endpoints").some(blocksAcl);
}
