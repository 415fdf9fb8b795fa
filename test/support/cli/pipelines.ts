import { parse } from "yaml";
import { PipelineArgs } from "../../../cli/commands/init/pipelines/model";

/** A project at the root of its repository, installed with npm. */
export const plainProject: PipelineArgs = {
  stacks: ["prod"],
  directory: ".",
  projectFile: "Pulumi.yaml",
  installation: { directory: ".", command: ["npm", "ci"] },
};

interface GithubJob {
  readonly defaults?: { readonly run: { readonly "working-directory": string } };
  readonly steps: readonly { readonly run?: string; readonly "working-directory"?: string }[];
}

interface GitlabJob {
  readonly extends?: string;
  readonly variables?: Readonly<Record<string, string>>;
  readonly before_script?: readonly string[];
  readonly script?: readonly string[];
}

/** Joins the `run` steps of a GitHub job into a Bash script for the root of the repository. Each has its own shell. */
export function toGithubScript(workflow: string, name: string): string {
  const job = (parse(workflow) as { jobs: Record<string, GithubJob> }).jobs[name];
  if (job === undefined) throw new Error(`the workflow has no job ${name}`);

  const steps = job.steps.flatMap(({ run, "working-directory": directory = job.defaults?.run["working-directory"] }) =>
    run === undefined ? [] : `(\ncd '${directory ?? "."}'\n${run}\n)`,
  );
  return ["set -e", ...steps].join("\n");
}

/** Joins the variables and scripts of a GitLab job into a Bash script. The environment overrides the variables. */
export function toGitlabScript(pipeline: string, name: string): string {
  const jobs = parse(pipeline) as Record<string, GitlabJob>;
  const expand = (job: GitlabJob | undefined): GitlabJob => {
    if (job === undefined) throw new Error(`the pipeline has no job ${name}, or none that it extends`);
    const base = job.extends === undefined ? {} : expand(jobs[job.extends]);
    return { ...base, ...job, variables: { ...base.variables, ...job.variables } };
  };

  const { variables = {}, before_script: before = [], script = [] } = expand(jobs[name]);
  const exports = Object.entries(variables).map(([key, value]) => `[ -n "$${key}" ] || export ${key}='${value}'`);
  return ["set -eo pipefail", "CI_PROJECT_DIR=$PWD", ...exports, ...before, ...script].join("\n");
}
