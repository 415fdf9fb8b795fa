# Previews every pull request offline. Pull requests from this repository are also previewed against the real stacks,
# and checked with `doctor`, whose permissions are in docs/ram-policy-read-only.json.
#
# Requires a GitHub environment `preview-<stack>` per stack, with:
#   vars:    PULUMI_BACKEND_URL (empty for Pulumi Cloud), ALIBABA_ROLE_ARN (read-only), ALIBABA_OIDC_PROVIDER_ARN
#   secrets: PULUMI_ACCESS_TOKEN or PULUMI_CONFIG_PASSPHRASE, depending on the backend; KUBECONFIG, the contents of a
#            read-only kubeconfig, for a stack with `cluster.context`, such as dev, which needs ALIBABA_* only for
#            its bucket. Use a Pulumi token with only the permission Stack Read
#   "Required reviewers", without "Allow administrators to bypass".
#
# Only the reviewers protect the secrets. A pull request runs its branch's own program and its own copy of this file, so
# whoever can push a branch can have the passphrase printed, along with everything it decrypts. Before you approve a
# run, review the changes to the program and to .github. The `offline` job needs no secrets and no approval.
# In a private repository, required reviewers need GitHub Enterprise. Without them, delete the `preview` job and its
# environments. For the roles' trust policies, see docs/operations/pipelines.md#set-up-github.
# Store secrets only in environments, because every branch can read repository and organization secrets.
name: preview
on:
  pull_request:
    # The result depends on the labels, so run again when one is added or removed.
    types: [opened, synchronize, reopened, labeled, unlabeled]
permissions: {}
concurrency:
  group: preview-${{ github.event.pull_request.number }}
  cancel-in-progress: true

jobs:
  offline:
    # Needs no cloud account or secrets, so it also runs for forks.
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: npm run site
      - run: for stack in dev staging prod staging-servers staging-agents prod-servers prod-agents local; do npm run preview -- "$stack"; done

  preview:
    # Never expose secrets to code from a fork.
    if: github.event.pull_request.head.repo.full_name == github.repository
    needs: offline
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        stack: [dev, staging, prod, staging-servers, staging-agents, prod-servers, prod-agents]
    environment: preview-${{ matrix.stack }}
    permissions:
      contents: read
      id-token: write
      pull-requests: write
    env:
      STACK: ${{ matrix.stack }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          # The history shows whether this commit includes the deployed one.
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
      - name: Write the kubeconfig if the stack names a context
        env:
          CONTENT: ${{ secrets.KUBECONFIG }}
        run: |
          if [ -n "$CONTENT" ]; then
            (umask 077 && printf '%s\n' "$CONTENT" >"$RUNNER_TEMP/kubeconfig")
            echo "KUBECONFIG=$RUNNER_TEMP/kubeconfig" >>"$GITHUB_ENV"
          fi
      - name: Preview
        env:
          PULUMI_BACKEND_URL: ${{ vars.PULUMI_BACKEND_URL }}
          PULUMI_ACCESS_TOKEN: ${{ secrets.PULUMI_ACCESS_TOKEN }}
          PULUMI_CONFIG_PASSPHRASE: ${{ secrets.PULUMI_CONFIG_PASSPHRASE }}
          GITHUB_TOKEN: ${{ github.token }}
          PULL_REQUEST: ${{ github.event.pull_request.number }}
        run: |
          . .ci/oss-backend.sh
          node cli/bin.js preview "$STACK" --live --comment
      - name: Check the account and the cluster
        # Also runs after a failed preview, which it may explain. The skipped checks need write access.
        if: ${{ !cancelled() }}
        env:
          PULUMI_BACKEND_URL: ${{ vars.PULUMI_BACKEND_URL }}
          PULUMI_ACCESS_TOKEN: ${{ secrets.PULUMI_ACCESS_TOKEN }}
          PULUMI_CONFIG_PASSPHRASE: ${{ secrets.PULUMI_CONFIG_PASSPHRASE }}
        run: |
          . .ci/oss-backend.sh
          npm run --silent doctor -- "$STACK" --allow-unknown --skip dry-run --skip kubernetes-permissions
