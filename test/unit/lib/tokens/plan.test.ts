import { deepEqual, equal } from "assert/strict";
import { buildGrantObjects, getGrantOwner, StackName } from "../../../../lib/consul/acl/applications";
import { buildLoginObjects } from "../../../../lib/consul/acl/logins";
import { AclObject, buildAclObject, deriveAccessorId } from "../../../../lib/consul/acl/objects";
import type { AclListEntry } from "../../../../lib/consul/acl/ownership";
import type { Request } from "../../../../lib/consul/api/client";
import { AclLists, planGrants, PlanOptions } from "../../../../lib/tokens/plan";

const prod = { project: "consul", stack: "prod", id: "0123456789abcdef" };

const buildApp = (name: string, stack: StackName = prod) =>
  buildGrantObjects(stack, [{ name, rules: [], secrets: [name] }]);

function buildLogins(stack: StackName = prod): AclObject[] {
  const login = { namespace: "web", serviceAccounts: ["shop"], kv: { read: [], write: [] } };
  return buildLoginObjects(stack, [login], { apiServer: "", caCertificate: "", token: "" });
}

/** As Consul lists the objects. The ID of a policy is the first word of its name, and that of a binding rule is `rule`. */
function toLists(objects: readonly AclObject[]): AclLists {
  const list = (kind: string): AclListEntry[] =>
    objects.filter(({ file }) => file.startsWith(kind)).map(({ content }) => JSON.parse(content) as AclListEntry);

  return {
    tokens: list("token"),
    policies: list("policy").map((policy) => ({ ...policy, ID: policy.Name?.replace(/_.*/, "") ?? "" })),
    methods: list("method"),
    rules: list("rule").map((rule) => ({ ...rule, ID: "rule" })),
  };
}

const format = (requests: readonly Request[]) => requests.map(({ method, path }) => `${method} ${path}`);

function plan(lists: AclLists, objects: readonly AclObject[] = [], options: PlanOptions = { applied: new Set() }) {
  const { loginDeletions, loginPolicyIds, changes, kept, differs } = planGrants(
    lists,
    getGrantOwner(prod),
    objects,
    options,
  );
  return { loginDeletions: format(loginDeletions), loginPolicyIds, changes: format(changes), kept, differs };
}

describe("planGrants", () => {
  const orders = buildApp("orders");
  const all = [...orders, ...buildLogins()];
  const tokenPath = `acl/token/${deriveAccessorId("orders")}`;
  const nothing = { loginDeletions: [], loginPolicyIds: [], changes: [], kept: [], differs: false };

  it("revokes every undeclared object of the owner", () => {
    deepEqual(plan(toLists(all)), {
      ...nothing,
      loginDeletions: ["DELETE acl/binding-rule/rule", `DELETE acl/auth-method/kubernetes-${prod.id}`],
      loginPolicyIds: ["login"],
      changes: [`DELETE ${tokenPath}`, "DELETE acl/policy/app"],
      differs: true,
    });
  });

  it("leaves another owner's objects alone, even a binding rule with the same name", () => {
    const other = { ...prod, id: "f".repeat(16) };
    const lists = toLists([...buildApp("orders", other), ...buildLogins(other)]);
    const rules = buildLogins().filter(({ file }) => file.startsWith("rule"));

    deepEqual(plan(lists, rules), { ...nothing, changes: ["PUT acl/binding-rule"], differs: true });
  });

  it("leaves a copy of each kind alone, even a token whose accessor ID looks like ours", () => {
    const { tokens, policies, methods, rules } = toLists(all);
    const rename = (entry: AclListEntry) => ({ ...entry, Name: `${entry.Name}-copy` });
    const copies = {
      tokens: tokens.map((token) => ({ ...token, AccessorID: deriveAccessorId("any"), SecretID: "other" })),
      policies: policies.map(rename),
      methods: methods.map(rename),
      rules: rules.map((rule) => ({ ...rule, AuthMethod: "own" })),
    };

    deepEqual(plan(copies), nothing);
  });

  it("creates each object after those that it refers to, and updates one that exists", () => {
    deepEqual(plan({ ...toLists(orders), tokens: [] }, all.toReversed()).changes, [
      "PUT acl/policy",
      "PUT acl/policy/app",
      "PUT acl/token",
      "PUT acl/auth-method",
      "PUT acl/binding-rule",
    ]);
  });

  it("finds that an object of any kind is missing", () => {
    const record = planGrants(toLists(all), getGrantOwner(prod), all).record?.after ?? {};
    const differs = (live: readonly AclObject[]) =>
      plan(toLists([...live, buildAclObject("policy", "record", record)]), all).differs;

    equal(differs(all), false);
    equal(plan(toLists(all), all).differs, true, "the record");
    for (const lost of all.filter(({ file }) => !file.startsWith("token"))) {
      equal(differs(all.filter((other) => other !== lost)), true, lost.file);
    }
  });

  describe("without a record of the created tokens, as after an upgrade,", () => {
    const withSecrets = (...secrets: string[]) => buildGrantObjects(prod, [{ name: "orders", rules: [], secrets }]);
    const cases: [
      title: string,
      live: AclObject[],
      declared: string[],
      applied: string[] | undefined,
      created: string[],
    ][] = [
      ["leaves out a token whose policy is left", withSecrets(), ["1"], ["1"], []],
      ["does so even if the state is unknown", withSecrets(), ["1"], undefined, []],
      ["leaves out the old token of a rotation", withSecrets("2"), ["2", "1"], ["2", "1"], []],
      ["creates only the successor of a deleted token", withSecrets(), ["2", "1"], ["1"], ["2"]],
      ["creates a successor if the state is unknown", withSecrets("1"), ["2", "1"], undefined, ["2"]],
      ["creates a token after a data loss", [], ["1"], ["1"], ["1"]],
      ["creates a token whose predecessor a snapshot has brought back", withSecrets("1"), ["2"], ["2"], ["2"]],
    ];

    for (const [title, live, declared, applied, created] of cases) {
      it(title, () => {
        const options = { applied: applied && new Set(applied.map(deriveAccessorId)) };
        const { changes } = planGrants(toLists(live), getGrantOwner(prod), withSecrets(...declared), options);

        const written = changes.map(({ body = "{}" }) => JSON.parse(String(body)) as AclListEntry);
        deepEqual(
          written.flatMap(({ SecretID }) => SecretID ?? []),
          created,
        );
      });
    }
  });

  it("keeps one of two binding rules with the same name", () => {
    const lists = toLists(all);
    const rules = ["1", "2"].map((ID) => ({ ...lists.rules[0], ID }));
    const { loginDeletions, changes } = plan({ ...lists, rules }, all);

    deepEqual([...loginDeletions, changes.at(-1)], ["DELETE acl/binding-rule/1", "PUT acl/binding-rule/2"]);
  });

  it("writes a token only if it has drifted", () => {
    const lists = toLists(orders);
    deepEqual(plan(lists, orders).changes, ["PUT acl/policy/app"]);

    for (const drift of [{ Policies: null }, { Description: "other" }, { Roles: [{ Name: "admin" }] }]) {
      const { changes } = plan({ ...lists, tokens: [{ ...lists.tokens[0], ...drift }] }, orders);
      deepEqual(changes, ["PUT acl/policy/app", `PUT ${tokenPath}`]);
    }
  });

  it("keeps the undeclared tokens of one holder, and of no other", () => {
    const lists = { ...toLists([...orders, ...buildApp("orders-2")]), policies: [] };
    const { changes, kept } = plan(lists, [], { keep: ["orders"] });

    deepEqual({ changes, kept }, { changes: [`DELETE acl/token/${deriveAccessorId("orders-2")}`], kept: ["orders"] });
    deepEqual(plan(toLists(orders), orders, { keep: ["orders"] }).kept, []);
  });
});
