// The rules of the quorum gate. Decides, from what the servers report about themselves and each other, whether the
// cluster is healthy and whether a server is safe to stop.

import { formatDocsPath } from "../util/hints";
import { inServerShell } from "./hints";
import { leftMarker } from "./config/instance-layout";
import { memberStatus } from "./members";

/**
 * How many samples each server takes before one is stopped, and the seconds between them. Autopilot refreshes its
 * health data every 2 s, so the samples span one refresh.
 */
export const sampling = { samples: 2, seconds: 2 } as const;

/** One server's view of the cluster at one moment, as printed by quorum.sh. A field is null if its request failed. */
export interface Sample {
  /** Address of the leader, or "" if the server sees none. */
  readonly leader: string | null;
  /** GET /v1/operator/autopilot/health: the leader's view of all servers. */
  readonly health: {
    readonly Servers: readonly {
      readonly Name: string;
      readonly SerfStatus: string;
      readonly Version: string;
      readonly Healthy: boolean;
      readonly Voter: boolean;
      readonly Leader: boolean;
      readonly LastIndex: number;
    }[];
  } | null;
  /** GET /v1/operator/raft/configuration. */
  readonly raft: {
    readonly Servers: readonly {
      readonly ID: string;
      readonly Node: string;
      readonly Address: string;
      readonly Leader: boolean;
      readonly Voter: boolean;
      /** Absent in older Consul, such as 1.14.7. */
      readonly LastIndex?: number;
    }[];
  } | null;
  /** The servers in GET /v1/agent/members. */
  readonly members: readonly { readonly Name: string; readonly Status: number }[] | null;
  /** The server's own Raft state, from GET /v1/agent/self. */
  readonly self: { readonly state: string; readonly applied_index: string } | null;
  /** Digest of the configuration that the server is running, or "" if unknown. */
  readonly runs: string;
  /**
   * Digest of the configuration on the instance's disk. A failed update can leave a configuration there that Consul
   * does not run.
   */
  readonly installed?: string;
  /** Autopilot's min_quorum, or 0 if unknown. */
  readonly minQuorum: number;
  /** The programs that the instance's user data refers to, and that the instance lacks or has in another version. */
  readonly missingPrograms?: readonly string[];
  /**
   * The systemd state of consul.service, such as "start-pre", "crash-loop" or "absent", or why the watchdog has stopped Consul, such
   * as "disk-full". Set only if Consul does not respond.
   */
  readonly unit?: string;
  /** The journal's message that explains `unit`, if any. */
  readonly error?: string;
}

/** The result of probing one server: its samples, oldest first, or why the probe failed. */
export type ProbeResult = { readonly samples: readonly Sample[] } | { readonly problem: string };

/** The state of an instance, pod or process that runs a server. */
export interface HostState {
  /** The ID of the instance, or the name of the pod or process. Empty if the status is "missing". */
  readonly id: string;
  /** "Running" in normal operation, "missing" if the host does not exist, or another platform status. */
  readonly status: string;
  /** Why a pod is not running, if Kubernetes says so. */
  readonly error?: string;
  /** If the status is "missing": why there is no host, and the fix. */
  readonly missingReason?: string;
  /** The command that an operator can run to start or restart the host. */
  readonly restartCommand?: string;
  /** Whether the platform recreates a missing host automatically, as Kubernetes does with a pod. */
  readonly recreatedAutomatically?: boolean;
}

export interface Server {
  readonly name: string;
  /** Undefined if the state of the host cannot be determined. */
  readonly host?: HostState | undefined;
  /** Undefined if the server was not probed. */
  readonly view?: ProbeResult | undefined;
}

/** A reason why a rollout cannot continue. */
export interface Blocker {
  /** The affected server, or "" for the cluster as a whole. */
  readonly server: string;
  /** Worded to follow the server's name, as in "is not a voter". */
  readonly message: string;
  /** What an operator can do if the problem does not resolve by itself. */
  readonly hint?: string | undefined;
  /** Set if the general runbooks for a server that is down do not cover the cause. */
  readonly runbook?: string;
}

export interface QuorumPassed {
  readonly ok: true;
  /** Name of the leader, or "" if a legacy server leads and rejects this stack's token. */
  readonly leader: string;
  /** Raft IDs by server name. */
  readonly raftIds: ReadonlyMap<string, string>;
  /** Consul versions by server name. */
  readonly versions: ReadonlyMap<string, string>;
  /**
   * Digests of the running configuration by server name, if probed. A server's digest is "" if the configuration on its
   * disk differs from the running one.
   */
  readonly configDigests: ReadonlyMap<string, string>;
  /** The probed servers that lack one of the programs that their user data refers to. */
  readonly withoutPrograms: readonly string[];
  readonly minQuorum: number;
}

export interface QuorumBlocked {
  readonly ok: false;
  /** True if waiting cannot resolve the problem. */
  readonly final: boolean;
  readonly reasons: readonly Blocker[];
}

export type QuorumResult = QuorumPassed | QuorumBlocked;

export interface QuorumQuery {
  /** The server to stop. If undefined, the check is whether the whole cluster is healthy. */
  readonly candidate?: string | undefined;
  /** Servers that are known to be lost. They are not required to be healthy. */
  readonly lost?: readonly string[];
  /** Addresses of the legacy servers in a migration. They are allowed as Raft peers. */
  readonly legacyServers?: readonly string[];
  /**
   * Whether an existing cluster is being migrated to this stack. The stack's management token is unknown to the cluster
   * until one of the stack's servers has been the leader with ACLs enabled.
   */
  readonly migrating?: boolean | undefined;
  /**
   * Set for a check that precedes a restart. It takes several samples, and ignores servers that have not been created
   * yet, as when scaling from three to five. Defaults to true if there is a candidate.
   */
  readonly beforeRestart?: boolean;
}

/** The smallest cluster that keeps quorum while one server is stopped. */
const minFaultTolerantServers = 3;

/** The network requirement of the servers, worded to follow "check that" in a hint. */
export const serverConnectivityHint =
  "the servers can reach each other on ports 8300 and 8301 (security group, routes)";

const diskAndNetworkHint = `check that its disk is neither full nor slow, and that ${serverConnectivityHint}`;
const journalHint = "check its logs with `journalctl -u consul -u consul-disk`";
const diskRunbook = formatDocsPath("runbooks/disk-full.md");
const unmountedRunbook = formatDocsPath("runbooks/troubleshooting.md#the-data-disk-is-not-mounted");
const brokenDisk = {
  hint: `check \`dmesg\` on its host, and repair or replace the disk (${diskRunbook})`,
  runbook: diskRunbook,
};

/** Why Consul does not respond on a running host, by `Sample.unit`. */
const unitStateDiagnoses: Readonly<Record<string, Omit<Blocker, "server">>> = {
  "start-pre": {
    message: "is installing Consul",
    hint: journalHint,
    runbook: formatDocsPath("runbooks/troubleshooting.md#consul-cannot-be-installed"),
  },
  "auto-restart": { message: "has Consul in a restart loop", hint: journalHint },
  "crash-loop": {
    message: "has Consul in a restart loop",
    hint: `correct or revert the change that caused this, or ${journalHint}`,
  },
  dead: {
    message: "has not started Consul yet",
    hint: journalHint,
    runbook: formatDocsPath("runbooks/troubleshooting.md#consul-does-not-start-on-a-server"),
  },
  unmounted: {
    message: "cannot use its data disk",
    hint: `attach the correct disk, or repair or erase this one (${unmountedRunbook})`,
    runbook: unmountedRunbook,
  },
  "disk-full": {
    message: "was stopped because its data disk is full",
    hint: `free space or inodes, or expand the disk; Consul then starts automatically (${diskRunbook})`,
    runbook: diskRunbook,
  },
  "disk-read-only": { message: "was stopped because its data disk is read-only", ...brokenDisk },
  "disk-error": { message: "was stopped because writes to its data disk fail", ...brokenDisk },
  "disk-hung": { message: "was stopped because writes to its data disk hang", ...brokenDisk },
  stuck: {
    message: "was stopped because it did not store the Raft log",
    hint: `check Consul's log for errors from Raft; Consul restarts within 5 minutes (${diskRunbook})`,
    runbook: diskRunbook,
  },
  recovering: {
    message: "is stopped for a recovery",
    hint: `run \`recover\` again to finish it (${formatDocsPath("runbooks/quorum-lost.md")})`,
  },
  left: {
    message: "has left the cluster",
    hint: `remove it from consul:servers.nodes, or rejoin as root: \`rm ${leftMarker} && systemctl start consul\``,
  },
  absent: {
    message: "has not run its user data",
    hint:
      "the image's cloud-init cannot read the user data (see `cloud-init status --long`); " +
      "use a different consul:servers.imageId, or set servers.metadataTokens to optional",
    runbook: formatDocsPath("runbooks/troubleshooting.md#an-instance-has-no-consul-units"),
  },
};

/** Replaces `"Servers": null`, which a server can report just after it starts, with an empty list. */
export function normalizeSample(sample: Sample): Sample {
  const withServerList = <T extends { readonly Servers: readonly unknown[] | null }>(response: T | null) =>
    response && { ...response, Servers: response.Servers ?? [] };
  return { ...sample, health: withServerList(sample.health), raft: withServerList(sample.raft) };
}

/** Returns the samples of a probe, or an empty list if it failed or did not run. */
export function getSamples(probe: ProbeResult | undefined): readonly Sample[] {
  return probe && "samples" in probe ? probe.samples : [];
}

/** Whether the server's host reports that Consul is not running. A Consul that only does not respond may still vote. */
export function isConsulDown(probe: ProbeResult | undefined): boolean {
  const { unit = "" } = getSamples(probe).at(-1) ?? {};
  return unit === "failed" || Object.hasOwn(unitStateDiagnoses, unit);
}

/** Formats a blocker without its hint. */
export function formatBlocker(blocker: Blocker): string {
  return blocker.server === "" ? blocker.message : `${blocker.server} ${blocker.message}`;
}

/** How many samples a check needs from each server. One is enough if no server is about to be stopped. */
export function requiredSamples(query: QuorumQuery): number {
  return precedesStop(query) ? sampling.samples : 1;
}

/** Whether a server will be stopped if the check passes. A scale-down of pods does so without naming a candidate. */
function precedesStop(query: QuorumQuery): boolean {
  return query.beforeRestart ?? query.candidate !== undefined;
}

/**
 * Checks whether the candidate is safe to stop or, without a candidate, whether the cluster is healthy.
 *
 * In every sample, every other server must be a healthy voter, be alive in the gossip pool of each peer, and report
 * that it has caught up with the leader. Counting alive members is not enough: a restarted server is alive for some
 * time before it has a vote or the data (docs/contributing/assumptions/consul.md). The candidate must not be down either, because changing
 * it would hide the problem that it already has.
 */
export function checkQuorum(allServers: readonly Server[], query: QuorumQuery = {}): QuorumResult {
  const { candidate, lost = [] } = query;
  const expected = allServers.filter(({ name }) => !lost.includes(name));
  const servers = precedesStop(query) ? excludeUncreatedServers(expected) : expected;

  const down = servers.filter(isHostDown);
  if (down.length > 0) {
    return { ok: false, final: down.some(needsManualStart), reasons: down.map(describeDownHost) };
  }

  const peers = servers.filter(({ name }) => name !== candidate);
  const problems = findHealthProblems(peers, servers, query);
  if (problems.length > 0) {
    return { ok: false, final: peers.some(cannotStart), reasons: mergeByServer(problems, servers) };
  }

  const quorumLoss = checkRemainingMajority(peers, query);
  if (quorumLoss) return { ok: false, final: true, reasons: [quorumLoss] };

  return checkLeader(peers, query);
}

/**
 * Drops servers that have not been created yet: they have no host, and Raft does not know them. A lost server is still
 * a Raft peer, so it stays. If too few servers would remain to tolerate a stop, none is dropped.
 */
function excludeUncreatedServers(servers: readonly Server[]): readonly Server[] {
  const samples = servers.flatMap(({ view }) => getSamples(view));
  const isUnknownToRaft = (name: string) =>
    samples.length > 0 && samples.every(({ raft }) => raft?.Servers.every(({ Node }) => Node !== name));
  const isUncreated = (server: Server) => server.host?.status === "missing" && isUnknownToRaft(server.name);

  const created = servers.filter((server) => !isUncreated(server));
  return created.length < minFaultTolerantServers ? servers : created;
}

function isHostDown(server: Server): boolean {
  return server.host !== undefined && server.host.status !== "Running";
}

/** Whether the host stays down until an operator acts. */
function needsManualStart(server: Server): boolean {
  const host = server.host;
  if (host?.status === "missing") return host.recreatedAutomatically !== true;
  return host?.status === "Stopped" || host?.status === "Ended";
}

/** Whether Consul stays down until its configuration or its disk changes. */
export function cannotStart({ view }: Server): boolean {
  const { unit } = getSamples(view).at(-1) ?? {};
  return unit === "unmounted" || unit === "crash-loop";
}

function describeDownHost(server: Server): Blocker {
  const host: HostState = server.host ?? { id: "", status: "" };
  if (host.status === "missing") return { server: server.name, message: `has no host: ${host.missingReason ?? ""}` };

  const canStart = needsManualStart(server) && host.restartCommand !== undefined;
  const hint = canStart ? `start it: \`${host.restartCommand}\`` : undefined;
  if (host.status === "Ended") return { server: server.name, message: "has exited", hint };

  const cause = host.error === undefined ? "" : ` (${host.error})`;
  return { server: server.name, message: `(${host.id}) is ${host.status}${cause}`, hint };
}

/**
 * @param peers the servers whose reports are evaluated
 * @param servers the servers that must be healthy: the peers and the candidate
 */
function findHealthProblems(peers: readonly Server[], servers: readonly Server[], query: QuorumQuery): Blocker[] {
  // During a migration, a server may reject this stack's token. It then reports nothing about itself, but can still
  // relay the leader's view of the cluster.
  const selfReporting = query.migrating ? peers.filter((server) => !rejectsToken(server)) : peers;

  // An unresponsive server is the root cause of whatever its peers report about it, so report only that.
  const sampleCount = requiredSamples(query);
  const unresponsive = selfReporting.flatMap((server) => checkResponsive(server, sampleCount) ?? []);
  if (unresponsive.length > 0) return unresponsive;

  const samples = peers.flatMap(({ view }) => getSamples(view));
  return [
    ...samples.flatMap((sample) => checkLeaderReport(sample, servers, query)),
    ...selfReporting.flatMap((server) => checkSelfReport(server, servers)),
  ];
}

/** The leader's address can be read without a token. The server's own state cannot. */
function rejectsToken({ view }: Server): boolean {
  const samples = getSamples(view);
  return samples.length > 0 && samples.every(({ leader, self }) => Boolean(leader) && !self?.state);
}

/** Returns a blocker unless the server sees a leader and returned enough complete samples. */
function checkResponsive({ name, view }: Server, sampleCount: number): Blocker | undefined {
  if (view === undefined || "problem" in view) {
    return { server: name, message: `is not responding (${view?.problem ?? "not probed"})` };
  }
  if (view.samples.some(({ leader }) => leader === "")) {
    return { server: name, message: "sees no leader", hint: diskAndNetworkHint };
  }

  const completeSamples = view.samples.filter((sample) => !Object.values(sample).includes(null));
  return completeSamples.length >= sampleCount ? undefined : describeUnresponsive({ name, view });
}

/** Explains why Consul does not respond on a server whose host does respond. */
export function describeUnresponsive({ name, view }: Server): Blocker {
  const { unit = "", error } = getSamples(view).at(-1) ?? {};
  const diagnosis = unitStateDiagnoses[unit] ?? { message: "is running, but Consul is not responding" };
  return { server: name, ...diagnosis, message: error ? `${diagnosis.message} (${error})` : diagnosis.message };
}

/** Checks what a server reports about itself: its Raft state, its applied index, and which servers it sees alive. */
function checkSelfReport({ name, view }: Server, servers: readonly Server[]): Blocker[] {
  const problems: Blocker[] = [];
  for (const sample of getSamples(view)) {
    const state = sample.self?.state ?? "";
    if (state !== "Leader" && state !== "Follower") {
      problems.push({ server: name, message: `is in Raft state ${state || "unknown"}` });
    }

    if (lagsBehindLeader(sample)) {
      problems.push({ server: name, message: "has not caught up with the leader", hint: diskAndNetworkHint });
    }

    for (const other of servers) {
      const member = sample.members?.find(({ Name }) => Name === other.name);
      if (member?.Status !== memberStatus.alive) {
        problems.push({ server: other.name, message: `is not seen as alive by ${name}` });
      }
    }
  }
  return problems;
}

/**
 * quorum.sh reads the leader's index before the server's own, so a lower index means real lag even under write load. If
 * the leader's index is unknown, the server counts as lagging.
 */
function lagsBehindLeader({ raft, health, self }: Sample): boolean {
  const raftLeader = raft?.Servers.find(({ Leader }) => Leader);
  const autopilotLeader = health?.Servers.find(({ Leader }) => Leader);
  // Autopilot's index is only the fallback, because it is up to 2 s old.
  const leaderIndex = raftLeader && (raftLeader.LastIndex ?? autopilotLeader?.LastIndex);
  return (leaderIndex ?? Infinity) > Number(self?.applied_index);
}

/** Checks the leader's view of the servers. Finds nothing if the sample's requests did not reach the leader. */
function checkLeaderReport({ health, raft }: Sample, servers: readonly Server[], query: QuorumQuery): Blocker[] {
  if (!health || !raft) return [];

  const problems: Blocker[] = [];
  for (const { name } of servers) {
    const autopilot = health.Servers.find(({ Name }) => Name === name);
    const isRaftVoter = raft.Servers.some(({ Node, Voter }) => Node === name && Voter);
    // Autopilot counts a new voter up to 2 s after Raft does.
    const isVoter = isRaftVoter && autopilot?.Voter !== false;
    const isHealthy = autopilot?.SerfStatus === "alive" && autopilot.Healthy;

    if (!isVoter) problems.push({ server: name, message: "is not a voter" });
    if (!isHealthy) problems.push({ server: name, message: "is not healthy" });
  }
  return [...problems, ...findUnmanagedPeers(raft, servers, query)];
}

/** Finds Raft peers that are neither servers of this stack nor the legacy servers of a migration. */
function findUnmanagedPeers(
  raft: NonNullable<Sample["raft"]>,
  servers: readonly Server[],
  query: QuorumQuery,
): Blocker[] {
  const lost = query.lost ?? [];
  const legacyAddresses = query.legacyServers ?? [];
  const managed = [...servers.map(({ name }) => name), ...lost];

  // A leader that started after a server was lost never learned its name, and lists it as "(unknown)". Allow one such
  // peer for each lost server that is not listed by name.
  let allowedUnnamed = lost.filter((name) => !raft.Servers.some(({ Node }) => Node === name)).length;

  const problems: Blocker[] = [];
  for (const { Node, ID, Address } of raft.Servers) {
    const [ip = ""] = Address.split(":");
    if (managed.includes(Node) || legacyAddresses.includes(ip)) continue;
    if (Node === "(unknown)" && allowedUnnamed > 0) {
      allowedUnnamed--;
      continue;
    }
    problems.push({
      server: Node,
      message: "is a Raft peer not managed by this stack",
      hint: `${inServerShell}, run \`consul operator raft remove-peer -id=${ID}\``,
    });
  }
  return problems;
}

/**
 * Combines problems into one blocker per server. Its hint is the first hint that one of the problems has, or else the
 * command that restarts the host.
 */
function mergeByServer(problems: readonly Blocker[], servers: readonly Server[]): Blocker[] {
  const affected = new Set(problems.map(({ server }) => server));
  return [...affected].map((name): Blocker => {
    const serverProblems = problems.filter(({ server }) => server === name);
    const messages = new Set(serverProblems.map((problem) => problem.message));

    const specific = serverProblems.find((problem) => problem.hint !== undefined);
    const restartCommand = servers.find((server) => server.name === name)?.host?.restartCommand;
    const restartHint = restartCommand === undefined ? undefined : `restart it: \`${restartCommand}\``;

    return { server: name, hint: restartHint, ...specific, message: [...messages].join(", ") };
  });
}

/** Lost servers still count as Raft voters, so the healthy peers alone must be a majority. */
function checkRemainingMajority(peers: readonly Server[], { candidate, lost = [] }: QuorumQuery): Blocker | undefined {
  if (lost.length === 0) return undefined;

  const raft = getSamples(peers[0]?.view).at(-1)?.raft;
  const voterCount = raft?.Servers.filter(({ Voter }) => Voter).length ?? 0;
  if (peers.length * 2 > voterCount) return undefined;

  const remaining = `only ${peers.length} of ${voterCount} servers would remain`;
  const others = lost.filter((name) => name !== candidate);
  const condition = others.length > 0 ? ` while ${others.join(", ")} is lost` : "";
  return {
    server: candidate ?? "a server",
    message: `cannot be stopped without losing quorum${condition}: ${remaining}`,
  };
}

/**
 * Returns a blocker if any report shows that the server is a healthy voter and that the other healthy voters are not a
 * majority without it.
 */
export function checkNeededForQuorum(server: string, servers: readonly Server[]): Blocker[] {
  for (const { view } of servers) {
    const sample = getSamples(view).findLast(({ leader }) => leader);
    const healthyVoters = sample?.health?.Servers.filter(({ Healthy, Voter }) => Healthy && Voter) ?? [];
    if (!healthyVoters.some(({ Name }) => Name === server)) continue;

    const voterCount = sample?.raft?.Servers.filter(({ Voter }) => Voter).length ?? 0;
    const remaining = healthyVoters.length - 1;
    if (remaining * 2 > voterCount) continue;

    return [
      {
        server,
        message: `is healthy and needed for quorum: only ${remaining} of ${voterCount} servers would remain`,
        hint: `remove ${server} from consul:gate.skip`,
      },
    ];
  }
  return [];
}

function getConfigDigest(sample: Sample | undefined): string {
  const { runs = "", installed = "" } = sample ?? {};
  return installed === "" || installed === runs ? runs : "";
}

/** The last check: all peers must agree on the leader. If they do, returns the state of the cluster. */
function checkLeader(peers: readonly Server[], query: QuorumQuery): QuorumResult {
  const latestSamples = peers.map(({ view }) => getSamples(view).at(-1));
  const leaderAddresses = [...new Set(latestSamples.map((sample) => sample?.leader))];
  const [leaderAddress] = leaderAddresses;
  const leaderReport = latestSamples.find((sample) => sample?.raft && sample.health);

  // If a legacy leader rejects this stack's token, the new servers can confirm only that they have joined. That is
  // enough to finish an update, but not to stop a server.
  const hasLegacyLeader = query.migrating === true && !leaderReport && leaderAddresses.length === 1;
  if (hasLegacyLeader && query.candidate !== undefined) {
    const blocker: Blocker = {
      server: "",
      message: `the legacy server at ${leaderAddress ?? ""} is the leader and rejects this stack's management token`,
      hint: `transfer leadership to a new server first, see ${formatDocsPath("operations/migration.md")}`,
    };
    return { ok: false, final: true, reasons: [blocker] };
  }

  const raftPeers = leaderReport?.raft?.Servers ?? [];
  const leader = hasLegacyLeader ? "" : raftPeers.find(({ Address }) => Address === leaderAddress)?.Node;
  if (leader === undefined || leaderAddresses.length > 1) {
    const blocker: Blocker = {
      server: "",
      message: `the servers do not agree on a leader: ${leaderAddresses.join(", ")}`,
    };
    return { ok: false, final: false, reasons: [blocker] };
  }

  return {
    ok: true,
    leader,
    raftIds: new Map(raftPeers.map(({ Node, ID }) => [Node, ID])),
    versions: new Map(leaderReport?.health?.Servers.map(({ Name, Version }) => [Name, Version])),
    minQuorum: leaderReport?.minQuorum ?? 0,
    configDigests: new Map(peers.map(({ name }, i) => [name, getConfigDigest(latestSamples[i])])),
    withoutPrograms: peers.filter((_, i) => latestSamples[i]?.missingPrograms?.length).map(({ name }) => name),
  };
}
