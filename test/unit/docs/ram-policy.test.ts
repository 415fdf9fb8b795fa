import { deepEqual, ok } from "assert/strict";
import { readdirSync, readFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../../cli/project/paths";
import { requiredPermissions } from "../../../lib/alicloud/ecs-client";
import { extractCodeSpans, extractSection, parseTableRows } from "../../support/documents";

const read = (path: string) => readFileSync(join(programDir, path), "utf8");
const { Statement } = JSON.parse(read("docs/ram-policy.json")) as {
  Statement: { Effect: string; Action: string | string[]; Resource: string | string[] }[];
};
/** Whether the policy has a right at all; or, given a resource, to that resource. */
const allowed = (right: string, resource?: string) =>
  Statement.some(
    ({ Action, Resource }) =>
      [Action].flat().includes(right) && (resource === undefined || [Resource].flat().includes(resource)),
  );

/** The rights that each kind of resource needs, by its name in Pulumi: `ecs.Instance`. */
const needs = new Map(
  parseTableRows(extractSection(read("docs/facts/cloud.md"), "## API actions that the provider calls")).map(
    ([resource, calls]) => {
      const [kind = ""] = extractCodeSpans(resource);
      const service = kind.split(".")[0] ?? "";
      return [kind, extractCodeSpans(calls).map((call) => (call.includes(":") ? call : `${service}:${call}`))] as const;
    },
  ),
);

describe("docs/ram-policy.json", () => {
  it("allows every call for the resources that committed stacks have, and for the cluster's credentials", () => {
    const kinds = new Set(
      readdirSync(join(programDir, "test/expected")).flatMap((file) =>
        [...read(`test/expected/${file}`).matchAll(/"alicloud:(\w+)\/\w+:(\w+)"/g)].map(
          ([, service = "", kind = ""]) => `${service}.${kind}`,
        ),
      ),
    );
    ok(kinds.size > 8);
    const missing = [...kinds, "cs.getClusterCredential"].flatMap((kind) =>
      (needs.get(kind) ?? [`the calls for ${kind} in docs/facts/cloud.md`]).filter((right) => !allowed(right)),
    );
    deepEqual(missing, []);
  });

  it("allows for all resources what cannot be allowed for one", () => {
    for (const right of ["oss:ListBuckets", "ram:ListTagResources"]) ok(allowed(right, "*"), right);
  });

  it("allows every call that the gate makes", () => {
    ok(requiredPermissions.length > 5);
    deepEqual(
      requiredPermissions.filter((right) => !allowed(right)),
      [],
    );
  });

  it("leaves no administrator: no wildcard but in the bucket, and roles and policies of this program alone", () => {
    const wide = Statement.filter(({ Action }) => [Action].flat().some((action) => action.includes("*")));
    deepEqual(
      wide.flatMap(({ Resource }) => Resource),
      ["acs:oss:*:*:example-consul-staging", "acs:oss:*:*:example-consul-staging/*"],
    );
    for (const { Action, Resource } of Statement) {
      if ([Action].flat().some((action) => action.startsWith("ram:") && !/:(Get|List)/.test(action))) {
        for (const resource of [Resource].flat()) ok(/:(role|policy)\/consul-\*$/.test(resource), resource);
      }
    }
  });
});
