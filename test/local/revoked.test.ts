import type { V1Deployment } from "@kubernetes/client-node";
import { deepEqual } from "assert/strict";
import { spawn } from "child_process";
import { randomUUID } from "crypto";
import { once } from "events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "fs";
import { createServer } from "http";
import type { AddressInfo } from "net";
import { tmpdir } from "os";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { parseAllDocuments } from "yaml";
import { Cluster, loopbackConfig, startCluster } from "../../cli/local-cluster/supervisor";
import { programDir } from "../../cli/project/paths";
import { buildAppRules } from "../../lib/consul/applications";

describe("instances whose token was revoked", function () {
  this.timeout(300_000);
  const directory = mkdtempSync(join(tmpdir(), "consul-revoked-"));
  let cluster: Cluster;

  before(async function () {
    this.timeout(1_800_000); // a first build of Consul
    cluster = await startCluster({ dir: directory, config: loopbackConfig("127.64.0", 3, 2) });
    const Rules = buildAppRules({ services: ["orders*"], kv: { read: [], write: [] } }).join("\n");
    await cluster.api("server-1").put("acl/policy", { Name: "orders", Rules });
  });
  after(async () => {
    await cluster.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  /** Makes a token that may register orders. @returns what the agent takes with it, and how to revoke it */
  async function tokenFor() {
    const SecretID = randomUUID();
    const management = cluster.api("server-1");
    const { AccessorID } = await management.put<{ AccessorID: string }>("acl/token", {
      SecretID,
      Policies: [{ Name: "orders" }],
    });
    const api = cluster.api("agent-1", SecretID);
    return {
      api,
      secret: SecretID,
      /** Tries again while the agent has not heard of the token. */
      register: (service: object) =>
        cluster.waitFor("the token is not known", () => api.put("agent/service/register", service)),
      revoke: () => management.delete(`acl/token/${AccessorID}`),
    };
  }

  /** Ids of the instances that others find. */
  const found = async () =>
    (await cluster.api("agent-2", null).get<{ Service: { ID: string } }[]>("health/service/orders?passing"))
      .map(({ Service: { ID } }) => ID)
      .sort();
  const untilFound = (...ids: string[]) =>
    cluster.waitFor("others find other instances", async () => deepEqual(await found(), ids));
  const ttl = (ID: string, seconds: number) => ({
    ...{ ID, Name: "orders", Port: 80 },
    Check: { TTL: `${seconds}s`, Status: "passing" },
  });

  it("are gone when their TTL ends, and others stay", async () => {
    const [old, valid] = [await tokenFor(), await tokenFor()];
    const odd = 'orders "2" \\ é';
    await old.register(ttl("orders-1", 5));
    await old.register(ttl(odd, 5));
    await valid.register(ttl("orders-3", 600));
    await untilFound(odd, "orders-1", "orders-3");
    await old.revoke();
    const revoked = Date.now();
    await untilFound("orders-3");
    console.log(`      gone ${((Date.now() - revoked) / 1000).toFixed(1)} s after its token, with a TTL of 5 s`);
    // The application comes back with another token.
    await valid.register(ttl("orders-1", 600));
    await valid.api.put("agent/check/pass/service:orders-1");
    await untilFound("orders-1", "orders-3");
    for (const id of ["orders-1", "orders-3"]) await valid.api.put(`agent/service/deregister/${id}`);
    await untilFound();
  });

  it("are gone where the token went before they were deregistered", async () => {
    const { api, register, revoke } = await tokenFor();
    await register({ ID: "orders-4", Name: "orders", Port: 80 });
    await untilFound("orders-4");
    await revoke();
    // The agent still has the token in its cache.
    await api.put("agent/service/deregister/orders-4");
    await untilFound();
  });

  it("stay while they live, over a restart of their agent", async () => {
    const { register, revoke } = await tokenFor();
    const instance = createServer((_, response) => response.end()).listen(0, "127.64.0.21");
    await once(instance, "listening");
    const HTTP = `http://127.64.0.21:${(instance.address() as AddressInfo).port}`;
    const service = { ID: "orders-5", Name: "orders", Check: { HTTP, Interval: "12s", Status: "passing" } };
    await register(service);
    await untilFound("orders-5");
    await revoke();
    await cluster.restart("agent-1");
    await cluster.waitUntilReady();
    const end = Date.now() + 20_000;
    while (Date.now() < end) {
      deepEqual(await found(), ["orders-5"]);
      await sleep(250);
    }
    instance.closeAllConnections();
    instance.close();
    await untilFound();
  });

  it("are never left by the example that logs in: it is killed without a word, and its token is gone", async () => {
    const [, deployment] = parseAllDocuments(readFileSync(join(programDir, "examples/login/orders.yaml"), "utf8"));
    const { containers } = (deployment?.toJS() as V1Deployment).spec?.template.spec ?? {};
    const { api, secret, revoke } = await tokenFor();
    const tokenFile = join(directory, "orders-token");
    writeFileSync(tokenFile, `${secret}\n`, { mode: 0o600 });
    const env = { PATH: process.env.PATH, CONSUL_HTTP_ADDR: api.address, CONSUL_HTTP_TOKEN_FILE: tokenFile };
    const instance = (name: string) =>
      spawn("sh", ["-c", containers?.[0]?.args?.[0]?.replace("30s", "6s") ?? ""], {
        env: { ...env, POD_NAME: name, POD_IP: "127.64.0.21" },
        detached: true,
      });
    const [stopped, killed] = [instance("6"), instance("7")];
    await untilFound("orders-6", "orders-7");
    stopped.kill("SIGTERM");
    await untilFound("orders-7");
    process.kill(-(killed.pid ?? 0), "SIGKILL");
    await revoke();
    await untilFound();
  });
});
