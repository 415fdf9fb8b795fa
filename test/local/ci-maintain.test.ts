import { deepEqual, equal, match, ok } from "assert/strict";
import { execFileSync, spawnSync } from "child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "fs";
import { delimiter, join } from "path";
import { scheduledUpdateMessage, versionKeys } from "../../cli/pipeline/history";
import { programDir } from "../../cli/project/paths";
import { readConfigWithoutAddOns } from "../support/program/edit";
import type { Expiry } from "../../stacks/outputs";
import { fakePulumi } from "../support/fakes/pulumi";
import { useTempDir } from "../support/runner/temp-dir";

describe(".ci/maintain", function () {
  this.timeout("5m");
  const directory = useTempDir();
  let commit: string;
  const git = (...args: string[]) =>
    execFileSync("git", ["-c", "user.name=t", "-c", "user.email=t@example.com", ...args], {
      cwd: join(directory, "program"),
      encoding: "utf8",
    }).trim();

  before(() => {
    const program = join(directory, "program");
    mkdirSync(join(program, ".ci"), { recursive: true });
    // The CLI is copied, because it takes its own location for the project.
    for (const name of [
      ".ci/maintain",
      "cli",
      "package.json",
      "package-lock.json",
      "Pulumi.yaml",
      "Pulumi.prod.yaml",
    ]) {
      cpSync(join(programDir, name), join(program, name), { recursive: true });
    }
    for (const name of ["lib", "policy", "settings", "stacks", "components", "node_modules"]) {
      symlinkSync(join(programDir, name), join(program, name));
    }

    writeFileSync(join(program, ".gitignore"), "node_modules\n");
    git("init", "--quiet");
    git("add", ".");
    git("commit", "--quiet", "-m", "deployed");
    commit = git("rev-parse", "HEAD");
    git("commit", "--quiet", "--allow-empty", "-m", "merged since");
  });

  interface Scenario {
    readonly at?: string;
    readonly expiry?: Partial<Expiry>;
    readonly version?: string;
    readonly head?: string;
    /** The operation that the preview reports for the data disk. */
    readonly op?: string;
    readonly drift?: boolean;
    /** Shell commands that the fake `pulumi preview` runs first. */
    readonly onPreview?: string;
    /** The output of `contents diff`. Undefined if the stack has no contents directory. */
    readonly contents?: string;
    /** The setting that refers to the contents directory. */
    readonly contentsSetting?: string;
  }

  /** An update by the schedule, which may have another version than its commit. */
  function createUpdate(head: string): object {
    const settings = Object.entries(readConfigWithoutAddOns("prod")).filter(([key]) => !versionKeys.includes(key));
    const config = Object.fromEntries(settings.map(([key, value]) => [key, { value }]));
    const environment = { "git.head": head };
    return { kind: "update", result: "succeeded", message: scheduledUpdateMessage, environment, config };
  }

  function runMaintain({
    at = "2026-11-30T18:30:00Z",
    expiry,
    version,
    head = commit,
    op = "update",
    drift,
    onPreview = ":",
    contents,
    contentsSetting = contents === undefined ? "" : "consul:contents",
  }: Scenario) {
    const bin = join(directory, "bin");
    rmSync(bin, { recursive: true, force: true });
    mkdirSync(bin);
    const calls = join(directory, "calls");
    writeFileSync(calls, "");

    const farFuture = "2099-01-01T00:00:00Z";
    const outputs = {
      outputsVersion: 1,
      managementToken: "token",
      consulVersion: version ?? readConfigWithoutAddOns("prod")["consul:version"],
      expiry: { ca: farFuture, serverCertificate: farFuture, gossipKey: farFuture, ...expiry },
    };
    const history = [createUpdate(head)];
    const urn = "urn:pulumi:prod::consul::alicloud:ecs/ecsDisk:EcsDisk::data";
    const preview = { steps: [{ op, urn, oldState: {}, newState: {}, detailedDiff: null }], changeSummary: {} };
    writeFileSync(join(directory, "history.json"), JSON.stringify(history));
    writeFileSync(join(directory, "preview.json"), JSON.stringify(preview));

    const script = `
case "$1 $2" in
  "stack history") cat '${directory}/history.json'; exit ;;
  "config get")
    [ "$3" != "${contentsSetting}" ] || exec echo '[{"name":"orders","contents":"contents/orders"}]'
    [ "$3" = consul:apps ] && echo '[{"name":"orders"}]'
    exit 255 ;;
esac
case "$1" in
  preview | up) echo "$PWD $(git rev-parse HEAD) pulumi $*" >>'${calls}' ;;
esac
if [ "$1" = preview ]; then ${onPreview}; fi
case "$*" in
  preview*--expect-no-changes*) ${drift ? 'echo "error: no changes were expected but changes were proposed" >&2; exit 1' : "exit"} ;;
  preview*--exclude*) echo '{"steps":[]}' ;;
  preview*) cat '${directory}/preview.json' ;;
esac`;
    fakePulumi(bin, readConfigWithoutAddOns("prod"), outputs, script);

    const fakeNpm = `#!/bin/sh
[ "$1" != ci ] || exit 0
[ "$1 $2 $3 $4" = "run --silent contents --" ] || { echo "unexpected command: npm $*" >&2; exit 2; }
shift 4
echo "$* reports: ${contents ?? ""}"
exit ${contents ? 1 : 0}
`;
    writeFileSync(join(bin, "npm"), fakeNpm, { mode: 0o755 });

    const { status, stdout, stderr } = spawnSync(join(directory, "program/.ci/maintain"), ["prod", "--at", at], {
      encoding: "utf8",
      env: { ...process.env, PATH: `${bin}${delimiter}${process.env.PATH ?? ""}` },
    });
    equal(git("worktree", "list").split("\n").length, 1, "a worktree was left behind");
    const recordedCalls = readFileSync(calls, "utf8").trim().split("\n").filter(Boolean);
    return { status, output: stdout + stderr, calls: recordedCalls };
  }

  const expiringSoon = { serverCertificate: "2026-12-20T00:00:00Z" };

  it("does nothing outside the maintenance window, even if something is due", () => {
    const { status, calls, output } = runMaintain({ at: "2026-12-01T12:00:00Z", expiry: expiringSoon });
    deepEqual([status, calls], [0, []]);
    match(output, /the maintenance window of prod is closed: skipping/);
  });

  it("checks the deployed commit for drift if nothing is due, and fails on drift", () => {
    const { status, calls, output } = runMaintain({});
    equal(status, 0, output);
    equal(calls.length, 1);
    match(calls[0] ?? "", new RegExp(` ${commit} pulumi preview --stack prod .*--refresh .*--expect-no-changes`));
    ok(!calls[0]?.startsWith(join(directory, "program")), "the merged commit was used");
    ok(!existsSync((calls[0] ?? "").split(" ")[0] ?? ""), "the checkout of the deployed commit was left behind");

    const drifted = runMaintain({ drift: true });
    equal(drifted.status, 1);
    match(drifted.output, /prod has drifted/);
  });

  it("reports drift from the contents directory by name, if the stack has one", () => {
    const drifted = runMaintain({ contents: "kv/config/orders/limit" });
    equal(drifted.status, 1);
    match(drifted.output, /^diff prod --names reports: kv\/config\/orders\/limit$/m);
    match(drifted.output, /prod: Consul differs from the contents folder/);

    equal(runMaintain({ contents: "" }).status, 0);
    match(runMaintain({ contents: "", contentsSetting: "consul:apps" }).output, /^diff prod --names reports/m);
    ok(!runMaintain({}).output.includes("--names"));
  });

  it("runs `up` from the deployed commit if a certificate is due for renewal", () => {
    const { status, calls, output } = runMaintain({ expiry: expiringSoon });
    equal(status, 0, output);
    const version = readConfigWithoutAddOns("prod")["consul:version"] ?? "";
    equal(calls.length, 3);
    match(calls[0] ?? "", new RegExp(`${commit} pulumi preview --stack prod .*--policy-pack policy`));
    match(
      calls[2] ?? "",
      new RegExp(
        `${commit} pulumi up --yes .*--stack prod .*--policy-pack policy.*--config consul:version=${version}$`,
      ),
    );
  });

  it("installs a merged patch release, and otherwise keeps the deployed version", () => {
    const version = readConfigWithoutAddOns("prod")["consul:version"] ?? "";
    const [minor, patch] = [version.replace(/\.\d+$/, ""), version.split(".")[2]];
    const earlier = `${minor}.${Number(patch) - 1}`;
    // The checksum and image digest depend on the version, so they are overridden with it.
    const merged = `--config consul:version=${version} --config consul:downloadSha256=[0-9a-f]{64} --config consul:imageDigest=$`;
    match(runMaintain({ version: earlier }).calls[2] ?? "", new RegExp(`pulumi up .*${merged}`));

    const other = runMaintain({ version: "1.20.1", expiry: expiringSoon });
    match(other.calls[2] ?? "", /pulumi up .*--config consul:version=1\.20\.1$/);
    equal(other.status, 1);
    match(other.output, /a manual task is due/);
  });

  it("stops before a stateful resource is destroyed", () => {
    const { status, calls, output } = runMaintain({ expiry: expiringSoon, op: "replace" });
    equal(status, 1);
    match(output, /replace: destroys a disk/);
    ok(!calls.some((call) => call.includes("pulumi up")));
  });

  it("does not report a failed preview as drift", () => {
    const { status, output } = runMaintain({ onPreview: "exit 255" });
    equal(status, 1);
    match(output, /prod: cannot check for drift/);
  });

  it("does not revert a commit that was deployed during its preview", () => {
    writeFileSync(join(directory, "new-history.json"), JSON.stringify([createUpdate(git("rev-parse", "HEAD"))]));
    const onPreview = `cp '${directory}/new-history.json' '${directory}/history.json'`;
    const { status, calls, output } = runMaintain({ expiry: expiringSoon, onPreview });

    deepEqual([status, calls.length], [1, 2]);
    match(output, /the stack was updated meanwhile/);
  });

  it("cancels Pulumi and removes its checkout if it is interrupted", () => {
    const { status, calls } = runMaintain({ expiry: expiringSoon, onPreview: "kill -TERM $PPID; exec sleep 600" });
    deepEqual([status, calls.length], [130, 1]);
  });

  it("fails and prints the next step if manual action is required", () => {
    const { status, output } = runMaintain({ expiry: { gossipKey: "2026-11-01T00:00:00Z" } });
    equal(status, 1);
    match(output, /the gossip key was due for rotation on 2026-11-01/);
    match(output, /2026-11-01[^]*run `npm run rotate -- gossip --stack /);
  });

  it("does nothing if the deployed commit is unknown or not on this branch", () => {
    for (const head of ["", "f".repeat(40)]) {
      const { status, calls, output } = runMaintain({ head, expiry: expiringSoon });
      deepEqual([status, calls], [1, []]);
      match(output, /the last deployed commit \(\w+\) is not on this branch/);
    }
  });
});
