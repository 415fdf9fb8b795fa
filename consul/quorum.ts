import { inServerShell } from "./hints";
import { leftMarker } from "./machine/layout";

/** Looks of each server before one goes down, and seconds between them. Autopilot looks at the servers every 2 s. */
export const passes = { samples: 2, seconds: 2 } as const;

/** One look by one server, as machine/quorum.sh prints it; what it could not find out is null. */
export interface Sample {
  /** Its address, "" for none. */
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
  /** The servers among GET /v1/agent/members; 1 is alive. */
  readonly members: readonly { readonly Name: string; readonly Status: number }[] | null;
  /** Of GET /v1/agent/self. */
  readonly self: { readonly state: string; readonly applied_index: string } | null;
  /** Digest of the configuration that it runs with; "" where that is not known. */
  readonly runs: string;
  /** Autopilot's min_quorum; 0 where it is not known. */
  readonly minQuorum: number;
  /** State of consul.service by systemd, such as start-pre, or "absent"; given where Consul does not answer. */
  readonly unit?: string;
}

/** A look as a server answered. A server that has just started may say `"Servers": null`: it knows of none yet. */
export function sampleOf(look: Sample): Sample {
  const listed = <T extends { readonly Servers: readonly unknown[] | null }>(answer: T | null) =>
    answer && { ...answer, Servers: answer.Servers ?? [] };
  return { ...look, health: listed(look.health), raft: listed(look.raft) };
}

/** What one server answered: its looks, oldest first, or why there are none. */
export type View = { readonly samples: readonly Sample[] } | { readonly problem: string };

export interface Server {
  readonly name: string;
  /** Status "missing": there is none, and `id` says why. `restart` is a command; `comesBack`: whether it does by itself. */
  readonly machine?:
    | { readonly id: string; readonly status: string; readonly restart?: string; readonly comesBack?: boolean }
    | undefined;
  /** Absent where it was not asked. */
  readonly view?: View | undefined;
}

export interface Reason {
  /** "" where the reason is about all. */
  readonly server: string;
  /** A few words that follow the server's name. */
  readonly what: string;
  /** Where it does not pass by itself. */
  readonly remedy?: string | undefined;
}

export function told({ server, what }: Reason): string {
  return server === "" ? what : `${server} ${what}`;
}

export type Verdict =
  | {
      readonly ok: true;
      readonly leader: string;
      /** By the servers' names, as the next two are. */
      readonly raftIds: ReadonlyMap<string, string>;
      readonly versions: ReadonlyMap<string, string>;
      /** Digests of the configurations with which those run that were asked. */
      readonly runs: ReadonlyMap<string, string>;
      readonly minQuorum: number;
    }
  /** `final`: waiting does not help. */
  | { readonly ok: false; readonly final: boolean; readonly reasons: readonly Reason[] };

export interface Question {
  /** The server that is to go down; without one, whether all is well. */
  readonly candidate?: string | undefined;
  /** Servers that are known to be lost: nothing is expected of them. */
  readonly lost?: readonly string[];
  /** Addresses of servers that are not ours and may be in raft: those of a cluster that is being moved. */
  readonly guests?: readonly string[];
  /** Whether a hand-made cluster is moved here: until one of ours has led with ACLs, nobody knows this program's token. */
  readonly moving?: boolean | undefined;
  /** Whether servers that are yet to be made are left out, as where three become five; so it is for a candidate. */
  readonly growing?: boolean;
}

/** How many looks of each server an answer takes: where no server is to go down next, one is enough. */
export function looksFor({ candidate, growing = candidate !== undefined }: Question): number {
  return growing ? passes.samples : 1;
}

/**
 * Whether the candidate may go down or, without a candidate, whether all is well. Every other server has to be a healthy
 * voter, alive for each of the others and caught up by its own account, in each of several looks. "Three alive" is not
 * enough: a server that has just come back is alive for a while before it has a vote or the data
 * (docs/facts/consul.md). The candidate may not be down either: its change would hide the problem that it has already.
 */
export function assess(
  all: readonly Server[],
  { candidate, lost = [], guests = [], moving = false, growing = candidate !== undefined }: Question = {},
): Verdict {
  const expected = all.filter(({ name }) => !lost.includes(name));
  const servers = growing ? existing(expected) : expected;
  const down = servers.filter(({ machine }) => machine && machine.status !== "Running");
  if (down.length > 0) {
    return { ok: false, final: down.some(staysDown), reasons: down.map(whyDown) };
  }
  const asked = servers.filter(({ name }) => name !== candidate);
  // A server that refuses this program's token may know the cluster by its leader, and says nothing of itself.
  const open = moving ? asked.filter((server) => !refusesToken(server)) : asked;
  const needed = looksFor({ candidate, growing });
  const silent = open.flatMap((server) => silence(server, needed));
  const doubts = [
    ...asked.flatMap(({ view }) => samplesOf(view).flatMap((look) => doubtsOfLeader(look, servers, lost, guests))),
    ...open.flatMap((server) => ownDoubts(server, servers)),
  ];
  // A server that does not answer explains what the others have to say of it.
  const found = silent.length > 0 ? silent : doubts;
  if (found.length > 0) return { ok: false, final: false, reasons: explain(found, servers) };

  const last = asked.map(({ view }) => samplesOf(view).at(-1));
  const voters = last[0]?.raft?.Servers.filter(({ Voter }) => Voter).length ?? 0;
  if (lost.length > 0 && asked.length * 2 <= voters) {
    const left = `${asked.length} of ${voters} servers would be left`;
    const what = `cannot be spared while ${lost.join(", ")} is lost: ${left}`;
    return { ok: false, final: true, reasons: [{ server: candidate ?? "a server", what }] };
  }
  const leaders = [...new Set(last.map((sample) => sample?.leader))];
  const knows = last.find((sample) => sample?.raft && sample.health);
  // Where an old server leads, ours have joined as far as they can say, and none may go down.
  const oldLeads = moving && !knows && leaders.length === 1;
  if (oldLeads && candidate !== undefined) {
    const what = `the old server at ${leaders[0] ?? ""} leads and refuses this program's token`;
    const remedy = "have a new server lead first, docs/migration.md";
    return { ok: false, final: true, reasons: [{ server: "", what, remedy }] };
  }
  const raft = knows?.raft?.Servers ?? [];
  const leader = oldLeads ? "" : raft.find(({ Address }) => Address === leaders[0])?.Node;
  if (leader === undefined || leaders.length > 1) {
    const what = `the servers do not agree on a leader: ${leaders.join(", ")}`;
    return { ok: false, final: false, reasons: [{ server: "", what }] };
  }
  return {
    ok: true,
    leader,
    raftIds: new Map(raft.map(({ Node, ID }) => [Node, ID])),
    versions: new Map(knows?.health?.Servers.map(({ Name, Version }) => [Name, Version])),
    minQuorum: knows?.minQuorum ?? 0,
    runs: new Map(asked.map(({ name }, i) => [name, last[i]?.runs ?? ""])),
  };
}

function refusesToken({ view }: Server): boolean {
  const samples = samplesOf(view);
  return samples.length > 0 && samples.every(({ leader, self }) => Boolean(leader) && !self?.state);
}

/** Without servers that are yet to be made: those have no machine, and raft does not know them. Two cannot spare one. */
function existing(servers: readonly Server[]): readonly Server[] {
  const looks = servers.flatMap(({ view }) => samplesOf(view));
  const unknown = (name: string) =>
    looks.length > 0 && looks.every(({ raft }) => raft?.Servers.every(({ Node }) => Node !== name));
  const there = servers.filter(({ name, machine }) => machine?.status !== "missing" || !unknown(name));
  return there.length < 3 ? servers : there;
}

function staysDown({ machine }: Server): boolean {
  return machine?.status === "Stopped" || (machine?.status === "missing" && machine.comesBack !== true);
}

function whyDown({ name, machine }: Server): Reason {
  const { id, status, restart } = machine ?? { id: "", status: "", restart: undefined };
  if (status === "missing") return { server: name, what: `has no machine: ${id}` };
  const remedy = status === "Stopped" && restart !== undefined ? `start it: \`${restart}\`` : undefined;
  return { server: name, what: `(${id}) is ${status}`, remedy };
}

export function samplesOf(view: View | undefined): readonly Sample[] {
  return view && "samples" in view ? view.samples : [];
}

/** The remedy is given where it is not a restart of the server's machine. */
type Doubt = readonly [server: string, what: string, remedy?: string];

function explain(doubts: readonly Doubt[], servers: readonly Server[]): Reason[] {
  return [...new Set(doubts.map(([name]) => name))].map((name) => {
    const own = doubts.filter(([doubted]) => doubted === name);
    const command = servers.find((server) => server.name === name)?.machine?.restart;
    const restart = command === undefined ? undefined : `restart it: \`${command}\``;
    const [other] = own.flatMap(([, , remedy]) => remedy ?? []);
    return { server: name, what: [...new Set(own.map(([, what]) => what))].join(", "), remedy: other ?? restart };
  });
}

const journal = "its journal says why: `journalctl -u consul -u consul-disk`";

/** Why a machine's Consul does not answer, by the state of consul.service. */
const units: Readonly<Record<string, readonly [what: string, remedy: string]>> = {
  "start-pre": ["is installing Consul", journal],
  "auto-restart": ["starts its Consul again and again", journal],
  dead: ["has not started its Consul yet", journal],
  left: [
    "has left the cluster",
    `remove it from consul:servers.nodes, or rejoin as root: \`rm ${leftMarker} && systemctl start consul\``,
  ],
  absent: [
    "has not run its user data",
    "its image's cloud-init cannot read user data here, `cloud-init status --long` says why: set another consul:servers.imageId, or servers.metadataTokens to optional",
  ],
};

/** Follows "see that". */
export const serversReach = "the servers reach each other on ports 8300 and 8301 (security group, routes)";

const reach = `see that its disk is not full and that ${serversReach}`;

/** Why there is nothing to learn from a server's answer. */
function silence({ name, view }: Server, needed: number): Doubt[] {
  if (view === undefined || "problem" in view) return [[name, `does not answer (${view?.problem ?? "not asked"})`]];
  const whole = view.samples.filter((look) => !Object.values(look).includes(null));
  if (view.samples.some(({ leader }) => leader === "")) return [[name, "sees no leader", reach]];
  if (whole.length >= needed) return [];
  const [what, remedy] = units[view.samples.at(-1)?.unit ?? ""] ?? ["runs, but its Consul does not answer"];
  return [[name, what, remedy]];
}

/** What speaks against relying on a server by its own account, and on those that are not alive for it. */
function ownDoubts({ name, view }: Server, servers: readonly Server[]): Doubt[] {
  return samplesOf(view).flatMap(({ health, raft, members, self }) => {
    const found: Doubt[] = [];
    const state = self?.state ?? "";
    if (!["Leader", "Follower"].includes(state)) found.push([name, `is in raft state ${state}`]);
    // quorum.sh reads the leader's index first, so a server with a lower one is behind. Autopilot's is up to 2 s old.
    const leads = ({ Leader }: { readonly Leader: boolean }) => Leader;
    const leader = raft?.Servers.find(leads);
    const index = leader && (leader.LastIndex ?? health?.Servers.find(leads)?.LastIndex);
    const behind = (index ?? Infinity) > Number(self?.applied_index);
    if (behind) found.push([name, "has yet to catch up with the leader", reach]);
    for (const { name: other } of servers) {
      if (members?.find(({ Name }) => Name === other)?.Status !== 1) found.push([other, `is not alive for ${name}`]);
    }
    return found;
  });
}

/** What speaks against relying on the servers, as the leader has it; nothing where a look did not reach the leader. */
function doubtsOfLeader(
  { health, raft }: Sample,
  servers: readonly Server[],
  lost: readonly string[],
  guests: readonly string[],
): Doubt[] {
  if (!health || !raft) return [];
  const found: Doubt[] = [];
  for (const { name } of servers) {
    const judged = health.Servers.find(({ Name }) => Name === name);
    // Autopilot counts a new voter up to 2 s after raft does.
    const votes = raft.Servers.some(({ Node, Voter }) => Node === name && Voter) && judged?.Voter !== false;
    if (!votes) found.push([name, "is not a voter"]);
    if (judged?.SerfStatus !== "alive" || !judged.Healthy) found.push([name, "is not healthy"]);
  }
  // A leader that was started after a server had been lost has never heard of it, and does not know its name.
  let nameless = lost.filter((name) => !raft.Servers.some(({ Node }) => Node === name)).length;
  const ours = [...servers.map(({ name }) => name), ...lost];
  for (const { Node, ID, Address } of raft.Servers) {
    if (ours.includes(Node) || guests.includes(Address.split(":")[0] ?? "")) continue;
    if (Node === "(unknown)" && nameless-- > 0) continue;
    const hint = `${inServerShell}, run \`consul operator raft remove-peer -id=${ID}\``;
    found.push([Node, "is in raft and none of ours", hint]);
  }
  return found;
}
