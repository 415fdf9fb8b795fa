import { formatPortableDocsPath } from "../../../../lib/hints";
import { quote, quoteList } from "../quote";
import { PipelineArgs, pulumiVersion, scripts } from "./model";

export const gitlabPipeline = ".gitlab/consul.yml";

/** The .gitlab-ci.yml of a repository that has none. */
export const gitlabEntry = `include:
  - local: ${gitlabPipeline}

workflow:
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
`;

/** Sets nothing global, so that an existing .gitlab-ci.yml can include it. */
export function renderGitlabPipeline({ stacks, directory }: PipelineArgs): string {
  return `# Previews merge requests, deploys the default branch, and checks every stack on a schedule.
# Needs variables and a schedule: see ${formatPortableDocsPath("operations/pipelines.md")}.
.consul:
  image: pulumi/pulumi-nodejs:${pulumiVersion}
  stage: deploy
  needs: []
  timeout: 3h
  interruptible: false
  variables:
    PROJECT_DIRECTORY: ${quote(directory)}
    # Maintenance needs the last deployed commit.
    GIT_DEPTH: "0"
  before_script:
    - cd -- "$PROJECT_DIRECTORY"
    - npm ci

consul-preview:
  extends: .consul
  rules:
    # The branch's own code gets the stack's secrets, so a person starts the job, and never for a fork.
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_PROJECT_ID
      when: manual
  parallel:
    matrix:
      - STACK: ${quoteList(stacks)}
  environment: preview/$STACK
  script:
${renderScript(scripts.preview)}

.consul-deploy:
  extends: .consul
  rules:
    - if: $CI_PIPELINE_SOURCE == "push" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  resource_group: consul-$STACK
  environment: $STACK
  script:
${renderScript(scripts.deploy)}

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
${renderScript(scripts.maintain)}
`;
}

function renderDeployment(stack: string, previous: string | undefined): string {
  return `${quote(`consul-deploy-${stack}`)}:
  extends: .consul-deploy
  needs: ${quoteList(previous === undefined ? [] : [`consul-deploy-${previous}`])}
  variables: { STACK: ${quote(stack)} }`;
}

function renderScript(lines: readonly string[]): string {
  return lines.map((line) => `    - ${line}`).join("\n");
}
