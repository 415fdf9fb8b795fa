import { X509Certificate } from "crypto";
import { Blocker, checkQuorum, formatBlocker, getSamples, Sample, sampling } from "../../../lib/consul/quorum";
import { isSameVersion } from "../../../lib/consul/releases";
import { formatMissingTokenWarning } from "../../../lib/consul/without-token";
import type { BackupsSettings } from "../../../settings";
import { daysUntil } from "../../../stacks/expiry";
import type { Stack } from "../../deployment/stack";
import { AgentSummary, QueriedServer, QueryResults } from "./query";

// `status --json` prints the interfaces below, so their field names are part of the public API.

/** When a certificate or key expires. */
export interface Expiration {
  readonly what: string;
  /** RFC 3339. */
  readonly expires: string;
  readonly daysLeft: number;
}

export interface ServerStatus {
  readonly name: string;
  /** ID of the instance, pod or process. */
  readonly id: string;
  readonly state: string;
  /** "unknown" if no server reports this one as a Raft peer. */
  readonly role: "leader" | "voter" | "non-voter" | "unknown";
  readonly version: string | undefined;
  readonly certificate: Expiration | undefined;
  /** The free fraction of the data disk, from 0 to 1. */
  readonly diskFree: number | undefined;
  /** Whether the quorum gate considers this server safe to stop now, and if not, why. */
  readonly mayGoDown: { readonly ok: boolean; readonly reasons: readonly string[] };
}

export interface SnapshotStatus {
  /** Time of the last snapshot that was verified and reached all of its destinations. RFC 3339. */
  readonly last: string | undefined;
  readonly ageHours: number | undefined;
  readonly bytes: number | undefined;
  /** Where snapshots are uploaded, as `bucket/prefix`. Undefined if no bucket is configured. */
  readonly copy: string | undefined;
  /** Time of the newest snapshot file on a server's own disk. ECS only. */
  readonly newestFile: string | undefined;
}

/** The health of a deployment. */
export interface Status {
  readonly stack: string;
  /** Name of the `ConsulCluster`, if the stack runs a user's own Pulumi program. */
  readonly component?: string;
  readonly datacenter: string;
  readonly ok: boolean;
  /** Each problem with its fix. */
  readonly problems: readonly string[];
  /** Pending work that does not affect health: during a migration, the services that still need a token. */
  readonly toDo: readonly string[];
  /** The desired Consul version. */
  readonly version: string;
  readonly leader: string | undefined;
  readonly voters: number;
  readonly servers: readonly ServerStatus[];
  /** The CAs and the gossip key. */
  readonly keys: readonly Expiration[];
  /** Undefined if backups are not configured. */
  readonly snapshots: SnapshotStatus | undefined;
  readonly agents: AgentSummary | { readonly problem: string };
}

interface CertificateAuthority {
  readonly name: string;
  readonly validFrom: Date;
  readonly validTo: Date;
}

const hourMs = 3_600_000;

/** Matches the ConsulSnapshotOld alert, which tolerates one failed snapshot. */
const maxSnapshotAgeIntervals = 2.5;

/** Raft and a snapshot need this fraction of the data disk to be free. snapshot.sh reserves the same amount. */
const minDiskFree = 0.1;

/** The scripts that list agents print at most this many names. */
const maxListedAgents = 25;

const gossipKeyLabel = "gossip key";

/**
 * Evaluates the health of a deployment. Pure.
 * @param now when the last response arrived
 */
export function evaluateStatus(stack: Stack, results: QueryResults, now: Date): Status {
  const { settings, outputs } = stack;
  const { gate, migration, certificates, datacenter, version, backups } = settings;

  const samples = getLatestSamples(results.servers);
  const servers = results.servers.map((server) =>
    buildServerStatus(server, samples.at(-1), checkSafeToStop(server.name, results.servers, settings), now),
  );

  const cas = parseCaBundle(outputs.caCertificate);
  const keys = [
    ...cas.map(({ name, validTo }) => toExpiration(name, validTo, now)),
    toExpiration(gossipKeyLabel, new Date(outputs.expiry.gossipKey), now),
  ];
  const snapshots = backups && buildSnapshotStatus(backups, results.servers, now);

  let { agents } = results;
  const toDo: string[] = [];
  if (migration && !("problem" in agents)) {
    // During a migration, instances can still be deregistered without a token, so none is orphaned.
    agents = { ...agents, abandoned: [] };
    if (agents.withoutToken.length > 0) toDo.push(formatMissingTokenWarning(agents.withoutToken));
  }

  const problems = [
    ...findQuorumProblems(results.servers, settings),
    ...servers.flatMap((server) => findServerProblems(server, version, certificates.warnDays)),
    ...results.servers.flatMap(findFailedUnits),
    ...findMissingCertificates(results.servers),
    ...findMinQuorumProblems(samples, results.servers.length),
    ...findKeyProblems(keys, certificates.warnDays),
    ...(backups && snapshots ? findSnapshotProblems(snapshots, backups, estimateCreationTime(cas), now) : []),
    ...findAgentProblems(agents, version),
    ...findStaleSkips(gate.skip, results.servers),
  ];

  return {
    stack: stack.name,
    ...(stack.component === undefined ? {} : { component: stack.component }),
    datacenter,
    ok: problems.length === 0,
    problems,
    toDo,
    version,
    leader: servers.find(({ role }) => role === "leader")?.name,
    voters: samples.at(-1)?.raft?.Servers.filter(({ Voter }) => Voter).length ?? 0,
    servers,
    keys,
    snapshots,
    agents,
  };
}

/** Returns the latest sample of each server that can reach a leader. The leader's own sample comes last. */
function getLatestSamples(servers: readonly QueriedServer[]): Sample[] {
  return servers
    .flatMap(({ view }) => getSamples(view).slice(-1))
    .filter(({ raft, health }) => raft !== null && health !== null)
    .sort((a, b) => Number(a.self?.state === "Leader") - Number(b.self?.state === "Leader"));
}

function checkSafeToStop(
  candidate: string,
  servers: readonly QueriedServer[],
  { gate, migration }: Stack["settings"],
): ServerStatus["mayGoDown"] {
  const lost = gate.skip.filter((name) => name !== candidate);
  const verdict = checkQuorum(servers, { candidate, lost, legacyServers: migration?.servers ?? [] });
  return verdict.ok ? { ok: true, reasons: [] } : { ok: false, reasons: verdict.reasons.map(formatWithFix) };
}

function formatWithFix(reason: Blocker): string {
  return reason.hint === undefined ? formatBlocker(reason) : `${formatBlocker(reason)}: ${reason.hint}`;
}

function buildServerStatus(
  { name, host, facts }: QueriedServer,
  sample: Sample | undefined,
  safeToStop: ServerStatus["mayGoDown"],
  now: Date,
): ServerStatus {
  const { certificateExpires, disk } = facts ?? {};
  return {
    name,
    id: host.id,
    state: host.status,
    role: getRaftRole(name, sample),
    version: facts?.version ?? sample?.health?.Servers.find(({ Name }) => Name === name)?.Version,
    certificate: certificateExpires && toExpiration(`certificate of ${name}`, certificateExpires, now),
    diskFree: disk && disk.free / disk.size,
    mayGoDown: safeToStop,
  };
}

function getRaftRole(serverName: string, sample: Sample | undefined): ServerStatus["role"] {
  const peer = sample?.raft?.Servers.find(({ Node }) => Node === serverName);
  if (peer === undefined) return "unknown";
  if (peer.Leader) return "leader";
  return peer.Voter ? "voter" : "non-voter";
}

function toExpiration(what: string, expires: Date, now: Date): Expiration {
  return { what, expires: expires.toISOString(), daysLeft: daysUntil(expires, now) };
}

function parseCaBundle(bundle: string): CertificateAuthority[] {
  const pems = bundle.match(/-----BEGIN CERTIFICATE-----[^]*?-----END CERTIFICATE-----/g) ?? [];
  return pems.map((pem) => {
    const { subject, validFrom, validTo } = new X509Certificate(pem);
    const generation = /CN=Consul CA (\d+)/.exec(subject)?.[1];
    const name = generation === undefined ? "certificate authority" : `certificate authority ${generation}`;
    return { name, validFrom: new Date(validFrom), validTo: new Date(validTo) };
  });
}

/** A deployment is at least as old as its oldest CA. */
function estimateCreationTime(cas: readonly CertificateAuthority[]): Date {
  return new Date(Math.min(...cas.map(({ validFrom }) => validFrom.getTime())));
}

function buildSnapshotStatus(
  { bucket, prefix }: BackupsSettings,
  servers: readonly QueriedServer[],
  now: Date,
): SnapshotStatus {
  const latest = servers
    .flatMap(({ facts }) => facts?.snapshot ?? [])
    .sort((a, b) => a.at.getTime() - b.at.getTime())
    .at(-1);
  const newestFileTime = servers
    .flatMap(({ facts }) => facts?.snapshotTaken ?? [])
    .sort((a, b) => a.getTime() - b.getTime())
    .at(-1);

  return {
    last: latest?.at.toISOString(),
    ageHours: latest && Math.round(((now.getTime() - latest.at.getTime()) / hourMs) * 10) / 10,
    bytes: latest?.bytes,
    copy: bucket === undefined ? undefined : `${bucket}/${prefix}`,
    newestFile: newestFileTime?.toISOString(),
  };
}

function findQuorumProblems(servers: readonly QueriedServer[], { gate, migration }: Stack["settings"]): string[] {
  const verdict = checkQuorum(servers, { lost: gate.skip, legacyServers: migration?.servers ?? [] });
  return verdict.ok ? [] : verdict.reasons.map(formatWithFix);
}

function findServerProblems(server: ServerStatus, desiredVersion: string, warnDays: number): string[] {
  const { name, version, certificate, diskFree } = server;
  const problems: string[] = [];

  if (version !== undefined && !isSameVersion(version, desiredVersion)) {
    problems.push(`${name} runs Consul ${version}, expected ${desiredVersion}: run \`pulumi up\``);
  }
  if (certificate && certificate.daysLeft < warnDays) {
    problems.push(`the ${certificate.what} ${describeExpiration(certificate)}: run \`pulumi up\` to renew it`);
  }
  if (diskFree !== undefined && diskFree < minDiskFree) {
    const percent = Math.round(diskFree * 100);
    problems.push(`${name} is low on disk space (${percent}% free): expand the data disk or keep fewer snapshots`);
  }
  return problems;
}

function describeExpiration({ daysLeft, expires }: Expiration): string {
  if (daysLeft < 0) return `expired on ${expires}`;
  return `expires in ${daysLeft} ${daysLeft === 1 ? "day" : "days"}`;
}

function findFailedUnits({ name, facts }: QueriedServer): string[] {
  const units = facts?.failedUnits ?? [];
  return units.map((unit) => `systemd unit ${unit} failed on ${name}: check \`journalctl -u ${unit}\` on that server`);
}

function findMissingCertificates(servers: readonly QueriedServer[]): string[] {
  return servers
    .filter(({ facts }) => facts?.version !== undefined && !facts.certificateExpires)
    .map(({ name }) => `${name} does not present a TLS certificate on its HTTPS port`);
}

function findMinQuorumProblems(samples: readonly Sample[], serverCount: number): string[] {
  const minQuorum = samples.find((sample) => sample.minQuorum > 0)?.minQuorum;
  if (minQuorum === undefined || minQuorum === serverCount) return [];
  return [`Autopilot's min_quorum is ${minQuorum}, but the stack has ${serverCount} servers: run \`pulumi up\``];
}

function findKeyProblems(keys: readonly Expiration[], warnDays: number): string[] {
  return keys
    .filter(({ daysLeft }) => daysLeft < warnDays)
    .map((key) => {
      // Unlike a certificate, a gossip key keeps working after its date.
      const deadline = key.what === gossipKeyLabel ? describeRotationDeadline(key) : describeExpiration(key);
      return `the ${key.what} ${deadline}: rotate it (docs/change.md)`;
    });
}

function describeRotationDeadline({ daysLeft, expires }: Expiration): string {
  if (daysLeft < 0) return `was due for rotation on ${expires}`;
  return `is due for rotation in ${daysLeft} ${daysLeft === 1 ? "day" : "days"}`;
}

function findSnapshotProblems(
  { last, ageHours, copy, newestFile }: SnapshotStatus,
  { everyHours }: BackupsSettings,
  deploymentCreated: Date,
  now: Date,
): string[] {
  const hint = "check `journalctl -u consul-snapshot` on the servers, or the logs of the consul-snapshot CronJob";

  if (copy !== undefined && newestFile !== undefined) {
    const fileTime = Date.parse(newestFile);
    const isNewerThanLastUpload = fileTime - Date.parse(last ?? "1970-01-01") > hourMs;
    // The file is written before it is uploaded, and the systemd unit has 30 minutes for both.
    const isUploadOverdue = now.getTime() - fileTime > hourMs / 2;
    if (isNewerThanLastUpload && isUploadOverdue) {
      return [`the snapshot taken at ${newestFile} is on a server's disk but was not uploaded to ${copy}: ${hint}`];
    }
  }

  const hoursWithoutSnapshot = ageHours ?? (now.getTime() - deploymentCreated.getTime()) / hourMs;
  if (hoursWithoutSnapshot <= maxSnapshotAgeIntervals * everyHours) return [];

  const problem =
    last === undefined ? "no snapshot has been taken yet" : `the last snapshot is ${hoursWithoutSnapshot} hours old`;
  return [`${problem} (expected every ${everyHours} hours): ${hint}`];
}

function findAgentProblems(agents: QueryResults["agents"], desiredVersion: string): string[] {
  if ("problem" in agents) return [`cannot get the status of the agents: ${agents.problem}`];

  const { failed, otherVersion, earlierTrust } = agents;
  const fix = "run `pulumi up` on the stack that manages them";
  const problems: string[] = [];

  if (failed.length > 0) problems.push(`agents are unreachable: ${formatAgentList(failed)}`);
  if (otherVersion.length > 0) {
    const entries = otherVersion.map(({ name, version }) => `${name} (${version})`);
    problems.push(`agents are not running Consul ${desiredVersion}: ${formatAgentList(entries)}; ${fix}`);
  }
  if (earlierTrust.length > 0) {
    problems.push(`agents use an outdated gossip key, token or CA: ${formatAgentList(earlierTrust)}; ${fix}`);
  }
  return problems;
}

function formatAgentList(entries: readonly string[]): string {
  const list = entries.join(", ");
  return entries.length >= maxListedAgents ? `${list} and possibly more` : list;
}

/** A recovered server that is still listed in `gate.skip` would hide its next failure. */
function findStaleSkips(skip: readonly string[], servers: readonly QueriedServer[]): string[] {
  return servers
    .filter((server) => skip.includes(server.name) && hasRecovered(server))
    .map(({ name }) => `${name} has recovered: remove it from consul:gate.skip and run \`pulumi up\``);
}

function hasRecovered({ host, view }: QueriedServer): boolean {
  const samples = getSamples(view);
  const alwaysHasLeader = samples.every(({ leader }) => leader !== null && leader !== "");
  return host.status === "Running" && samples.length >= sampling.samples && alwaysHasLeader;
}
