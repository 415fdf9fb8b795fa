import { deepEqual } from "assert/strict";
import { execFileSync } from "child_process";
import { programDir } from "../../../cli/project/paths";
import { readProjectFile } from "../../support/project/project-files";

const account = "1234567890123456";
const environments = ["preview-prod", "prod", "maintain-prod"];

/** The examples of GitHub's OIDC reference. */
const forms = [
  { file: "docs/trust-policy-github.json", prefix: "repo:octo-org@123456/octo-repo@456789" },
  { file: "docs/trust-policy-github-legacy.json", prefix: "repo:octo-org/octo-repo" },
];

function createPolicy(subject: string): object {
  const claims = { "oidc:iss": "https://token.actions.githubusercontent.com", "oidc:aud": "sts.aliyuncs.com" };
  const Principal = { Federated: [`acs:ram::${account}:oidc-provider/github`] };
  const Condition = { StringEquals: { ...claims, "oidc:sub": subject } };
  return { Version: "1", Statement: [{ Effect: "Allow", Action: "sts:AssumeRole", Principal, Condition }] };
}

for (const { file, prefix } of forms) {
  describe(`the trust policy for ${prefix}`, () => {
    it(`is ${file} with its placeholders filled in`, () => {
      const values: Record<string, string> = {
        ...{ ACCOUNT_ID: account, OWNER: "octo-org", OWNER_ID: "123456" },
        ...{ REPOSITORY: "octo-repo", REPOSITORY_ID: "456789", ENVIRONMENT: "Production" },
      };
      const text = readProjectFile(file).replace(/\b[A-Z_]{5,}\b/g, (placeholder) => values[placeholder] ?? "");

      deepEqual(JSON.parse(text), createPolicy(`${prefix}:environment:Production`));
    });

    it("is what the manual's commands give each environment's role", () => {
      const [commands] = /account=[^`]*CreateRole[^`]*/.exec(readProjectFile("docs/operations/pipelines.md")) ?? [];
      const fakes = `gh() { echo '${prefix}'; }
node() { echo docs/trust-policy-github.json; }
aliyun() { printf '%s\\0' "$8"; }`;
      const output = execFileSync("sh", ["-ec", `${fakes}\n${commands ?? ""}`], { cwd: programDir, encoding: "utf8" });

      deepEqual(
        output
          .split("\0")
          .slice(0, -1)
          .map((policy) => JSON.parse(policy) as unknown),
        environments.map((environment) => createPolicy(`${prefix}:environment:${environment}`)),
      );
    });
  });
}
