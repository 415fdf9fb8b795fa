import { fail, ok } from "assert/strict";
import { useCleanups } from "../support/runner/cleanup";
import { eventually } from "../support/harness/health";
import { ModelCluster, startModelCluster } from "../support/local/operations-model/cluster";
import { DataRule, keepsEveryWrite } from "../support/local/operations-model/data-rules";
import { checkData, listViolations, Model, settingKeys, startModel } from "../support/local/operations-model/model";
import { runOperation } from "../support/local/operations-model/operations";
import { readHealth } from "../support/local/operations-model/operator";
import { disturbances, generateSequence, Kind, kinds, Operation } from "../support/local/operations-model/sequence";
import { isWeeklyRun } from "../support/runner/scope";

// A random sequence of day-two commands against real Consul, while applications write, watch and hold a lock. The
// default has each kind of operation once. MODEL_SEED and MODEL_LENGTH explore further, and MODEL_VERBOSE prints each
// step. The seed fixes every choice, but not the timing of elections and signals.

const { MODEL_SEED, MODEL_LENGTH, MODEL_VERBOSE } = process.env;
/** The default saves, revokes credentials, kills a restore while it writes, recovers, and only then undoes it. */
const seed = MODEL_SEED ?? "15185";
const length = Number(MODEL_LENGTH ?? kinds.length);
/** Before a release, the slow ones are left to the files of their commands, such as rotate.test.ts. */
const skippedKinds: readonly Kind[] = isWeeklyRun
  ? []
  : ["rotate gossip", "rotate agent-token", "rotate ca", "revert stack file", "replace", "restart"];

/** Changes settings and may pass the lock on, so that every snapshot differs from the present. */
async function useCluster(model: Model, { choose }: Operation): Promise<void> {
  await model.writer.write(choose(settingKeys), choose(["put", "delete"] as const));
  await model.writer.write(choose(settingKeys), "put");
  if (choose([true, true, false])) await model.contenders.handOver();

  await checkData(model, keepsEveryWrite);
}

/** A violation fails the test whatever `status` says, so its verdict is only added to the message. */
async function checkInvariants(model: Model, rule: DataRule): Promise<void> {
  const violations = await listViolations(model, rule);
  if (violations.length === 0) return;

  const { ok: isHealthy, problems } = await readHealth(model);
  fail([...violations, isHealthy ? "status is healthy nevertheless" : "status reports:", ...problems].join("\n"));
}

function waitUntilHealthy(model: Model): Promise<void> {
  return eventually("status is not healthy", async () => {
    const { ok: isHealthy, problems } = await readHealth(model);
    ok(isHealthy, problems.join("\n"));
  });
}

async function runStep(model: Model, operation: Operation, isLast: boolean): Promise<void> {
  await useCluster(model, operation);
  await checkInvariants(model, await runOperation(model, operation));

  // `status` takes seconds, so it follows only what changes nodes or may leave something unfinished.
  const { kind, disturbance } = operation;
  if (isLast || disturbance !== "none" || /^(rotate|replace|restart|recover)/.test(kind)) {
    await waitUntilHealthy(model);
    await checkInvariants(model, keepsEveryWrite);
  }
}

describe("day-two commands in a random sequence", function () {
  this.timeout(900_000 + length * 60_000);
  const stopped = new AbortController();
  let cluster: ModelCluster;
  const defer = useCleanups();

  before(async () => {
    cluster = await startModelCluster();
    defer(() => cluster.stop());
    defer(() => stopped.abort());
  });

  it("lose no write unannounced, revive no credential, and keep locks and watchers correct", async () => {
    const startedAt = performance.now();
    const lines: string[] = [];
    const counts: Record<string, number> = {};

    const record = (text: string): void => {
      const line = `${((performance.now() - startedAt) / 1000).toFixed(0).padStart(5)} s  ${text}`;
      lines.push(line);
      if (MODEL_VERBOSE !== undefined) console.log(line);
    };
    const count = (outcome: string): void => void (counts[outcome] = (counts[outcome] ?? 0) + 1);
    const model = await startModel(cluster, { log: (text) => record(`    ${text}`), count }, stopped.signal);

    for (const [index, operation] of generateSequence(seed, length).entries()) {
      const { kind, disturbance } = operation;
      if (skippedKinds.includes(kind)) continue;
      record(`${index + 1}. ${kind}${disturbance === "none" ? "" : `, with ${disturbance}`}`);

      await runStep(model, operation, index === length - 1).catch((error: unknown) => {
        const heading = `MODEL_SEED=${seed} MODEL_LENGTH=${index + 1} failed:`;
        throw new Error([heading, ...lines, "", (error as Error).stack].join("\n"));
      });
      count(kind);
    }
    console.log(`      seed ${seed}, ${length} operations: ${JSON.stringify(counts)}`);

    // A command can end before the line of its signal, but not those of the default sequence.
    if (MODEL_SEED === undefined && length >= kinds.length) {
      for (const outcome of [
        ...kinds.filter((kind) => !skippedKinds.includes(kind)),
        ...(isWeeklyRun ? [...disturbances, "up during a rotation"] : ["SIGKILL"]),
      ]) {
        ok(outcome in counts, `the sequence had no ${outcome}`);
      }
    }
  });
});
