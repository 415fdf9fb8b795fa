import { deepEqual, equal, match, ok } from "assert/strict";
import { assess, assignRoles, findMostRecent, Observation } from "../../../../../cli/commands/recover/assess";
import type { ServerReport } from "../../../../../cli/commands/recover/report";

const getAddress = (n: number): string => `10.0.0.${n}:8300`;
const peers = [1, 2, 3].map(getAddress);

function running(n: number, changes: Partial<ServerReport> = {}): Observation {
  const report: ServerReport = {
    address: getAddress(n),
    data: { id: `id-${n}`, sizeKiB: 2048, freeKiB: 1 << 20 },
    raft: { leader: "", peers },
    lastEntry: { term: 2, index: 50 },
    listening: [getAddress(n)],
    isPending: false,
    isForced: false,
    hasPeersFile: false,
    ...changes,
  };
  return { name: `s${n}`, host: { id: `i-${n}`, name: `s${n}`, status: "Running" }, report };
}

function down(n: number, status: string, changes: Partial<Observation> = {}): Observation {
  return { name: `s${n}`, host: { id: `i-${n}`, name: `s${n}`, status, restartCommand: "start it" }, ...changes };
}

const gone = (n: number): Observation => down(n, "missing");
const storage = "disk d-2";
const stack = { name: "prod", directory: undefined };

function getAction(servers: readonly Observation[], lost: readonly string[] = []): string {
  return assess(assignRoles(servers, lost), stack).action;
}

function getReasons(servers: readonly Observation[], lost: readonly string[] = []): string {
  const assessment = assess(assignRoles(servers, lost), stack);
  ok(assessment.action === "refuse", `it would ${assessment.action}`);
  return assessment.reasons.join("\n");
}

describe("recover: the decision to force quorum", () => {
  it("recovers one survivor of three, and one or two of five", () => {
    equal(getAction([running(1), gone(2), gone(3)]), "recover");
    equal(getAction([running(1), ...[2, 3, 4, 5].map(gone)]), "recover");
    equal(getAction([running(1), running(2), ...[3, 4, 5].map(gone)]), "recover");
  });

  it("does not count a recreated, empty server as a survivor", () => {
    const empty = (n: number) => running(n, { raft: { leader: "", peers: [] } });

    equal(getAction([running(1), empty(2), empty(3)]), "recover");
    match(getReasons([empty(1), empty(2), gone(3)]), /no server has Raft data.*restore latest --stack prod`/);
  });

  it("refuses while any server sees a leader, even one that is declared lost", () => {
    const follower = running(2, { raft: { leader: getAddress(3), peers } });

    match(getReasons([running(1), follower, down(3, "Stopped")], ["s2", "s3"]), /10.0.0.3:8300 is the leader/);
  });

  it("reports two leaders, even after an interrupted run", () => {
    const leading = (n: number) => running(n, { raft: { leader: getAddress(n), peers }, isPending: true });

    match(getReasons([leading(1), leading(2), gone(3)]), /different leaders: s1, s2/);
    equal(getAction([leading(1), gone(2), gone(3)]), "finish");
  });

  describe("after an interrupted run, if the lost servers have returned and elected a leader", () => {
    const following = { leader: getAddress(2), peers };
    const withSurvivor = (changes: Partial<ServerReport>): Observation[] => [
      running(1, { isPending: true, raft: undefined, ...changes }),
      ...[2, 3].map((n) => running(n, { raft: following })),
    ];

    it("starts a survivor whose Raft data is unchanged", () => {
      equal(getAction(withSurvivor({}), ["s2", "s3"]), "finish");
    });

    it("refuses while the survivor may be a quorum by itself, and names the repair", () => {
      for (const raft of [undefined, { ...following, peers: [getAddress(1)] }]) {
        match(getReasons(withSurvivor({ isForced: true, raft })), /Do not start s1 .* replace s1 --stack prod`/);
      }
    });

    it("finishes once the survivor has the leader's peers", () => {
      equal(getAction(withSurvivor({ isForced: true, raft: { ...following, peers: peers.toReversed() } })), "finish");
    });
  });

  it("ends a split if the returned side is declared lost, although its log is more recent", () => {
    const survivor = running(1, { raft: { leader: getAddress(1), peers: [getAddress(1)] } });
    const returned = [2, 3].map((n) =>
      running(n, { raft: { leader: getAddress(2), peers }, lastEntry: { term: 9, index: 99 } }),
    );

    equal(getAction([survivor, ...returned], ["s2", "s3"]), "recover");
    for (const lost of [[], ["s1"], ["s2"]]) match(getReasons([survivor, ...returned], lost), /different leaders/);
  });

  it("refuses if a majority has data", () => {
    match(getReasons([running(1), running(2), gone(3)]), /2 of 3 servers .* port 8300/);
    match(getReasons([running(1), running(2, { raft: undefined }), gone(3)]), /s2 is not responding. Start it/);
  });

  it("counts Raft peers that are no longer in the settings", () => {
    const raft = { leader: "", peers: [1, 2, 3, 4, 5].map(getAddress) };

    equal(getAction([running(1, { raft }), running(2, { raft }), gone(3)]), "recover");
  });

  const unmounted = { ...running(2, { data: undefined, raft: undefined, listening: [] }), storage };
  for (const [situation, server, message] of [
    ["a stopped instance", down(2, "Stopped", { storage }), /s2 is Stopped.*`start it`.*delete disk d-2/],
    ["a deleted instance whose disk exists", down(2, "missing", { storage }), /has no host.*up --refresh/],
    ["a partitioned host", down(2, "Running", { problem: "timed out" }), /s2 cannot be queried \(timed out\)/],
    ["an evicted pod on a NotReady node", down(2, "Terminating", { storage }), /s2 is Terminating/],
    ["an instance whose disk is not mounted", unmounted, /once disk d-2 is mounted/],
  ] as const) {
    it(`refuses for ${situation}, unless it is declared lost`, () => {
      const servers = [running(1), server, gone(3)];

      match(getReasons(servers), message);
      equal(getAction(servers, ["s2"]), "recover");
      equal(assignRoles(servers, ["s2"])[1]?.role, "abandoned");
    });
  }

  it("refuses while a lost server accepts connections, even if it is declared lost", () => {
    const survivor = running(1, { listening: [1, 2].map(getAddress) });

    match(getReasons([survivor, gone(2), gone(3)], ["s2"]), /still running at 10.0.0.2:8300/);
  });

  it("resets a pod in a crash loop if it is declared lost", () => {
    equal(assignRoles([down(2, "CrashLoopBackOff", { storage })], ["s2"])[0]?.role, "reset");
  });

  it("does not give up the most recent log", () => {
    const recent = running(2, { lastEntry: { term: 3, index: 40 } });

    match(getReasons([running(1), recent, gone(3)], ["s2"]), /s2 has a more recent log than s1/);
    equal(getAction([running(1), recent, gone(3)], ["s1"]), "recover");
  });

  it("names the most recent log only if it knows all of them", () => {
    const findName = (...servers: Observation[]) => findMostRecent(assignRoles(servers, []))?.name;
    const unknown = running(2, { lastEntry: undefined });

    deepEqual(
      [findName(running(1), running(2, { lastEntry: { term: 3, index: 1 } })), findName(running(1), unknown)],
      ["s2", undefined],
    );
  });

  it("refuses without room for the backup, or without a node ID", () => {
    const data = { id: "id-1", sizeKiB: 2048, freeKiB: 3072 };

    match(getReasons([running(1, { data }), gone(2), gone(3)]), /s1 needs 4 MiB .* 3 MiB are free/);
    match(getReasons([running(1, { data: { ...data, id: "" } }), gone(2), gone(3)]), /no valid node-id/);
  });

  it("warns about a peers.json that an interrupted run has left", () => {
    const interrupted = running(1, { raft: undefined, isPending: true, hasPeersFile: true });

    match(getReasons([interrupted, running(2), gone(3)]), /s1 has a raft\/peers.json/);
  });
});
