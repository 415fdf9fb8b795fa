import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { rmSync, writeFileSync } from "fs";
import { join } from "path";
import { syncLocalAppTokens } from "../../cli/local-cluster/app-tokens";
import { createLocalClient, createLocalTransport, getLocalServers } from "../../cli/local-cluster/contents";
import { revokePreviousTokens } from "../../lib/consul/acl/management-token";
import { applyAclObjects, Command, findStaleCredentials } from "../../lib/consul/commands";
import { syncGrants } from "../../lib/tokens/sync";
import { aclOwners, anonymousAccessor, buildServerAclObjects, deriveAccessorId } from "../../lib/consul/acl/objects";
import {
  buildAppRules,
  buildGrantObjects,
  getAppPolicyName,
  getGrantOwner,
  Grant,
  StackName,
} from "../../lib/consul/acl/applications";
import { buildLoginObjects, getAuthMethodName } from "../../lib/consul/acl/logins";
import type { ListedToken } from "../../lib/consul/acl/ownership";
import type { Send } from "../../lib/consul/api/client";
import { sendHttp } from "../../lib/consul/api/http";
import { cloudAssistantLimits } from "../../lib/transport/encrypted-exchange";
import { NonRetryableError, runOnAnyHost } from "../../lib/transport/transport";
import { runStep } from "../../lib/update/run";
import { steps } from "../../lib/update/steps";
import type { ServersUpdate } from "../../lib/update/update";
import { useCluster } from "../support/local/cluster";
import { isTokenValid, reviewerJwt } from "../support/local/tokens";

const silentLog = { progress: () => undefined, info: () => undefined, warn: () => undefined };
const uuid = (n: number) => `f1c70e5a-0000-4000-8000-${String(n).padStart(12, "0")}`;
const buildGrant = (name: string, ...numbers: number[]): Grant => ({
  name,
  rules: buildAppRules({ services: [name], kv: { read: [`config/${name}/`], write: [] } }),
  secrets: numbers.map(uuid),
});
const prod: StackName = { project: "consul", stack: "prod" };
const other: StackName = { project: "consul", stack: "other" };

describe("the ACL objects of a stack, on a real server", function () {
  this.timeout(300_000);
  const cluster = useCluster({ servers: 1 });
  let send: Send;

  before(function () {
    send = createLocalClient(getLocalServers(cluster), { limits: cloudAssistantLimits }).send;
  });

  const sync = (grants: readonly Grant[], stack = prod) =>
    syncGrants(send, getGrantOwner(stack), buildGrantObjects(stack, grants));
  const register = (name: string, token: number) =>
    cluster.api("agent-1", uuid(token)).put("agent/service/register", { Name: name, Port: 80 });
  /** Returns those of the given tokens that exist. */
  const filterExisting = async (...numbers: number[]) => {
    const tokens = await cluster.api("server-1").get<{ AccessorID: string }[]>("acl/tokens");
    return numbers.filter((number) => tokens.some(({ AccessorID }) => AccessorID === deriveAccessorId(uuid(number))));
  };

  it("creates tokens for 100 applications at once, each limited to its own service", async () => {
    const many = Array.from({ length: 100 }, (_, i) => buildGrant(`app-${i}`, 100 + i));
    await sync([buildGrant("orders", 1), ...many]);

    await cluster.waitFor("the token is not accepted", () => register("orders", 1));
    await cluster.waitFor("the last token is not accepted", () => register("app-99", 199));
    await rejects(register("app-98", 199), /403/);

    await sync([buildGrant("orders", 1), ...many]);
    deepEqual(await filterExisting(1, 100, 199), [1, 100, 199]);
  });

  it("needs few Cloud Assistant commands to add an application to 20 and to 200", async () => {
    const transport = createLocalTransport(getLocalServers(cluster));
    let commands = 0;
    const run: typeof transport.run = (...args) => {
      commands++;
      return transport.run(...args);
    };
    const overrides = { limits: cloudAssistantLimits, transport: { ...transport, run } };
    const counted = createLocalClient(getLocalServers(cluster), overrides).send;

    for (const [count, limit] of [
      [20, 3],
      [200, 10],
    ] as const) {
      const grants = Array.from({ length: count + 1 }, (_, i) => buildGrant(`app-${i}`, 100 + i));
      await sync(grants.slice(1));

      commands = 0;
      await syncGrants(counted, getGrantOwner(prod), buildGrantObjects(prod, grants));
      ok(commands <= limit, `${commands} commands for ${count} applications`);
    }
  });

  it("rotates tokens and revokes unused ones, but not those of another stack", async () => {
    await sync([buildGrant("billing", 5)], other);
    await sync([buildGrant("orders", 2, 1)]);
    deepEqual(await filterExisting(1, 2, 5, 100), [1, 2, 5]);

    await sync([buildGrant("orders", 2)]);
    deepEqual(await filterExisting(1, 2, 5), [2, 5]);

    await sync([]);
    deepEqual(await filterExisting(1, 2, 5), [5]);
    const policies = await cluster.api("server-1").get<{ Name: string }[]>("acl/policies");
    deepEqual(policies.filter(({ Name }) => Name.startsWith("app_")).length, 1);
  });

  it("deletes the auth method of a stack that no longer has a cluster", async () => {
    const api = cluster.api("server-1");
    const reviewer = {
      apiServer: "https://127.0.0.1:6443",
      caCertificate: cluster.caCertificate,
      token: reviewerJwt,
    };
    for (const stack of [prod, other]) {
      const login = { namespace: "web", serviceAccounts: [], kv: { read: [], write: [] } };
      await api.put("acl/auth-method", JSON.parse(buildLoginObjects(stack, [login], reviewer).at(-1)?.content ?? ""));
    }

    await sync([]);

    const methods = await api.get<{ Name: string }[]>("acl/auth-methods");
    deepEqual(
      methods.map(({ Name }) => Name),
      [getAuthMethodName(other)],
    );
  });

  it("reports a policy that Consul rejects, and still creates the other tokens", async () => {
    const invalid: Grant = { name: "wrong", rules: ['service "x" {'], secrets: [uuid(8)] };
    await rejects(sync([invalid, buildGrant("orders", 9)]), (error: Error) => {
      return (
        error instanceof NonRetryableError && /PUT acl\/policy: 500 .*Failed to parse ACL rules/.test(error.message)
      );
    });
    deepEqual(await filterExisting(8, 9), [9]);
  });

  it("rotates a token through an agent whose rate limit has a burst below the number of policies", async () => {
    const others = Array.from({ length: 12 }, (_, i) => buildGrant(`app-${i}`, 100 + i));
    await sync([...others, buildGrant("orders", 1)]);

    const file = join(cluster.dir, "agent-1/config/limits.json");
    writeFileSync(file, JSON.stringify({ limits: { rpc_rate: 3, rpc_max_burst: 3 } }));
    const agent = cluster.api("agent-1");
    await agent.put("agent/reload");

    let limited = 0;
    const throughAgent: Send = async (requests) => {
      const responses = [];
      for (const request of requests) {
        responses.push(await sendHttp({ url: agent.address, token: cluster.managementToken }, request));
      }
      limited += responses.filter(({ status }) => status === 429).length;
      return responses;
    };
    try {
      const objects = buildGrantObjects(prod, [...others, buildGrant("orders", 2)]);
      const args = { route: { connect: () => Promise.resolve(throughAgent) }, owner: getGrantOwner(prod), objects };
      await runStep({ log: silentLog }, steps.syncGrants, "grants", {
        ...args,
        waitMinutes: 0.5,
        formatRotation: String,
      });
    } finally {
      rmSync(file);
      await cluster.waitFor("the agent has not reloaded", () => agent.put("agent/reload"));
    }

    deepEqual(await filterExisting(1, 2), [2]);
    ok(limited > 0, "the limit was not reached");
  });

  describe("in an update without changes", () => {
    let warnings: string[];
    const log = { ...silentLog, warn: (message: string) => void warnings.push(message) };
    const orders = buildGrant("orders", 30);
    const listValid = async (...numbers: number[]) => {
      const valid = await Promise.all(numbers.map((number) => isTokenValid(cluster, uuid(number))));
      return numbers.filter((_, i) => valid[i]);
    };

    function update(grants: readonly Grant[], step = steps.restoreGrants): Promise<boolean> {
      warnings = [];
      return runStep({ log }, step, "grants", {
        route: { connect: () => Promise.resolve(send) },
        waitMinutes: 0.5,
        owner: getGrantOwner(prod),
        objects: buildGrantObjects(prod, grants),
        formatRotation: (holder) => `rotate ${holder}`,
      });
    }

    async function snapshot(method: "GET" | "PUT", body?: ArrayBuffer): Promise<ArrayBuffer> {
      const headers = { "X-Consul-Token": cluster.managementToken };
      const response = await fetch(`${cluster.api("server-1").address}/v1/snapshot`, {
        method,
        headers,
        body: body ?? null,
      });
      ok(response.ok);
      return response.arrayBuffer();
    }

    async function addRule(name: string, rule: string): Promise<void> {
      const policy = await cluster.api("server-1").get<{ ID: string; Rules: string }>(`acl/policy/name/${name}`);
      await cluster.api("server-1").put(`acl/policy/${policy.ID}`, { ...policy, Rules: `${policy.Rules}${rule}` });
    }

    beforeEach(() => sync([]));

    it("stay deleted, as they do in one with changes, until a rotation", async () => {
      await sync([orders]);
      await cluster.api("server-1").delete(`acl/token/${deriveAccessorId(uuid(30))}`);

      await update([orders]);
      deepEqual(await listValid(30), []);
      match(warnings.join(), /deleted the token of orders.* rotate orders$/);

      await update([orders, buildGrant("billing", 32)], steps.syncGrants);
      deepEqual(await listValid(30, 32), [32]);
      match(warnings.join(), /deleted the token of orders/);

      await update([buildGrant("orders", 31, 30)], steps.syncGrants);
      deepEqual({ valid: await listValid(30, 31), warnings }, { valid: [31], warnings: [] });
    });

    it("stay deleted on the local cluster", async () => {
      warnings = [];
      await cluster.update({ "consul:apps": JSON.stringify([{ name: "web" }]), "consul:springDiscovery": "none" });
      await syncLocalAppTokens(cluster, { log });
      const tokens = await cluster.api("server-1").get<ListedToken[]>("acl/tokens");
      const token = tokens.find(({ Description }) => Description.startsWith("web, stack local"));
      ok(token);
      await cluster.api("server-1").delete(`acl/token/${token.AccessorID}`);

      await syncLocalAppTokens(cluster, { log });

      equal(await isTokenValid(cluster, token.SecretID), false);
      match(warnings.join(), /deleted the token of web.* app-token web --stack local`$/);

      await cluster.update({ "consul:apps": undefined });
      await syncLocalAppTokens(cluster, { log });
    });

    it("return after the restore of a snapshot from before their rotation", async () => {
      await sync([orders]);
      const saved = await snapshot("GET");
      await sync([buildGrant("orders", 31, 30)]);
      await snapshot("PUT", saved);

      await update([buildGrant("orders", 31, 30)]);

      deepEqual({ valid: await listValid(30, 31), warnings }, { valid: [30, 31], warnings: [] });
    });

    it("are revoked again after the restore of a snapshot from before their revocation", async () => {
      await sync([buildGrant("orders", 31, 30)]);
      const saved = await snapshot("GET");
      await sync([buildGrant("orders", 31)]);
      await snapshot("PUT", saved);

      await update([buildGrant("orders", 31)]);

      deepEqual(await listValid(30, 31), [31]);
    });

    it("keep a rule that someone has added, which an update with changes names", async () => {
      await sync([orders]);
      await addRule(getAppPolicyName(prod, "orders"), 'key "hotfix" { policy = "read" }');
      equal(await update([orders]), false);

      await update([orders], steps.syncGrants);
      match(warnings.join(), /_orders, and removes these rules from it: `key "hotfix" \{ policy = "read" \}`/);

      await update([{ ...orders, rules: [] }], steps.syncGrants);
      deepEqual(warnings, []);
    });

    it("lose a rule of `discovery`, and regain the agents' token, with a warning for each", async () => {
      async function applyServerAcl(): Promise<void> {
        warnings = [];
        const gate = {
          filterActiveHosts: (hosts: unknown[]) => hosts,
          waitUntilUnblocked: (_: string, __: string, work: () => unknown) => work(),
        };
        const transport = createLocalTransport(getLocalServers(cluster));
        const update = { log, gate, transport, settings: {} } as unknown as ServersUpdate;
        await runStep(update, steps.applyServerAcl, cluster.acl);
      }
      await addRule("discovery", 'query_prefix "" { policy = "read" }');
      await cluster.api("server-1").delete(`acl/token/${deriveAccessorId(cluster.agentToken)}`);

      await applyServerAcl();
      match(warnings.join(), /discovery, .* `query_prefix "" \{ policy = "read" \}`.* anonymous token,.* agent-token/);

      await applyServerAcl();
      deepEqual(warnings, []);
    });
  });

  async function runOnServer(command: Command): Promise<string> {
    const transport = createLocalTransport(getLocalServers(cluster));
    return runOnAnyHost(transport, (await transport.list()).slice(0, 1), command);
  }

  describe("keep a clone", () => {
    async function clone(secret: string): Promise<string> {
      const path = `acl/token/${deriveAccessorId(secret)}/clone`;
      return (await cluster.api("server-1").put<{ SecretID: string }>(path, {})).SecretID;
    }

    async function checkTokens(original: string, copy: string): Promise<object> {
      return { original: await isTokenValid(cluster, original), copy: await isTokenValid(cluster, copy) };
    }

    const buildNodeTokens = (servers: { node: string; secret: string }[], agents: string[]) =>
      buildServerAclObjects({ datacenter: "local", servers, agents }).filter(({ file }) => file.startsWith("token."));

    it("of an application's token", async () => {
      await sync([buildGrant("orders", 20)]);
      const copy = await clone(uuid(20));

      await sync([buildGrant("orders", 21)]);

      deepEqual(await checkTokens(uuid(20), copy), { original: false, copy: true });
    });

    it("of the agents' token, and do not take it for an unfinished rotation", async () => {
      await runOnServer(applyAclObjects("", buildNodeTokens([], [uuid(22)])));
      const copy = await clone(uuid(22));

      await runOnServer(applyAclObjects(aclOwners.agents, cluster.acl));

      deepEqual(await checkTokens(uuid(22), copy), { original: false, copy: true });
      equal((await runOnServer(findStaleCredentials([], cluster.agentToken))).includes("token"), false);
    });

    it("of a server's token, when that is rotated with the management token", async () => {
      const [old, current] = [23, 24].map((number) => [{ node: "server-9", secret: uuid(number) }]);
      await runOnServer(applyAclObjects("", buildNodeTokens([...(old ?? []), ...(current ?? [])], [])));
      const copy = await clone(uuid(23));

      const tokens = { current: cluster.managementToken, previous: [], servers: current ?? [], keepPrevious: false };
      await runOnServer(revokePreviousTokens(tokens));

      deepEqual(await checkTokens(uuid(23), copy), { original: false, copy: true });
    });
  });

  describe("let a request without a token", () => {
    const policy = { Name: "public", Rules: 'key_prefix "public/" { policy = "write" }' };
    const setAnonymous = (fields: object) => cluster.api("server-1").put(`acl/token/${anonymousAccessor}`, fields);

    function boot(migrating = false): Promise<string> {
      const objects = buildServerAclObjects({ datacenter: "local", servers: [], agents: [], migrating });
      return runOnServer(
        applyAclObjects(
          "",
          objects.filter(({ file }) => file !== "policy.agents.json"),
        ),
      );
    }

    async function probe(): Promise<object> {
      const api = cluster.api("server-1", null);
      const succeeds = (request: Promise<unknown>) =>
        request.then(
          () => true,
          () => false,
        );
      return {
        discovers: (await api.get<unknown[]>("catalog/nodes")).length > 0,
        writes: await succeeds(api.put("kv/public/key", "1")),
      };
    }

    before(async () => {
      await cluster.api("server-1").put("acl/policy", policy);
      await cluster.api("server-1").put("acl/role", { Name: "public", Policies: [{ Name: "public" }] });
    });

    const edits = {
      "a policy that was added": { Policies: [{ Name: "discovery" }, { Name: "public" }] },
      "a policy that has replaced ours": { Policies: [{ Name: "public" }] },
      "a role that has replaced our policy": { Roles: [{ Name: "public" }] },
    };
    for (const [title, fields] of Object.entries(edits)) {
      it(`keep ${title}`, async () => {
        await setAnonymous(fields);
        await boot();
        deepEqual(await probe(), { discovers: true, writes: true });
      });
    }

    it("only discover after a migration, also after one that was rolled back, and keep what is attached later", async () => {
      await boot(true);
      await setAnonymous(edits["a policy that was added"]);
      await boot(true);
      deepEqual(await probe(), { discovers: true, writes: true });

      await boot();
      deepEqual(await probe(), { discovers: true, writes: false });

      await setAnonymous(edits["a policy that was added"]);
      await boot();
      deepEqual(await probe(), { discovers: true, writes: true });
    });

    it("only discover after a migration that an earlier release has begun", async () => {
      await setAnonymous({ Description: "Anonymous Token", Policies: [{ Name: "public" }] });
      await boot();
      deepEqual(await probe(), { discovers: true, writes: false });
    });
  });
});
