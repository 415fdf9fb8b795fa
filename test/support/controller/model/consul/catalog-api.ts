/** The reads that an agent forwards to the servers. They check the token themselves. */
import type { Exchange } from "../exchange";
import type { Agent } from "./agent";
import { parseDuration } from "./checks";
import { holdMs, Servers } from "./servers";

function read(servers: Servers, path: string): unknown {
  const [, endpoint, name = ""] = /^\/v1\/(\w+\/[\w-]+)\/(.+)$/.exec(decodeURIComponent(path)) ?? [];
  const node = servers.nodes.find(({ address }) => address.Node === name);

  switch (endpoint) {
    case "health/service":
      return servers.getHealth(name);
    case "health/node":
      return [...(node?.checks.values() ?? [])];
    case "catalog/node-services":
      return { Node: node?.address ?? null, Services: node ? [...node.services.values()] : null };
    default:
      throw new Error(`the model has no GET ${path}`);
  }
}

/** A blocking query also ends after a change that its filter leaves out. */
function applyFilter(result: unknown, filter: string | null): unknown {
  if (filter === null) return result;

  const [, operator, value = ""] = /^CheckID (==|contains) "(.*)"$/.exec(filter) ?? [];
  if (operator === undefined) throw new Error(`the model has no filter ${filter}`);

  const checks = result as readonly { readonly CheckID: string }[];
  return checks.filter(({ CheckID }) => (operator === "==" ? CheckID === value : CheckID.includes(value)));
}

export function serveCatalog(agent: Agent, exchange: Exchange): void {
  const { servers } = agent;
  const { path, query, token, respond } = exchange;
  const unknown = [...query.keys()].find((key) => !["stale", "consistent", "index", "wait", "filter"].includes(key));
  if (unknown !== undefined) throw new Error(`the model has no parameter ${unknown}`);

  const lacksLeader = (): boolean => query.has("consistent") && servers.state === "no leader";

  function answer(): void {
    if (servers.state === "down") respond(500, "No known Consul servers");
    else if (lacksLeader()) respond(500, "No cluster leader");
    else if (!servers.tokens.has(token)) respond(403, "ACL not found");
    else {
      const headers = { "x-consul-index": `${servers.index}`, "x-consul-knownleader": `${servers.state === "leader"}` };
      respond(200, applyFilter(read(servers, path), query.get("filter")), headers);
    }
  }

  function answerWhen(isDue: () => boolean, timeoutMs: number): void {
    const finish = (): void => {
      if (servers.listeners.delete(listener)) answer();
    };
    const listener = (): void => {
      if (isDue()) finish();
    };
    servers.listeners.add(listener);
    agent.after(timeoutMs, finish);
  }

  const isBlocking = Number(query.get("index")) >= servers.index && servers.tokens.has(token);
  if (lacksLeader()) {
    answerWhen(() => !lacksLeader(), holdMs);
  } else if (isBlocking && servers.state !== "down") {
    // The query may be on the server that survives, so the loss of the leader does not end it.
    const before = JSON.stringify(read(servers, path));
    const hasChanged = (): boolean => servers.state === "down" || JSON.stringify(read(servers, path)) !== before;
    answerWhen(hasChanged, parseDuration(query.get("wait") ?? "5m"));
  } else {
    answer();
  }
}
