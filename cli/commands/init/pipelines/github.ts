import { formatPortableDocsPath } from "../../../../lib/hints";
import { quote, quoteList } from "../quote";
import { PipelineArgs, pulumiVersion, scripts } from "./model";

export const githubWorkflow = ".github/workflows/consul.yml";
const jobWorkflow = ".github/workflows/consul-job.yml";

/** @returns contents by path in the repository */
export function renderGithubFiles({ stacks, directory }: PipelineArgs): Record<string, string> {
  return { [githubWorkflow]: renderWorkflow(stacks), [jobWorkflow]: renderJobWorkflow(directory) };
}

function renderWorkflow(stacks: readonly string[]): string {
  return `# Previews pull requests, deploys the default branch, and checks every stack hourly.
# Needs three environments per stack: see ${formatPortableDocsPath("operations/pipelines.md")}.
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
  preview:
    # Never expose secrets to code from a fork.
    if: github.event.pull_request.head.repo.full_name == github.repository
${renderCallPerStack("preview", stacks, ", pull-requests: write")}

${stacks.map(renderDeployment).join("\n\n")}

  maintain:
    if: github.event_name == 'schedule'
${renderCallPerStack("maintain", stacks, "")}
`;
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

function renderJobWorkflow(directory: string): string {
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
        working-directory: ${quote(directory)}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        # Maintenance needs the last deployed commit.
        with: { persist-credentials: false, fetch-depth: 0 }
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with: { node-version: 22 }
      - uses: pulumi/actions@8e5e406f4007fca908480587cb9893c07090f58d # v7.0.0
        with: { pulumi-version: ${pulumiVersion} }
      - run: npm ci
      - uses: aliyun/configure-aliyun-credentials-action@b347e60e64028a4d567a8f31ca42e1b0706c3c99 # v1.0.7
        if: vars.ALIBABA_ROLE_ARN != ''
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
          case "$TASK" in
${Object.entries(scripts).map(renderCase).join("\n")}
          esac
`;
}

function renderCase([task, script]: [string, readonly string[]]): string {
  const lines = [`${task})`, ...script.map((line) => `  ${line}`), "  ;;"];
  return lines.map((line) => " ".repeat(12) + line).join("\n");
}
