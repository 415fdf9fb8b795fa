// Pull requests against a deployed stack, and the comments that they get. `npm run expected` records the typical ones.

import { appendFileSync, writeFileSync } from "fs";
import { join } from "path";
import { initStack, initStackFile } from "../../../hack/generate/init-stack";
import { FakeForge, startFakeForge } from "../fakes/forge";
import { applyChange, Change } from "../program/setting-changes";
import { readProjectFile } from "../project/project-files";
import { Project } from "./project";
import { formatStackInit } from "./vault";

export const commentsDir = "test/expected/comments";

export interface CheckResult {
  readonly status: number | null;
  /** With the same hash for every commit. */
  readonly comment: string;
  readonly log: string;
}

const git = "git -c user.name=t -c user.email=t@example.com -c commit.gpgSign=false";

/** cli/bin.js would run `npm ci` in the copy, whose node_modules is a link to this checkout's. */
const cli = `node --require ./lib/typescript-loader.js --eval 'require("./cli/main").main()' -- cli`;

const orders = { name: "orders", namespace: "shop", preset: "spring" };
const billing = { name: "billing", namespace: "shop", preset: "spring" };

/** The stack that `init` writes, in a repository whose main branch is deployed. Its last commit added an application. */
export class Repository {
  private constructor(
    readonly project: Project,
    readonly forge: FakeForge,
  ) {}

  /** Needs the Pulumi CLI on PATH. */
  static async deploy(): Promise<Repository> {
    const repository = new Repository(new Project(initStack), await startFakeForge());
    try {
      await repository.deployMain();
      return repository;
    } catch (error) {
      repository.remove();
      throw error;
    }
  }

  private async deployMain(): Promise<void> {
    const { project } = this;
    project.useFakeServers();
    writeFileSync(project.stackFile, readProjectFile(initStackFile));
    writeFileSync(join(project.workDir, ".gitignore"), "node_modules\n");

    // Without alerts, the stack has a standing warning.
    this.edit({ cluster: { context: "fake" }, alerts: undefined, apps: [orders] });
    await project.expectSuccess(`${formatStackInit(initStack)} && git init --quiet --initial-branch main`);
    await this.commit();

    this.edit({ apps: [orders, billing] });
    await this.commit();
    await project.expectSuccess(project.up);
  }

  edit(change: Change): void {
    this.project.editConfig((config) => applyChange(config, change));
  }

  private async commit(): Promise<void> {
    await this.project.expectSuccess(`git add --all && ${git} commit --quiet --allow-empty --message change`);
  }

  /** Commits a change to a new branch, and runs the check as GitLab's job does. */
  async check(change: PullRequest, labels: string[] = []): Promise<CheckResult> {
    const { project, forge } = this;
    await project.expectSuccess(`git checkout --quiet --force -B change ${change.base ?? "main"}`);
    this.edit(change.settings ?? {});
    appendFileSync(project.stackFile, change.appendedText ?? "");
    if (change.command !== undefined) await project.expectSuccess(change.command);
    await this.commit();

    Object.assign(forge, { labels, comments: [] });
    Object.assign(project.envVars, forge.getEnv("gitlab", "pull request"));
    const { status, text } = await project.run(`${cli} preview ${initStack} --live --comment`);

    return { status, comment: forge.comments.join().replace(/\b[0-9a-f]{40}\b/g, "0".repeat(40)), log: text };
  }

  remove(): void {
    this.forge.stop();
    this.project.remove();
  }
}

export interface PullRequest {
  /** Where the branch starts. Defaults to the deployed commit. */
  readonly base?: string;
  readonly settings?: Change;
  /** For the end of the stack file. */
  readonly appendedText?: string;
  /** Edits the project. */
  readonly command?: string;
}

/** By the name of the file with the recorded comment. */
export const typicalPullRequests = {
  "raft-multiplier": { settings: { raftMultiplier: 2 } },
  "mutual-tls-off": { settings: { "servers.extraConfig": { verify_incoming_rpc: false } } },
  "gate-lifted": { settings: { gate: { allowDeletion: ["server-volumes"], skip: ["consul-2"] } } },
  "new-image": { settings: { "servers.imageId": "ubuntu_24_04_x64_20G_alibase_20260915.vhd" } },
  "fewer-backups": { settings: { "backups.keep": 12, "backups.bucketDays": 7 } },
  "application-removed": { settings: { apps: [orders] } },
  "branch-behind": { base: "main~1", settings: { logLevel: "debug" } },
  "mistyped-key": { settings: { raftMultiplyer: 2 } },
  "broken-yaml": { appendedText: "consul:logLevel: [debug\n" },
  "server-moved": {
    settings: { "servers.nodes.0.zone": "ap-southeast-5b", "servers.nodes.1.zone": "ap-southeast-5a" },
  },
} satisfies Record<string, PullRequest>;

export function getCommentFile(name: string): string {
  return `${commentsDir}/${name}.md`;
}
