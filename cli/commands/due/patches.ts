// A merged patch release is the only change that the schedule makes by itself, and only if nothing else deploys merges.

import { spawnSync } from "child_process";
import { existsSync, readFileSync } from "fs";
import { join } from "path";
import { isNewer } from "../../../lib/consul/versions/releases";
import type { Settings } from "../../../settings";
import { runPulumi } from "../../deployment/pulumi";
import type { Update } from "../../pipeline/history";

export interface PatchContext {
  /** The stack's name, without its organization and project. */
  readonly name: string;
  readonly directory: string;
  /** The merged settings. */
  readonly settings: Pick<Settings, "version" | "serversStack">;
  readonly updates: readonly Update[];
  /** --patches or --no-patches. Without either, this depends on whether the stack has a deploy job. */
  readonly patches: boolean | undefined;
}

interface DeployPipeline {
  /** Relative to the root of the repository. */
  readonly file: string;
  /** Matches the deploy job of each stack, and captures the stack. */
  readonly job: RegExp;
  /** A clone has the files of both forges, whether or not it uses them. They count only if this variable is set. */
  readonly variable: string;
}

/** A clone's pipelines, which call `due --apply` without --no-patches. */
const deployPipelines: readonly DeployPipeline[] = [
  { file: ".github/workflows/deploy.yml", job: /^ +stack: ["']?([\w./-]+)/gm, variable: "GITHUB_ACTIONS" },
  { file: ".gitlab-ci.yml", job: /^ +extends: \.up\n(?: .*\n)*? +STACK: ["']?([\w./-]+)/gm, variable: "GITLAB_CI" },
];

/** The files that `init` writes. They must say who installs patches. */
const generatedPipelines = [".github/workflows/consul.yml", ".gitlab/consul.yml"];

/** @returns what a person has to do about the merged patch release, or undefined if the schedule may install it */
export async function findPatchBlocker(context: PatchContext): Promise<string | undefined> {
  const { name, directory, settings, updates, patches } = context;
  const { version, serversStack } = settings;

  if (updates.some(({ config }) => config["consul:version"]?.value === version)) {
    return "an earlier update to it failed or was rolled back. Deploy it manually, or revert the merge";
  }

  const root = findRepositoryRoot(directory);
  const generated = generatedPipelines.find((file) => existsSync(join(root, file)));
  if (generated !== undefined && patches === undefined) {
    return `run its deploy job, if it has one. With ${generated}, \`due\` needs --no-patches, or --patches to install it`;
  }

  const deploysOnMerge = () =>
    updates.some(({ startedBy }) => startedBy === "merge") || hasDeployJob(name, root, process.env);
  if (!(patches ?? !deploysOnMerge())) {
    return "its deploy job failed, was rejected or has not run yet. Run that job, or revert the merge";
  }

  return serversStack === undefined ? undefined : findServersBlocker(serversStack, version);
}

function findRepositoryRoot(directory: string): string {
  const { stdout } = spawnSync("git", ["rev-parse", "--show-cdup"], { cwd: directory, encoding: "utf8" });
  return join(directory, (stdout as string | null)?.trim() ?? "");
}

export function hasDeployJob(name: string, root: string, env: NodeJS.ProcessEnv): boolean {
  return deployPipelines.some(({ file, job, variable }) => {
    const path = join(root, file);
    if (!env[variable] || !existsSync(path)) return false;

    const jobs = readFileSync(path, "utf8").replaceAll("\r\n", "\n").matchAll(job);
    return [...jobs].some(([, stack]) => stack?.split("/").at(-1) === name);
  });
}

/** The agents' update would fail if it came first, and a failed update stops the schedule. */
async function findServersBlocker(serversStack: string, version: string): Promise<string | undefined> {
  try {
    const serverVersion = (await runPulumi("stack", "output", "consulVersion", "--stack", serversStack)).trim();
    return isNewer(version, serverVersion)
      ? `its servers run ${serverVersion}. Update ${serversStack} first`
      : undefined;
  } catch (error) {
    return `the version of ${serversStack} is unknown (${(error as Error).message}). Deploy it manually`;
  }
}
