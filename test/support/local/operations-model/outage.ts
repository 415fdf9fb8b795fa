// Loses quorum, and regains it with `recover`.

import { equal, match, ok } from "assert/strict";
import { connectToSupervisor } from "../../../../cli/local-cluster/control";
import { deleteDisk, killServers, listStoppedServers, servers } from "./cluster";
import { DataRule, keepsEveryWrite, losesUnreplicatedWrites } from "./data-rules";
import { Model, settingKeys } from "./model";
import { formatRun, operate, readHealth, Run } from "./operator";
import type { Operation } from "./sequence";
import { saveSnapshot } from "./snapshots";

export async function loseQuorumAndRecover(model: Model, operation: Operation): Promise<DataRule> {
  const { cluster, log } = model;
  const { choose } = operation;
  const survivor = choose(servers);
  const lost = servers.filter((server) => server !== survivor);
  const [isBehind, hasLostDisks] = [choose([true, false]), choose([true, true, false])];

  const newerSnapshot = isBehind ? await leaveBehind(model, operation, survivor) : undefined;
  log(`kill ${lost.join(" and ")}${hasLostDisks ? ", and delete their disks" : ""}`);
  await killServers(cluster, lost);
  const lostAt = performance.now();
  if (hasLostDisks) for (const server of lost) deleteDisk(cluster, server);
  await connectToSupervisor(cluster.directory, () => undefined).startNode(survivor);
  equal((await readHealth(model)).ok, false);

  const runs: Run[] = [];
  const isRefusal = (run: Run): boolean =>
    !hasLostDisks && run.status === 2 && run.stderr.includes("has a more recent log");
  const run = await operate(model, operation, {
    args: ["recover", ...(hasLostDisks ? [] : lost.flatMap((server) => ["--lost", server]))],
    lineCount: 6,
    onInterrupted: (interrupted) => Promise.resolve(void runs.push(interrupted)),
    mayFail: (run, wasInterrupted) => isRefusal(run) || (wasInterrupted && run.stderr.includes("quorum is not lost")),
  });
  runs.push(run);

  const stopped = listStoppedServers(cluster);
  if (stopped.length > 0) {
    await operate(
      model,
      { ...operation, disturbance: "none" },
      { args: ["server", "restart", ...stopped], lineCount: 0 },
    );
  }

  if (isRefusal(run)) {
    model.count("refused recovery");
    return keepsEveryWrite;
  }
  const output = runs.map(formatRun).join("\n");
  match(output, /be lost: acknowledged writes/);
  ok(newerSnapshot === undefined || output.includes(newerSnapshot), `the newer snapshot is not mentioned:\n${output}`);
  return losesUnreplicatedWrites(lostAt);
}

/** Kills a server, and goes on without it. @returns the ID of a snapshot that is newer than its log, if one was saved */
async function leaveBehind(model: Model, operation: Operation, server: string): Promise<string | undefined> {
  const { choose } = operation;
  model.log(`kill ${server}`);
  await killServers(model.cluster, [server]);
  await model.writer.write(choose(settingKeys), "put");

  const credential = choose(["none", "agent-token", "management-token"]);
  if (credential !== "none") {
    await operate(model, { ...operation, disturbance: "none" }, { args: ["rotate", credential], lineCount: 0 });
  }
  return choose([true, false]) ? saveSnapshot(model) : undefined;
}
