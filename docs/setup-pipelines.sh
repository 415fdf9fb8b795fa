#!/bin/sh
# Creates one stack's environments, RAM identities and variables for the pipelines that `init` writes. It can be run
# again. docs/operations/pipelines.md explains its variables.
set -eu

usage="usage: CLUSTER_ID=ID REVIEWER=USER sh setup-pipelines.sh github|gitlab STACK"
forge=${1:?$usage}
stack=${2:?$usage}
# Either may be empty, but not forgotten.
: "${CLUSTER_ID?$usage}" "${REVIEWER?$usage}"
docs=$(dirname "$0")

fail() {
  echo "error: $1" >&2
  exit 1
}

# Prints the field $1 of the JSON document $2, which may have a secret and so is no argument of a program.
read_field() {
  printf '%s' "$2" | node -e "process.stdout.write(String(JSON.parse(fs.readFileSync(0)).$1.valueOf()))" 2>/dev/null ||
    fail "the response has no $1"
}

# Calls a RAM action that creates something, which may exist already.
create_in_ram() {
  output=$(aliyun ram "$@" 2>&1) || case $output in
    *EntityAlreadyExists*) ;;
    *) fail "aliyun ram $1: $output" ;;
  esac
}

# Attaches the policy $3, with the document $4, to the Role or User ($1) named $2.
attach_policy() {
  create_in_ram CreatePolicy --PolicyName "$3" --PolicyDocument "$4"
  create_in_ram "AttachPolicyTo$1" "--$1Name" "$2" --PolicyType Custom --PolicyName "$3"
}

# Gives the Role or User ($1) with the name $2 and the ID $3 its permissions in RAM and in the cluster.
grant_permissions() {
  if [ "$task" = preview ]; then
    suffix=-read-only cluster_role='"role_name":"consul-read-only","is_custom":true'
  else
    suffix='' cluster_role='"role_name":"admin","is_custom":false'
  fi

  # The jobs may edit the policies that start with consul-, so these do not.
  attach_policy "$1" "$2" "ci-consul$suffix" "$(cat "$docs/ram-policy$suffix.json")"
  if [ -n "$bucket" ]; then
    attach_policy "$1" "$2" "ci-state-$bucket$suffix" "$(sed "s/STATE_BUCKET/$bucket/" "$docs/ram-policy-state$suffix.json")"
  fi

  [ -n "$CLUSTER_ID" ] || return 0
  if [ "$1" = Role ]; then is_role=true; else is_role=false; fi
  aliyun cs POST "/permissions/users/$3" --header Content-Type=application/json \
    --body "[{\"cluster\":\"$CLUSTER_ID\",\"role_type\":\"cluster\",$cluster_role,\"is_ram_role\":$is_role}]" >/dev/null
}

# Stores the value $3 as the variable or secret ($1) named $2 of the environment, unless it is empty.
store() {
  [ -n "$3" ] || return 0
  if [ "$forge" = github ]; then
    printf '%s' "$3" | gh "$1" set "$2" --env "$environment"
    return
  fi

  if [ "$1" = secret ]; then masked=true; else masked=false; fi
  # A merge request's branch cannot read a protected variable.
  if [ "$task" = preview ]; then protected=false; else protected=true; fi
  if has_gitlab_variable "$2"; then verb=update; else verb='set'; fi
  printf '%s' "$3" | glab variable "$verb" "$2" --scope "$environment" --raw --masked=$masked --protected=$protected
}

has_gitlab_variable() {
  glab variable get "$1" --scope "$environment" >/dev/null 2>&1
}

protect_github_environment() {
  path="repos/{owner}/{repo}/environments/$environment"
  if [ "$task" = preview ]; then
    reviewer=$(gh api "users/$REVIEWER" --jq .id)
    echo "{\"reviewers\":[{\"type\":\"User\",\"id\":$reviewer}],\"can_admins_bypass\":false}" |
      gh api --method PUT "$path" --input - --silent
    return
  fi

  branch=$(gh api 'repos/{owner}/{repo}' --jq .default_branch)
  echo '{"deployment_branch_policy":{"protected_branches":false,"custom_branch_policies":true}}' |
    gh api --method PUT "$path" --input - --silent
  gh api --method POST "$path/deployment-branch-policies" --raw-field "name=$branch" --silent
}

set_up_github() {
  name=github-consul-$environment
  identity=$(aliyun sts GetCallerIdentity)
  account=$(read_field AccountId "$identity")
  prefix=$(gh api 'repos/{owner}/{repo}/actions/oidc/customization/sub' --jq .sub_claim_prefix)
  subject=${prefix:?GitHub did not return the prefix of the OIDC subject}:environment:$environment
  protect_github_environment

  # A session of three hours lets a rolling update finish.
  trust=$(sed "s|ACCOUNT_ID|$account|; s|repo:.*ENVIRONMENT|$subject|" "$docs/trust-policy-github.json")
  create_in_ram CreateRole --RoleName "$name" --MaxSessionDuration 10800 --AssumeRolePolicyDocument "$trust"
  role=$(aliyun ram GetRole --RoleName "$name")
  case $(read_field Role.AssumeRolePolicyDocument "$role") in
    *"\"$subject\""*) ;;
    *) fail "the role $name exists, and does not trust $subject. Correct its oidc:sub, or delete it" ;;
  esac
  id=$(read_field Role.RoleId "$role")
  grant_permissions Role "$name" "$id"

  store variable ALIBABA_ROLE_ARN "acs:ram::$account:role/$name"
  store variable ALIBABA_OIDC_PROVIDER_ARN "acs:ram::$account:oidc-provider/github"
}

protect_gitlab_environment() {
  path=projects/:id/protected_environments
  if glab api "$path/$(echo "$environment" | sed 's|/|%2F|')" >/dev/null 2>&1; then return; fi

  # Level 40 is Maintainer.
  access='"access_level":40'
  if [ "$task" = preview ]; then
    users=$(glab api "users?username=$REVIEWER")
    access=\"user_id\":$(read_field 'at(0).id' "$users")
  fi
  echo "{\"name\":\"$environment\",\"deploy_access_levels\":[{$access}]}" |
    glab api --method POST "$path" --header Content-Type:application/json --input - >/dev/null
}

set_up_gitlab() {
  name=gitlab-consul-$(echo "$environment" | tr / -)
  # The offline check is for GitLab Free, which cannot protect an environment.
  if [ -n "$REVIEWER" ]; then protect_gitlab_environment; fi

  create_in_ram CreateUser --UserName "$name"
  user=$(aliyun ram GetUser --UserName "$name")
  id=$(read_field User.UserId "$user")
  grant_permissions User "$name" "$id"

  if ! has_gitlab_variable ALIBABA_CLOUD_ACCESS_KEY_SECRET; then
    key=$(aliyun ram CreateAccessKey --UserName "$name")
    key_id=$(read_field AccessKey.AccessKeyId "$key")
    key_secret=$(read_field AccessKey.AccessKeySecret "$key")
    store secret ALIBABA_CLOUD_ACCESS_KEY_ID "$key_id"
    store secret ALIBABA_CLOUD_ACCESS_KEY_SECRET "$key_secret"
  fi
  if [ "$task" != maintain ]; then store secret GITLAB_TOKEN "$PROJECT_TOKEN"; fi
}

case $forge in
  github) separator=- ;;
  gitlab) separator=/ && : "${PROJECT_TOKEN:?set it to a project access token with the api scope}" ;;
  *) fail "$usage" ;;
esac

bucket=$(echo "${PULUMI_BACKEND_URL:-}" | sed -n 's|^s3://\([^/?]*\).*endpoint=.*aliyuncs\.com.*|\1|p')

if [ -n "$REVIEWER" ] && [ -n "$CLUSTER_ID" ]; then kubectl apply -f "$docs/cluster-role-read-only.yaml"; fi

for task in ${REVIEWER:+preview} deploy maintain; do
  if [ "$task" = deploy ]; then environment=$stack; else environment=$task$separator$stack; fi

  # An environment is protected before it gets a secret.
  "set_up_$forge"
  store variable PULUMI_BACKEND_URL "${PULUMI_BACKEND_URL:-}"
  store secret PULUMI_ACCESS_TOKEN "${PULUMI_ACCESS_TOKEN:-}"
  store secret PULUMI_CONFIG_PASSPHRASE "${PULUMI_CONFIG_PASSPHRASE:-}"
  echo "$environment is set up"
done
