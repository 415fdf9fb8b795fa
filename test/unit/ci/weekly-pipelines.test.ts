import { deepEqual, equal, match, ok } from "assert/strict";
import { spawnSync } from "child_process";
import { copyFileSync, mkdirSync, readFileSync, symlinkSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { programDir } from "../../../cli/project/paths";
import { findOnPath } from "../../../lib/util/executable";
import { withFakeCommands } from "../../support/fakes/commands";
import { readProjectFile } from "../../support/project/project-files";

interface GitlabJob {
  readonly extends?: string;
  readonly rules?: readonly { readonly if: string; readonly when?: string }[];
  readonly parallel?: { readonly matrix: readonly object[] };
  readonly script?: readonly string[];
  readonly image?: { readonly name: string };
}

type Variables = Readonly<Record<string, string>>;

const { image: defaultImage, ...gitlabEntries } = parse(readProjectFile(".gitlab-ci.yml")) as {
  readonly image: string;
} & Record<string, unknown>;
const gitlabJobs = gitlabEntries as Readonly<Record<string, GitlabJob>>;

/** Evaluates the `if` of a GitLab rule. Supports only variables and == comparisons, joined by &&. */
function evaluateCondition(condition: string, variables: Variables): boolean {
  const resolve = (operand = "") =>
    operand.startsWith("$") ? variables[operand.slice(1)] : operand.replaceAll('"', "");

  return condition.split(" && ").every((term) => {
    const [left, operator, right] = term.split(" ");
    if (operator === undefined) return Boolean(resolve(left));
    return operator === "==" && resolve(left) === resolve(right);
  });
}

/** Returns the jobs that GitLab runs in a scheduled pipeline on the default branch. */
function listScheduledJobs(scheduleVariables: Variables): string[] {
  const variables = {
    CI_PIPELINE_SOURCE: "schedule",
    CI_COMMIT_BRANCH: "main",
    CI_DEFAULT_BRANCH: "main",
    ...scheduleVariables,
  };

  return Object.entries(gitlabJobs).flatMap(([name, job]) => {
    const isJob = !name.startsWith(".") && name !== "workflow";
    const rules = job.rules ?? gitlabJobs[job.extends ?? ""]?.rules;
    const matchingRule = rules?.find((rule) => evaluateCondition(rule.if, variables));
    const isIncluded = matchingRule !== undefined && matchingRule.when !== "never";
    return isJob && isIncluded ? [name] : [];
  });
}

describe("the weekly pipelines", () => {
  const shards = [1, 2, 3, 4, 5, 6].map((index) => `run --shard ${index}/6`);
  const commands = [...shards, "with-release 1.22", "with-release 2"];

  it("run .ci/run and test official Consul releases on GitHub", () => {
    const workflow = parse(readProjectFile(".github/workflows/weekly.yml")) as {
      on: { schedule: { cron: string }[] };
      jobs: { tests: { strategy: object; env: Record<string, string>; steps: { run?: string }[] } };
    };

    match(workflow.on.schedule[0]?.cron ?? "", /^\d+ \d+ \* \* \d$/);
    deepEqual(workflow.jobs.tests.strategy, { "fail-fast": false, matrix: { command: commands } });
    equal(workflow.jobs.tests.env.SCOPE, "${{ github.ref_type == 'tag' && '--release' || '--weekly' }}");
    equal(
      workflow.jobs.tests.steps.at(-1)?.run,
      'sudo env "PATH=$PATH" "HOME=$HOME" CI=true MACHINES=required .ci/$COMMAND "$SCOPE"',
    );
  });

  it("run the same commands on GitLab, with the same Pulumi version as the other jobs", () => {
    deepEqual(gitlabJobs.weekly?.parallel, { matrix: [{ COMMAND: commands }] });
    match(
      gitlabJobs.weekly.script?.join() ?? "",
      /CI_COMMIT_TAG" \]; then SCOPE=--release; else SCOPE=--weekly.* \.ci\/\$COMMAND "\$SCOPE"$/,
    );
    equal(gitlabJobs.weekly.image?.name.split(":")[1], defaultImage.split(":")[1]);
  });

  it("share no jobs with the maintenance schedule on GitLab", () => {
    const maintenanceJobs = Object.keys(gitlabJobs).filter((name) => name.startsWith("maintain-"));
    ok(maintenanceJobs.length > 0);

    deepEqual(listScheduledJobs({}), maintenanceJobs);
    deepEqual(listScheduledJobs({ WEEKLY: "" }), maintenanceJobs);
    deepEqual(listScheduledJobs({ WEEKLY: "yes" }), ["weekly"]);
    deepEqual(listScheduledJobs({ VERIFY_SNAPSHOTS: "yes" }), ["verify-snapshots"]);
  });
});

describe("the snapshot pipelines", () => {
  it("cover the same stacks, and upload no artifacts", () => {
    const args = ["--require", "./lib/typescript-loader.js", "hack/verify-snapshots.ts", "--list"];
    const stacks = JSON.parse(
      spawnSync(process.execPath, args, { cwd: programDir, encoding: "utf8" }).stdout,
    ) as string[];
    const gitlabJob = gitlabJobs["verify-snapshots"];
    const [matrix] = (gitlabJob?.parallel?.matrix ?? []) as readonly { STACK: string[] }[];

    ok(stacks.includes("prod") && !stacks.includes("prod-agents"));
    deepEqual(
      stacks.filter((stack) => !matrix?.STACK.includes(stack)),
      [],
    );
    for (const text of [JSON.stringify(gitlabJob), readProjectFile(".github/workflows/verify-snapshots.yml")]) {
      ok(!text.includes("artifact"));
    }
  });
});

describe(".ci/with-release", () => {
  const tags = ["v1.22.10", "v1.22.9", "v1.22.11-rc1", "v1.22.12+ent"];
  const fakeCommands = {
    git: `#!/bin/sh\n[ "$5" = 'v1.22.*' ] || exit 0\n${tags.map((tag) => `echo "0123 refs/tags/${tag}"`).join("\n")}\n`,
    npm: '#!/bin/sh\necho "npm $*" >>"$FAKE_DIR/calls"\n',
    unzip: '#!/bin/sh\necho "unzip $*" >>"$FAKE_DIR/calls"\n',
  };

  function runWithRelease(series: string) {
    return withFakeCommands(fakeCommands, ({ environment, file }) => {
      const callLog = file("calls", "");
      const options = { encoding: "utf8", env: environment } as const;
      const { status, stderr } = spawnSync(join(programDir, ".ci/with-release"), [series], options);
      return { status, stderr, calls: readFileSync(callLog, "utf8").replace(/\/\S*\/tmp\.\w+/g, "WORK") };
    });
  }

  it("downloads the latest community release of a series with `npm run mirror` and tests it", () => {
    deepEqual(runWithRelease("1.22"), {
      status: 0,
      stderr: "",
      calls: `npm run --silent mirror -- --to WORK --version 1.22.10
unzip -q WORK/1.22.10/consul_1.22.10_linux_amd64.zip consul -d WORK
npm run --silent test:consul -- WORK/consul
`,
    });
  });

  it("fails if the series has no release", () => {
    const { status, stderr, calls } = runWithRelease("1.99");

    deepEqual([status, calls], [1, ""]);
    match(stderr, /^\.ci\/with-release 1\.99: \S+ has no tag v1\.99\.\*: name a line such as 1\.22 or 2\n$/);
  });
});

describe(".ci/run", () => {
  /** The output of each fake command on a Linux host that has every prerequisite, as root. */
  const defaultOutputs = {
    uname: "Linux",
    id: "0",
    node: "",
    npm: "",
    npx: "",
    go: "",
    micromamba: "",
    faketime: "",
  };

  /** Runs a copy of the script with only fake commands and basic shell tools on PATH. `undefined` removes a command. */
  function runCi(overrides: Readonly<Record<string, string | undefined>> = {}, args: readonly string[] = []) {
    const outputs: typeof overrides = { ...defaultOutputs, ...overrides };
    const scripts = Object.entries(outputs).flatMap(([name, output]) =>
      output === undefined ? [] : [[name, `#!/bin/sh\necho "${output}"\n`] as const],
    );

    return withFakeCommands(Object.fromEntries(scripts), ({ directory }) => {
      const bin = join(directory, "bin");
      for (const tool of ["awk", "bash", "cat", "dirname", "mktemp", "nice", "rm", "setsid", "sh", "tee"]) {
        // Only Linux has setsid.
        const path = findOnPath(tool);
        if (path !== undefined) symlinkSync(path, join(bin, tool));
      }
      mkdirSync(join(directory, ".ci"));
      copyFileSync(join(programDir, ".ci/run"), join(directory, ".ci/run"));

      const options = { encoding: "utf8", env: { PATH: bin, TMPDIR: directory } } as const;
      const { status, stdout, stderr } = spawnSync(join(bin, "bash"), [join(directory, ".ci/run"), ...args], options);
      return { status, stdout, stderr, warnings: stdout.split("== install")[0]?.trim() ?? "" };
    });
  }

  it("prints no warnings if all prerequisites are met", () => {
    const { status, stderr, warnings } = runCi();
    deepEqual({ status, stderr, warnings }, { status: 0, stderr: "", warnings: "" });
  });

  it("fails immediately and names the command if a required one is missing", () => {
    for (const command of ["node", "npm", "go"]) {
      const { status, stdout, stderr } = runCi({ [command]: undefined });

      deepEqual([status, stdout], [1, ""]);
      equal(stderr, `.ci/run: ${command} is not on PATH: install ${command}\n`);
    }
  });

  it("reports which suites are skipped, and why", () => {
    const { status, warnings } = runCi({ id: "1000", micromamba: undefined });

    equal(status, 0);
    match(warnings, /^== the system and e2e suites are skipped: they need root on Linux: sudo \.ci\/run\n/);
    match(warnings, /\n== micromamba is not on PATH: tests are skipped if their tools are not on PATH either/);
  });

  it("checks shell scripts if it runs as root or shellcheck is installed, and reports the skip otherwise", () => {
    const step = /^== shell scripts$/m;
    match(runCi().stdout, step);
    match(runCi({ id: "1000", shellcheck: "" }).stdout, step);

    const { status, stdout } = runCi({ id: "1000" });
    equal(status, 0);
    match(stdout, /^== the check of shell scripts is skipped: shellcheck is not on PATH/m);
    ok(!step.test(stdout), stdout);
  });

  it("runs the core of each suite, or with --weekly all of it and the tests 14 months ahead", () => {
    const listTestCommands = (...args: string[]) => runCi({ npm: "npm $*" }, args).stdout.match(/^npm (run )?test.*/gm);

    deepEqual(listTestCommands(), [
      "npm test -- --core --shard 1/1",
      "npm test -- system engine e2e --core --shard 1/1",
    ]);
    deepEqual(listTestCommands("--release"), [
      "npm test -- --release --shard 1/1",
      "npm test -- system engine e2e --release --shard 1/1",
    ]);
    deepEqual(listTestCommands("--weekly"), [
      "npm test -- --weekly --shard 1/1",
      "npm run test:ahead",
      "npm test -- system engine e2e --weekly --shard 1/1",
    ]);
  });

  it("runs each step that is not sharded in one shard", () => {
    const outputs = ["1/3", "2/3", "3/3"].map(
      (shard) => runCi({ npm: "npm $*" }, ["--weekly", "--shard", shard]).stdout,
    );
    const countShards = (pattern: RegExp) => outputs.filter((output) => pattern.test(output)).length;

    deepEqual(
      [/^== lint$/m, /^npm run test:ahead/m, /^npm start/m, /e2e --weekly --shard 2\/3/].map(countShards),
      [1, 1, 1, 1],
    );
    equal(runCi({}, ["--shard", "4/3"]).status, 2);
  });

  it("ends with the duration of each step and the counts", () => {
    const { stdout } = runCi({ npm: "  2 passing" });
    match(
      stdout,
      /\n== +\d+ min \d\d s {2}system, engine and e2e suites\n.*\n== .* lint\n== .* total\n\d+ passed, 0 failed, 0 skipped\n$/,
    );
  });

  it("fails if the lint in the background fails", () => {
    const { status, stdout } = runCi({ npx: 'a lint error"; exit "1' });

    equal(status, 1);
    match(stdout, /^== lint\na lint error\n== FAILED: lint$/m);
  });

  it("fails if the format check in the background fails", () => {
    const { status, stdout } = runCi({ node: 'a format error"; test "$2" != "prettier' });

    equal(status, 1);
    match(stdout, /^== format\na format error\n== FAILED: format$/m);
  });

  it("counts the results of the slow suites, and fails if they exit with an error", () => {
    const runWithSuites = (script: string) => runCi({ npm: `"; [ "$3" != system ] || ${script} #` });

    const failed = runWithSuites("printf '  700 passing\\n  2 failing\\n'");
    match(failed.stdout, /^== FAILED: system, engine and e2e suites$[^]*^7\d\d passed, 2 failed, 0 skipped$/m);

    const crashed = runWithSuites("exit 1");
    deepEqual([failed.status, crashed.status], [1, 1]);
  });

  it("rejects an unknown argument before it runs anything", () => {
    const { status, stdout, stderr } = runCi({}, ["--ful"]);
    deepEqual([status, stdout, stderr], [2, "", "usage: .ci/run [--release|--weekly] [--shard I/N]\n"]);
  });
});
