import { deepEqual } from "assert/strict";
import { readProjectFile } from "../../support/project/project-files";

const account = "1234567890123456";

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
  });
}
