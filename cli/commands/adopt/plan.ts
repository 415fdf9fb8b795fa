import { isIPv4 } from "net";
import { withOwnToken } from "../../../lib/consul/hints";
import {
  formatSeries,
  getSeriesIndex,
  isNewer,
  oldestSupportedVersion,
  pinnedVersion,
  validateRelease,
} from "../../../lib/consul/releases";
import { schema } from "../../../settings";
import { Cluster, findOldestServerVersion } from "./inspect";
import { isMinorVersion, KnownIssue, planUpgrade } from "./upgrade-path";

// `adopt --json` prints the interfaces below, so their field names are part of the public API.

export interface Step {
  /** The action to take. */
  readonly what: string;
  /** Its impact on applications. */
  readonly applications: string;
}

/** A plan for adopting an existing cluster. */
export interface AdoptionPlan {
  /** "takeover" replaces the existing servers. "stay" keeps them and deploys only agents. */
  readonly way: "takeover" | "stay";
  readonly about: string;
  readonly document: string;
  /** The Consul version to start with. Undefined if the servers' version is unknown. */
  readonly version: string | undefined;
  /** Blockers that must be resolved first. */
  readonly obstacles: readonly string[];
  readonly steps: readonly Step[];
}

/** The latest patch release of the oldest minor version that this program deploys. */
const fallbackVersion = "1.14.11";
/** New servers can join servers that are at most two minor versions older. */
const oldestJoinableVersion = "1.12";

const noImpact = "none";
const electionImpact = "writes fail for a few seconds during leader election";
const agentReplacementImpact = "lookups through a node's local agent fail for a few seconds while it is replaced";

/** Returns both plans for a cluster: replacing its servers, and keeping them. */
export function planAdoption(cluster: Cluster, stack: string): AdoptionPlan[] {
  return [planServerMigration(cluster, stack), planAgentsOnly(cluster, `${stack}-agents`)];
}

function planServerMigration(cluster: Cluster, stack: string): AdoptionPlan {
  const oldestVersion = findOldestServerVersion(cluster);
  const version = chooseInitialVersion(oldestVersion);
  const pulumiUp = `\`pulumi up -s ${stack}\``;

  const steps: Step[] = [
    {
      what:
        "Run `consul snapshot save before.snap` on a server, for rollback. " +
        `Run all consul commands ${withOwnToken}`,
      applications: noImpact,
    },
    ...planManualUpgrades(oldestVersion, oldestJoinableVersion),
    {
      what: `Fill in Pulumi.${stack}.yaml and run ${pulumiUp}. The new servers join your cluster`,
      applications: noImpact,
    },
    {
      what:
        "Transfer leadership to a new server. Then disable automatic restarts and run `consul leave` on the legacy " +
        "servers, one at a time, and empty consul:migration.servers",
      applications: `clients that use a legacy server's address must switch to their local agent; ${electionImpact}`,
    },
    {
      what: `Add consul:agents and run ${pulumiUp}. Agents are replaced one node at a time`,
      applications: agentReplacementImpact,
    },
  ];

  if (cluster.config?.verifyIncoming !== true) {
    steps.push({ what: `Enable TLS: set consul:migration.tls and run ${pulumiUp}`, applications: electionImpact });
  }
  steps.push(
    { what: "Create a token for each application with consul:apps", applications: describeTokenImpact(cluster) },
    {
      what: `Remove consul:migration and run ${pulumiUp} to enforce TLS and ACLs`,
      applications: "clients without a token can still discover services, but cannot register them or read keys",
    },
    { what: "Rotate the gossip key to generation 2 (docs/change.md)", applications: noImpact },
  );

  for (const { to, knownIssues } of planUpgrade(version ?? pinnedVersion, pinnedVersion)) {
    steps.push({
      what: `Set consul:version to ${describeVersion(to)} and run ${pulumiUp}${formatKnownIssues(knownIssues)}`,
      applications: electionImpact,
    });
  }

  return {
    way: "takeover",
    about: "Migrate to new servers, preserving keys, sessions and service registrations",
    document: "docs/migration.md",
    version,
    obstacles: [...findCommonBlockers(cluster), ...findMigrationBlockers(cluster)],
    steps,
  };
}

function planAgentsOnly(cluster: Cluster, stack: string): AdoptionPlan {
  const { config, acls, services } = cluster;
  const oldestVersion = findOldestServerVersion(cluster);

  const secretKeys: string[] = [];
  if (config?.encrypted !== false) secretKeys.push("gossipKey");
  if (acls !== false) secretKeys.push("managementToken");
  const commands = secretKeys.map((key) => `\`pulumi config set -s ${stack} --secret --path consul:servers.${key}\``);
  const secretsHint = commands.length > 0 ? `. Set secrets with ${commands.join(" and ")}` : "";

  const steps: Step[] = [
    ...planManualUpgrades(oldestVersion, formatSeries(getSeriesIndex(oldestSupportedVersion))),
    {
      what: "Allow traffic from the nodes to the servers on ports 8300 and 8301, and back to the nodes on port 8301",
      applications: noImpact,
    },
    { what: `Fill in Pulumi.${stack}.yaml${secretsHint}`, applications: noImpact },
    {
      what: `Run \`pulumi up -s ${stack}\`. While it waits, delete the old agents one node at a time`,
      applications: agentReplacementImpact,
    },
  ];
  if (acls === false && services.length > 0) {
    steps.push({
      what: "No tokens are needed: ACLs stay disabled, so any client can still register and change anything",
      applications: noImpact,
    });
  }

  return {
    way: "stay",
    about: "Keep your existing servers, and deploy only agents, DNS and monitoring",
    document: "docs/existing-servers.md",
    version: chooseInitialVersion(oldestVersion),
    obstacles: findCommonBlockers(cluster),
    steps,
  };
}

/** The upgrades that the operator has to perform on the existing cluster to reach `targetVersion`. */
function planManualUpgrades(currentVersion: string | undefined, targetVersion: string): Step[] {
  if (currentVersion === undefined) return [];

  return planUpgrade(currentVersion, targetVersion).map(({ from, to, knownIssues: losses }) => ({
    what:
      `Upgrade your servers from ${from} to ${describeVersion(to)} one at a time, then your agents` +
      formatKnownIssues(losses),
    applications: electionImpact,
  }));
}

function describeVersion(version: string): string {
  return isMinorVersion(version) ? `the latest ${version}.x` : version;
}

function formatKnownIssues(issues: readonly KnownIssue[]): string {
  return issues
    .map(({ problem, workaround, source }) => `. Known issue: ${problem} (${source}); ${workaround}`)
    .join("");
}

function describeTokenImpact({ open, services }: Cluster): string {
  if (services.length === 0) return "services must register with a token from now on";
  if (open?.length === 0) return "none, because all services already register with a token";

  const count = (open ?? services).length;
  return `${count} ${count === 1 ? "service" : "services"} must register with a token from now on`;
}

/** Chooses the version that new servers and agents run alongside the existing servers. */
function chooseInitialVersion(existingVersion: string | undefined): string | undefined {
  if (existingVersion === undefined) return undefined;
  if (isNewer(oldestSupportedVersion, existingVersion)) return fallbackVersion;
  return validateRelease(existingVersion) === undefined ? existingVersion : pinnedVersion;
}

/** Finds the blockers that apply to both plans. */
function findCommonBlockers({ leader, datacenter, members, servers: addresses, raftProtocols }: Cluster): string[] {
  const servers = members.filter(({ server }) => server);
  const liveServers = servers.filter(({ alive }) => alive);
  const downCount = servers.length - liveServers.length;
  const versions = [...new Set(liveServers.map(({ version }) => version))];
  const blockers: string[] = [];

  if (leader === "") blockers.push("no cluster leader: restore quorum first");
  if (downCount > 0) {
    blockers.push(`${downCount} of ${servers.length} servers are not alive: repair or remove them first`);
  }
  if (versions.length > 1) {
    blockers.push(`the servers run different versions (${versions.join(" and ")}): finish the upgrade first`);
  }
  if (datacenter !== undefined && !schema.shape.datacenter.safeParse(datacenter).success) {
    blockers.push(
      "the datacenter name is not supported: consul:datacenter allows lowercase letters, digits and dashes",
    );
  }
  if (addresses.some((address) => !isIPv4(address))) {
    blockers.push("the servers have IPv6 addresses, which are not supported");
  }
  if (raftProtocols.includes("2")) blockers.push("the servers use Raft protocol 2: set `raft_protocol = 3` first");
  return blockers;
}

/** Finds the blockers that apply only if the servers are replaced. */
function findMigrationBlockers({ members, datacenters }: Cluster): string[] {
  const blockers: string[] = [];
  if (members.some(({ enterprise }) => enterprise)) {
    blockers.push("the servers run Consul Enterprise, whose data the Community Edition cannot read");
  }
  if (datacenters.length > 1) {
    blockers.push(
      `there are ${datacenters.length} datacenters, but the new servers do not support WAN federation: ` +
        "cross-datacenter queries would fail",
    );
  }
  return blockers;
}
