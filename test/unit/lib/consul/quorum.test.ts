import { deepEqual, equal, match, ok } from "assert/strict";
import { MutableSample } from "../../../../cli/offline/fake-cloud";
import {
  checkNeededForQuorum,
  checkQuorum,
  formatBlocker,
  getSamples,
  QuorumQuery,
  sampling,
  Server,
} from "../../../../lib/consul/quorum";
import {
  createProbedServers,
  getRaftAddress,
  SampleModifier,
  serverNames,
} from "../../../support/fixtures/quorum-samples";

/** Runs the check and returns its blockers with their hints, one per line. */
function listBlockers(servers: readonly Server[], query?: QuorumQuery): string {
  const result = checkQuorum(servers, query);
  if (result.ok) return "";
  return result.reasons.map((blocker) => [formatBlocker(blocker), blocker.hint].filter(Boolean).join(": ")).join("\n");
}

/** Restricts a modification to the samples that one server reports. */
function reportedBy(name: string, modify: (sample: MutableSample, index: number) => void): SampleModifier {
  return (sample, reporter, index) => {
    if (reporter === name) modify(sample, index);
  };
}

/** Healthy servers, with some fields of one server replaced. */
function overrideServer(name: string, overrides: Partial<Server>, servers = createProbedServers()): Server[] {
  return servers.map((server) => (server.name === name ? { ...server, ...overrides } : server));
}

/** Healthy servers, except that the host of consul-2 has this status. */
function withHostStatus(status: string): Server[] {
  const host = { id: "i-2", status, restartCommand: "aliyun ecs StartInstance --InstanceId i-2" };
  return overrideServer("consul-2", { host });
}

/** Healthy servers, except that every request to Consul fails on consul-2. @param unit the state of consul.service */
function withUnresponsiveConsul(unit?: string): Server[] {
  const failedRequests = { leader: null, health: null, raft: null, members: null, self: null, unit };
  return createProbedServers(reportedBy("consul-2", (sample) => Object.assign(sample, failedRequests)));
}

function removeRaftVote({ raft }: MutableSample, name: string): void {
  for (const server of raft?.Servers ?? []) if (server.Node === name) server.Voter = false;
}

function markMemberFailed({ members }: MutableSample, name: string): void {
  for (const member of members ?? []) if (member.Name === name) member.Status = 4;
}

/** The leader's index is 100. */
function makeLag({ self }: MutableSample): void {
  if (self) self.applied_index = "99";
}

interface BlockedCase {
  readonly condition: string;
  readonly servers: readonly Server[];
  /** The server to stop; consul-1 by default. */
  readonly candidate?: string;
  readonly expected: RegExp;
}

const notResponding = /^consul-2 .*is not responding.*RebootInstance --InstanceId i-consul-2`$/;

const hostCases: readonly BlockedCase[] = [
  {
    condition: "a peer's host is stopped",
    servers: withHostStatus("Stopped"),
    expected: /^consul-2 \(i-2\) is Stopped: start it: `aliyun ecs StartInstance --InstanceId i-2`$/,
  },
  {
    condition: "the candidate's own host is already stopped",
    servers: withHostStatus("Stopped"),
    candidate: "consul-2",
    expected: /^consul-2 \(i-2\) is Stopped: start it/,
  },
  {
    condition: "a peer's host is starting",
    servers: withHostStatus("Starting"),
    expected: /^consul-2 \(i-2\) is Starting$/,
  },
  {
    condition: "a peer's host is missing",
    servers: overrideServer("consul-2", { host: { id: "", status: "missing", missingReason: "it was deleted" } }),
    expected: /^consul-2 has no host: it was deleted$/,
  },
];

const messagesByUnitState = {
  "start-pre": /^consul-2 is installing Consul: check its logs with `journalctl -u consul -u consul-disk`$/,
  "auto-restart": /^consul-2 has Consul in a restart loop: check its logs/,
  dead: /^consul-2 has not started Consul yet: check its logs/,
  "disk-full": /^consul-2 was stopped because its data disk is full: free space or inodes, or expand the disk/,
  left: /^consul-2 has left the cluster: remove it from .* `rm \/opt\/consul\/left-cluster && /,
  absent: /^consul-2 has not run its user data: the image's cloud-init cannot .* a different consul:servers\.imageId/,
  running: /^consul-2 is running, but Consul is not responding: restart it: /,
};

const probeCases: readonly BlockedCase[] = [
  {
    condition: "the probe of a peer fails",
    servers: overrideServer("consul-2", { view: { problem: "timed out waiting for the command's result" } }),
    expected: notResponding,
  },
  {
    condition: "a peer was not probed",
    servers: overrideServer("consul-2", { view: undefined }),
    expected: notResponding,
  },
  {
    condition: "a peer returns too few samples",
    servers: overrideServer("consul-2", {
      view: { samples: getSamples(createProbedServers()[0]?.view).slice(0, sampling.samples - 1) },
    }),
    expected: notResponding,
  },
  {
    condition: "a peer returns an incomplete sample",
    servers: createProbedServers(
      reportedBy("consul-2", (sample, index) => {
        if (index > 0) sample.self = null;
      }),
    ),
    expected: /^consul-2 is running, but Consul is not responding/,
  },
  {
    condition: "a peer's host responds but its Consul is paused",
    servers: withUnresponsiveConsul(),
    expected:
      /^consul-2 is running, but Consul is not responding: restart it: .*RebootInstance --InstanceId i-consul-2`$/,
  },
  ...Object.entries(messagesByUnitState).map(([unit, expected]) => ({
    condition: `a peer's Consul does not respond and its systemd state is "${unit}"`,
    servers: withUnresponsiveConsul(unit),
    expected,
  })),
];

const leaderCases: readonly BlockedCase[] = [
  {
    condition: "there is no leader",
    servers: createProbedServers((sample) => (sample.leader = "")),
    expected: /^consul-2 sees no leader.*\nconsul-3 sees no leader/,
  },
  {
    condition: "a peer loses the leader in its last sample",
    servers: createProbedServers(
      reportedBy("consul-2", (sample, index) => {
        if (index === sampling.samples - 1) sample.leader = "";
      }),
    ),
    expected: /^consul-2 sees no leader/,
  },
  {
    condition: "the peers follow different leaders",
    servers: createProbedServers(reportedBy("consul-2", (sample) => (sample.leader = getRaftAddress("consul-1")))),
    expected: /^the servers do not agree on a leader: 10.0.0.1:8300, 10.0.0.3:8300$/,
  },
  {
    condition: "the leader is not a Raft peer",
    servers: createProbedServers((sample) => (sample.leader = "10.0.0.9:8300")),
    expected: /do not agree on a leader/,
  },
];

const raftCases: readonly BlockedCase[] = [
  {
    condition: "a peer reports that it is lagging",
    servers: createProbedServers(reportedBy("consul-2", makeLag)),
    expected: /^consul-2 has not caught up with the leader: check that its disk is neither full nor slow/,
  },
  {
    condition: "a peer was lagging in its first sample",
    servers: createProbedServers(
      reportedBy("consul-2", (sample, index) => {
        if (index === 0) makeLag(sample);
      }),
    ),
    candidate: "consul-3",
    expected: /^consul-2 has not caught up with the leader/,
  },
  {
    condition: "the Raft configuration has no leader whose index could be compared",
    servers: createProbedServers(({ raft }) => {
      for (const server of raft?.Servers ?? []) server.Leader = false;
    }),
    expected: /has not caught up with the leader/,
  },
  {
    condition: "a peer is in the Raft state Candidate",
    servers: createProbedServers(
      reportedBy("consul-2", ({ self }) => {
        if (self) self.state = "Candidate";
      }),
    ),
    expected: /^consul-2 is in Raft state Candidate/,
  },
  {
    condition: "all servers are alive but a peer is not a voter yet",
    servers: createProbedServers((sample) => removeRaftVote(sample, "consul-2")),
    expected: /^consul-2 is not a voter/,
  },
  {
    condition: "Raft counts a new voter but autopilot does not yet",
    servers: createProbedServers(({ health }) => {
      for (const server of health?.Servers ?? []) if (server.Name === "consul-2") server.Voter = false;
    }),
    expected: /^consul-2 is not a voter/,
  },
  {
    condition: "the server to stop is not a voter",
    servers: createProbedServers((sample) => removeRaftVote(sample, "consul-1")),
    expected: /^consul-1 is not a voter/,
  },
  {
    condition: "a peer was pruned from Raft",
    servers: createProbedServers(({ raft }) => {
      if (raft) raft.Servers = raft.Servers.filter(({ Node }) => Node !== "consul-2");
    }),
    expected: /^consul-2 is not a voter/,
  },
  {
    condition: "a former server is still a Raft peer",
    servers: createProbedServers(({ raft }) => {
      const peer = { ID: "old-id", Node: "old", Address: "10.0.0.9:8300", Leader: false, Voter: true, LastIndex: 100 };
      raft?.Servers.push(peer);
    }),
    expected:
      /^old is a Raft peer not managed by this stack: on a server .*TOKEN_FILE.*, run `consul operator raft remove-peer -id=old-id`$/,
  },
];

const healthCases: readonly BlockedCase[] = [
  {
    condition: "autopilot has no server list yet",
    servers: createProbedServers((sample) => Object.assign(sample, { health: { Servers: null } })),
    expected: /^consul-2 is not healthy: restart it: .*RebootInstance --InstanceId i-consul-2`$/m,
  },
  {
    condition: "autopilot reports a peer as unhealthy",
    servers: createProbedServers(({ health }) => {
      for (const server of health?.Servers ?? []) if (server.Name === "consul-2") server.Healthy = false;
    }),
    expected: /^consul-2 is not healthy: restart it: .*RebootInstance --InstanceId i-consul-2`$/,
  },
  {
    condition: "the server to stop has already failed",
    servers: createProbedServers((sample) => {
      for (const server of sample.health?.Servers ?? []) if (server.Name === "consul-1") server.SerfStatus = "failed";
      markMemberFailed(sample, "consul-1");
    }),
    expected:
      /^consul-1 is not healthy, is not seen as alive by consul-2, is not seen as alive by consul-3: restart it: .*i-consul-1`$/,
  },
  {
    condition: "one peer sees another as failed, although the leader does not",
    servers: createProbedServers(reportedBy("consul-2", (sample) => markMemberFailed(sample, "consul-3"))),
    expected: /^consul-3 is not seen as alive by consul-2/,
  },
];

describe("checkQuorum", () => {
  it("passes while every peer is a healthy voter that has caught up", () => {
    for (const candidate of [...serverNames, undefined]) {
      const result = checkQuorum(createProbedServers(), { candidate });

      ok(result.ok);
      equal(result.leader, "consul-3");
      equal(result.raftIds.get("consul-2"), "id-of-consul-2");
      deepEqual([...new Set(result.versions.values())], ["1.22.3"]);
    }
  });

  it("takes the leader's index from autopilot if Raft does not report it, as before Consul 1.14.8", () => {
    const createOldServers = (appliedIndex: string) =>
      createProbedServers(({ raft, self }, reporter) => {
        for (const server of raft?.Servers ?? []) delete server.LastIndex;
        if (reporter === "consul-2" && self) self.applied_index = appliedIndex;
      });

    ok(checkQuorum(createOldServers("100")).ok);
    match(listBlockers(createOldServers("99"), { candidate: "consul-1" }), /^consul-2 has not caught up/);
  });

  it("requires several samples per server before a stop, and one otherwise", () => {
    const servers = createProbedServers().map(({ name, view }) => ({
      name,
      view: { samples: getSamples(view).slice(0, 1) },
    }));

    ok(checkQuorum(servers).ok);
    for (const query of [{ candidate: "consul-1" }, { beforeRestart: true }]) {
      match(listBlockers(servers, query), /^consul-2 is running, but Consul is not responding$/m);
    }
  });

  it("passes if the state of the hosts is unknown", () => {
    ok(checkQuorum(createProbedServers().map(({ name, view }) => ({ name, view }))).ok);
  });

  it("does not need a probe of the server to stop", () => {
    const servers = overrideServer("consul-1", { view: undefined });

    ok(checkQuorum(servers, { candidate: "consul-1" }).ok);
    ok(!checkQuorum(servers, { candidate: "consul-2" }).ok);
    ok(!checkQuorum(servers).ok);
  });

  const blockedCases = [...hostCases, ...probeCases, ...leaderCases, ...raftCases, ...healthCases];
  for (const { condition, servers, candidate = "consul-1", expected } of blockedCases) {
    it(`blocks a stop if ${condition}`, () => {
      match(listBlockers(servers, { candidate }), expected);
    });
  }

  it("reports a rejected data disk as final, with the server's reason and the fix", () => {
    const [sample] = getSamples(withUnresponsiveConsul("unmounted")[1]?.view);
    ok(sample);
    const servers = overrideServer("consul-2", { view: { samples: [{ ...sample, error: "it holds XFS" }] } });

    const result = checkQuorum(servers);

    ok(!result.ok && result.final);
    match(listBlockers(servers), /^consul-2 cannot use its data disk \(it holds XFS\): attach the correct disk, or /);
  });

  it("reports a stopped or missing host as final, because waiting cannot help", () => {
    const isFinalByStatus = { Stopped: true, missing: true, Starting: false, Stopping: false };

    for (const [status, isFinal] of Object.entries(isFinalByStatus)) {
      const result = checkQuorum(withHostStatus(status), { candidate: "consul-1" });
      ok(!result.ok);
      equal(result.final, isFinal, status);
    }
  });

  it("reports only the root cause if a server is unresponsive", () => {
    const seenAsFailed = createProbedServers((sample) => markMemberFailed(sample, "consul-2"));
    const servers = overrideServer("consul-2", { view: { problem: "exit 1" } }, seenAsFailed);

    const blockers = listBlockers(servers, { candidate: "consul-1" });

    equal(blockers.split("\n").length, 1);
    match(blockers, /^consul-2 is not responding \(exit 1\)/);
  });

  describe("when scaling from three servers to five", () => {
    const withoutHost = (name: string): Server => ({
      name,
      host: { id: "", status: "missing", missingReason: "none" },
    });
    const scaleUp = (servers: readonly Server[]) => [...servers, withoutHost("consul-4"), withoutHost("consul-5")];

    it("allows a stop while the new servers have not been created", () => {
      for (const candidate of serverNames) ok(checkQuorum(scaleUp(createProbedServers()), { candidate }).ok);
    });

    it("does not report the cluster as healthy until they exist", () => {
      equal(listBlockers(scaleUp(createProbedServers())), "consul-4 has no host: none\nconsul-5 has no host: none");
    });

    it("blocks a stop if one of them existed and was lost, since Raft still counts it", () => {
      const peer = { ID: "id-5", Node: "consul-5", Address: "10.0.0.5:8300", Leader: false, Voter: true, LastIndex: 0 };
      const servers = createProbedServers(({ raft }) => raft?.Servers.push(peer));

      match(listBlockers(scaleUp(servers), { candidate: "consul-1" }), /consul-5 has no host/);
    });

    it("blocks a stop if fewer than three servers exist", () => {
      const withTwoPeers = createProbedServers(({ raft }) => raft?.Servers.splice(1, 1));
      const servers = [...withTwoPeers.filter(({ name }) => name !== "consul-2"), withoutHost("consul-2")];

      equal(listBlockers(servers, { candidate: "consul-1" }), "consul-2 has no host: none");
    });

    it("blocks a stop if no server reports the Raft configuration", () => {
      const withoutRaft = createProbedServers((sample) => (sample.raft = null));
      match(listBlockers(scaleUp(withoutRaft), { candidate: "consul-1" }), /consul-4 has no host/);

      const notProbed = createProbedServers().map(({ name, host }) => ({ name, host }));
      match(listBlockers(scaleUp(notProbed), { candidate: "consul-1" }), /consul-4 has no host/);
    });
  });
});

describe("checkNeededForQuorum", () => {
  it("does not count half of the voters as a majority", () => {
    const lostVoter = { ID: "4", Node: "consul-4", Address: getRaftAddress("consul-4"), Leader: false, Voter: true };
    const withLostVoter = createProbedServers(({ raft }) => void raft?.Servers.push(lostVoter));

    deepEqual(checkNeededForQuorum("consul-1", createProbedServers()), []);
    match(checkNeededForQuorum("consul-1", withLostVoter).map(formatBlocker).join(), /only 2 of 4 servers/);
  });
});
