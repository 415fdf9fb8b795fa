// CONTROLLER_SEEDS=7 or 1-50 selects timelines. CONTROLLER_CHECKOUT judges the controller in another directory.
import assert from "assert/strict";
import { measureMisdirectedMs } from "../../../../support/controller/model/address-reuse";
import { startApiOutage } from "../../../../support/controller/model/api-outage";
import { isControllerCheck } from "../../../../support/controller/model/consul/sweep";
import { buildProgram, Program } from "../../../../support/controller/model/controller/program";
import { applicationEvents, platformEvents } from "../../../../support/controller/model/events";
import { limits } from "../../../../support/controller/model/judge/limits";
import { runRollout } from "../../../../support/controller/model/rollout";
import { runTimeline, TimelineResult } from "../../../../support/controller/model/timeline";
import { checkOutOrSkip } from "../../../../support/engine/project";
import { quantile } from "../../../../support/harness/load";
import { readProjectFile } from "../../../../support/project/project-files";
import { previousRelease } from "../../../../support/released/commits";
import { isWeeklyRun } from "../../../../support/runner/scope";
import { createTempDir } from "../../../../support/runner/temp-dir";

const { CONTROLLER_SEEDS, CONTROLLER_CHECKOUT } = process.env;
const [first = 1, last = first] = CONTROLLER_SEEDS?.split("-").map(Number) ?? [1, isWeeklyRun ? 500 : 20];

/** A controller that sends one request for each instance of the first node, every 10 s. */
function buildRogue({ files }: Program, request: string): Program {
  const main = `
    const { readJson, send } = require("./http");
    const headers = { "X-Consul-Token": require("fs").readFileSync("token") };
    const call = (method, path, body) =>
      send("http://10.0.0.1:8500/v1/agent/" + path, { method, headers, body, timeoutMs: 1000 });
    const run = async () => {
      for (const id in await readJson(await call("GET", "services"))) await ${request};
    };
    setInterval(() => run().catch(() => {}), 10000);`;
  return { files: { ...files, "main.js": main } };
}

const listNames = (entries: Iterable<string>): string[] => [...entries].map((entry) => entry.replace(/:.*/, ""));

/** @returns the seeds by rule or by limit */
function groupSeeds(results: ReadonlyMap<number, TimelineResult>, field: "violations" | "exemptions") {
  const seeds = new Map<string, number[]>();
  for (const [seed, result] of results) {
    for (const name of new Set(listNames(result[field]))) seeds.set(name, [...(seeds.get(name) ?? []), seed]);
  }
  return [...seeds];
}

describe("the controller, against a twin without it", function () {
  this.timeout("1h");
  const program = buildProgram(CONTROLLER_CHECKOUT);
  const idle = buildRogue(program, "undefined");

  it(`is never worse than none, and hides what it should, in timelines ${first} to ${last}`, async () => {
    const results = new Map<number, TimelineResult>();
    for (let seed = first; seed <= last; seed++) results.set(seed, await runTimeline(seed, program));
    for (const [name, seeds] of groupSeeds(results, "exemptions")) {
      console.log(`      ${name}: ${seeds.length} timelines`);
    }

    const failures = groupSeeds(results, "violations").map(([rule, seeds]) => `${rule}: seeds ${seeds.join(" ")}`);
    const log = [...results.values()].find(({ violations }) => violations.size > 0)?.log ?? [];
    const excerpt = log.slice(0, log.findIndex((line) => line.includes("VIOLATION")) + 1);
    assert.deepEqual(failures, [], [...failures, "The first of them:", ...excerpt].join("\n"));

    if (CONTROLLER_SEEDS !== undefined) return;
    const occurred = new Set([...results.values()].flatMap(({ events }) => events));
    for (const { name } of [...applicationEvents, ...platformEvents]) assert.ok(occurred.has(name), `never: ${name}`);

    const needed = groupSeeds(results, "exemptions").map(([name]) => name);
    for (const { name } of isWeeklyRun ? limits : []) {
      assert.ok(needed.includes(name), `remove the unused limit ${name}`);
    }
  });

  it("is excused only by documented limits", () => {
    const text = readProjectFile("docs/reference/controller.md") + readProjectFile("docs/contributing/internals.md");
    for (const { name, quotation } of limits) {
      assert.ok(text.replace(/\s+/g, " ").includes(quotation), `no page has the limit "${name}": ${quotation}`);
    }
  });

  it("has a twin that equals a run without a controller", async () => {
    async function recordCatalog(seed: number, controller: Program, side: "ours" | "twin"): Promise<string[]> {
      const states: string[] = [];
      await runTimeline(seed, controller, (world) => () => {
        states.push(JSON.stringify(world[side].servers.getHealth("orders")));
      });
      return states;
    }

    for (const seed of [8, 36]) {
      assert.deepEqual(await recordCatalog(seed, program, "twin"), await recordCatalog(seed, idle, "ours"));
    }
  });

  const rogues = [
    {
      behavior: "does nothing",
      seed: 17,
      rogue: idle,
      rules: ["an exited container is found", "a dispensable instance is found", "a gate stays closed"],
    },
    {
      behavior: "hides every instance",
      rogue: buildRogue(program, `call("PUT", "check/register", { ID: "pod:" + id, ServiceID: id, TTL: "1h" })`),
      rules: ["no instance serves", "a ready instance is missing", "something is left behind"],
    },
    {
      behavior: "deregisters every instance",
      rogue: buildRogue(program, `call("PUT", "service/deregister/" + id)`),
      rules: ["a ready instance is missing", "a live instance is deregistered", "a foreign instance is changed"],
    },
  ];

  for (const { behavior, seed = 7, rogue, rules } of rogues) {
    it(`fails if it ${behavior}`, async () => {
      const broken = listNames((await runTimeline(seed, rogue)).violations);
      for (const rule of rules) assert.ok(broken.includes(rule), `not reported: ${rule}`);
    });
  }
});

describe("the controller, if another service gets the address of a killed pod at once", () => {
  for (const ownCheck of ["ttl", "http", "none"] as const) {
    for (const isDeletedByForce of [false, true]) {
      it(`callers do not find it: own check ${ownCheck}, ${isDeletedByForce ? "deleted by force" : "evicted"}`, async () => {
        const program = buildProgram(CONTROLLER_CHECKOUT);
        for (const seed of [1, 2, 3]) {
          assert.equal(await measureMisdirectedMs(program, seed, { ownCheck, isDeletedByForce }), 0);
        }
      });
    }
  }
});

describe("the controller, while the API server is down", () => {
  const start = () => startApiOutage(buildProgram(CONTROLLER_CHECKOUT));

  it("hides a crashed container within 1.5 s each time, and leaves no check behind", async () => {
    const { world, application, measureListedMs } = await start();
    assert.equal(await measureListedMs(5000), 5000);

    for (const downMs of [10_000, 60_000, 10_000]) {
      application.exit(downMs);
      assert.ok((await measureListedMs(downMs)) <= 1500);
      assert.ok((await measureListedMs(10_000)) >= 8000);
    }

    world.cluster.api.isUp = true;
    assert.equal(await measureListedMs(10_000), 10_000);
    const checks = world.ours.servers.getHealth("orders").flatMap(({ Checks }) => Checks);
    assert.deepEqual(checks.filter(isControllerCheck), []);
  });

  it("writes nothing during a brief restart", async () => {
    const { world, measureListedMs } = await start();
    const writes: string[] = [];
    world.onRequest = ({ method, path }) => void (method === "PUT" && writes.push(path));

    await measureListedMs(2000);
    world.cluster.api.isUp = true;
    await measureListedMs(10_000);
    assert.deepEqual(writes, []);
  });

  it("shows an instance again whose heartbeats continue although its port is closed", async () => {
    const { application, measureListedMs } = await start();
    await measureListedMs(5000);

    application.pod.respond = () => "failure";
    await measureListedMs(34_000);
    assert.equal(await measureListedMs(60_000), 60_000);
  });

  // The model declares a port only on the host's network. A probe would prove that it has been open.
  const withoutProbe = { isHostNetwork: true, probeSeconds: 0 };

  for (const result of ["failure", "timeout"] as const) {
    it(`never hides an instance whose port has never been open, if connections end in a ${result}`, async () => {
      const outage = await startApiOutage(buildProgram(CONTROLLER_CHECKOUT), withoutProbe);
      outage.application.pod.respond = () => result;
      // It would be hidden too briefly for a lookup in each step to notice.
      const failedChecks: string[] = [];
      outage.world.observers.push((change) => {
        if (change.type === "result" && change.status !== "passing") failedChecks.push(change.id);
      });

      assert.equal(await outage.measureListedMs(90_000), 90_000);
      assert.deepEqual(failedChecks, []);
    });
  }

  it("hides a crashed container whose port is only declared", async () => {
    const { application, measureListedMs } = await startApiOutage(buildProgram(CONTROLLER_CHECKOUT), withoutProbe);
    await measureListedMs(5000);

    application.exit(20_000);
    assert.ok((await measureListedMs(20_000)) <= 1500);
  });

  for (const crashMs of [0, 500, 1500, 3000, 10_000]) {
    it(`hides a container within 5 s that crashes ${crashMs} ms after the server has gone silent`, async () => {
      const { application, measureListedMs } = await startApiOutage(buildProgram(CONTROLLER_CHECKOUT), {}, "goSilent");
      assert.equal(await measureListedMs(crashMs), crashMs);

      application.exit(20_000);
      assert.ok((await measureListedMs(20_000)) <= 5000);
    });
  }

  it("watches again once a silent server has returned, and then sends one request every two seconds", async () => {
    const { world, application, measureListedMs } = await startApiOutage(
      buildProgram(CONTROLLER_CHECKOUT),
      {},
      "goSilent",
    );
    await measureListedMs(6000);
    Object.assign(world.cluster.api, { isUp: true, isSilent: false });
    await measureListedMs(10_000);
    const checks = world.ours.servers.getHealth("orders").flatMap(({ Checks }) => Checks);
    assert.deepEqual(checks.filter(isControllerCheck), []);

    const paths: string[] = [];
    world.onRequest = ({ path }) => void (path.startsWith("/v1/") || paths.push(path));
    await measureListedMs(10_000);
    assert.equal(paths.length, 5 * world.controller.replicas.length, paths.join());

    application.exit(10_000);
    assert.ok((await measureListedMs(10_000)) <= 2000);
  });

  it("is not needed for a crashed instance to return", async () => {
    const { world, application, measureListedMs } = await start();
    await measureListedMs(5000);
    application.exit(10_000);
    await measureListedMs(2000);

    for (const replica of world.controller.replicas) replica.requestsLeft = 0;
    await measureListedMs(10_000);
    assert.ok(world.controller.replicas.every(({ isAlive }) => !isAlive));
    assert.equal(await measureListedMs(10_000), 10_000);
  });
});

describe("the controller, in a simulated rollout", () => {
  const podsPerNode = isWeeklyRun ? 67 : 32;

  async function measure(checkout: string | undefined, pauseMs: number) {
    const { drainMs, ...counts } = await runRollout(buildProgram(checkout), podsPerNode, pauseMs);
    return { pods: drainMs.length, medianMs: quantile(drainMs), worstMs: quantile(drainMs, 1), ...counts };
  }

  for (const pauseMs of isWeeklyRun ? [0, 10, 50] : [10]) {
    it(`drains as quickly as the previous release, with ${pauseMs} ms between deletions`, async function () {
      const baseline = await measure(checkOutOrSkip(this, previousRelease, createTempDir()), pauseMs);
      const ours = await measure(CONTROLLER_CHECKOUT, pauseMs);
      console.log(`      ${JSON.stringify({ ours, baseline })}`);

      assert.equal(ours.pods, podsPerNode * 3);
      // One more request shifts all random latencies after it. That alone changes the worst time by up to a half.
      assert.ok(ours.medianMs <= 1.2 * baseline.medianMs, "the median is higher");
      assert.ok(ours.worstMs <= 1.6 * baseline.worstMs, "the worst time is higher");
      assert.ok(ours.consistentReads <= 4 * ours.pods, "a replica checks for a leader more than twice per pod");
    });
  }
});
