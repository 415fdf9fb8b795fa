import { z } from "zod";
import { mapConcurrently } from "../../../lib/util/collections";
import { cleanKeyName, findKeyNameProblem } from "../../../lib/consul/api/key-names";
import { recommendedVersion } from "../../../lib/consul/versions/releases";
import { Progress, ProgressCounter } from "../../tools/progress";
import { ApiReader, nullableList } from "./api-reader";
import { Cluster, Member, Session, topics } from "./cluster";

/** These requests all go to one server, which accepts 200 connections per client by default. */
const concurrency = 8;

const nodeSchema = z
  .object({
    Services: z.record(z.string(), z.object({ Service: z.string(), Kind: z.string().default("") })).nullish(),
  })
  .nullable();
const checksSchema = nullableList(
  z.object({
    CheckID: z.string(),
    Name: z.string().default(""),
    ServiceName: z.string().default(""),
    Type: z.string().optional(),
  }),
);
const sessionsSchema = nullableList(
  z.object({ ID: z.string(), Name: z.string().default(""), Node: z.string(), Behavior: z.string().default("release") }),
);
const keysSchema = nullableList(z.object({ Key: z.string(), Session: z.string().optional() }));

type Registrations = Pick<Cluster, "proxies" | "scriptChecks" | "agentServices" | "serverServices" | "serverChecks">;

/** Reads one member at a time, because a single response with the output of every check has no size limit. */
export async function inspectRegistrations(
  api: ApiReader,
  members: readonly Member[],
  progress: Progress,
): Promise<Registrations> {
  const counter = new ProgressCounter(members.length, "catalog nodes read", progress);
  let consecutiveFailures = 0;

  const nodes = await mapConcurrently(members, concurrency, async (member) => {
    // If the server stops responding, do not wait for a timeout on every remaining node.
    if (consecutiveFailures >= 2 * concurrency) return classifyRegistrations(member, null, []);

    const path = `node/${encodeURIComponent(member.name)}?stale`;
    const registration = await api.read(topics.registrations, `catalog/${path}`, nodeSchema);
    const checks = await api.read(topics.registrations, `health/${path}`, checksSchema);
    consecutiveFailures = checks === undefined ? consecutiveFailures + 1 : 0;
    counter.increment();

    if (checks?.some(({ Type }) => Type === undefined)) {
      api.addGap(topics.registrations, "this Consul version does not report the type of a check");
    }

    return classifyRegistrations(member, registration ?? null, checks ?? []);
  });

  return {
    proxies: nodes.flatMap(({ proxies }) => proxies),
    scriptChecks: nodes.flatMap(({ scriptChecks }) => scriptChecks),
    agentServices: [...new Set(nodes.flatMap(({ agentServices }) => agentServices))].sort(),
    serverServices: nodes.flatMap(({ serverServices }) => serverServices),
    serverChecks: nodes.flatMap(({ serverChecks }) => serverChecks),
  };
}

function classifyRegistrations(
  { name: node, server }: Member,
  registration: z.output<typeof nodeSchema>,
  checks: z.output<typeof checksSchema>,
): Registrations {
  const services = Object.values(registration?.Services ?? {}).filter(({ Service }) => Service !== "consul");
  const scripts = checks.filter(({ Type }) => Type === "script" || Type === "docker");
  const nodeChecks = checks.filter(({ CheckID, ServiceName }) => ServiceName === "" && CheckID !== "serfHealth");

  return {
    proxies: services.filter(({ Kind }) => Kind !== "").map(({ Service }) => ({ node, name: Service })),
    scriptChecks: scripts.map(({ CheckID, ServiceName, Type = "" }) => ({
      node,
      name: `${Type} check ${CheckID}${ServiceName === "" ? "" : ` of service ${ServiceName}`}`,
    })),
    agentServices: server ? [] : services.map(({ Service }) => Service),
    serverServices: server ? services.map(({ Service }) => ({ node, name: Service })) : [],
    serverChecks: server ? nodeChecks.map(({ CheckID, Name }) => ({ node, name: Name || CheckID })) : [],
  };
}

export async function findRejectedKeys(api: ApiReader): Promise<Cluster["rejectedKeys"]> {
  const keys = (await api.read(topics.keys, "kv/?keys&stale", nullableList(z.string()))) ?? [];

  return keys.flatMap((key) => {
    const problem = findKeyNameProblem(key, recommendedVersion);
    if (problem !== undefined) return [{ key, problem }];

    const cleanName = cleanKeyName(key);
    return cleanName === key ? [] : [{ key, problem: `is read as ${JSON.stringify(cleanName)}` }];
  });
}

export async function inspectSessions(api: ApiReader): Promise<Session[]> {
  const sessions = (await api.read(topics.sessions, "session/list", sessionsSchema)) ?? [];
  if (sessions.length === 0) return [];

  // Consul has no index of locks, so this reads all keys. Their values are discarded.
  const keys = await api.read(topics.locks, "kv/?recurse&stale", keysSchema);
  const keysBySession = Map.groupBy(keys ?? [], ({ Session }) => Session);

  // Anyone who knows a session's full ID can release its locks.
  return sessions.map(({ ID, Name, Node, Behavior }) => ({
    node: Node,
    name: Name || ID.slice(0, 8),
    behavior: Behavior,
    locks: keys && (keysBySession.get(ID) ?? []).map(({ Key }) => Key),
  }));
}
