import { deepEqual, doesNotMatch, equal, match, ok, throws } from "assert/strict";
import { spawnSync } from "child_process";
import { chmodSync, cpSync, readFileSync, rmSync, writeFileSync } from "fs";
import { delimiter, join } from "path";
import { parse } from "yaml";
import { listDueItems, MaintenanceOutputs } from "../../../../cli/commands/due/due-items";
import { findLastDeployment, parseUpdates } from "../../../../cli/pipeline/history";
import { listImageWarnings } from "../../../../cli/commands/due/image-age";
import { findNextOpening, isWindowOpen } from "../../../../cli/commands/due/maintenance-window";
import { findStacksWithOpenWindow } from "../../../../cli/commands/due/open-windows";
import { reportDue } from "../../../../cli/commands/due/report";
import type { StackOutputs } from "../../../../cli/deployment/stack";
import { LocalProviders } from "../../../../cli/local-cluster/providers";
import { loopbackConfig } from "../../../../cli/local-cluster/supervisor";
import { environments } from "../../../../cli/offline/fixtures";
import { runProgram } from "../../../../cli/offline/run-program";
import { programDir } from "../../../../cli/project/paths";
import { stackConfig } from "../../../../cli/project/stack-file";
import { MaintenanceSettings, parseSettings, readSettings, Settings } from "../../../../settings";
import { maintenance } from "../../../../settings/blocks/maintenance";
import { parseDeployedSettings } from "../../../../settings/loading/parse";
import { collectWarnings } from "../../../../settings/warnings/list";
import type { Expiry } from "../../../../stacks/outputs";
import { ScheduledStack } from "../../../support/cli/scheduled-stack";
import { useCleanupsPerTest } from "../../../support/runner/cleanup";
import { createTempDir } from "../../../support/runner/temp-dir";

const day = 86_400_000;
const at = (text: string) => new Date(text);

describe("the maintenance window", () => {
  const defaultWindow = maintenance.parse({});
  const parseWindow = (input: object): MaintenanceSettings => maintenance.parse(input);

  it("is open on the configured days and hours, in its time zone", () => {
    deepEqual(defaultWindow, { days: ["tue", "wed", "thu"], from: "02:00", to: "05:00", timeZone: "UTC" });
    // 1 December 2026 is a Tuesday.
    const isOpen = (text: string, input: object = {}) => isWindowOpen(parseWindow(input), at(text));
    deepEqual(
      ["01:59", "02:00", "04:59", "05:00"].map((time) => isOpen(`2026-12-01T${time}:30Z`)),
      [false, true, true, false],
    );
    ok(!isOpen("2026-11-30T03:00:00Z") && !isOpen("2026-12-04T03:00:00Z"));

    const shanghai = { timeZone: "Asia/Shanghai" };
    ok(isOpen("2026-11-30T18:30:00Z", shanghai), "it is 2:30 on Tuesday in Shanghai");
    ok(!isOpen("2026-12-01T02:30:00Z", shanghai) && isOpen("2026-12-02T20:00:00Z", shanghai));
    ok(!isOpen("2026-12-03T18:30:00Z", shanghai), "it is Friday in Shanghai");
  });

  it("can span midnight, and belongs to the day on which it starts", () => {
    const night = parseWindow({ days: ["sat"], from: "23:00", to: "01:30" });
    deepEqual(
      ["2026-12-05T22:59Z", "2026-12-05T23:00Z", "2026-12-06T01:29Z", "2026-12-06T01:30Z", "2026-12-05T00:30Z"].map(
        (text) => isWindowOpen(night, at(text)),
      ),
      [false, true, true, false, false],
    );
  });

  it("follows daylight saving time", () => {
    const berlin = parseWindow({ days: ["sun"], from: "03:00", to: "04:00", timeZone: "Europe/Berlin" });
    // 3:30 in Berlin is 2:30 UTC in winter and 1:30 UTC in summer.
    ok(isWindowOpen(berlin, at("2027-03-21T02:30:00Z")) && !isWindowOpen(berlin, at("2027-03-21T01:30:00Z")));
    ok(isWindowOpen(berlin, at("2027-04-04T01:30:00Z")) && !isWindowOpen(berlin, at("2027-04-04T02:30:00Z")));
  });

  it("reports when it is next open", () => {
    equal(findNextOpening(defaultWindow, at("2026-12-03T05:00:00Z")).toISOString(), "2026-12-08T02:00:00.000Z");
    equal(findNextOpening(defaultWindow, at("2026-12-01T03:00:20Z")).toISOString(), "2026-12-01T03:01:00.000Z");
  });

  it("rejects invalid settings and describes the valid ones", () => {
    const base = { ...readRawSettings("prod"), gossip: {}, certificates: {} };
    const assertRejected = (input: object, expectedError: RegExp) =>
      throws(() => parseSettings({ ...base, maintenance: input }), expectedError);

    assertRejected({ days: ["tuesday"] }, /maintenance\.days.*one of sun, mon/s);
    assertRejected({ days: [] }, /maintenance\.days.*at least one day/s);
    assertRejected({ from: "2:00" }, /maintenance\.from.*a time in HH:MM format, such as 02:00/s);
    assertRejected({ from: "02:00", to: "02:30" }, /maintenance\.to.*at least one hour after maintenance\.from/s);
    assertRejected({ timeZone: "Asia/Peking" }, /maintenance\.timeZone.*an IANA time zone such as Asia\/Shanghai/s);
  });

  it("rejects an abbreviation that is no IANA zone, unless it is deployed already", () => {
    const withZone = (timeZone: string) => ({ ...readRawSettings("prod"), maintenance: { timeZone } });

    for (const zone of ["CST", "cst", "IST", "BST", "PST"]) {
      throws(() => parseSettings(withZone(zone)), /maintenance\.timeZone.*abbreviation.*Asia\/Shanghai/s, zone);
    }
    throws(() => parseSettings(withZone("CST")), /taken for America\/Chicago/);
    equal(parseDeployedSettings(withZone("CST")).maintenance?.timeZone, "CST");
    for (const zone of ["UTC", "GMT", "PRC", "CET", "EST", "+08:00", "Etc/GMT-8"]) parseSettings(withZone(zone));
  });

  it("warns that Etc/GMT+8 is west of Greenwich", () => {
    const warn = (timeZone: string) =>
      collectWarnings(readSettings({ ...stackConfig("prod"), "consul:maintenance": JSON.stringify({ timeZone }) }))
        .filter((warning) => warning.includes("timeZone"))
        .join();

    match(warn("Etc/GMT+8"), /is 8 hours behind UTC.*Asia\/Shanghai/);
    match(warn("Etc/GMT-8") + warn("Etc/GMT+0") + warn("Asia/Shanghai"), /^$/);
  });
});

/** Returns a stack's settings before validation. */
function readRawSettings(stack: string): Record<string, unknown> {
  const settings: Record<string, unknown> = {};
  for (const [key, value] of Object.entries(stackConfig(stack))) {
    if (!key.startsWith("consul:")) continue;

    const name = key.slice("consul:".length);
    const isJson = /^[[{]/.test(value) || name === "raftMultiplier";
    settings[name] = isJson ? JSON.parse(value) : value;
  }
  return settings;
}

describe("listDueItems", () => {
  const prod = { name: "prod", directory: undefined };
  const now = at("2026-12-01T00:00:00Z");
  const inDays = (days: number) => new Date(now.getTime() + days * day).toISOString();
  const settings = (change: object = {}): Settings => parseSettings({ ...readRawSettings("prod"), ...change });
  const deployed = (expiry: Partial<Expiry> = {}, consulVersion = settings().version): MaintenanceOutputs => ({
    consulVersion,
    expiry: { ca: inDays(3000), serverCertificate: inDays(900), gossipKey: inDays(200), ...expiry },
  });
  const listDue = (change: object = {}, expiry: Partial<Expiry> = {}, version?: string) =>
    listDueItems({ ...prod, settings: settings(change) }, deployed(expiry, version), now).map(
      ({ message, by, fix }) => `${by}: ${message}: ${fix}`,
    );

  it("is empty for an up-to-date stack", () => deepEqual(listDue(), []));

  it("lists a server certificate from the day on which `up` would renew it", () => {
    deepEqual(listDue({}, { serverCertificate: inDays(365.5) }), []);
    match(listDue({}, { serverCertificate: inDays(365) }).join(), /^up: a server certificate expires on 2027-12-01T/);
    match(listDue({ certificates: { renewDays: 100 } }, { serverCertificate: inDays(99) }).join(), /^up: /);
  });

  it("leaves a patch upgrade to `up`, and any other version change to an operator", () => {
    deepEqual(listDue({ version: "2.0.3" }, {}, "2.0.1"), [
      "up: Consul 2.0.3 is configured, but 2.0.1 is deployed: `pulumi up` installs it",
    ]);
    match(listDue({ version: "2.0.0" }, {}, "2.0.1").join(), /^person: /);
    match(listDue({ version: "2.0.1" }, {}, "1.22.5").join(), /^person: /);
    match(listDue({ version: "2.0.10" }, {}, "2.0.9").join(), /^up: /);
  });

  it("lists a gossip key rotation for an operator, with the command that starts or resumes it", () => {
    for (const gossip of [{}, { generation: 1, alsoAccepted: [2] }, { generation: 2, alsoAccepted: [1] }]) {
      const [line = "", ...rest] = listDue({ gossip }, { gossipKey: inDays(-1) });
      deepEqual(rest, []);
      match(line, /^person: .*: run `npm run rotate -- gossip --stack prod`/);
    }
    deepEqual(listDue({}, { gossipKey: inDays(1) }), []);
  });

  it("lists a management token whose previous generation is still valid", () => {
    match(
      listDue({ tokens: { managementGeneration: 2, keepOldManagementToken: true } }).join(),
      /^person: a management token rotation is in progress.*`npm run rotate -- management-token --stack prod`/,
    );
    deepEqual(listDue({ tokens: { managementGeneration: 2 } }), []);
    deepEqual(listDue({ tokens: { keepOldManagementToken: true } }), []);
  });

  it("lists the CA for an operator before a server certificate would outlive it", () => {
    match(listDue({}, { ca: inDays(1094) }).join(), /^person: .*`npm run rotate -- ca --stack prod`/);
    deepEqual(listDue({}, { ca: inDays(1096) }), []);
    const inProgress = listDue({ certificates: { caGeneration: 1, caAlsoTrusted: [2] } }).join();
    match(inProgress, /^person: a CA rotation is in progress: run `npm run rotate -- ca --stack prod`/);
  });

  it("has an operator renew an expired CA before any step of a rotation", () => {
    for (const certificates of [{}, { caAlsoTrusted: [2] }]) {
      match(
        listDue({ certificates }, { ca: "2026-12-01T07:59:59.123456789+08:00" }).join(),
        /^person: the certificate authority expired on \S+ run `pulumi up -s prod[^`]*` to renew it/,
      );
    }
  });

  it("reports on a local cluster without Pulumi, a window or a pipeline", async () => {
    const { expiry } = deployed({ serverCertificate: inDays(-1) });
    const outputs = { expiry } as StackOutputs;
    const local = {
      name: "local",
      project: "consul",
      directory: "cluster-local",
      settings: readSettings(stackConfig("local")),
      outputs,
    };

    const text = (await reportDue(local, now, { directory: programDir, patches: undefined })).formatText(false);

    match(text, /^local: 1 due\n- a server certificate expired on \S+ restart `npm start` to renew it\n/);
    doesNotMatch(text, /pulumi|pipeline|window/i);
  });

  it("ignores certificates and keys in a stack that has only agents", () => {
    const agents = parseSettings(readRawSettings("prod-agents"));
    deepEqual(
      listDueItems(
        { ...prod, settings: agents },
        deployed({ serverCertificate: inDays(-1), gossipKey: inDays(-1) }),
        now,
      ),
      [],
    );
  });

  it("keeps certificates valid through fifteen unattended months", async function () {
    this.timeout("1m");
    const directory = createTempDir();
    let clock = at("2026-11-29T12:00:00Z");
    const certificates = { serverDays: 365, renewDays: 60 };
    const config = {
      ...stackConfig("local"),
      ...loopbackConfig("127.58.0"),
      "consul:certificates": JSON.stringify(certificates),
    };
    /** Simulates `pulumi up`, in which the tls provider renews certificates that are due. */
    const up = async (): Promise<MaintenanceOutputs> => {
      const providers = new LocalProviders(join(directory, "state.json"), () => clock);
      const { outputs } = await runProgram("local", config, providers);
      providers.save();
      return { expiry: outputs.expiry?.value as Expiry, consulVersion: String(outputs.consulVersion?.value) };
    };
    const local = parseSettings({ ...readRawSettings("local"), certificates, maintenance: {} });
    let state = await up();
    const firstExpiry = state.expiry.serverCertificate;
    const updateTimes: string[] = [];
    let minRemainingMs = Infinity;

    // Like the pipeline, checks once an hour and updates only in the window.
    const end = new Date(clock.getTime() + 456 * day);
    for (; clock < end; clock = new Date(clock.getTime() + 3_600_000)) {
      minRemainingMs = Math.min(minRemainingMs, Date.parse(state.expiry.serverCertificate) - clock.getTime());
      ok(minRemainingMs > 0, `a certificate expired on ${state.expiry.serverCertificate}`);
      if (!local.maintenance || !isWindowOpen(local.maintenance, clock)) continue;
      if (!listDueItems({ ...prod, settings: local }, state, clock).some(({ by }) => by === "up")) continue;
      updateTimes.push(clock.toISOString());
      state = await up();
    }

    ok(Date.parse(firstExpiry) < clock.getTime(), "without an `up` it would have expired");
    // One renewal: it was due on Thursday the 30th at 12:00, and the window opened on Tuesday.
    deepEqual(updateTimes, ["2027-10-05T02:00:00.000Z"]);
    ok(minRemainingMs > 55 * day, `${minRemainingMs / day} days were left`);
  });
});

describe("the scheduled pipeline", () => {
  it("uses the commit of the last successful update", () => {
    const update = (head: string | undefined, overrides: object = {}) => ({
      kind: "update",
      result: "succeeded",
      environment: { "git.head": head },
      ...overrides,
    });
    const findDeployedCommit = (history: object[]) => findLastDeployment(parseUpdates(history))?.commit;
    const [a, b] = ["a".repeat(40), "b".repeat(40)];
    equal(
      findDeployedCommit([update(a, { result: "failed" }), update(b, { kind: "preview" }), update(b), update(a)]),
      b,
    );
    for (const none of [[], [update(undefined)], [update("--orphan")], [update(a, { result: "failed" })]]) {
      equal(findDeployedCommit(none), undefined);
    }
  });

  it("finds the stacks with an open window from their stack files", () => {
    const directory = createTempDir();
    cpSync(join(programDir, "Pulumi.yaml"), join(directory, "Pulumi.yaml"));
    const writeStack = (name: string, text: string) => writeFileSync(join(directory, `Pulumi.${name}.yaml`), text);
    writeStack("a", "config:\n  consul:maintenance: { days: [tue] }\n");
    writeStack("b", "config:\n  consul:maintenance: {}\n");
    writeStack("c", "config: {}\n");
    const findOpen = (time: string) => findStacksWithOpenWindow(at(time), directory);

    deepEqual(findOpen("2026-12-01T03:00:00Z"), { stacks: ["a", "b"], errors: [] });
    deepEqual(findOpen("2026-12-02T03:00:00Z"), { stacks: ["b"], errors: [] });
    deepEqual(findOpen("2026-12-02T06:00:00Z"), { stacks: [], errors: [] });
  });

  it("does not fail for a stack that imports an ESC environment, and uses a window in its file", () => {
    const directory = createTempDir();
    cpSync(join(programDir, "Pulumi.yaml"), join(directory, "Pulumi.yaml"));
    const environment = "environment: [consul/shared]\n";
    writeFileSync(join(directory, "Pulumi.a.yaml"), environment);
    writeFileSync(join(directory, "Pulumi.b.yaml"), `${environment}config:\n  consul:maintenance: {}\n`);

    // test/engine/pulumi-cloud.test.ts checks the warning.
    deepEqual(findStacksWithOpenWindow(at("2026-12-01T03:00:00Z"), directory), { stacks: ["b"], errors: [] });
  });

  it("reports invalid stack files, and still finds the other stacks", () => {
    const directory = createTempDir();
    cpSync(join(programDir, "Pulumi.yaml"), join(directory, "Pulumi.yaml"));
    const writeStack = (name: string, text: string) => writeFileSync(join(directory, `Pulumi.${name}.yaml`), text);
    writeStack("day", "config:\n  consul:maintenance: { days: [tuesday] }\n");
    writeStack("empty", "");
    writeStack("good", "config:\n  consul:maintenance: {}\n  consul:gossip: { existingKey: { secure: v1:x } }\n");
    writeStack("hidden", "config:\n  consul:maintenance: { secure: v1:x }\n");
    writeStack("nothing", "config:\n  consul:maintenance:\n");
    writeStack("tab", "config:\n\tconsul:maintenance: {}\n");

    const { stacks, errors } = findStacksWithOpenWindow(at("2026-12-01T03:00:00Z"), directory);

    deepEqual(stacks, ["good"]);
    deepEqual(
      errors.map((error) => error.split(": ")[0]),
      ["Pulumi.day.yaml", "Pulumi.hidden.yaml", "Pulumi.nothing.yaml", "Pulumi.tab.yaml"],
    );
    equal(
      errors[0],
      'Pulumi.day.yaml: consul:maintenance.days[0]: "tuesday" - must be one of sun, mon, tue, wed, thu, fri, sat',
    );
  });

  it("updates every deployed stack, one at a time, on GitHub and GitLab", () => {
    const deployed = environments.filter((name) => name !== "local");
    const tuesday = at("2026-11-30T18:30:00Z");
    deepEqual(findStacksWithOpenWindow(tuesday), { stacks: [...deployed].sort(), errors: [] });

    const workflow = readFileSync(join(programDir, ".github/workflows/maintain.yml"), "utf8");
    const { on, concurrency, jobs } = parse(workflow) as {
      on: { schedule: { cron: string }[] };
      concurrency: unknown;
      jobs: Record<string, { environment?: string; strategy?: object; steps: { run?: string }[] }>;
    };
    deepEqual(on.schedule, [{ cron: "23 * * * *" }]);
    deepEqual(concurrency, { group: "maintain", "cancel-in-progress": false });
    deepEqual(jobs.maintain?.strategy, {
      "fail-fast": false,
      "max-parallel": 1,
      matrix: { stack: "${{ fromJSON(needs.window.outputs.stacks) }}" },
    });
    equal(jobs.maintain.environment, "maintain-${{ matrix.stack }}");
    match(jobs.maintain.steps.at(-1)?.run ?? "", /^\.ci\/maintain "\$STACK"$/m);

    const gitlab = parse(readFileSync(join(programDir, ".gitlab-ci.yml"), "utf8")) as Record<
      string,
      { extends?: string; needs?: string[]; variables?: object; script?: string[]; resource_group?: string }
    >;
    deepEqual(gitlab[".maintain"]?.script, ['.ci/maintain "$STACK"']);
    equal(gitlab[".maintain"].resource_group, "$STACK");
    const chain = Object.entries(gitlab).filter(([, job]) => job.extends === ".maintain");
    deepEqual(
      chain.map(([name, { needs, variables }]) => [name, needs, variables]),
      deployed.map((name, i) => [
        `maintain-${name}`,
        i === 0 ? [] : [`maintain-${deployed[i - 1] ?? ""}`],
        { STACK: name },
      ]),
    );
  });

  it("skips maintenance while a deployment is running on GitHub", () => {
    const workflow = parse(readFileSync(join(programDir, ".github/workflows/maintain.yml"), "utf8")) as {
      jobs: Record<string, { if?: string; steps: { id?: string; run?: string }[] }>;
    };
    const script = workflow.jobs.window?.steps.find(({ id }) => id === "open")?.run ?? "";
    const directory = createTempDir();
    const writeCommand = (name: string, text: string) => {
      writeFileSync(join(directory, name), `#!/bin/sh\n${text}\n`);
      chmodSync(join(directory, name), 0o755);
    };
    writeCommand("gh", 'echo "$RUNNING"');
    writeCommand("npm", `echo '["prod"]'; exit "\${EXIT_CODE:-0}"`);
    const runStep = (RUNNING: string, EXIT_CODE = "0") => {
      const output = join(directory, "output");
      rmSync(output, { force: true });
      const env = {
        PATH: `${directory}${delimiter}${process.env.PATH ?? ""}`,
        RUNNING,
        EXIT_CODE,
        GITHUB_OUTPUT: output,
      };
      equal(spawnSync("bash", ["-e", "-o", "pipefail", "-c", script], { env }).status, Number(EXIT_CODE));
      return readFileSync(output, "utf8");
    };

    deepEqual([runStep("0"), runStep("1")], ['stacks=["prod"]\n', "stacks=[]\n"]);
    // An unreadable stack file fails this job, but the other stacks are still maintained.
    equal(runStep("0", "2"), 'stacks=["prod"]\n');
    match(workflow.jobs.maintain?.if ?? "", /!cancelled\(\) && needs\.window\.outputs\.stacks &&/);
  });
});

describe("a scheduled renewal, if Consul has a hotfix", () => {
  const defer = useCleanupsPerTest();

  /** @param actions what the sync would do with the other items that differ */
  function runSchedule(...actions: string[]) {
    const stack = new ScheduledStack();
    defer(() => stack.remove());
    stack.deploy();

    const differences = ["keep", ...actions].map((action) => ({ action }));
    stack.write("contents-diff", JSON.stringify({ differences }));
    return stack.runSchedule({ certificateDue: true });
  }

  it("runs, and still reports the drift", async () => {
    const { status, updated, output } = await runSchedule();

    deepEqual({ status, updated }, { status: 1, updated: true }, output);
  });

  it("does not run if it would overwrite another key", async () => {
    const { updated, output } = await runSchedule("update");

    equal(updated, false);
    match(output, /the update that is due was not run/);
  });
});

describe("the age of the OS image", () => {
  function listWarnings(imageId: string, now: string): string[] {
    const raw = readRawSettings("prod");
    return listImageWarnings(parseSettings({ ...raw, servers: { ...(raw.servers as object), imageId } }), at(now));
  }

  it("is a warning after a year, if the ID has a date", () => {
    const image = "ubuntu_24_04_x64_20G_alibase_20260615.vhd";

    deepEqual(listWarnings(image, "2027-06-14T00:00:00Z"), []);
    match(listWarnings(image, "2027-06-16T00:00:00Z").join(), /20260615\.vhd is more than a year old/);
    deepEqual(listWarnings("m-bp120200101", "2027-06-16T00:00:00Z"), []);
  });
});
