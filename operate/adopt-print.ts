import { visible as visibleText } from "../lib/visible";
import { aligned } from "../local/command";
import type { Cluster, Member } from "./adopt-look";
import type { WayIn } from "./adopt-plan";

/** A way in with its stack file. */
export interface WayWithFile extends WayIn {
  readonly file: string;
  readonly content: string;
  /** Whether the file was written; a file that was there stays. */
  readonly written: boolean;
}

/** A name of somebody's cluster, in one line. */
export const visible = (name: string) => visibleText(name, "");

/** JSON for people and programs, of which a terminal carries nothing out either. */
export const visibleJson = (value: unknown) => `${visibleText(JSON.stringify(value, null, 2))}\n`;

const mostNames = 20;

/** Names in a line, the first of them where there are many. */
function list(names: readonly string[]): string {
  const shown = names.slice(0, mostNames).map(visible).join(", ");
  return names.length > mostNames ? `${shown} and ${names.length - mostNames} more (--json has all)` : shown;
}

/** What was seen of a cluster and the ways from there, for people. */
export function print(cluster: Cluster, ways: readonly WayWithFile[]): string {
  const { address, datacenter, datacenters, members, services, unseen } = cluster;
  const others = datacenters.filter((name) => name !== datacenter);
  return [
    `Consul at ${address}, datacenter ${datacenter === undefined ? "not seen" : visible(datacenter)}. Nothing was changed there.`,
    "",
    ...aligned([
      ["Servers", `${cluster.servers.length}: ${list(cluster.servers)}`],
      ["Versions", versions(members) || "not seen"],
      ["Gossip key", encrypted(cluster)],
      ["TLS", tlsText(cluster)],
      ["ACLs", aclText(cluster)],
      ["Services", String(services.length)],
      ["Without a token", openText(cluster)],
      ...(others.length > 0 ? [["Other datacenters", list(others)]] : []),
    ]),
    ...(unseen.length === 0 ? [] : ["", "Not seen"]),
    ...unseen.map(({ what, why }) => `- ${what}: ${visible(why)}`),
    ...ways.flatMap(wayText),
    "",
  ].join("\n");
}

function versions(members: readonly Member[]): string {
  const count = new Map<string, number>();
  for (const { version, server, enterprise } of members) {
    const kind = `${version || "unknown"}${enterprise ? " Enterprise" : ""} on NUMBER ${server ? "server" : "agent"}`;
    count.set(kind, (count.get(kind) ?? 0) + 1);
  }
  return [...count]
    .map(([kind, number]) => `${kind.replace("NUMBER", String(number))}${number === 1 ? "" : "s"}`)
    .sort()
    .join("; ");
}

const encrypted = ({ config }: Cluster) =>
  config === undefined
    ? "not seen"
    : config.encrypted
      ? "yes, gossip is encrypted"
      : "none: gossip is plain, and whoever reaches 8301 may join";

function tlsText({ members, config }: Cluster): string {
  const servers = members.filter(({ server }) => server);
  const without = servers.filter(({ tls }) => !tls).map(({ name }) => name);
  if (servers.length === 0) return "not seen";
  if (without.length === servers.length) return "none, on no node";
  if (without.length > 0) return `not on the servers ${list(without)}`;
  if (config === undefined) return "on every server; whether they demand it of agents was not seen";
  return config.verifyIncoming
    ? "on every node: the servers demand it"
    : "on every server; they do not demand it, and agents may be without";
}

function aclText({ acls, config }: Cluster): string {
  if (acls === undefined) return "not seen";
  if (!acls) return "off: everybody may do everything";
  return `on${config?.defaultPolicy ? `, and what no rule names is ${config.defaultPolicy === "allow" ? "allowed" : "refused"}` : ""}`;
}

function openText({ open, services }: Cluster): string {
  if (open === undefined) return "not seen";
  if (services.length === 0) return "no service was seen";
  if (open.length === 0) return "none: no service can be registered without one";
  return `${open.length} of ${services.length} may register without one: ${list(open)}`;
}

function wayText({ about, document, file, written, obstacles, steps }: WayWithFile): string[] {
  return [
    "",
    `${about} (${document})`,
    `  ${file}: ${written ? "written, to begin with" : "is there already and stays as it is; --stack gives another name"}`,
    ...obstacles.map((obstacle) => `  In the way: ${visible(obstacle)}`),
    ...steps.flatMap(({ what, applications }, i) => [`  ${i + 1}. ${what}.`, `     Applications: ${applications}.`]),
  ];
}
