import { deepEqual } from "assert/strict";
import type { Request, Send } from "../../../../lib/consul/api/client";
import { auditAccess } from "../../../../lib/tokens/audit";

// test/local/status-access.test.ts compares the audit with real reads and writes.

const policy = { ID: "p", Name: "cards" };

/** A server whose only token may read the keys under config/cards/, and no others. */
function createServer(links: object): Send {
  const objects: Readonly<Record<string, unknown>> = {
    "acl/tokens": [{ AccessorID: "a", SecretID: "s", Description: "", CreateTime: "2027-01-01T00:00:00Z", ...links }],
    "acl/policies": [policy],
    "acl/policy/p": { Rules: 'key_prefix "config/cards/" { policy = "read" }' },
    "acl/roles": [{ ID: "r", Name: "support", Policies: [policy] }],
    "kv/config/": ["config/cards/"],
  };

  function respond({ method, path, body }: Request): unknown {
    if (method === "GET") return objects[decodeURIComponent(path.replace(/\?.*/, ""))] ?? [];

    const checks = JSON.parse(String(body)) as { Access: string; Segment?: string }[];
    return checks.map(({ Access, Segment = "" }) => ({
      Allow: Access === "read" && Segment.startsWith("config/cards/"),
    }));
  }

  return (requests) =>
    Promise.resolve(requests.map((request) => ({ request, status: 200, text: JSON.stringify(respond(request)) })));
}

describe("auditAccess", () => {
  const sources = { "a policy": { Policies: [policy] }, "a role": { Roles: [{ ID: "r", Name: "support" }] } };

  for (const [source, links] of Object.entries(sources)) {
    it(`finds the access that ${source} gives to a part of a prefix`, async () => {
      const { tokens } = await auditAccess(createServer(links), "config/", () => undefined);

      deepEqual(
        tokens.map(({ read, write, paths }) => ({ read, write, paths: paths.map(({ path }) => path) })),
        [{ read: "partly", write: "no", paths: ["config/", "config/cards/"] }],
      );
    });
  }
});
