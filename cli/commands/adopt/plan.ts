import { ports } from "../../../lib/consul/config/node-config";
import { withOwnToken } from "../../../lib/consul/hints";
import {
  earlierDefaultVersion,
  formatSeries,
  getSeriesIndex,
  isNewer,
  oldestSupportedVersion,
  recommendedVersion,
  supportsLeadershipTransfer,
  validateRelease,
} from "../../../lib/consul/versions/releases";
import { formatCommand, formatDocsPath, formatUpCommand } from "../../../lib/util/hints";
import { findAgentsOnlyBlockers, findMigrationBlockers, findRestoreBlockers, listServerGossipPorts } from "./blockers";
import { Cluster, findOldestServerVersion, usesTls } from "./cluster";
import { findLosses, Loss, Strategy } from "./losses";
import { canCreateAgentToken, chooseServerApi, findTokenProblem } from "./server-api";
import { isMinorVersion, KnownIssue, planUpgrade } from "./upgrade-path";

// `adopt --json` prints the interfaces below, so their field names are part of the public API.

export interface MigrationTask {
  /** The action to take. */
  readonly what: string;
  /** Its impact on applications. */
  readonly applications: string;
}

/** A plan for adopting an existing cluster. */
export interface AdoptionPlan {
  readonly way: Strategy;
  readonly about: string;
  readonly document: string;
  /** The Consul version to start with. Undefined if the servers' version is unknown. */
  readonly version: string | undefined;
  /** Blockers that must be resolved first. */
  readonly obstacles: readonly string[];
  /** Features of the stack that do not work with this cluster, each with its cause and fix. */
  readonly limits: readonly string[];
  /** What the plan does not preserve. */
  readonly losses: readonly Loss[];
  readonly steps: readonly MigrationTask[];
}

/** The latest patch release of the oldest minor version that this program deploys. */
const fallbackVersion = "1.14.11";
/** New servers can join servers that are at most two minor versions older. */
const oldestJoinableVersion = "1.12";

export const noImpact = "none";
const electionImpact = "writes fail for a few seconds during leader election";
const agentReplacementImpact = "lookups through a node's local agent fail for a few seconds while it is replaced";

/** What each strategy appends to the name of its stack. */
export const stackSuffixes: Readonly<Record<Strategy, string>> = { takeover: "", stay: "-agents", restore: "-new" };

/** Returns the plans for a cluster. A restore needs downtime, so it is planned only if new servers cannot join. */
export function planAdoption(cluster: Cluster, stack: string): AdoptionPlan[] {
  const plans = [planServerMigration(cluster, stack), planAgentsOnly(cluster, stack + stackSuffixes.stay)];
  const isTooOldToJoin = planManualUpgrades(findOldestServerVersion(cluster), oldestJoinableVersion).length > 0;

  return isTooOldToJoin ? [...plans, planRestore(cluster, stack + stackSuffixes.restore)] : plans;
}

function planServerMigration(cluster: Cluster, stack: string): AdoptionPlan {
  const oldestVersion = findOldestServerVersion(cluster);
  const version = chooseInitialVersion(oldestVersion);
  const pulumiUp = `\`${formatUpCommand(stack)}\``;
  const canTransferLeadership = oldestVersion !== undefined && supportsLeadershipTransfer(oldestVersion);
  const leaveOrder = canTransferLeadership ? "after you transfer leadership to a new server" : "the leader first";

  const steps: MigrationTask[] = [
    {
      what:
        "Run `consul snapshot save before.snap` on a server, for rollback. " +
        `Run all consul commands ${withOwnToken}`,
      applications: noImpact,
    },
    ...planManualUpgrades(oldestVersion, oldestJoinableVersion),
    ...planGossipAccess(cluster),
    ...planLegacyCa(cluster, stack),
    {
      what: `Fill in Pulumi.${stack}.yaml and run ${pulumiUp}. The new servers join your cluster`,
      applications: noImpact,
    },
    {
      what:
        "Add the new servers to your agents' retry_join. Disable automatic restarts and run `consul leave` on the " +
        `legacy servers, one at a time, ${leaveOrder}. Then empty consul:migration.servers`,
      applications: `clients that use a legacy server's address must switch to their local agent; ${electionImpact}`,
    },
    {
      what: `Add consul:agents and run ${pulumiUp}. Agents are replaced one node at a time`,
      applications: agentReplacementImpact,
    },
    {
      what:
        `${usesTls(cluster) ? "Switch to the stack's CA" : "Enable TLS"}: set consul:migration.tls to use and run ` +
        `${pulumiUp}. This is rejected while an old agent remains`,
      applications: electionImpact,
    },
    { what: "Create a token for each application with consul:apps", applications: describeTokenImpact(cluster) },
    {
      what: `Remove consul:migration and run ${pulumiUp} to enforce TLS and ACLs`,
      applications: "clients without a token can still discover services, but cannot register them or read keys",
    },
  ];

  if (cluster.config?.encrypted !== false) {
    steps.push({
      what: `Rotate the gossip key: ${formatCommand("rotate", `gossip --stack ${stack}`)}`,
      applications: noImpact,
    });
  }
  if (cluster.acls !== false) {
    steps.push({ what: "Revoke the old tokens", applications: "requests with an old token are denied" });
  }
  steps.push({
    what:
      "Rotate the agents' CA, whose key the old servers have " +
      `(${formatDocsPath("runbooks/certificate-expired.md#rotate-the-agents-ca")})`,
    applications: noImpact,
  });

  steps.push(...planStackUpgrade(version ?? earlierDefaultVersion, stack));

  return {
    way: "takeover",
    about: "Migrate to new servers, preserving KV data, ACLs and config entries",
    document: formatDocsPath("operations/migration.md"),
    version,
    obstacles: findMigrationBlockers(cluster),
    limits: [],
    losses: findLosses(cluster, "takeover"),
    steps,
  };
}

function planAgentsOnly(cluster: Cluster, stack: string): AdoptionPlan {
  const { config, acls, services } = cluster;
  const oldestVersion = findOldestServerVersion(cluster);
  const createsAgentToken = canCreateAgentToken(cluster);

  const secretKeys: string[] = [];
  if (config?.encrypted !== false) secretKeys.push("gossipKey");
  if (acls !== false) secretKeys.push(createsAgentToken ? "managementToken" : "agentToken");
  const commands = secretKeys.map((key) => `\`pulumi config set -s ${stack} --secret --path consul:servers.${key}\``);
  const secretsHint = commands.length > 0 ? `. Set secrets with ${commands.join(" and ")}` : "";

  const steps: MigrationTask[] = [
    ...planManualUpgrades(oldestVersion, formatSeries(getSeriesIndex(oldestSupportedVersion))),
    planNetworkAccess(cluster),
    ...planGossipAccess(cluster),
    ...planAclPreparation(cluster, createsAgentToken),
    { what: `Fill in Pulumi.${stack}.yaml${secretsHint}`, applications: noImpact },
    {
      what: `Run \`${formatUpCommand(stack)}\`. While it waits, delete the old agents one node at a time`,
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
    document: formatDocsPath("operations/existing-servers.md"),
    version: chooseInitialVersion(oldestVersion),
    obstacles: findAgentsOnlyBlockers(cluster),
    limits: findAgentsOnlyLimits(cluster),
    losses: findLosses(cluster, "stay"),
    steps,
  };
}

function planRestore(cluster: Cluster, stack: string): AdoptionPlan {
  const pulumiUp = `\`${formatUpCommand(stack)}\``;
  const tokenOption = cluster.acls === false ? "" : " --with-user-tokens";
  const restore = formatCommand("snapshot", `restore --stack ${stack} --from before.snap${tokenOption}`);

  const steps: MigrationTask[] = [
    { what: `Fill in Pulumi.${stack}.yaml and run ${pulumiUp}. This creates an empty cluster`, applications: noImpact },
    {
      what:
        `Rehearse: run \`consul snapshot save before.snap\` on an old server, ${withOwnToken}. Copy the file here, ` +
        `and run \`${restore} --dry-run\`. The plan names what it leaves out`,
      applications: noImpact,
    },
    {
      what: "Stop the applications that write keys or hold locks. Save again, and restore without --dry-run",
      applications: "these applications are down until the next step ends",
    },
    {
      what:
        `Remove the old agents, add consul:cluster, agents and apps, and run ${pulumiUp}. ` +
        "Restart every application with its token",
      applications: "lookups fail until the new agents run, and a service is not found until it registers again",
    },
    { what: "Stop the old servers. Keep their data for a rollback", applications: noImpact },
    ...planStackUpgrade(fallbackVersion, stack),
  ];

  return {
    way: "restore",
    about: "Restore a snapshot into a new cluster, with downtime but without upgrading the old one",
    document: formatDocsPath("operations/migration.md#migrate-with-a-snapshot"),
    // The new servers' version reads the snapshot, and this is the one that is tested with old snapshots.
    version: fallbackVersion,
    obstacles: findRestoreBlockers(cluster),
    limits: findRestoreLimits(cluster),
    losses: findLosses(cluster, "restore"),
    steps,
  };
}

function findRestoreLimits({ acls, datacenters }: Cluster): string[] {
  const limits: string[] = [];

  if (acls !== false) {
    limits.push("management tokens and legacy tokens are not copied: give their clients a token in consul:apps");
  }
  if (datacenters.length > 1) {
    limits.push("the new cluster is not federated with your other datacenters: connect clusters with consul:peers");
  }
  return limits;
}

function planStackUpgrade(version: string, stack: string): MigrationTask[] {
  const upgrades = planUpgrade(version, recommendedVersion);
  if (upgrades.length === 0) return [];

  const versions = upgrades.map(({ to }) => (isMinorVersion(to) ? `${to}.x` : to)).join(", then ");
  const issues = formatKnownIssues(upgrades.flatMap(({ knownIssues }) => knownIssues));
  const what = `Set consul:version to ${versions}, with \`${formatUpCommand(stack)}\` after each change${issues}`;
  return [{ what, applications: electionImpact }];
}

function planLegacyCa(cluster: Cluster, stack: string): MigrationTask[] {
  if (usesTls(cluster) !== true) return [];

  const what =
    `Let your CA sign the new servers' first certificates (${formatDocsPath("operations/migration.md#clusters-with-tls")}): ` +
    `\`pulumi config set -s ${stack} --secret --path consul:migration.legacyTls.caKey <consul-agent-ca-key.pem\``;
  return [{ what, applications: noImpact }];
}

function planNetworkAccess(cluster: Cluster): MigrationTask {
  const api = chooseServerApi(cluster);
  const serverPorts = [
    cluster.rpcPorts[0] ?? ports.rpc,
    listServerGossipPorts(cluster)[0] ?? ports.gossip,
    ...(api && "port" in api ? [api.port] : []),
  ];
  return {
    what:
      `Allow traffic from the nodes to the servers on ports ${serverPorts.join(", ")}, ` +
      `and from all members to the nodes on port ${ports.gossip}`,
    applications: noImpact,
  };
}

function planGossipAccess({ agents }: Cluster): MigrationTask[] {
  const cidrs = [...new Set(agents.flatMap(({ config }) => config?.gossipAllowedCidrs ?? []))];
  if (cidrs.length === 0) return [];

  const what = `Add the new nodes to \`serf_lan_allowed_cidrs\` on every member, unless ${cidrs.join(", ")} covers them`;
  return [{ what, applications: noImpact }];
}

function planAclPreparation({ acls, anonymousDiscovery }: Cluster, createsAgentToken: boolean): MigrationTask[] {
  if (acls === false) return [];

  const actions: string[] = [];
  if (!createsAgentToken) {
    actions.push(
      `Create a token for the agents, with the rules in ${formatDocsPath("operations/existing-servers.md#tokens")}`,
    );
  }
  if (anonymousDiscovery !== true) {
    actions.push(
      `Let the anonymous token read nodes and services (${formatDocsPath("operations/existing-servers.md#tokens")}). ` +
        "Otherwise the new agents resolve no DNS names",
    );
  }
  return actions.map((what) => ({ what, applications: noImpact }));
}

function findAgentsOnlyLimits(cluster: Cluster): string[] {
  const { acls, config } = cluster;
  const api = chooseServerApi(cluster);
  const tokenProblem = acls === false ? undefined : findTokenProblem(cluster);
  const limits: string[] = [];

  if (tokenProblem !== undefined) {
    limits.push(`consul:apps, logins and monitoring.scrape cannot be used, because ${tokenProblem}`);
  } else if (api && "problem" in api) {
    limits.push(`consul:monitoring.scrape cannot be used, because ${api.problem}`);
    if (acls !== false) {
      limits.push("consul:apps and logins need consul:servers.managementToken in addition to agentToken");
    }
  }

  for (const domain of [config?.domain, config?.domain === "consul" ? config.altDomain : undefined]) {
    if (domain === undefined || domain === "" || domain === "consul") continue;
    limits.push(
      `the stack's CoreDNS block forwards only .consul. To resolve .${domain} in pods too, ` +
        "forward it to the same address",
    );
  }
  return limits;
}

/** The upgrades that the operator has to perform on the existing cluster to reach `targetVersion`. */
function planManualUpgrades(currentVersion: string | undefined, targetVersion: string): MigrationTask[] {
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
  return validateRelease(existingVersion) === undefined ? existingVersion : earlierDefaultVersion;
}
