import { isIPv4 } from "net";
import { withOwnToken } from "../consul/hints";
import { isNewer, lineName, lineOf, oldestDeployed, pinnedVersion, refusedRelease } from "../consul/releases";
import { UpgradeStep, upgradePath } from "./upgrade-path";
import { schema } from "../settings";
import { Cluster, oldestServer } from "./adopt-look";

/** One thing to do, and what is asked of applications meanwhile. */
export interface Step {
  readonly what: string;
  readonly applications: string;
}

/** A way into this program: our servers take over, or theirs stay. */
export interface WayIn {
  readonly way: "takeover" | "stay";
  readonly about: string;
  readonly document: string;
  /** Version of Consul to begin with; undefined where no server's version was seen. */
  readonly version: string | undefined;
  /** Why this way is closed as long as something stays as it is. */
  readonly obstacles: readonly string[];
  readonly steps: readonly Step[];
}

/** The last fix of the oldest line that this program deploys. */
const firstVersion = "1.14.11";
/** Servers of this program join servers of at most two lines before their own. */
const oldestToJoin = "1.12";

const nothing = "nothing";
const elections = "writes fail for some seconds while a new leader is elected";

/** Both ways, with their steps, for the cluster as it was seen. */
export function waysIn(cluster: Cluster, stack: string): WayIn[] {
  return [takeover(cluster, stack), stay(cluster, `${stack}-agents`)];
}

function takeover(cluster: Cluster, stack: string): WayIn {
  const { config, members, datacenters } = cluster;
  const oldest = oldestServer(cluster);
  const version = versionFor(oldest);
  const up = `\`pulumi up -s ${stack}\``;
  const federated = datacenters.length > 1;
  const obstacles = [
    ...commonObstacles(cluster),
    ...(members.some(({ enterprise }) => enterprise)
      ? ["the servers are Consul Enterprise, whose data the community edition does not read"]
      : []),
    ...(federated
      ? [
          `there are ${datacenters.length} datacenters, and this program's servers do not federate: questions to another datacenter would fail`,
        ]
      : []),
  ];
  const steps: Step[] = [
    {
      what: `Run \`consul snapshot save before.snap\` on a server, for rollback. Run all consul commands ${withOwnToken}`,
      applications: nothing,
    },
    ...upgrades(oldest, oldestToJoin),
    { what: `Fill in Pulumi.${stack}.yaml and run ${up}: the new servers join yours`, applications: nothing },
    {
      what: "Have a new server lead, then disable automatic restarts and run `consul leave` on one old server after another; empty consul:migration.servers",
      applications: `who names an old server's address asks the agent of its own node from now on; ${elections}`,
    },
    {
      what: `Add consul:agents and run ${up}; agents are replaced node by node`,
      applications: "lookups at the node's own agent fail for the seconds in which that agent is replaced",
    },
  ];
  if (config?.verifyIncoming !== true) {
    steps.push({ what: `Have TLS used: ${up} with consul:migration.tls`, applications: elections });
  }
  steps.push(
    { what: "Give each application a token by consul:apps", applications: tokensAsked(cluster) },
    {
      what: `Take consul:migration away and run ${up}: TLS and tokens are demanded`,
      applications: "whoever has no token finds services, and registers and reads keys no more",
    },
    { what: "Have a gossip key that nobody has seen: generation 2 (docs/change.md)", applications: nothing },
    ...upgradePath(version ?? pinnedVersion, pinnedVersion).map(({ to, losses }) => ({
      what: `Set consul:version to ${to}${isLine(to) ? ".x, its last fix," : ""} and run ${up}${lossText(losses)}`,
      applications: elections,
    })),
  );
  const about = "Our servers take over: keys, sessions and registrations stay, and your machines go";
  return { way: "takeover", about, document: "docs/migration.md", version, obstacles, steps };
}

function stay(cluster: Cluster, stack: string): WayIn {
  const { config, acls, services } = cluster;
  const oldest = oldestServer(cluster);
  const secrets = [
    ...(config?.encrypted === false ? [] : ["gossipKey"]),
    ...(acls === false ? [] : ["managementToken"]),
  ].map((key) => `\`pulumi config set -s ${stack} --secret --path consul:servers.${key}\``);
  const steps: Step[] = [
    ...upgrades(oldest, lineName(lineOf(oldestDeployed))),
    {
      what: "Let the nodes reach the servers at 8300 and 8301, and the servers the nodes at 8301",
      applications: nothing,
    },
    {
      what: `Fill in Pulumi.${stack}.yaml${secrets.length > 0 ? `, with ${secrets.join(" and ")}` : ""}`,
      applications: nothing,
    },
    {
      what: `Run \`pulumi up -s ${stack}\`, and while it waits delete the old agent of one node after another`,
      applications: "lookups at the node's own agent fail for the seconds in which that agent is replaced",
    },
  ];
  if (acls === false && services.length > 0) {
    steps.push({
      what: "Nothing more: without ACLs everybody may register and change everything, as before",
      applications: nothing,
    });
  }
  const about = "Your servers stay as they are: agents, DNS and monitoring of this program come";
  const version = versionFor(oldest);
  const obstacles = commonObstacles(cluster);
  return { way: "stay", about, document: "docs/existing-servers.md", version, obstacles, steps };
}

/** Steps by hand, until the servers are of a version or line. */
function upgrades(oldest: string | undefined, to: string): Step[] {
  if (oldest === undefined) return [];
  return upgradePath(oldest, to).map(({ from, to: next, losses }) => ({
    what: `Bring your servers from ${from} to ${isLine(next) ? `the last fix of ${next}` : next}, one after another, then your agents${lossText(losses)}`,
    applications: elections,
  }));
}

const isLine = (version: string) => version.split(".").length === 2;

function lossText(losses: UpgradeStep["losses"]): string {
  return losses.map(({ what, remedy, source }) => `. Known: ${what} (${source}); ${remedy}`).join("");
}

function tokensAsked({ open, services }: Cluster): string {
  if (services.length === 0) return "whoever registers does so with a token from now on";
  if (open?.length === 0) return "nothing: what registers has a token already";
  const names = open ?? services;
  return `${names.length} ${names.length === 1 ? "service registers" : "services register"} with a token from now on`;
}

/** The version that servers and agents of this program begin with beside servers of this one. */
function versionFor(oldest: string | undefined): string | undefined {
  if (oldest === undefined) return undefined;
  if (isNewer(oldestDeployed, oldest)) return firstVersion;
  return refusedRelease(oldest) === undefined ? oldest : pinnedVersion;
}

/** What stands in both ways. */
function commonObstacles({ leader, datacenter, members, servers: addresses, raftProtocols }: Cluster): string[] {
  const servers = members.filter(({ server }) => server);
  const down = servers.filter(({ alive }) => !alive);
  const versions = [...new Set(servers.filter(({ alive }) => alive).map(({ version }) => version))];
  const odd = schema.shape.datacenter.safeParse(datacenter);
  return [
    ...(leader === "" ? ["no server leads: bring the cluster in order first"] : []),
    ...(down.length > 0
      ? [`${down.length} of ${servers.length} servers do not answer the others: repair or remove them first`]
      : []),
    ...(versions.length > 1
      ? [`the servers run different versions, ${versions.join(" and ")}: finish that upgrade first`]
      : []),
    ...(datacenter !== undefined && !odd.success
      ? ["the datacenter's name is none that consul:datacenter takes: lower-case letters, digits and dashes"]
      : []),
    ...(addresses.some((address) => !isIPv4(address))
      ? ["servers have IPv6 addresses, which this program does not take"]
      : []),
    ...(raftProtocols.includes("2") ? ["servers speak raft protocol 2: set `raft_protocol = 3` first"] : []),
  ];
}
