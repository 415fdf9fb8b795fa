import { deepEqual, equal, match } from "assert/strict";
import { execFileSync } from "child_process";
import { writeFileSync } from "fs";
import { join } from "path";
import { findMissingCommit, readCommit } from "../../../policy/commit";
import { formatReport } from "../../../policy/report";
import { useTempDir } from "../../support/runner/temp-dir";

describe("the commit of a pull request check", () => {
  const directory = useTempDir();
  const hashes = { start: "", main: "", branch: "", merge: "" };

  function git(...args: string[]): string {
    const options = ["-c", "user.name=t", "-c", "user.email=t@example.com", "-c", "commit.gpgSign=false"];
    return execFileSync("git", [...options, ...args], { cwd: directory, encoding: "utf8", stdio: "pipe" }).trim();
  }

  function commit(message: string): string {
    git("commit", "--allow-empty", "--message", message);
    return git("rev-parse", "HEAD");
  }

  let clones = 0;
  function clone(branch: string, ...options: string[]): string {
    const target = join(directory, `clone-${++clones}`);
    git("clone", "--branch", branch, ...options, `file://${directory}`, target);
    return target;
  }

  before(() => {
    git("init", "--initial-branch", "main");
    hashes.start = commit("start");
    hashes.main = commit("main");
    git("checkout", "-b", "branch", hashes.start);
    hashes.branch = commit("branch");
    git("checkout", "-b", "merge", "main");
    git("merge", "--no-edit", "branch");
    hashes.merge = git("rev-parse", "HEAD");
  });

  it("is the head of the branch, also if the forge has checked out a merge", () => {
    const event = join(directory, "event.json");
    writeFileSync(event, JSON.stringify({ pull_request: { head: { sha: hashes.branch } } }));
    const format = (branch: string, env: Record<string, string>): string =>
      formatReport({ stack: "prod", changes: [], commit: readCommit(clone(branch), env) });
    const merged = new RegExp(`Commit ${hashes.branch}, merged with the target branch\\.`);

    match(format("merge", { GITHUB_EVENT_PATH: event }), merged);
    match(format("merge", { GITLAB_CI: "true", CI_MERGE_REQUEST_SOURCE_BRANCH_SHA: hashes.branch }), merged);
    match(
      format("branch", { GITLAB_CI: "true", CI_MERGE_REQUEST_SOURCE_BRANCH_SHA: "" }),
      new RegExp(`Commit ${hashes.branch}\\.`),
    );
  });

  it("is said to have uncommitted changes if it has", () => {
    const checkout = clone("main");
    writeFileSync(join(checkout, "file"), "");
    git("-C", checkout, "add", "file");

    equal(readCommit(checkout, {})?.hasUncommittedChanges, true);
  });

  it("is behind if it lacks the deployed commit", () => {
    deepEqual(findMissingCommit(clone("branch"), hashes.main), { hash: hashes.main, isCertain: true });
    equal(findMissingCommit(clone("branch"), hashes.start), undefined);
    equal(findMissingCommit(clone("merge"), hashes.main), undefined);
    equal(findMissingCommit(clone("main"), hashes.main), undefined);
  });

  it("may be behind if the checkout lacks the history that would tell", () => {
    equal(findMissingCommit(clone("merge", "--depth=1"), hashes.main), undefined);
    equal(findMissingCommit(clone("merge", "--depth=1"), hashes.start)?.isCertain, false);
    equal(findMissingCommit(clone("branch", "--single-branch"), hashes.main)?.isCertain, false);
  });
});
