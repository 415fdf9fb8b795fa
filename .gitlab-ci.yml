# The same as .github/workflows: a preview of each merge request, and `pulumi up` by hand once it is merged.
#
# Needs, in Settings > CI/CD > Variables, masked and each for its environment scope (<stack> and preview/<stack>):
#   ALIBABA_CLOUD_ACCESS_KEY_ID, ALIBABA_CLOUD_ACCESS_KEY_SECRET: for preview/* of a user that may read, nothing more
#   PULUMI_BACKEND_URL, and PULUMI_ACCESS_TOKEN or PULUMI_CONFIG_PASSPHRASE, as the backend wants it
#   GITLAB_TOKEN: a project access token with the scope api, for the comment and the labels; it lasts a year at most
#   KUBECONFIG, of type File, for a stack with `cluster.context`, such as dev, which needs ALIBABA_* for
#     its bucket alone
# Make all of these environments protected: who may deploy to <stack> is the approval, and who may deploy to
# preview/<stack> starts its previews. A preview runs the branch's own program and the branch's own copy of this file, so
# whoever can start one can have the passphrase printed, and all that it decrypts: read the change of the program and of
# this file first. Never give these variables the scope *: every branch could read them.
#
# SITE_BASE is no secret: where GitLab Pages has the site of the documents, such as /consul/. Without it there is no site.
image: pulumi/pulumi-nodejs:3.248.0

stages: [check, preview, deploy, maintain, release]

workflow:
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
    - if: $CI_COMMIT_TAG =~ /^v\d/

default:
  interruptible: true
  cache:
    key:
      files: [package-lock.json]
    paths: [.npm/, .pulumi/plugins/]
  before_script:
    - npm ci --cache .npm --prefer-offline

variables:
  # The cache can only hold what is below the project's directory.
  PULUMI_HOME: $CI_PROJECT_DIR/.pulumi

offline:
  # No account, no variable: forks get this one.
  stage: check
  timeout: 15m
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  script:
    - npm run check
    - npm run test:unit
    - npm run test:program
    - npm run site
    - for stack in dev staging prod staging-servers staging-agents prod-servers prod-agents local; do npm run preview -- "$stack"; done

node:
  # The versions of Node that the program is to run on.
  stage: check
  timeout: 20m
  image: node:$NODE
  parallel:
    matrix:
      - NODE: ["20.19", "22", "24"]
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  script:
    - npm run test:unit
    - npm run test:program

weekly:
  # What .github/workflows/weekly.yml does, by a pipeline schedule of its own (41 18 * * 0) with the variable WEEKLY=yes. Its
  # owner gets a mail where the pipeline failed. Needs a privileged runner that allows a job five hours:
  # docs/facts/pipelines.md#gitlab.
  stage: check
  timeout: 5h
  interruptible: false
  image:
    # Has Go and kubectl, too.
    name: pulumi/pulumi:3.248.0
    entrypoint: [""]
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule" && $WEEKLY == "yes"
  parallel:
    matrix:
      # Commands of .ci.
      - COMMAND: [run, with-release 1.22, with-release 2]
  script:
    # The image has several versions of Node.
    - MACHINES=required fnm exec --using=22 .ci/$COMMAND

preview:
  stage: preview
  timeout: 30m
  rules:
    # A fork's code never sees a variable.
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_PROJECT_ID
      when: manual
      allow_failure: true
  parallel:
    matrix:
      - STACK: [dev, staging, prod, staging-servers, staging-agents, prod-servers, prod-agents]
  environment:
    # A deployment as GitLab has it, so that the protection of the environment says who may start it.
    name: preview/$STACK
  script:
    - |
      failed=0
      allow=
      case ",$CI_MERGE_REQUEST_LABELS," in *,allow-replacement,*) allow=--allow ;; esac
      pulumi preview --stack "$STACK" --non-interactive --json --policy-pack policy >preview.json || failed=1
      node --require sucrase/register/ts policy/check-preview.ts preview.json --stack "$STACK" --comment comment.md $allow || failed=1
      [ ! -f comment.md ] || node --require sucrase/register/ts policy/comment.ts comment.md
      exit "$failed"

pages:
  # The documents as a site, once they are merged. The name tells GitLab Pages to publish what is in public/.
  stage: deploy
  timeout: 15m
  needs: []
  rules:
    - if: $CI_PIPELINE_SOURCE != "schedule" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH && $SITE_BASE
  script:
    - npm run site -- --base "$SITE_BASE" --sources "$CI_PROJECT_URL/-/blob/$CI_COMMIT_SHA"
    - mv hack/site/dist public
  artifacts:
    paths: [public]

# Each hour by a pipeline schedule of the default branch (Build > Pipeline schedules, 23 * * * *) without the variable
# WEEKLY: renews what is due in the window of consul:maintenance, else looks for drift. Needs the variables of <stack> for
# the scope maintain/<stack> too.
.maintain:
  stage: maintain
  timeout: 3h
  interruptible: false
  resource_group: $STACK
  rules:
    - if: $WEEKLY == "yes"
      when: never
    - if: $CI_PIPELINE_SOURCE == "schedule" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
      # One that failed keeps none of the others from being looked after.
      allow_failure: true
  variables:
    # The commit that was deployed last is somewhere in the history.
    GIT_DEPTH: 0
  environment:
    name: maintain/$STACK
    action: access
  script:
    - .ci/maintain "$STACK"

.up:
  stage: deploy
  # A rolling update waits for each server to be a healthy voter again, and is never cut off in the middle.
  timeout: 3h
  interruptible: false
  resource_group: $STACK
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
      when: never
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
      when: manual
      allow_failure: false
  environment:
    name: $STACK
  script:
    # What was merged may meet another state than the preview did: it is looked at again, with the request's labels.
    - |
      labels=$(curl -fsS -H "PRIVATE-TOKEN: $GITLAB_TOKEN" \
        "$CI_API_V4_URL/projects/$CI_PROJECT_ID/repository/commits/$CI_COMMIT_SHA/merge_requests" |
        node -e 'console.log(JSON.parse(require("fs").readFileSync(0, "utf8")).flatMap((r) => r.labels).join("\n"))')
      allow=
      if printf '%s\n' "$labels" | grep -qx allow-replacement; then allow=--allow; fi
      pulumi preview --stack "$STACK" --non-interactive --json --policy-pack policy >preview.json
      node --require sucrase/register/ts policy/check-preview.ts preview.json --stack "$STACK" $allow
    - pulumi up --stack "$STACK" --yes --non-interactive --suppress-outputs --policy-pack policy

dev:
  extends: .up
  variables:
    STACK: dev

staging:
  extends: .up
  needs: [dev]
  variables:
    STACK: staging

prod:
  extends: .up
  needs: [staging]
  variables:
    STACK: prod

staging-servers:
  extends: .up
  needs: [prod]
  variables:
    STACK: staging-servers

staging-agents:
  extends: .up
  needs: [staging-servers]
  variables:
    STACK: staging-agents

prod-servers:
  extends: .up
  needs: [staging-agents]
  variables:
    STACK: prod-servers

prod-agents:
  extends: .up
  needs: [prod-servers]
  variables:
    STACK: prod-agents

maintain-dev:
  extends: .maintain
  needs: []
  variables:
    STACK: dev

maintain-staging:
  extends: .maintain
  needs: [maintain-dev]
  variables:
    STACK: staging

maintain-prod:
  extends: .maintain
  needs: [maintain-staging]
  variables:
    STACK: prod

maintain-staging-servers:
  extends: .maintain
  needs: [maintain-prod]
  variables:
    STACK: staging-servers

maintain-staging-agents:
  extends: .maintain
  needs: [maintain-staging-servers]
  variables:
    STACK: staging-agents

maintain-prod-servers:
  extends: .maintain
  needs: [maintain-staging-agents]
  variables:
    STACK: prod-servers

maintain-prod-agents:
  extends: .maintain
  needs: [maintain-prod-servers]
  variables:
    STACK: prod-agents

release:
  # What CHANGELOG.md says of a version, with the package of the outputs' reader, once the tag of that version is pushed.
  stage: release
  timeout: 30m
  rules:
    - if: $CI_COMMIT_TAG =~ /^v\d/
  script:
    - .ci/release-notes "$CI_COMMIT_TAG" >notes.md
    - npm run translations
    - npm run check
    - npm run test:unit
    - npm run test:program
    - npm pack ./reader
    - |
      package=$(ls consul-alicloud-outputs-*.tgz)
      url="$CI_API_V4_URL/projects/$CI_PROJECT_ID/packages/generic/consul-alicloud-outputs/${CI_COMMIT_TAG#v}/$package"
      curl -fsS -H "JOB-TOKEN: $CI_JOB_TOKEN" --upload-file "$package" "$url"
      TAG=$CI_COMMIT_TAG PACKAGE=$package URL=$url node -e '
        const { TAG, PACKAGE, URL } = process.env;
        const links = [{ name: PACKAGE, url: URL, link_type: "package" }];
        const description = require("fs").readFileSync("notes.md", "utf8");
        console.log(JSON.stringify({ tag_name: TAG, name: TAG, description, assets: { links } }));' >release.json
      curl -fsS -H "JOB-TOKEN: $CI_JOB_TOKEN" -H "Content-Type: application/json" --data @release.json \
        "$CI_API_V4_URL/projects/$CI_PROJECT_ID/releases"
