import { deepEqual, equal, match, ok } from "assert/strict";
import { spawnSync } from "child_process";
import { copyFileSync, mkdirSync, readFileSync, symlinkSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { programDir } from "../../../cli/project/paths";
import { findOnPath } from "../../../cli/tools/consul-binary";
import { withStandIns } from "../../support/fake-commands";

interface Job {
  readonly extends?: string;
  readonly rules?: readonly { readonly if: string; readonly when?: string }[];
  readonly parallel?: { readonly matrix: readonly object[] };
  readonly script?: readonly string[];
  readonly image?: { readonly name: string };
}

const read = (file: string) => readFileSync(join(programDir, file), "utf8");
const { image, ...gitlab } = parse(read(".gitlab-ci.yml")) as { readonly image: string } & Record<string, unknown>;
const gitlabJobs = gitlab as Readonly<Record<string, Job>>;
const commands = ["run", "with-release 1.22", "with-release 2"];

/** Whether a condition of GitLab's rules holds: comparisons with == that && joins. */
function holds(condition: string, variables: Readonly<Record<string, string>>): boolean {
  const value = (text = "") => (text.startsWith("$") ? variables[text.slice(1)] : text.replaceAll('"', ""));
  return condition.split(" && ").every((part) => {
    const [left, operator, right] = part.split(" ");
    if (operator === undefined) return Boolean(value(left));
    return operator === "==" && value(left) === value(right);
  });
}

/** The jobs that GitLab puts into a scheduled pipeline of the default branch. */
function scheduled(more: Readonly<Record<string, string>>): string[] {
  const branch = { CI_COMMIT_BRANCH: "main", CI_DEFAULT_BRANCH: "main" };
  const variables = { CI_PIPELINE_SOURCE: "schedule", ...branch, ...more };
  return Object.entries(gitlabJobs).flatMap(([name, job]) => {
    const rules = job.rules ?? gitlabJobs[job.extends ?? ""]?.rules;
    const rule = rules?.find((one) => holds(one.if, variables));
    const isJob = !name.startsWith(".") && name !== "workflow";
    return isJob && rule !== undefined && rule.when !== "never" ? [name] : [];
  });
}

describe("the weekly pipelines", () => {
  it("run .ci/run, and the tests with official releases of Consul: GitHub's", () => {
    const workflow = parse(read(".github/workflows/weekly.yml")) as {
      on: { schedule: { cron: string }[] };
      jobs: { tests: { strategy: object; steps: { run?: string }[] } };
    };
    match(workflow.on.schedule[0]?.cron ?? "", /^\d+ \d+ \* \* \d$/);
    deepEqual(workflow.jobs.tests.strategy, { "fail-fast": false, matrix: { command: commands } });
    equal(workflow.jobs.tests.steps.at(-1)?.run, 'sudo env "PATH=$PATH" "HOME=$HOME" MACHINES=required .ci/$COMMAND');
  });

  it("run the same on GitLab, with the Pulumi of the other jobs", () => {
    deepEqual(gitlabJobs.weekly?.parallel, { matrix: [{ COMMAND: commands }] });
    match(gitlabJobs.weekly.script?.join() ?? "", / \.ci\/\$COMMAND$/);
    equal(gitlabJobs.weekly.image?.name.split(":")[1], image.split(":")[1]);
  });

  it("have a schedule of their own on GitLab: neither schedule runs the other's jobs", () => {
    const maintenance = Object.keys(gitlabJobs).filter((name) => name.startsWith("maintain-"));
    ok(maintenance.length > 0);
    deepEqual(scheduled({}), maintenance);
    deepEqual(scheduled({ WEEKLY: "" }), maintenance);
    deepEqual(scheduled({ WEEKLY: "yes" }), ["weekly"]);
  });
});

describe(".ci/with-release", () => {
  const tags = ["v1.22.10", "v1.22.9", "v1.22.11-rc1", "v1.22.12+ent"];
  const programs = {
    git: `#!/bin/sh\n[ "$5" = 'v1.22.*' ] || exit 0\n${tags.map((tag) => `echo "0123 refs/tags/${tag}"`).join("\n")}\n`,
    npm: '#!/bin/sh\necho "npm $*" >>"$PLAY/calls"\n',
    unzip: '#!/bin/sh\necho "unzip $*" >>"$PLAY/calls"\n',
  };
  const run = (line: string) =>
    withStandIns(programs, ({ environment, file }) => {
      const calls = file("calls", "");
      const options = { encoding: "utf8", env: environment } as const;
      const { status, stderr } = spawnSync(join(programDir, ".ci/with-release"), [line], options);
      return { status, stderr, calls: readFileSync(calls, "utf8").replace(/\/\S*\/tmp\.\w+/g, "WORK") };
    });

  it("takes the newest community release of a line, checked by npm run mirror, to npm run test:consul", () => {
    deepEqual(run("1.22"), {
      status: 0,
      stderr: "",
      calls: `npm run --silent mirror -- --to WORK --version 1.22.10
unzip -q WORK/1.22.10/consul_1.22.10_linux_amd64.zip consul -d WORK
npm run --silent test:consul -- WORK/consul
`,
    });
  });

  it("says which line has no release", () => {
    const { status, stderr, calls } = run("1.99");
    deepEqual([status, calls], [1, ""]);
    match(stderr, /^\.ci\/with-release 1\.99: \S+ has no tag v1\.99\.\*: name a line such as 1\.22 or 2\n$/);
  });
});

describe(".ci/run", () => {
  const said = { uname: "Linux", id: "0", node: "", npm: "", npx: "", go: "", pulumi: "", kubectl: "", faketime: "" };
  /** Runs a copy where no other programs are than these, each of which says its text. */
  function run(programs: Readonly<Record<string, string>>) {
    const texts = Object.entries(programs).map(([name, text]) => [name, `#!/bin/sh\necho '${text}'\n`] as const);
    return withStandIns(Object.fromEntries(texts), ({ directory }) => {
      const bin = join(directory, "bin");
      for (const tool of ["awk", "bash", "cat", "date", "dirname", "mktemp", "rm", "tee"]) {
        symlinkSync(findOnPath(tool) ?? "", join(bin, tool));
      }
      mkdirSync(join(directory, ".ci"));
      copyFileSync(join(programDir, ".ci/run"), join(directory, ".ci/run"));
      const options = { encoding: "utf8", env: { PATH: bin, TMPDIR: directory } } as const;
      const { status, stdout, stderr } = spawnSync(join(bin, "bash"), [join(directory, ".ci/run")], options);
      return { status, stderr, before: stdout.split("== install")[0]?.trim() };
    });
  }

  it("says nothing before the tests where nothing is missing", () => {
    deepEqual(run(said), { status: 0, stderr: "", before: "" });
  });

  it("stops at once where a program is missing that every run needs, and names it", () => {
    for (const name of ["node", "npm", "go"]) {
      const others = Object.entries(said).filter(([other]) => other !== name);
      const { status, stderr } = run(Object.fromEntries(others));
      deepEqual([status, stderr.split(" ").slice(0, 2)], [1, [".ci/run:", name]]);
    }
  });

  it("skips files of tests that would begin after its time, and names them", () => {
    const mocha = join(programDir, "node_modules/mocha/bin/mocha.js");
    const args = [mocha, "--parallel", "test/unit/hack/tools/build.test.ts"];
    const env = { ...process.env, TESTS_END: "1" };
    const { status, stdout } = spawnSync(process.execPath, args, { cwd: programDir, encoding: "utf8", env });
    equal(status, 0);
    match(stdout, /^build: skipped: the time for all tests is over\n[^]*\n  0 passing .*\n  \d+ pending\n/m);
  });

  it("names the levels that are skipped, and why", () => {
    const { pulumi, ...others } = said;
    equal(pulumi, "");
    const { status, before } = run({ ...others, id: "1000" });
    equal(status, 0);
    match(before ?? "", /^== tests of the system level are skipped: they need root on Linux: sudo \.ci\/run\n/);
    match(before ?? "", /\n== tests of the engine level are skipped: pulumi is not on PATH: install pulumi$/);
  });
});
