import { deepEqual, match } from "assert/strict";
import type { Deployment } from "../../../../../cli/deployment/deployment";
import { queryAnonymousAccess } from "../../../../../cli/health/cluster/anonymous-access";
import type { Request } from "../../../../../lib/consul/api/client";

// test/local/status-access.test.ts has Consul's own decisions.

/** @param writable the resources that Consul lets a request without a token write */
function query(policies: readonly string[], writable: readonly string[], settings: object = {}, status = 200) {
  function respond({ method, body, token }: Request): unknown {
    if (method === "GET") return { Policies: policies.map((Name) => ({ Name })) };

    const checks = JSON.parse(String(body)) as { Resource: string }[];
    return checks.map(({ Resource }) => ({ Allow: token !== "anonymous" || writable.includes(Resource) }));
  }

  const send = (requests: readonly Request[]) =>
    Promise.resolve(requests.map((request) => ({ request, status, text: JSON.stringify(respond(request)) })));
  return queryAnonymousAccess({ consul: { send }, settings } as unknown as Deployment);
}

describe("the access of requests without a token", () => {
  const fine = { problems: [], toDo: [] };

  it("is fine if they only discover, during a migration, and on existing servers", async () => {
    deepEqual(await query(["discovery"], []), fine);
    deepEqual(await query(["legacy"], ["key"], { migration: {} }), fine);
    deepEqual(await query(["legacy"], ["key"], { servers: { platform: "existing" } }), fine);
  });

  it("is a problem if they can write every key", async () => {
    match(
      (await query(["discovery", "open"], ["key"])).problems.join(),
      /can write every key, because .* policy open\./,
    );
    match((await query(["discovery"], ["acl"])).problems.join(), /can create tokens, because the policy discovery/);
  });

  it("is a to-do if they have a narrower policy, or if it cannot be read", async () => {
    const [narrow, unknown] = [await query(["discovery", "public"], []), await query([], [], {}, 500)];

    deepEqual([...narrow.problems, ...unknown.problems], []);
    match(narrow.toDo.join(), /has the policy public\./);
    match(unknown.toDo.join(), /^cannot check/);
  });
});
