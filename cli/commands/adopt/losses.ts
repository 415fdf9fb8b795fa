import { ports } from "../../../lib/consul/config/node-config";
import { getReservation } from "../../../lib/consul/config/extra-config";
import { recommendedVersion } from "../../../lib/consul/versions/releases";
import { Cluster, NodeConfig, NodeItem, Session, topics } from "./cluster";

/**
 * "takeover" replaces the existing servers. "stay" keeps them and deploys only agents. "restore" copies their data into
 * a separate cluster.
 */
export type Strategy = "takeover" | "stay" | "restore";

/** Something that a plan does not preserve. Printed by `adopt --json`. */
export interface Loss {
  readonly kind: LossKind;
  readonly what: string;
  readonly fix: string;
  readonly items: readonly string[];
  /** False if part of the cluster could not be inspected, so that there may be more items. */
  readonly complete: boolean;
}

type LossKind =
  | "rejectedKeys"
  | "serverRegistrations"
  | "registrations"
  | "sessions"
  | "configServices"
  | "configChecks"
  | "scriptChecks"
  | "watches"
  | "defaultTokens"
  | "agentSettings"
  | `config.${string}`
  | "unreportedConfig"
  | "remainingAgents"
  | "servicesWithoutToken"
  | "servicesWithUnprovenToken";

interface PossibleLoss extends Omit<Loss, "complete"> {
  /** The gaps that make the list incomplete. */
  readonly sources: readonly string[];
}

/** Lists what a strategy does not preserve, worst first. Omits a list only if it is known to be empty. */
export function findLosses(cluster: Cluster, strategy: Strategy): Loss[] {
  const replacesServers = strategy !== "stay";
  const keptNodes = new Set(cluster.members.filter(({ server }) => server && !replacesServers).map(({ name }) => name));
  const candidates = [
    ...(replacesServers ? [findKeyLoss(cluster)] : []),
    ...findRegistrationLosses(cluster, strategy),
    ...findNodeLosses(cluster, keptNodes, strategy),
    ...(replacesServers ? findTokenLosses(cluster) : []),
    ...findConfigLosses(cluster, keptNodes),
  ];

  const gaps = new Set(cluster.unseen.map(({ what }) => what));
  return candidates
    .map(({ sources, ...loss }) => ({ ...loss, complete: !sources.some((topic) => gaps.has(topic)) }))
    .filter(({ items, complete }) => items.length > 0 || !complete);
}

function findKeyLoss({ rejectedKeys }: Cluster): PossibleLoss {
  return {
    kind: "rejectedKeys",
    what: `Keys cannot be read, written or deleted by name after the upgrade to Consul ${recommendedVersion}`,
    fix: "rename them before you upgrade beyond 1.21.4",
    items: rejectedKeys.map(({ key, problem }) => `${JSON.stringify(key)} (${problem})`),
    sources: [topics.keys],
  };
}

function findRegistrationLosses(cluster: Cluster, strategy: Strategy): PossibleLoss[] {
  const { members, agentServices, serverServices, serverChecks } = cluster;
  if (strategy === "stay") return [];

  const onServers: PossibleLoss = {
    kind: "serverRegistrations",
    what: "Services and checks that are registered on a server are lost with that server",
    fix: "register them with a client agent, or as external services",
    items: [
      ...serverServices.map(({ node, name }) => `${name} on ${node}`),
      ...serverChecks.map(({ node, name }) => `check ${name} on ${node}`),
    ],
    sources: [topics.members, topics.registrations],
  };
  const notRestored: PossibleLoss = {
    kind: "registrations",
    what: "Services that are registered with an agent are not copied to the new cluster",
    fix: "restart each application, so that it registers with its new agent",
    items: agentServices,
    sources: [topics.members, topics.registrations],
  };
  const cutOff: PossibleLoss = {
    kind: "remainingAgents",
    what: "Agents are cut off from the cluster unless they are replaced before consul:migration.tls is set",
    fix:
      "replace those on Kubernetes nodes with consul:agents and the others with consul:machines, " +
      "or run `consul leave` on them",
    items: members.filter(({ server }) => !server).map(({ name, address }) => `${name} (${address})`),
    sources: [topics.members],
  };
  return [onServers, strategy === "restore" ? notRestored : cutOff];
}

function findNodeLosses(cluster: Cluster, keptNodes: ReadonlySet<string>, strategy: Strategy): PossibleLoss[] {
  const isAffected = ({ node }: NodeItem) => !keptNodes.has(node);
  const agents = cluster.agents.filter(({ name }) => !keptNodes.has(name));
  const whenToRegister = strategy === "restore" ? "after" : "right before";
  const agentSources = [topics.members, topics.agents];

  const listConfigured = (select: (config: NodeConfig) => readonly string[]) =>
    agents.flatMap(({ name, config }) => (config ? select(config) : []).map((item) => `${item} on ${name}`));

  return [
    {
      kind: "sessions",
      what: "Sessions usually end when their node is replaced, and lose their locks",
      fix: "make sure that their owners create a new session and lock again, and copy the keys that would be deleted",
      items: cluster.sessions.filter(isAffected).map(describeSession),
      sources: cluster.sessions.length > 0 ? [topics.sessions, topics.locks] : [topics.sessions],
    },
    {
      kind: "configServices",
      what: "Services in configuration files are deregistered",
      fix:
        `${whenToRegister} you replace an agent, run \`consul services register FILE\` on its node for each definition. ` +
        "Move services on a server to an agent",
      items: listConfigured(({ services }) => services),
      sources: agentSources,
    },
    {
      kind: "configChecks",
      what: "Checks in configuration files are removed",
      fix: "add them to consul:agents.extraConfig.checks, or register them through the API",
      items: listConfigured(({ checks }) => checks),
      sources: agentSources,
    },
    {
      kind: "scriptChecks",
      what: `Script and Docker checks do not run, so their instances ${strategy === "restore" ? "cannot register" : "become critical"}`,
      fix: "replace them with HTTP, TCP, gRPC or TTL checks first",
      items: cluster.scriptChecks.filter(isAffected).map(({ node, name }) => `${name} on ${node}`),
      sources: [topics.members, topics.registrations],
    },
    {
      kind: "watches",
      what: "Watches in configuration files stop",
      fix: "run each with `consul watch` next to its application",
      items: listConfigured(({ watches }) => (watches === 0 ? [] : [watches === 1 ? "1 watch" : `${watches} watches`])),
      sources: agentSources,
    },
    {
      kind: "defaultTokens",
      what: "Requests without a token lose the permissions of the agent's default token",
      fix: "give these clients their own token, or attach the default token's policies to the anonymous token",
      items: agents.filter(({ defaultToken }) => defaultToken).map(({ name }) => name),
      sources: cluster.acls === false ? [] : agentSources,
    },
    {
      kind: "agentSettings",
      what: "Clients that rely on these settings stop working",
      fix:
        `use HTTP on port ${ports.http} and DNS on port ${ports.dns}. ` +
        "Set consul:agents.recursors for recursors, and consul:agents.extraConfig.alt_domain for one more domain",
      items: listConfigured((config) => listChangedSettings(config, strategy === "stay" ? cluster.config : undefined)),
      sources: agentSources,
    },
  ];
}

/** @param servers the configuration of the servers, if they stay and the new agents take their domains */
function listChangedSettings(config: NodeConfig, servers: NodeConfig | undefined): string[] {
  const { http, https, dnsPort, recursors, domain, altDomain } = config;
  const keptDomains = ["", "consul", servers?.domain, servers?.domain === "consul" ? servers.altDomain : undefined];
  const settings = [domain, altDomain]
    .filter((name) => !keptDomains.includes(name))
    .map((name) => `DNS domain ${name}`);

  if (http.port !== undefined && http.port !== ports.http) settings.push(`HTTP port ${http.port}`);
  if (https.port !== undefined && !config.server) settings.push(`HTTPS port ${https.port}`);
  if (dnsPort !== undefined && dnsPort !== ports.dns) settings.push(`DNS port ${dnsPort}`);
  if (recursors.length > 0) settings.push("recursors");
  return settings;
}

/** One entry for each Consul setting that changes, with the nodes and their current values. */
function findConfigLosses({ agents }: Cluster, keptNodes: ReadonlySet<string>): PossibleLoss[] {
  const differences = agents
    .filter(({ name }) => !keptNodes.has(name))
    .flatMap(({ name, config }) => (config?.differences ?? []).map((difference) => ({ ...difference, node: name })));
  const reported = differences.filter(({ from }) => from !== undefined);

  const changes = [...Map.groupBy(reported, ({ key }) => key)].map(([key, nodes]): PossibleLoss => {
    const outcomes = new Set(nodes.map(({ to, effect }) => `${to}, so ${effect}`));
    return {
      kind: `config.${key}`,
      what: `${key} becomes ${[...outcomes].join("; or ")}`,
      fix: getReservation(key) ?? "if applications rely on the old value, set it in the new nodes' extraConfig",
      items: nodes.map(({ from = "", node }) => `${from} on ${node}`),
      sources: [topics.members, topics.agents],
    };
  });

  return [
    ...changes,
    {
      kind: "unreportedConfig",
      what: "These settings may change, but this Consul version does not report them",
      fix: "look for them in the old configuration files",
      items: [...new Set(differences.filter(({ from }) => from === undefined).map(({ key }) => key))],
      sources: [],
    },
  ];
}

function describeSession({ name, node, behavior, locks }: Session): string {
  const session = `${name} on ${node}`;
  if (locks === undefined) return `${session} (locks unknown)`;
  if (locks.length === 0) return session;
  return `${session} (${behavior === "delete" ? "deletes" : "unlocks"} ${locks.join(", ")})`;
}

/** What stops working when the migration enforces ACLs. */
function findTokenLosses({ open, withoutToken }: Cluster): PossibleLoss[] {
  const withoutOwnToken = new Set(withoutToken ?? open);
  const sources = [topics.services, topics.open];

  return [
    {
      kind: "servicesWithoutToken",
      what: "Services that register without a token of their own are no longer discoverable once ACLs are enforced",
      fix: "give each a token in consul:apps, and have it register with that token",
      items: [...withoutOwnToken],
      sources: withoutOwnToken.size > 0 ? [...sources, topics.tokens] : sources,
    },
    {
      kind: "servicesWithUnprovenToken",
      what: "These services have a token but can register without it, and Consul does not report whether they use it",
      fix: "check that each sends its token when it registers",
      items: (open ?? []).filter((name) => !withoutOwnToken.has(name)),
      sources: [],
    },
  ];
}
