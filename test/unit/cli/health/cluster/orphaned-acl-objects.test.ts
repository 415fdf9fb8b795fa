import { deepEqual, doesNotMatch, match } from "assert/strict";
import { queryOrphanedAclObjects } from "../../../../../cli/health/cluster/orphaned-acl-objects";
import { deriveStackId, getAppPolicyName, getGrantOwner } from "../../../../../lib/consul/acl/applications";
import { getAuthMethodName } from "../../../../../lib/consul/acl/logins";
import { deriveAccessorId } from "../../../../../lib/consul/acl/objects";
import type { Send } from "../../../../../lib/consul/api/client";
import type { StoredResource } from "../../../../../lib/state/cluster-state";
import { useFakeBackend } from "../../../../support/harness/fake-backend";

const project = "consul";
const describeOwner = (subject: string, stack: string): string =>
  `${subject}, stack ${stack}, project ${project} [${getGrantOwner({ project, stack })}]`;

function describePolicy(ID: string, stack: string) {
  return { ID, Name: getAppPolicyName({ project, stack }, ID), Description: describeOwner(ID, stack) };
}

function describeResource(stack: string, type: string, name: string, fields: object = {}): StoredResource {
  return { urn: `urn:pulumi:${stack}::${project}::${type}::${name}`, type, ...fields };
}

/** What a refresh leaves of a stack of 0.9.0 whose Job was deleted. */
const withoutJob = (stack: string, name = "consul-access"): StoredResource =>
  describeResource(stack, "consul:index:AccessTokens", name);

function withJob(stack: string): StoredResource[] {
  const component = withoutJob(stack);
  const fields = { parent: component.urn, inputs: { spec: getGrantOwner({ project, stack }) } };
  return [component, describeResource(stack, "kubernetes:batch/v1:Job", "consul-access-job", fields)];
}

function withRecord(stack: string, firstName = stack): StoredResource[] {
  const outputs = { output: deriveStackId({ project, stack: firstName }) };
  return [withoutJob(stack), describeResource(stack, "pulumi:index:Stash", "consul-access-owner", { outputs })];
}

function query(lists: Readonly<Record<string, readonly object[]>>): Promise<string[]> {
  const send: Send = (requests) =>
    Promise.resolve(
      requests.map((request) => ({ request, status: 200, text: JSON.stringify(lists[request.path] ?? []) })),
    );
  const servers = { name: "servers", project, settings: {}, outputs: {}, consul: { send } };
  return queryOrphanedAclObjects(servers as unknown as Parameters<typeof queryOrphanedAclObjects>[0]);
}

/** The objects that the printed command deletes. */
const listRevoked = (lines: readonly string[]): string[] => /acl\/\{(.*)\}"$/.exec(lines.join())?.[1]?.split(",") ?? [];

describe("queryOrphanedAclObjects", () => {
  const setStates = useFakeBackend();
  const AccessorID = deriveAccessorId("secret");
  const listObjects = (stack: string) => ({
    "acl/policies": [describePolicy("orders", stack)],
    "acl/tokens": [
      { AccessorID, SecretID: "secret", Description: describeOwner("orders", stack), Policies: [{ ID: "orders" }] },
    ],
  });

  describe("finds the owner", () => {
    const cases = {
      "by its Job": { team: withJob("team") },
      "by its record, after a rename": { renamed: withRecord("renamed", "team") },
      "by its record, in another project": { "organization/platform/agents": withRecord("agents", "team") },
      "by its name, if its state has no ID": { team: [withoutJob("team")] },
    };
    for (const [title, states] of Object.entries(cases)) {
      it(title, async () => {
        setStates(states);
        deepEqual(await query(listObjects("team")), []);
      });
    }

    it("of the agents' token, if its state has only the ID of the applications", async () => {
      setStates({ team: [...withJob("team"), withoutJob("team", "consul-agents-access")] });
      deepEqual(await query(listObjects("team (agents)")), []);
    });
  });

  it("prints no command while a stack without an ID may be the owner under another name", async () => {
    setStates({ renamed: [withoutJob("renamed")] });
    const lines = await query(listObjects("team"));

    match(lines.join(), /^cannot tell whether a stack owns .* team .* Run `pulumi up -s renamed[^`]*`/);
    deepEqual(listRevoked(lines), []);
  });

  it("prints no command while a stack that cannot be read may be the owner", async () => {
    setStates({ team: undefined, other: withJob("other") });
    const lines = await query(listObjects("team"));

    match(lines.join(), /^cannot check for ACL tokens whose stack is gone: /);
    deepEqual(listRevoked(lines), []);
  });

  it("ignores a stack that cannot be read if another one is the owner", async () => {
    setStates({ team: undefined, renamed: withRecord("renamed", "team") });
    deepEqual(await query(listObjects("team")), []);
  });

  it("prints a command if every stack has another ID, or no tokens", async () => {
    setStates({ team: withRecord("team", "other"), old: withJob("old"), destroyed: [] });
    deepEqual(listRevoked(await query(listObjects("team"))), [`token/${AccessorID}`, "policy/orders"]);
  });

  it("leaves a clone of a token, and the policy that it needs, out of the command", async () => {
    setStates({});
    const objects = listObjects("team");
    const clone = { ...objects["acl/tokens"][0], AccessorID: deriveAccessorId("any"), SecretID: "other" };

    const lines = await query({ ...objects, "acl/tokens": [...objects["acl/tokens"], clone] });

    deepEqual(listRevoked(lines), [`token/${AccessorID}`]);
  });

  describe("for the objects that a rename with 0.9.0 has left", () => {
    const method = getAuthMethodName({ project, stack: "team" });
    const objects = {
      "acl/auth-methods": [{ Name: method, Description: describeOwner("logins", "team") }],
      "acl/policies": ["orders", "web"].map((ID) => describePolicy(ID, "team")),
    };
    const login = { AccessorID: "pod", Description: "token created via login", AuthMethod: method };

    beforeEach(() => setStates({ renamed: withJob("renamed") }));

    it("counts the logins, and leaves out what they depend on", async () => {
      const lines = await query({ ...objects, "acl/tokens": [{ ...login, Policies: [{ ID: "web" }] }] });

      match(lines.join(), /auth-methods: 1, tokens: 1, policies: 2/);
      deepEqual(listRevoked(lines), ["policy/orders"]);
    });

    it("prints no command if the logins depend on everything", async () => {
      const Policies = objects["acl/policies"];
      doesNotMatch((await query({ ...objects, "acl/tokens": [{ ...login, Policies }] })).join(), /curl/);
    });

    it("leaves out a policy that someone has given to a token of their own", async () => {
      const lines = await query({ ...objects, "acl/tokens": [{ AccessorID: "manual", Policies: [{ ID: "orders" }] }] });
      deepEqual(listRevoked(lines), [`auth-method/${method}`, "policy/web"]);
    });

    it("revokes all of them once the logins are another method's", async () => {
      const lines = await query({ ...objects, "acl/tokens": [{ ...login, AuthMethod: "new" }] });
      deepEqual(listRevoked(lines), [`auth-method/${method}`, "policy/orders", "policy/web"]);
    });
  });
});
