import { deepEqual, equal, match, ok } from "assert/strict";
import { symlinkSync } from "fs";
import { join } from "path";
import { programDir } from "../../../../cli/project/paths";
import type { buildAlertFiles } from "../../../../lib/alerts/alerts";
import { findViolations } from "../../../support/alert-model/oracle";
import { listMessages, scenarios } from "../../../support/alert-model/scenarios";
import { Deployments, python, simulate, SimulatedHistory } from "../../../support/alert-model/simulate";
import { Fault, forever, generateTimelines, Timeline } from "../../../support/alert-model/timeline";
import { checkOutOrSkip } from "../../../support/engine/project";
import { isWeeklyRun } from "../../../support/runner/scope";
import { skipFor } from "../../../support/runner/tools";
import { useTempDir } from "../../../support/runner/temp-dir";

const seed = Number(process.env.ALERT_SEED ?? 1);

/** @throws if the oracle finds a violation */
function play(timeline: Timeline, deployments?: Deployments): SimulatedHistory {
  const [history] = simulate([timeline], deployments);
  ok(history);
  deepEqual(findViolations(timeline, history), []);
  return history;
}

const playFaults = (seconds: number, ...faults: Fault[]) => play({ servers: 3, seconds, faults });
const listStatuses = ({ messages }: SimulatedHistory): string[] => messages.map(({ status }) => status);
const countHeartbeats = ({ heartbeats }: SimulatedHistory, start: number, end = forever): number =>
  heartbeats.filter((at) => start <= at && at < end).length;

describe("alerts on a simulated cluster", function () {
  this.timeout("30m");
  const deadServer: Fault = { kind: "powerOff", server: 3, start: 0, end: forever };

  before(function () {
    if (python === "") skipFor(this, "python3 is not on PATH");
  });

  const count = isWeeklyRun ? 200 : 6;
  it(`are neither silent nor a flood in ${count} random timelines of seed ${seed}`, async () => {
    const timelines = await generateTimelines(seed, count);
    const failures = simulate(timelines).flatMap((history, i) => {
      const timeline = timelines[i];
      return timeline
        ? findViolations(timeline, history).map((violation) => `${violation} in ${JSON.stringify(timeline)}`)
        : [];
    });
    deepEqual(failures, []);
  });

  it("report a dead server within three minutes while a second one keeps crashing", () => {
    const { timeline, expected } = scenarios["a dead server and a second one that keeps crashing"];
    const history = play(timeline);

    deepEqual(listMessages(history), expected);
    ok(history.messages.some(({ server, at }) => server === "server-3" && at <= 15 + 180));
    equal(countHeartbeats(history, 180), 0);
    ok(history.flapping.includes("ConsulNoLeader"));
  });

  it("name a leader that accepts no connections, and stop the heartbeat", () => {
    const { timeline, expected } = scenarios["a leader that accepts no connections"];
    const history = play(timeline);

    deepEqual(listMessages(history), expected);
    match(history.messages[0]?.summary ?? "", /^writes through server-2, server-3 fail\. Check the leader, server-1,/);
    equal(countHeartbeats(history, 15), 0);
  });

  it("report one incident for a server that is cut off most of the time, however long", () => {
    const { timeline, expected } = scenarios["a server that is cut off most of the time"];
    const history = play({ ...timeline, seconds: 1800 });

    deepEqual(listMessages(history), expected);
    deepEqual(history.flapping, ["ConsulServerDown/server-2"]);
  });

  it("send nothing during a rolling update", () => {
    deepEqual(play(scenarios["a rolling update"].timeline).messages, []);
  });

  it("add one Raft entry a minute from each server of a healthy cluster, and no key", () => {
    // The simulation starts a minute early.
    const { raftEntries, records } = playFaults(540);
    deepEqual({ raftEntries, records }, { raftEntries: 30, records: [] });
  });

  it("report a follower that cannot forward writes, although autopilot finds it healthy", () => {
    const fault: Fault = { kind: "blockOutbound", server: 2, start: 0, end: forever };
    deepEqual(listMessages(playFaults(300, fault)), ["firing ConsulWritesFailing server-2"]);

    // It has not recovered just because it has stopped.
    const history = playFaults(700, fault, { kind: "crash", server: 2, start: 300, end: forever });
    deepEqual(listStatuses(history), ["firing", "firing"]);
  });

  it("keep an incident open for an hour if it returns after its recovery", () => {
    const history = playFaults(3600, { ...deadServer, flap: { period: 700, away: 200 } });
    deepEqual(listStatuses(history), ["firing", "resolved", "firing"]);
  });

  it("say once that all servers cannot check, and stop the heartbeat", () => {
    const history = playFaults(
      900,
      ...[1, 2, 3].map((server): Fault => ({ kind: "denied", server, start: 15, end: 400 })),
    );

    deepEqual(listMessages(history), ["firing ConsulCheckFailing server-1", "resolved ConsulCheckFailing server-1"]);
    equal(countHeartbeats(history, 15, 400), 0);
  });

  it("send one message if a server with a wrong clock disagrees with the others", () => {
    const history = playFaults(600, deadServer, { kind: "clock", server: 2, start: 0, end: forever, offset: 200_000 });
    deepEqual(listMessages(history), ["firing ConsulServerDown server-3", "firing ConsulSnapshotOld"]);
  });

  it("repeat a message only once in an hour if the receiver does not confirm it", () => {
    const history = playFaults(1800, deadServer, { kind: "slow", start: 0, end: forever });

    deepEqual(listStatuses(history), ["firing", "firing"]);
    equal(countHeartbeats(history, 150), 0);
  });

  describe("next to the release 5c2ef59b", () => {
    const directory = useTempDir();
    let release: typeof buildAlertFiles;

    before(function () {
      const checkout = checkOutOrSkip(this, "5c2ef59b", directory);
      symlinkSync(join(programDir, "node_modules"), join(checkout, "node_modules"));
      release = (require(join(checkout, "lib/consul/alerts/alerts")) as { buildAlertFiles: typeof release })
        .buildAlertFiles;
    });

    const changes: Record<string, Deployments> = {
      "an upgrade": (server) => [{ at: 0, release }, { at: 200 + server * 60 }],
      "an interrupted upgrade": (server) => [server === 1 ? { at: 0 } : { at: 0, release }],
    };
    // Quorum is lost for a while, so there is a record in KV and one on a server's disk.
    const faults: Fault[] = [
      { ...deadServer, end: 480 },
      { kind: "crash", server: 2, start: 180, end: 420 },
    ];

    for (const [name, deployments] of Object.entries(changes)) {
      it(`report each incident and its recovery once across ${name}`, () => {
        const [history] = simulate([{ servers: 3, seconds: 900, faults }], deployments);
        ok(history);

        const incidents = ["ConsulNoLeader", "ConsulServerDown server-3"];
        deepEqual(
          listMessages(history),
          ["firing", "resolved"].flatMap((status) => incidents.map((incident) => `${status} ${incident}`)),
        );
        deepEqual(history.records, []);
      });
    }
  });
});
