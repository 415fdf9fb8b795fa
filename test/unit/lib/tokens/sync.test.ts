import { deepEqual, rejects } from "assert/strict";
import { buildGrantObjects } from "../../../../lib/consul/acl/applications";
import type { Send } from "../../../../lib/consul/api/client";
import { syncGrants } from "../../../../lib/tokens/sync";
import { FakeAclStore } from "../../../support/fakes/acl-store";

const id = "0123456789abcdef";
const owner = `consul-alicloud:apps:${id}`;
const Description = `logins of web, stack prod, project consul [${owner}]`;

const lists: Readonly<Record<string, readonly object[]>> = {
  "acl/policies": [{ ID: "p", Name: `login_${id}_web`, Description }],
  "acl/binding-rules": [{ ID: "r", AuthMethod: `kubernetes-${id}`, Description }],
  "acl/tokens?policy=p": [{ AccessorID: "login", AuthMethod: "kubernetes" }, { AccessorID: "manual" }],
};

describe("syncGrants, for a login that is no longer declared", () => {
  function createConsul(failingPath?: string): { send: Send; deleted: string[] } {
    const deleted: string[] = [];
    const send: Send = (requests) =>
      Promise.resolve(
        requests.map((request) => {
          if (request.path === failingPath) return { request, status: 500, text: "No cluster leader" };
          if (request.method === "DELETE") deleted.push(request.path);
          return { request, status: 200, text: JSON.stringify(lists[request.path] ?? []) };
        }),
      );
    return { send, deleted };
  }

  it("deletes the binding rule, the logins' tokens and then the policy, but no manual token", async () => {
    const { send, deleted } = createConsul();

    await syncGrants(send, owner, []);

    deepEqual(deleted, ["acl/binding-rule/r", "acl/token/login", "acl/policy/p"]);
  });

  it("keeps the policy if a login's token was not revoked, so that the next attempt finds it", async () => {
    const { send, deleted } = createConsul("acl/token/login");

    await rejects(syncGrants(send, owner, []), /No cluster leader/);

    deepEqual(deleted, ["acl/binding-rule/r"]);
  });
});

describe("syncGrants, if Consul fails from any write on,", () => {
  const build = (...names: string[]) =>
    buildGrantObjects(
      { project: "consul", stack: "prod", id },
      names.map((name) => ({ name, rules: [], secrets: [name] })),
    );

  const cases = [
    { title: "a data loss", before: [], failed: ["a", "b"], next: ["a", "b"] },
    { title: "an addition", before: ["a"], failed: ["a", "b"], next: ["a", "b"] },
    { title: "a removal that is then reverted", before: ["a", "b"], failed: ["a"], next: ["a", "b"] },
  ];
  for (const { title, before, failed, next } of cases) {
    it(`takes no token for deleted after ${title}`, async () => {
      for (let writes = 0; writes < 7; writes++) {
        const consul = new FakeAclStore();
        await syncGrants(consul.send, owner, build(...before));

        consul.writes = 0;
        consul.fails = () => consul.writes >= writes;
        await syncGrants(consul.send, owner, build(...failed)).catch(() => undefined);
        consul.fails = () => false;
        await syncGrants(consul.send, owner, build(...next));

        deepEqual(
          next.flatMap((name) => consul.listTokens(name)),
          next,
          `after ${writes} writes`,
        );
      }
    });
  }

  it("still knows a deleted token, also one that is not declared for a while", async () => {
    const consul = new FakeAclStore();
    await syncGrants(consul.send, owner, build("a", "b"));
    consul.delete("token", "b");

    await syncGrants(consul.send, owner, build("a"));
    await syncGrants(consul.send, owner, build("a", "b"));

    deepEqual(consul.listTokens("b"), []);
  });
});
