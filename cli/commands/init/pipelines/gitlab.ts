import { formatPortableDocsPath } from "../../../../lib/util/hints";
import { quote, quoteList } from "../quote";
import { getStackName, PipelineArgs, pulumiVersion } from "./model";
import {
  indentLines,
  listConnectCommands,
  listInstallCommands,
  listOfflineCommands,
  listTasks,
  Script,
} from "./scripts";

export const gitlabPipeline = ".gitlab/consul.yml";

/** The .gitlab-ci.yml of a repository that has none. */
export const gitlabEntry = `include:
  - local: ${gitlabPipeline}

workflow:
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
`;

const installKubectl = `# The image has no kubectl. Servers on ECS do not need it, so a failed download does not fail the job.
if ! command -v kubectl >/dev/null; then
  tools=$(mktemp -d)
  curl --fail --silent --show-error --location --connect-timeout 10 --max-time 300 --output "$tools/kubectl" \\
    "$KUBECTL_MIRROR/$KUBECTL_VERSION/bin/linux/$(dpkg --print-architecture)/kubectl" &&
    chmod +x "$tools/kubectl" && export PATH="$tools:$PATH" || echo "warning: cannot download kubectl"
fi`;

/** Sets nothing global, so that an existing .gitlab-ci.yml can include it. */
export function renderGitlabPipeline(args: PipelineArgs): string {
  const stacks = args.stacks.map(getStackName);
  const tasks = listTasks(args);

  return `# Previews merge requests, deploys the default branch, and checks every stack on a schedule.
# Needs variables and a schedule: see ${formatPortableDocsPath("operations/pipelines.md")}.
.consul:
  image: pulumi/pulumi-nodejs-26:${pulumiVersion}
  stage: deploy
  needs: []
  timeout: 3h
  interruptible: false
  variables:
    PROJECT_DIRECTORY: ${quote(args.directory)}
    LOCKFILE_DIRECTORY: ${quote(args.installation.directory)}
    KUBECTL_MIRROR: https://dl.k8s.io/release
    KUBECTL_VERSION: v1.36.3
    # Previews and maintenance need the last deployed commit.
    GIT_DEPTH: "0"
  before_script:
${renderScript([...listSetupCommands(args), installKubectl, ...listConnectCommands(args)])}

${args.offlinePreview ? renderOfflinePreview(args) : renderLivePreview(stacks, tasks.preview)}

.consul-deploy:
  extends: .consul
  rules:
    - if: $CI_PIPELINE_SOURCE == "push" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  resource_group: consul-$STACK
  environment: $STACK
  script:
${renderScript(tasks.deploy)}

${stacks.map((stack, index) => renderDeployment(stack, stacks[index - 1])).join("\n\n")}

consul-maintain:
  extends: .consul
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  parallel:
    matrix:
      - STACK: ${quoteList(stacks)}
  resource_group: consul-$STACK
  environment: { name: maintain/$STACK, action: access }
  script:
${renderScript(tasks.maintain)}
`;
}

function listSetupCommands(args: PipelineArgs): Script {
  return [
    'cd -- "$CI_PROJECT_DIR/$LOCKFILE_DIRECTORY"',
    ...listInstallCommands(args),
    'cd -- "$CI_PROJECT_DIR/$PROJECT_DIRECTORY"',
  ];
}

function renderLivePreview(stacks: readonly string[], script: Script): string {
  return `consul-preview:
  extends: .consul
  rules:
    # The branch's own code gets the stack's secrets, so a person starts the job, and never for a fork.
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_PROJECT_ID
      when: manual
  parallel:
    matrix:
      - STACK: ${quoteList(stacks)}
  # Not a deployment, so a newer merge request does not block it. The environment's protection still applies.
  environment: { name: preview/$STACK, action: prepare }
  script:
${renderScript(script)}`;
}

function renderOfflinePreview(args: PipelineArgs): string {
  return `consul-preview:
  extends: .consul
  rules:
    # Needs no credentials, so it also runs for forks.
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  timeout: 15m
  interruptible: true
  before_script:
${renderScript(listSetupCommands(args))}
  script:
${renderScript(listOfflineCommands(args))}`;
}

function renderDeployment(stack: string, previous: string | undefined): string {
  return `${quote(`consul-deploy-${stack}`)}:
  extends: .consul-deploy
  needs: ${quoteList(previous === undefined ? [] : [`consul-deploy-${previous}`])}
  variables: { STACK: ${quote(stack)} }`;
}

function renderScript(script: Script): string {
  return script
    .map((text) => (text.includes("\n") ? `    - |\n${indentLines([text], 6)}` : `    - ${text}`))
    .join("\n");
}
