import { deepEqual, equal, match, ok } from "assert/strict";
import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { renderGithubFiles } from "../../../cli/commands/init/pipelines/github";
import { programDir } from "../../../cli/project/paths";
import { getOperation, validateRequest } from "../../support/alicloud/metadata";
import { plainProject } from "../../support/cli/pipelines";
import { openPage, RunOptions } from "../../support/docs/page";
import { startCommand } from "../../support/docs/shell";
import { readProjectFile } from "../../support/project/project-files";
import { useTempDir } from "../../support/runner/temp-dir";

const account = "1234567890123456";
const subjectPrefix = "repo:octo-org@123456/octo-repo@456789";
const passphrase = "the-$passphrase";

/** Records a call as NUL-terminated fields, of which the last is its input. `$STATE` has a file for each thing created. */
const recordCall = `#!/bin/sh
case "$*" in *"--input -"* | "secret set"* | "variable set"* | "variable update"*) input=$(cat) ;; esac
printf '%s\\0' "\${0##*/}" "$@" "\${input:-}" END >>"$CALLS"
case "$*" in *"\${FAILING:-no failure}"*) echo Forbidden >&2; exit 1 ;; esac
`;

const fakes: Readonly<Record<string, string>> = {
  kubectl: "",
  gh: `case "$*" in
  *sub_claim_prefix) echo '${subjectPrefix}' ;;
  *default_branch) echo trunk ;;
  *users/*) echo 42 ;;
esac`,
  glab: `variable="$STATE/$3-$(echo "$5" | tr / -)"
case "$*" in
  "api users?"*) echo '[{"id":42}]' ;;
  "api projects/"*) exit 1 ;;
  "variable get"*) test -f "$variable" ;;
  "variable set"*) test ! -f "$variable" && touch "$variable" ;;
esac`,
  aliyun: `case $2 in
  GetCallerIdentity) echo '{"AccountId":"${account}"}' ;;
  GetRole) printf '{"Role":{"RoleId":"id-%s","AssumeRolePolicyDocument":"%s"}}' "$4" "$(tr -d '\\n' <"$STATE/$4" | sed 's/"/\\\\"/g')" ;;
  GetUser) echo "{\\"User\\":{\\"UserId\\":\\"id-$4\\"}}" ;;
  CreateAccessKey) echo "{\\"AccessKey\\":{\\"AccessKeyId\\":\\"key-$4\\",\\"AccessKeySecret\\":\\"secret-$4\\"}}" ;;
  Create*) if [ -f "$STATE/$4" ]; then echo "ErrorCode: EntityAlreadyExists" >&2; exit 1; fi; echo "\${8:-}" >"$STATE/$4" ;;
esac`,
};

interface Call {
  readonly words: readonly string[];
  readonly input: string;
}

describe("the manual's block that sets up a stack's pipelines", function () {
  this.timeout("1m");
  const directory = useTempDir();
  const getPath = (name: string): string => join(directory, name);

  before(() => {
    for (const name of ["bin", "node_modules"]) mkdirSync(getPath(name));
    symlinkSync(programDir, getPath("node_modules/consul-alicloud"));
    for (const [name, script] of Object.entries(fakes)) {
      writeFileSync(getPath(`bin/${name}`), recordCall + script, { mode: 0o755 });
    }
  });

  beforeEach(() => {
    rmSync(getPath("state"), { recursive: true, force: true });
    mkdirSync(getPath("state"));
  });

  async function paste(forge: string, env: Record<string, string> = {}, options: RunOptions = {}): Promise<Call[]> {
    writeFileSync(getPath("calls"), "");
    const envVars = {
      ...{ PATH: `${getPath("bin")}:${process.env.PATH ?? ""}`, CALLS: getPath("calls"), STATE: getPath("state") },
      PULUMI_BACKEND_URL: "s3://states?endpoint=https://s3.oss-cn-hangzhou.aliyuncs.com&region=cn-hangzhou",
      ...{ PULUMI_CONFIG_PASSPHRASE: passphrase, PULUMI_ACCESS_TOKEN: "", PROJECT_TOKEN: "project-token", ...env },
    };
    const shell = { start: (script: string) => startCommand({ workDir: directory, envVars }, script) };
    await openPage("docs/operations/pipelines.md", shell).run(`${forge} prod`, options);

    const records = readFileSync(getPath("calls"), "utf8").split("\0END\0").slice(0, -1);
    return records
      .map((record) => record.split("\0"))
      .map((all) => ({ words: all.slice(0, -1), input: all.at(-1) ?? "" }));
  }

  const select = (calls: readonly Call[], pattern: RegExp): Call[] =>
    calls.filter(({ words }) => pattern.test(words.join(" ")));

  /** The documents of an identity's policies, and its role in the cluster. */
  function readPermissions(calls: readonly Call[], name: string): object {
    const policies = select(calls, new RegExp(`AttachPolicyTo\\w+ \\S+ ${name} `)).map(({ words }) =>
      select(calls, new RegExp(`CreatePolicy --PolicyName ${words.at(-1)} `))[0]?.words.at(-1),
    );
    const [grant] = select(calls, new RegExp(`cs POST /permissions/users/id-${name} `));
    return { policies, cluster: JSON.parse(grant?.words.at(-1) ?? "null") as unknown };
  }

  function expectPermissions(access: "read-only" | "read-write", isRole: boolean): object {
    const suffix = access === "read-only" ? "-read-only" : "";
    const read = (file: string) => readProjectFile(`docs/${file}${suffix}.json`).trim();
    const role =
      access === "read-only"
        ? { role_name: "consul-read-only", is_custom: true }
        : { role_name: "admin", is_custom: false };

    return {
      policies: [read("ram-policy"), read("ram-policy-state").replaceAll("STATE_BUCKET", "states")],
      cluster: [{ cluster: "c7f3a9e1b5d24c68a0e4f2b6d8c1a3e57", role_type: "cluster", ...role, is_ram_role: isRole }],
    };
  }

  for (const [forge, isRole] of [
    ["github", true],
    ["gitlab", false],
  ] as const) {
    describe(`on ${forge}`, () => {
      it("gives only previews the read-only permissions, with requests that the vendor's models accept", async () => {
        const calls = await paste(forge);

        deepEqual(readPermissions(calls, `${forge}-consul-preview-prod`), expectPermissions("read-only", isRole));
        for (const environment of ["prod", "maintain-prod"]) {
          deepEqual(readPermissions(calls, `${forge}-consul-${environment}`), expectPermissions("read-write", isRole));
        }
        match(calls[0]?.words.join(" ") ?? "", /^kubectl apply -f \S+\/docs\/cluster-role-read-only\.yaml$/);

        for (const { words } of select(calls, /^aliyun ram /)) {
          const [, , action, ...options] = words;
          const params = options.flatMap((word, i) => (i % 2 === 0 ? [[word.slice(2), options[i + 1]]] : []));
          deepEqual(validateRequest(`ram:${action}`, Object.fromEntries(params) as Record<string, string>), []);
        }
        match("/permissions/users/1", getOperation("cs:GrantPermissions").path);
        deepEqual(select(calls, /the-\$passphrase|project-token|secret-gitlab/), []);
      });

      it("stores nothing in an environment that it could not protect", async () => {
        const calls = await paste(forge, { FAILING: "--input -" }, { status: "failure" });
        deepEqual(select(calls, / (secret|variable) set /), []);
      });

      it("stops if RAM denies a request", async () => {
        const calls = await paste(forge, { FAILING: "AttachPolicy" }, { status: "failure" });
        match(calls.at(-1)?.words.join(" ") ?? "", /AttachPolicy/);
      });

      it("can be run again, and creates no second key", async () => {
        await paste(forge);
        const calls = await paste(forge);

        equal(select(calls, /PULUMI_CONFIG_PASSPHRASE --(env|scope \S+ --raw)/).length, 3);
        deepEqual(select(calls, /CreateAccessKey/), []);
      });

      it("creates no preview environment for the offline check, and no cluster role without a cluster", async () => {
        const placeholders = { octocat: "", tanuki: "", c7f3a9e1b5d24c68a0e4f2b6d8c1a3e57: "" };
        const calls = await paste(forge, {}, { placeholders });

        deepEqual(select(calls, /preview|^kubectl|^aliyun cs|protected_environments/), []);
        equal(select(calls, /set PULUMI_CONFIG_PASSPHRASE/).length, 2);
      });
    });
  }

  it("protects GitHub's environments, and sets what the workflow reads", async () => {
    const calls = await paste("github");
    const onlyBranches = { deployment_branch_policy: { protected_branches: false, custom_branch_policies: true } };

    deepEqual(
      select(calls, /--method PUT/).map(({ words, input }) => [
        words[4]?.split("/").at(-1),
        JSON.parse(input) as unknown,
      ]),
      [
        ["preview-prod", { reviewers: [{ type: "User", id: 42 }], can_admins_bypass: false }],
        ["prod", onlyBranches],
        ["maintain-prod", onlyBranches],
      ],
    );
    equal(select(calls, /prod\/deployment-branch-policies --raw-field name=trunk/).length, 2);

    const workflow = Object.values(renderGithubFiles(plainProject)).join();
    for (const environment of ["preview-prod", "prod", "maintain-prod"]) {
      const stored = select(calls, new RegExp(`--env ${environment}$`));
      const values = Object.fromEntries(
        stored.map(({ words, input }) => [`${words[1] === "secret" ? "secrets" : "vars"}.${words[3]}`, input]),
      );

      equal(values["vars.ALIBABA_ROLE_ARN"], `acs:ram::${account}:role/github-consul-${environment}`);
      equal(values["secrets.PULUMI_CONFIG_PASSPHRASE"], passphrase);
      deepEqual(Object.keys(values).filter((name) => workflow.includes(name)).length, 4);

      const trust = readProjectFile("docs/trust-policy-github.json")
        .replace("ACCOUNT_ID", account)
        .replace(/repo:.*ENVIRONMENT/, `${subjectPrefix}:environment:${environment}`);
      equal(readFileSync(getPath(`state/github-consul-${environment}`), "utf8"), trust);
    }
  });

  it("grants nothing to a role of the same name that trusts another repository", async () => {
    writeFileSync(
      getPath("state/github-consul-preview-prod"),
      '{"oidc:sub":"repo:other/repo:environment:preview-prod"}',
    );

    deepEqual(select(await paste("github", {}, { status: "failure" }), /AttachPolicy|^aliyun cs/), []);
  });

  it("protects GitLab's environments, and the variables that can write", async () => {
    const calls = await paste("gitlab");

    deepEqual(
      select(calls, /^glab api --method POST/).map(({ input }) => JSON.parse(input) as unknown),
      [
        { name: "preview/prod", deploy_access_levels: [{ user_id: 42 }] },
        { name: "prod", deploy_access_levels: [{ access_level: 40 }] },
        { name: "maintain/prod", deploy_access_levels: [{ access_level: 40 }] },
      ],
    );
    deepEqual(
      select(calls, /set (ALIBABA_CLOUD_ACCESS_KEY_SECRET|GITLAB_TOKEN)/).map(
        ({ words, input }) => `${words.slice(5).join(" ")} ${input}`,
      ),
      [
        "preview/prod --raw --masked=true --protected=false secret-gitlab-consul-preview-prod",
        "preview/prod --raw --masked=true --protected=false project-token",
        "prod --raw --masked=true --protected=true secret-gitlab-consul-prod",
        "prod --raw --masked=true --protected=true project-token",
        "maintain/prod --raw --masked=true --protected=true secret-gitlab-consul-maintain-prod",
      ],
    );
  });
});

describe("the read-only cluster role", () => {
  const { rules } = parse(readProjectFile("docs/cluster-role-read-only.yaml")) as {
    rules: { apiGroups: string[]; resources: string[]; verbs: string[] }[];
  };

  it("cannot write, read a Secret or connect to a pod", () => {
    deepEqual(new Set(rules.flatMap(({ verbs }) => verbs)), new Set(["get", "list"]));
    deepEqual(
      rules.flatMap(({ resources }) => resources.filter((name) => /secrets|[/*]/.test(name))),
      [],
    );
  });

  it("can read every other kind that a committed stack creates", () => {
    const files = readdirSync(join(programDir, "test/expected")).filter((file) => file.endsWith(".json"));
    const snapshots = files.map((file) => readProjectFile(`test/expected/${file}`)).join();
    const types = [...snapshots.matchAll(/kubernetes:([a-z0-9.]+)\/v\w+:(\w+?)(?:Patch)?::/g)];

    const unreadable = types.filter(([, group = "", kind = ""]) => {
      const stem = kind.toLowerCase().replace(/y$/, "");
      const isKind = (resource: string) => new RegExp(`^${stem}(s|es|ies)?$`).test(resource);
      return !rules.some((rule) => rule.apiGroups.includes(group.replace(/^core$/, "")) && rule.resources.some(isKind));
    });

    ok(types.length > 0);
    deepEqual([...new Set(unreadable.map(([, , kind]) => kind))], ["Secret"]);
  });
});
