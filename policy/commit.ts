// Which commit a job previews, and whether it has what is deployed.

import { spawnSync } from "child_process";
import { readFileSync } from "fs";
import type { Environment } from "./forge";

export interface Commit {
  /** The checked out commit. */
  readonly hash: string;
  /** The head of the pull request's branch, if the forge has checked out its merge with the target branch. */
  readonly branchHead?: string | undefined;
  readonly hasUncommittedChanges: boolean;
}

/** A deployed commit that was not found in the history of the checked out one. */
export interface MissingCommit {
  readonly hash: string;
  /** False if the checkout lacks the history that would tell. */
  readonly isCertain: boolean;
}

/** @returns undefined if git fails */
function runGit(directory: string, ...args: string[]): string | undefined {
  const { status, stdout } = spawnSync("git", args, { cwd: directory, encoding: "utf8" });
  return status === 0 ? stdout.trim() : undefined;
}

/** Undefined outside both a repository and a pipeline. */
export function readCommit(directory: string, env: Environment): Commit | undefined {
  const hash = runGit(directory, "rev-parse", "HEAD") ?? (env.GITLAB_CI ? env.CI_COMMIT_SHA : env.GITHUB_SHA);
  if (!hash) return undefined;

  const branchHead = readBranchHead(env);
  return {
    hash,
    branchHead: branchHead && branchHead !== hash ? branchHead : undefined,
    hasUncommittedChanges: Boolean(runGit(directory, "status", "--porcelain", "--untracked-files=no")),
  };
}

function readBranchHead(env: Environment): string | undefined {
  if (env.GITLAB_CI) return env.CI_MERGE_REQUEST_SOURCE_BRANCH_SHA;
  if (!env.GITHUB_EVENT_PATH) return undefined;

  const event = JSON.parse(readFileSync(env.GITHUB_EVENT_PATH, "utf8")) as { pull_request?: { head: { sha: string } } };
  return event.pull_request?.head.sha;
}

/** A preview compares with what is deployed. Without that commit, it shows other people's changes as being undone. */
export function findMissingCommit(directory: string, deployed: string): MissingCommit | undefined {
  const git = (...args: string[]): string | undefined => runGit(directory, ...args);

  // Even a checkout without history names the parents of its commit.
  const isParent = git("cat-file", "commit", "HEAD")?.includes(`\nparent ${deployed}\n`);
  if (isParent || git("merge-base", "--is-ancestor", deployed, "HEAD") !== undefined) return undefined;

  const isKnown = git("cat-file", "-e", deployed) !== undefined;
  return { hash: deployed, isCertain: isKnown && git("rev-parse", "--is-shallow-repository") === "false" };
}
