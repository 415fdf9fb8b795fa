import { deepEqual, ok } from "assert/strict";
import { readdirSync, readFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../../cli/project/paths";
import { Action, actions, getPermission } from "../../../lib/alicloud/actions";
import { requiredPermissions } from "../../../lib/alicloud/ecs-client";
import { listVendorActions } from "../../support/alicloud/metadata";
import { extractCodeSpans, extractSection, parseTableRows } from "../../support/docs/documents";

const read = (path: string) => readFileSync(join(programDir, path), "utf8");

interface Statement {
  readonly Action: string | string[];
  readonly Resource: string | string[];
}

const readPolicy = (path: string) => (JSON.parse(read(path)) as { Statement: Statement[] }).Statement;
const Statement = readPolicy("docs/ram-policy.json");

/** Whether the policy has a permission at all or, given a resource, for that resource. */
const allowed = (permission: string, resource?: string) =>
  Statement.some(
    ({ Action, Resource }) =>
      [Action].flat().includes(permission) && (resource === undefined || [Resource].flat().includes(resource)),
  );

const mirrorPermissions = ["oss:GetBucketAcl", "oss:GetBucketPolicy", "oss:GetObjectAcl"];
const clientPermissions = [
  ...(Object.keys(actions) as Action[]).flatMap((action) => getPermission(action) ?? []),
  ...mirrorPermissions,
  "oss:ListBuckets",
];

function listFiles(directory: string, extension: string): string[] {
  return readdirSync(join(programDir, directory), { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(extension))
    .map((file) => join(directory, file));
}

/** The permissions that each kind of resource needs, by its name in Pulumi: `ecs.Instance`. */
const needs = new Map(
  parseTableRows(
    extractSection(read("docs/contributing/assumptions/cloud.md"), "## API actions that the provider calls"),
  ).map(([resource, calls]) => {
    const [kind = ""] = extractCodeSpans(resource);
    const service = kind.split(".")[0] ?? "";
    return [kind, extractCodeSpans(calls).map((call) => (call.includes(":") ? call : `${service}:${call}`))] as const;
  }),
);

describe("docs/ram-policy.json", () => {
  it("allows every call for the resources that committed stacks have, and for the cluster's credentials", () => {
    const kinds = new Set(
      readdirSync(join(programDir, "test/expected"))
        .filter((file) => /\.(json|diff)$/.test(file))
        .flatMap((file) =>
          [...read(`test/expected/${file}`).matchAll(/"alicloud:(\w+)\/\w+:(\w+)"/g)].map(
            ([, service = "", kind = ""]) => `${service}.${kind}`,
          ),
        ),
    );
    ok(kinds.size > 8);
    const missing = [...kinds, "cs.getClusterCredential"].flatMap((kind) =>
      (needs.get(kind) ?? [`the calls for ${kind} in docs/contributing/assumptions/cloud.md`]).filter(
        (right) => !allowed(right),
      ),
    );
    deepEqual(missing, []);
  });

  it("allows for all resources what cannot be allowed for one", () => {
    for (const right of ["oss:ListBuckets", "ram:ListTagResources"]) ok(allowed(right, "*"), right);
  });

  it("allows every call for an instance without the last three statements, which are only for backups", () => {
    const remaining = Statement.slice(0, -3).flatMap(({ Action }) => Action);
    deepEqual(
      needs.get("ecs.Instance")?.filter((permission) => !remaining.includes(permission)),
      [],
    );
  });

  it("allows every call that the gate makes", () => {
    ok(requiredPermissions.length > 5);
    deepEqual(
      requiredPermissions.filter((right) => !allowed(right)),
      [],
    );
  });

  it("allows every call of init and doctor", () => {
    deepEqual(
      clientPermissions.filter((permission) => !allowed(permission)),
      [],
    );
  });

  // Catches a call that bypasses the lists above, such as one through `createRpcClient`.
  it("allows every ECS, VPC and ACK action that the source code names", () => {
    const files = ["cli", "components", "lib", "stacks"].flatMap((directory) => listFiles(directory, ".ts"));
    const literals = new Set(files.flatMap((file) => read(file).match(/(?<=")[A-Z][a-z]+[A-Z]\w+(?=")/g) ?? []));

    const vendorActions = (["ecs", "vpc", "cs"] as const).flatMap(listVendorActions);
    const named = vendorActions.filter((action) => literals.has(action.split(":")[1] ?? ""));
    ok(named.includes("ecs:StartTerminalSession"));
    deepEqual(
      named.filter((action) => !allowed(action)),
      [],
    );
  });

  it("allows every `aliyun ecs` and `aliyun vpc` command in the manual", () => {
    const commands = listFiles("docs", ".md").flatMap((file) => [
      ...read(file).matchAll(/aliyun (ecs|vpc) ([A-Z]\w+)/g),
    ]);
    const permissions = new Set(commands.map(([, product = "", action = ""]) => `${product}:${action}`));

    ok(permissions.size > 3);
    deepEqual(
      [...permissions].filter((permission) => !allowed(permission)),
      [],
    );
  });

  it("has a wildcard action only on the buckets, and changes only roles and policies named consul-", () => {
    const wide = Statement.filter(({ Action }) => [Action].flat().some((action) => action.includes("*")));
    deepEqual(
      wide.flatMap(({ Resource }) => Resource),
      [
        "acs:oss:*:*:consul-snapshots-*",
        ...["", "/*", "-replica", "-replica/*"].map((suffix) => `acs:oss:*:*:example-consul-staging${suffix}`),
      ],
    );
    for (const { Action, Resource } of Statement) {
      if ([Action].flat().some((action) => action.startsWith("ram:") && !/:(Get|List)/.test(action))) {
        for (const resource of [Resource].flat()) ok(/:(role|policy)\/consul-\*$/.test(resource), resource);
      }
    }
  });
});

describe("docs/ram-policy-read-only.json", () => {
  it("allows exactly the calls of init and doctor, except the dry run", () => {
    const permissions = readPolicy("docs/ram-policy-read-only.json").flatMap(({ Action }) => Action);

    // Only `server` ends subscriptions.
    const excluded = ["ecs:RunInstances", "ecs:ModifyInstanceChargeType"];
    // Only an update, and the commands that reach the servers, make these calls.
    excluded.push("ecs:DescribeInstanceAutoRenewAttribute", "ecs:DescribeUserData");
    excluded.push(...requiredPermissions.filter((permission) => permission !== "ecs:DescribeInstances"));

    deepEqual(permissions.sort(), clientPermissions.filter((permission) => !excluded.includes(permission)).sort());
    for (const permission of permissions) ok(/:(Describe|List|Check|Get)/.test(permission), permission);
  });
});

describe("docs/reference/permissions.md", () => {
  const listed = extractCodeSpans(extractSection(read("docs/reference/permissions.md"), "## RAM")).filter((span) =>
    /^\w+:[A-Z]/.test(span),
  );

  it("lists every permission that a rollout requires", () => {
    deepEqual(
      requiredPermissions.filter((permission) => !listed.includes(permission)),
      [],
    );
  });

  it("lists only permissions that docs/ram-policy.json grants", () => {
    const isGranted = (permission: string) => allowed(permission) || allowed(permission.replace(/:.*/, ":*"));
    deepEqual(
      listed.filter((permission) => !isGranted(permission)),
      [],
    );
  });
});
