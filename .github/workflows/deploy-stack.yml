# One stack: what would happen, then, once somebody has approved it, `pulumi up`.
#
# Needs two environments with the variables and secrets that preview.yml names, both with main as their only deployment
# branch, so that no other branch's workflow gets the secrets:
#   `plan-<stack>`: a role and a kubeconfig that may read, and nobody to ask;
#   `<stack>`: a role and a kubeconfig that may write, and "Required reviewers": that is the approval.
# The job logs in for three hours and a new role gives one, so let the role that may write give three:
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
      - uses: ./.github/actions/setup
        with:
          pulumi: "true"
      - uses: aliyun/configure-aliyun-credentials-action@b347e60e64028a4d567a8f31ca42e1b0706c3c99 # v1.0.7
        if: vars.ALIBABA_ROLE_ARN != ''
        with:
          role-to-assume: ${{ vars.ALIBABA_ROLE_ARN }}
          oidc-provider-arn: ${{ vars.ALIBABA_OIDC_PROVIDER_ARN }}
      - name: Kubeconfig, where the stack names a context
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
        run: pulumi preview --stack "$STACK" --non-interactive --json --policy-pack policy >preview.json
      - name: Nothing precious is replaced or deleted, unless the merged request said so
        if: always() && hashFiles('preview.json') != ''
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          labels=$(gh api "repos/$GITHUB_REPOSITORY/commits/$GITHUB_SHA/pulls" --jq '.[].labels[].name')
          allow=
          if printf '%s\n' "$labels" | grep -qx allow-replacement; then allow=--allow; fi
          node --require sucrase/register/ts policy/check-preview.ts preview.json --stack "$STACK" $allow \
            --comment "$GITHUB_STEP_SUMMARY"

  up:
    needs: plan
    runs-on: ubuntu-24.04
    # A rolling update waits for each server to be a healthy voter again.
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
      - uses: aliyun/configure-aliyun-credentials-action@b347e60e64028a4d567a8f31ca42e1b0706c3c99 # v1.0.7
        if: vars.ALIBABA_ROLE_ARN != ''
        with:
          role-to-assume: ${{ vars.ALIBABA_ROLE_ARN }}
          oidc-provider-arn: ${{ vars.ALIBABA_OIDC_PROVIDER_ARN }}
          # As long as this job may take: credentials that end in the middle would end the update there.
          role-session-expiration: 10800
      - name: Kubeconfig, where the stack names a context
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
        run: pulumi up --stack "$STACK" --yes --non-interactive --suppress-outputs --policy-pack policy
