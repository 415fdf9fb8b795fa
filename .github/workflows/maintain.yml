# Runs hourly, but acts only during the consul:maintenance window: performs any renewals that are due, and otherwise
# checks for drift. See docs/operations/maintenance.md.
#
# Requires a `maintain-<stack>` environment per stack, with the variables and secrets listed in preview.yml and a role
# with write access. Make main its only deployment branch and require no reviewers, because it runs unattended at night.
# The job repeats the last update. It installs a merged Consul patch release only if deploy.yml has no job for the stack.
# The job requests a three-hour session, but a new role allows one hour. Raise the role's limit:
#   aliyun ram UpdateRole --RoleName <role> --NewMaxSessionDuration 10800
name: maintain
on:
  schedule:
    - cron: "23 * * * *"
  workflow_dispatch:
permissions: {}
# Maintain one stack at a time, and never cancel an update in progress.
concurrency:
  group: maintain
  cancel-in-progress: false

jobs:
  window:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      actions: read
    outputs:
      stacks: ${{ steps.open.outputs.stacks }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - name: List the stacks whose maintenance window is open
        id: open
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          running=$(gh api "repos/$GITHUB_REPOSITORY/actions/workflows/deploy.yml/runs?status=in_progress" --jq .total_count)
          stacks='[]'
          status=0
          if [ "$running" = 0 ]; then stacks=$(npm run --silent due -- --open) || status=$?; fi
          echo "stacks=$stacks" >>"$GITHUB_OUTPUT"
          # An unreadable stack file fails this job, but does not block maintenance of the other stacks.
          exit "$status"

  maintain:
    needs: window
    if: ${{ !cancelled() && needs.window.outputs.stacks && needs.window.outputs.stacks != '[]' }}
    runs-on: ubuntu-24.04
    # A rolling update waits for each server to become a healthy voter again.
    timeout-minutes: 180
    strategy:
      fail-fast: false
      max-parallel: 1
      matrix:
        stack: ${{ fromJSON(needs.window.outputs.stacks) }}
    environment: maintain-${{ matrix.stack }}
    permissions:
      contents: read
      id-token: write
    env:
      STACK: ${{ matrix.stack }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          # Fetch the full history, which contains the last deployed commit.
          fetch-depth: 0
      - uses: ./.github/actions/setup
        with:
          pulumi: "true"
      - uses: aliyun/configure-aliyun-credentials-action@1e5248c8d5d93a8781ac344a68e19a43341e79e6 # v1.1.0
        if: vars.ALIBABA_ROLE_ARN != ''
        # The action ignores HTTPS_PROXY. A runner in a VPC can use the private endpoint of STS instead.
        env:
          ALIBABA_CLOUD_STS_REGION: ${{ vars.ALIBABA_STS_VPC_REGION }}
          ALIBABA_CLOUD_VPC_ENDPOINT_ENABLED: ${{ vars.ALIBABA_STS_VPC_REGION != '' }}
        with:
          role-to-assume: ${{ vars.ALIBABA_ROLE_ARN }}
          oidc-provider-arn: ${{ vars.ALIBABA_OIDC_PROVIDER_ARN }}
          # Matches the job timeout. If the credentials expired earlier, the update would fail partway through.
          role-session-expiration: 10800
      - name: Write the kubeconfig if the stack names a context
        env:
          CONTENT: ${{ secrets.KUBECONFIG }}
        run: |
          if [ -n "$CONTENT" ]; then
            (umask 077 && printf '%s\n' "$CONTENT" >"$RUNNER_TEMP/kubeconfig")
            echo "KUBECONFIG=$RUNNER_TEMP/kubeconfig" >>"$GITHUB_ENV"
          fi
      - env:
          PULUMI_BACKEND_URL: ${{ vars.PULUMI_BACKEND_URL }}
          PULUMI_ACCESS_TOKEN: ${{ secrets.PULUMI_ACCESS_TOKEN }}
          PULUMI_CONFIG_PASSPHRASE: ${{ secrets.PULUMI_CONFIG_PASSPHRASE }}
        run: |
          . .ci/oss-backend.sh
          .ci/maintain "$STACK"
