# Deploys one stack: runs a preview, waits for approval, then runs `pulumi up`.
#
# Requires two environments with the variables and secrets from preview.yml, both with main as their only deployment
# branch, so that workflows on other branches cannot read the secrets:
#   `plan-<stack>`: a read-only role and kubeconfig, and no reviewers;
#   `<stack>`: a role and a kubeconfig with write access, and "Required reviewers", which provides the approval.
# The job requests a three-hour session, but a new role allows one hour. Raise the limit on the role with write access:
#   aliyun ram UpdateRole --RoleName <role> --NewMaxSessionDuration 10800
name: deploy one stack
on:
  workflow_call:
    inputs:
      stack:
        type: string
        required: true
permissions: {}

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: plan-${{ inputs.stack }}
    permissions:
      contents: read
      id-token: write
      pull-requests: read
    env:
      STACK: ${{ inputs.stack }}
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
        run: |
          set -o pipefail
          . .ci/oss-backend.sh
          node cli/bin.js preview "$STACK" --live | tee "$GITHUB_STEP_SUMMARY"

  up:
    needs: plan
    runs-on: ubuntu-24.04
    # A rolling update waits for each server to become a healthy voter again.
    timeout-minutes: 180
    environment: ${{ inputs.stack }}
    permissions:
      contents: read
      id-token: write
    env:
      STACK: ${{ inputs.stack }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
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
          pulumi up --stack "$STACK" --yes --non-interactive --suppress-outputs --policy-pack policy
