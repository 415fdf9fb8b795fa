import { deepEqual, equal, match, ok } from "assert/strict";
import { execFile } from "child_process";
import { once } from "events";
import { writeFileSync } from "fs";
import { createServer, request } from "http";
import { AddressInfo } from "net";
import { join } from "path";
import { promisify } from "util";
import { Api } from "../../cli/local-cluster/api";
import { Command, renderPlainCommand } from "../../lib/consul/commands";
import { listNodes, parseNodeInventory } from "../../lib/consul/migration/legacy-nodes";
import { auditTokens, parseTokenAudit } from "../../lib/consul/acl/token-audit";
import { buildGrantObjects } from "../../lib/consul/acl/applications";
import { controllerName } from "../../lib/controller/files";
import { buildControllerRules } from "../../lib/controller/rules";
import { mapConcurrently } from "../../lib/util/collections";
import { useCleanups } from "../support/runner/cleanup";
import { resolveTestedConsul } from "../support/runner/consul-binary";
import { eventually } from "../support/harness/health";
import { reservePrefix } from "../support/local/addresses";
import { LegacyCluster } from "../support/local/legacy-cluster";
import { legacyTokens } from "../support/local/tls-migration";
import { useTempDir } from "../support/runner/temp-dir";

const prefix = reservePrefix();
const { management } = legacyTokens;
const notInUrls = ["back\\slash", "full\u3000width", "http://db"];

/** The scripts that inspect a cluster during a migration, against one server with `default_policy = allow`. */
describe("auditing a cluster that allows by default", function () {
  this.timeout(600_000);
  const directory = useTempDir();
  let legacy: LegacyCluster;
  let api: Api;
  const defer = useCleanups();

  async function run(command: Command, token = management, address = api.address): Promise<string> {
    const tokenFile = join(directory, "token");
    writeFileSync(tokenFile, token);
    const env = { PATH: process.env.PATH, CONSUL_HTTP_ADDR: address, CONSUL_HTTP_TOKEN_FILE: tokenFile };
    return (await promisify(execFile)("sh", ["-c", renderPlainCommand(command)], { env })).stdout;
  }

  const audit = () =>
    eventually("the audit completes", async () => {
      const result = parseTokenAudit(await run(auditTokens));
      equal(result.failure, undefined);
      return result;
    });
  const queryNodes = async () => parseNodeInventory(await run(listNodes), []);
  const register = (Service: string) =>
    api.put("catalog/register", { Node: "host", Address: "192.0.2.1", Service: { Service } });

  async function createToken(name: string, Rules: string): Promise<void> {
    await api.put("acl/policy", { Name: name, Rules });
    await api.put("acl/token", { Policies: [{ Name: name }] });
  }

  before(async function () {
    this.timeout(1_800_000);
    const acl = { enabled: true, default_policy: "allow" };
    legacy = new LegacyCluster({
      consul: await resolveTestedConsul(),
      directory,
      servers: [{ name: "server", address: `${prefix}.1` }],
      clients: [{ name: "client", address: `${prefix}.2` }],
      server: {
        server: true,
        bootstrap_expect: 1,
        performance: { raft_multiplier: 1 },
        acl: { ...acl, tokens: { initial_management: management } },
      },
      client: { acl },
    });
    defer(() => legacy.stop());
    legacy.start("server");
    api = legacy.api("server", management);

    await eventually("the server accepts writes", () => register("billing"));
    for (const service of ["orders", "shop-cart", "shop-search", 'say "hi"', ...notInUrls]) await register(service);
  });

  it("lists the services that a token may write only because of the default policy", async () => {
    await createToken("unrelated", 'key_prefix "" { policy = "read" }');
    await createToken("shop", 'service_prefix "shop-" { policy = "write" } service "shop-search" { policy = "read" }');
    await api.put("acl/token", { ServiceIdentities: [{ ServiceName: "orders" }] });

    const { withoutToken, wildcardOnly, anonymousWrites } = await audit();

    deepEqual([...withoutToken].sort(), [...notInUrls, "billing", 'say "hi"', "shop-search"].sort());
    deepEqual([wildcardOnly, anonymousWrites], [[], true]);
  });

  it("does not take the controller's token for an application's", async () => {
    const rules = buildControllerRules([{ name: "shop", tokens: { billing: ["billing"] }, logins: [] }]);
    const grant = { name: controllerName, rules, secrets: ["5eed0000-0000-4000-8000-00000000000c"] };
    for (const { file, content } of buildGrantObjects({ project: "consul", stack: "prod" }, [grant])) {
      await api.put(`acl/${file.split(".")[0]}`, JSON.parse(content) as object);
    }

    ok((await audit()).withoutToken.includes("billing"));
  });

  it("lists more services than fit into one request", async () => {
    const services = Array.from({ length: 70 }, (_, i) => `many-${i}`);
    for (const service of services) await register(service);
    await createToken("many", 'service_prefix "many-6" { policy = "write" }');

    const listed = (await audit()).withoutToken.filter((service) => service.startsWith("many-"));

    deepEqual(listed.sort(), services.filter((service) => !service.startsWith("many-6")).sort());
  });

  it("sends a few requests for each application, however many services there are", async () => {
    let requests = 0;
    const proxy = createServer((incoming, response) => {
      requests++;
      const { method, headers, url = "" } = incoming;
      incoming.pipe(
        request(api.address + url, { method, headers }, (reply) =>
          reply.pipe(response.writeHead(reply.statusCode ?? 500)),
        ),
      );
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    defer(() => proxy.close());

    const auditThroughProxy = async () => {
      requests = 0;
      const output = await run(auditTokens, management, `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`);
      return { requests, withoutToken: parseTokenAudit(output).withoutToken };
    };
    await createToken("all-many", 'service_prefix "many-" { policy = "write" }');
    const before = await auditThroughProxy();

    const apps = Array.from({ length: 200 }, (_, i) => `app-${i}-api`);
    await mapConcurrently(apps, 16, async (name) => {
      await register(name);
      const external = { Node: "database", Address: "192.0.2.2", NodeMeta: { "external-node": "true" } };
      await api.put("catalog/register", { ...external, Service: { Service: `database-of-${name}` } });
      await createToken(name, `service "${name}" { policy = "write" }`);
    });
    const after = await auditThroughProxy();

    deepEqual(after.withoutToken, before.withoutToken);
    // Three for each token, one for each external service, and fewer than two for the first batch of 50 tokens.
    ok(after.requests - before.requests < 6 * apps.length, `${after.requests} requests`);
  });

  it("reports that it cannot know if only a token for all services covers a service", async () => {
    await createToken("everything", 'service_prefix "" { policy = "write" }');

    const { withoutToken, wildcardOnly } = await audit();

    ok(wildcardOnly.includes("billing") && !withoutToken.includes("billing"));
    ok(!wildcardOnly.includes("orders"));
  });

  it("reports a failure instead of an empty list", async () => {
    const unknownToken = "5eed0000-0000-4000-8000-00000000000f";

    match(parseTokenAudit(await run(auditTokens, unknownToken)).failure ?? "", /cannot list the services/);
    match(await run(listNodes, unknownToken).catch(String), /ACL not found/);
  });

  it("does not mistake a node without an agent for a legacy or orphaned node", async () => {
    const { members, orphans } = await queryNodes();

    deepEqual([members.map(({ name }) => name), orphans], [["server"], []]);
  });

  it("finds the catalog entry that an agent writes while it leaves, and that a restart makes permanent", async () => {
    const client = legacy.api("client");
    let tag = 0;
    const registerWeb = () => client.put("agent/service/register", { Name: "web", Tags: [String(tag++)] });

    // Repeats if the leader's periodic reconciliation happens to run between the leave and the restart.
    await eventually("the node is orphaned", async () => {
      legacy.start("client");
      await eventually("the client is in the catalog", async () => {
        await registerWeb();
        equal((await api.get<unknown[]>("health/node/client")).length, 1);
      });

      const leaving = legacy.stopNode("client");
      while (
        await registerWeb().then(
          () => true,
          () => false,
        )
      );
      await leaving;
      const { leaving: beforeRestart } = await queryNodes();

      await legacy.stopNode("server");
      legacy.start("server");
      await eventually("the server accepts writes", () => register("billing"));

      const node = [{ name: "client", address: `${prefix}.2` }];
      deepEqual([beforeRestart, (await queryNodes()).orphans], [node, node]);
    });
    equal((await api.get<unknown[]>("health/service/web?passing")).length, 1, "the dead instance is served");

    await api.put("catalog/deregister", { Node: "client" });
    deepEqual((await queryNodes()).orphans, []);
  });
});
