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

export const githubWorkflow = ".github/workflows/consul.yml";
const jobWorkflow = ".github/workflows/consul-job.yml";

/** @returns contents by path in the repository */
export function renderGithubFiles(args: PipelineArgs): Record<string, string> {
  return { [githubWorkflow]: renderWorkflow(args), [jobWorkflow]: renderJobWorkflow(args) };
}

function renderWorkflow(args: PipelineArgs): string {
  const stacks = args.stacks.map(getStackName);

  return `# Previews pull requests, deploys the default branch, and checks every stack hourly.
# Needs environments for each stack: see ${formatPortableDocsPath("operations/pipelines.md")}.
name: consul
on:
  pull_request:
    types: [opened, synchronize, reopened, labeled, unlabeled]
  push:
    branches: ["**"]
  schedule:
    - cron: "23 * * * *"
permissions: {}
concurrency:
  group: consul-\${{ github.event_name }}-\${{ github.ref }}
  cancel-in-progress: \${{ github.event_name == 'pull_request' }}

jobs:
${args.offlinePreview ? renderOfflinePreview(args) : renderLivePreview(stacks)}

${stacks.map(renderDeployment).join("\n\n")}

  maintain:
    if: github.event_name == 'schedule'
${renderCallPerStack("maintain", stacks, "")}
`;
}

function renderLivePreview(stacks: readonly string[]): string {
  return `  preview:
    # The branch's own code gets the stack's secrets, so its environment needs required reviewers. Never run for a fork.
    if: github.event.pull_request.head.repo.full_name == github.repository
${renderCallPerStack("preview", stacks, ", pull-requests: write")}`;
}

function renderOfflinePreview(args: PipelineArgs): string {
  return `  preview:
    # Needs no credentials, so it also runs for forks.
    if: github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions: { contents: read }
    steps:
${renderSetupSteps(args, 1)}
      - name: preview
        working-directory: ${quote(args.directory)}
        run: |
${indentLines(listOfflineCommands(args), 10)}`;
}

function renderCallPerStack(task: string, stacks: readonly string[], extraPermissions: string): string {
  return `    strategy:
      fail-fast: false
      matrix:
        stack: ${quoteList(stacks)}
    uses: ./${jobWorkflow}
    with: { task: ${task}, stack: "\${{ matrix.stack }}", environment: "${task}-\${{ matrix.stack }}" }
    permissions: { contents: read, id-token: write${extraPermissions} }
    secrets: inherit`;
}

/** The jobs are numbered, because not every stack name is a valid job ID. */
function renderDeployment(stack: string, index: number): string {
  const isDefaultBranch = "github.event_name == 'push' && github.ref_name == github.event.repository.default_branch";

  return `  deploy-${index + 1}:
    ${index === 0 ? `if: ${isDefaultBranch}` : `needs: deploy-${index}`}
    uses: ./${jobWorkflow}
    with: { task: deploy, stack: ${quote(stack)}, environment: ${quote(stack)} }
    permissions: { contents: read, id-token: write, pull-requests: read }
    secrets: inherit`;
}

function renderJobWorkflow(args: PipelineArgs): string {
  const tasks = Object.entries(listTasks(args)).filter(([task]) => task !== "preview" || !args.offlinePreview);
  const script = [...listConnectCommands(args), 'case "$TASK" in', indentLines(tasks.map(renderCase), 2), "esac"];

  return `# One job of consul.yml.
name: consul job
on:
  workflow_call:
    inputs:
      task: { type: string, required: true }
      stack: { type: string, required: true }
      environment: { type: string, required: true }

jobs:
  run:
    name: \${{ inputs.stack }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    environment: \${{ inputs.environment }}
    # A stack's deployment and its maintenance wait for each other.
    concurrency: consul-stack-\${{ inputs.stack }}-\${{ github.ref }}
    defaults:
      run:
        working-directory: ${quote(args.directory)}
    steps:
      # Previews and maintenance need the full history, for the last deployed commit.
${renderSetupSteps(args, 0)}
      - uses: pulumi/actions@8e5e406f4007fca908480587cb9893c07090f58d # v7.0.0
        with: { pulumi-version: ${pulumiVersion} }
      - uses: aliyun/configure-aliyun-credentials-action@1e5248c8d5d93a8781ac344a68e19a43341e79e6 # v1.1.0
        if: vars.ALIBABA_ROLE_ARN != ''
        # The action ignores HTTPS_PROXY. A runner in a VPC can use the private endpoint of STS instead.
        env:
          ALIBABA_CLOUD_STS_REGION: \${{ vars.ALIBABA_STS_VPC_REGION }}
          ALIBABA_CLOUD_VPC_ENDPOINT_ENABLED: \${{ vars.ALIBABA_STS_VPC_REGION != '' }}
        with:
          role-to-assume: \${{ vars.ALIBABA_ROLE_ARN }}
          oidc-provider-arn: \${{ vars.ALIBABA_OIDC_PROVIDER_ARN }}
          role-session-expiration: \${{ inputs.task == 'preview' && 3600 || 10800 }}
      - name: Write the kubeconfig if the stack names a context
        env:
          CONTENT: \${{ secrets.KUBECONFIG }}
        run: |
          if [ -n "$CONTENT" ]; then
            (umask 077 && printf '%s\\n' "$CONTENT" >"$RUNNER_TEMP/kubeconfig")
            echo "KUBECONFIG=$RUNNER_TEMP/kubeconfig" >>"$GITHUB_ENV"
          fi
      - name: \${{ inputs.task }}
        env:
          TASK: \${{ inputs.task }}
          STACK: \${{ inputs.stack }}
          PULL_REQUEST: \${{ github.event.pull_request.number }}
          GITHUB_TOKEN: \${{ github.token }}
          PULUMI_BACKEND_URL: \${{ vars.PULUMI_BACKEND_URL }}
          PULUMI_ACCESS_TOKEN: \${{ secrets.PULUMI_ACCESS_TOKEN }}
          PULUMI_CONFIG_PASSPHRASE: \${{ secrets.PULUMI_CONFIG_PASSPHRASE }}
        run: |
${indentLines(script, 10)}
`;
}

/** Checks out the repository and installs its packages. */
function renderSetupSteps(args: PipelineArgs, fetchDepth: number): string {
  return `      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false, fetch-depth: ${fetchDepth} }
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with: { node-version: 26 }
      - name: Install the packages
        working-directory: ${quote(args.installation.directory)}
        run: |
${indentLines(listInstallCommands(args), 10)}`;
}

function renderCase([task, script]: [string, Script]): string {
  return [`${task})`, indentLines([...script, ";;"], 2)].join("\n");
}
