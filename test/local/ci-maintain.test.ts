import { deepEqual, equal, match, ok } from "assert/strict";
import { execFileSync, spawnSync } from "child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { delimiter, join } from "path";
import { programDir } from "../../cli/project/paths";
import { stackConfig } from "../../cli/project/stack-file";
import type { Expiry } from "../../stacks/expiry";
import { fakePulumi } from "../support/fake-pulumi";

describe(".ci/maintain", function () {
  this.timeout("5m");
  let directory: string;
  let commit: string;
  const git = (...args: string[]) =>
    execFileSync("git", ["-c", "user.name=t", "-c", "user.email=t@example.com", ...args], {
      cwd: join(directory, "program"),
      encoding: "utf8",
    }).trim();

  before(() => {
    directory = mkdtempSync(join(tmpdir(), "consul-maintain-"));
    const program = join(directory, "program");
    mkdirSync(join(program, ".ci"), { recursive: true });
    // The clock is moved, and Consul is played: everything else is as it is committed.
    const script = readFileSync(join(programDir, ".ci/maintain"), "utf8");
    const moved = script
      .replaceAll('operate/due "$stack"', 'operate/due "$stack" --at "$AT"')
      .replace("node local/task.js operate/contents", "contents-task");
    ok(moved.includes(" --at ") && moved.includes("contents-task diff "));
    writeFileSync(join(program, ".ci/maintain"), moved, { mode: 0o755 });
    for (const name of ["package.json", "Pulumi.yaml", "Pulumi.prod.yaml"]) {
      cpSync(join(programDir, name), join(program, name));
    }
    for (const name of [
      "operate",
      "policy",
      "settings",
      "local",
      "stacks",
      "components",
      "consul",
      "contents",
      "node_modules",
    ]) {
      symlinkSync(join(programDir, name), join(program, name));
    }
    writeFileSync(join(program, ".gitignore"), "node_modules\n");
    git("init", "--quiet");
    git("add", ".");
    git("commit", "--quiet", "-m", "deployed");
    commit = git("rev-parse", "HEAD");
    git("commit", "--quiet", "--allow-empty", "-m", "merged since");
  });
  after(() => rmSync(directory, { recursive: true }));

  interface Case {
    readonly at?: string;
    readonly expiry?: Partial<Expiry>;
    readonly version?: string;
    readonly head?: string;
    /** What a preview would do to the disk. */
    readonly op?: string;
    readonly drift?: boolean;
    /** What a look at the contents of Consul says, where the stack has a folder of them. */
    readonly contents?: string;
    /** The setting that names that folder. */
    readonly contentsIn?: string;
  }
  function maintain({
    at: AT = "2026-11-30T18:30:00Z",
    expiry,
    version,
    head = commit,
    op = "update",
    drift,
    contents,
    contentsIn = contents === undefined ? "" : "consul:contents",
  }: Case) {
    const bin = join(directory, "bin");
    rmSync(bin, { recursive: true, force: true });
    mkdirSync(bin);
    const calls = join(directory, "calls");
    writeFileSync(calls, "");
    const far = "2099-01-01T00:00:00Z";
    const outputs = {
      outputsVersion: 1,
      consulVersion: version ?? stackConfig("prod")["consul:version"],
      expiry: { ca: far, serverCertificate: far, gossipKey: far, ...expiry },
    };
    const history = [{ kind: "update", result: "succeeded", environment: { "git.head": head } }];
    const urn = "urn:pulumi:prod::consul::alicloud:ecs/ecsDisk:EcsDisk::data";
    const preview = { steps: [{ op, urn, oldState: {}, newState: {}, detailedDiff: null }], changeSummary: {} };
    writeFileSync(join(directory, "history.json"), JSON.stringify(history));
    writeFileSync(join(directory, "preview.json"), JSON.stringify(preview));
    const script = `
case "$1 $2" in
  "stack history") cat '${directory}/history.json'; exit ;;
  "config get")
    [ "$3" != "${contentsIn}" ] || exec echo '[{"name":"orders","contents":"contents/orders"}]'
    [ "$3" = consul:apps ] && echo '[{"name":"orders"}]'
    exit 255 ;;
esac
case "$1" in
  preview | up) echo "$PWD $(git rev-parse HEAD) pulumi $*" >>'${calls}' ;;
esac
case "$*" in
  preview*--expect-no-changes*) exit ${drift ? 1 : 0} ;;
  preview*) cat '${directory}/preview.json' ;;
esac`;
    fakePulumi(bin, stackConfig("prod"), outputs, script);
    writeFileSync(join(bin, "npm"), "#!/bin/sh\nexit 0\n", { mode: 0o755 });
    const look = `#!/bin/sh\necho "$* says: ${contents ?? ""}"\nexit ${contents ? 1 : 0}\n`;
    writeFileSync(join(bin, "contents-task"), look, { mode: 0o755 });
    const { status, stdout, stderr } = spawnSync(join(directory, "program/.ci/maintain"), ["prod"], {
      encoding: "utf8",
      env: { ...process.env, PATH: `${bin}${delimiter}${process.env.PATH ?? ""}`, AT },
    });
    equal(git("worktree", "list").split("\n").length, 1, "a worktree is left");
    const made = readFileSync(calls, "utf8").trim().split("\n").filter(Boolean);
    return { status, said: stdout + stderr, calls: made };
  }
  const soon = { serverCertificate: "2026-12-20T00:00:00Z" };

  it("does nothing outside of the window, whatever is due", () => {
    const { status, calls, said } = maintain({ at: "2026-12-01T12:00:00Z", expiry: soon });
    deepEqual([status, calls], [0, []]);
    match(said, /the window of prod is closed: nothing is done/);
  });

  it("looks for drift where nothing is due, from the commit that was deployed, and fails where there is some", () => {
    const { status, calls, said } = maintain({});
    equal(status, 0, said);
    equal(calls.length, 1);
    match(
      calls[0] ?? "",
      new RegExp(`/program ${commit} pulumi preview --stack prod .*--refresh .*--expect-no-changes`),
    );
    ok(!calls[0]?.startsWith(join(directory, "program")), "the merged commit was used");
    ok(!existsSync((calls[0] ?? "").split(" ")[0] ?? ""), "the deployed program is left");
    const drifted = maintain({ drift: true });
    equal(drifted.status, 1);
    match(drifted.said, /prod has drifted/);
  });

  it("names what Consul has otherwise than the folder of contents says, where the stack has one", () => {
    const drifted = maintain({ contents: "kv/config/orders/limit" });
    equal(drifted.status, 1);
    match(drifted.said, /^diff prod --names says: kv\/config\/orders\/limit$/m);
    match(drifted.said, /prod: Consul does not have what the folder of contents says, see above/);
    equal(maintain({ contents: "" }).status, 0);
    match(maintain({ contents: "", contentsIn: "consul:apps" }).said, /^diff prod --names says/m);
    ok(!maintain({}).said.includes("--names"));
  });

  it("runs `up` where a certificate is due, from the commit that was deployed", () => {
    const { status, calls, said } = maintain({ expiry: soon });
    equal(status, 0, said);
    const version = stackConfig("prod")["consul:version"] ?? "";
    equal(calls.length, 2);
    match(calls[0] ?? "", new RegExp(`${commit} pulumi preview --stack prod .*--policy-pack policy`));
    match(
      calls[1] ?? "",
      new RegExp(`${commit} pulumi up --stack prod --yes .*--policy-pack policy.*--config consul:version=${version}$`),
    );
  });

  it("installs a later patch that was merged, and keeps the deployed version for all else", () => {
    const version = stackConfig("prod")["consul:version"] ?? "";
    const [minor, patch] = [version.replace(/\.\d+$/, ""), version.split(".")[2]];
    const earlier = `${minor}.${Number(patch) - 1}`;
    // The checksum and the digest belong to the version, and come with it.
    const merged = `--config consul:version=${version} --config consul:downloadSha256=[0-9a-f]{64} --config consul:imageDigest=$`;
    match(maintain({ version: earlier }).calls[1] ?? "", new RegExp(`pulumi up .*${merged}`));
    const other = maintain({ version: "1.20.1", expiry: soon });
    match(other.calls[1] ?? "", /pulumi up .*--config consul:version=1\.20\.1$/);
    equal(other.status, 1);
    match(other.said, /something is due that takes a person/);
  });

  it("stops before anything precious is lost", () => {
    const { status, calls, said } = maintain({ expiry: soon, op: "replace" });
    equal(status, 1);
    match(said, /a disk is lost/);
    ok(!calls.some((call) => call.includes("pulumi up")));
  });

  it("fails where a person has something to do, and says what", () => {
    const { status, said } = maintain({ expiry: { gossipKey: "2026-11-01T00:00:00Z" } });
    equal(status, 1);
    match(
      said,
      /the gossip key was due on 2026-11-01[^]*the next step is gossip: \{ generation: 1, alsoAccepted: \[2\] \}/,
    );
  });

  it("does nothing where Pulumi does not know what was deployed, or that is of another branch", () => {
    for (const head of ["", "f".repeat(40)]) {
      const { status, calls, said } = maintain({ head, expiry: soon });
      deepEqual([status, calls], [1, []]);
      match(said, /Pulumi's history names no commit of this branch as deployed/);
    }
  });
});
