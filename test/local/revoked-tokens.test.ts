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
import { buildAppRules } from "../../lib/consul/application-acl";

describe("service instances whose token was revoked", function () {
  this.timeout(300_000);
  const directory = mkdtempSync(join(tmpdir(), "consul-revoked-"));
  let cluster: Cluster;

  before(async function () {
    this.timeout(1_800_000); // Consul may have to be built first
    cluster = await startCluster({ dir: directory, config: loopbackConfig("127.64.0", 3, 2) });
    const Rules = buildAppRules({ services: ["orders*"], kv: { read: [], write: [] } }).join("\n");
    await cluster.api("server-1").put("acl/policy", { Name: "orders", Rules });
  });
  after(async () => {
    await cluster.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  /** Creates a token that can register `orders`. @returns an agent client that uses it, and a function to revoke it */
  async function createToken() {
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
      /** Retries until the agent can resolve the token. */
      register: (service: object) =>
        cluster.waitFor("the agent cannot resolve the token", () => api.put("agent/service/register", service)),
      revoke: () => management.delete(`acl/token/${AccessorID}`),
    };
  }

  /** Lists the IDs of the passing instances, as seen from another node. */
  const discover = async () =>
    (await cluster.api("agent-2", null).get<{ Service: { ID: string } }[]>("health/service/orders?passing"))
      .map(({ Service: { ID } }) => ID)
      .sort();
  const waitForInstances = (...ids: string[]) =>
    cluster.waitFor("discovery returns different instances", async () => deepEqual(await discover(), ids));
  const withTtlCheck = (ID: string, seconds: number) => ({
    ...{ ID, Name: "orders", Port: 80 },
    Check: { TTL: `${seconds}s`, Status: "passing" },
  });

  it("drop out of discovery when their TTL expires, without affecting other instances", async () => {
    const [oldToken, validToken] = [await createToken(), await createToken()];
    const unusualId = 'orders "2" \\ é';
    await oldToken.register(withTtlCheck("orders-1", 5));
    await oldToken.register(withTtlCheck(unusualId, 5));
    await validToken.register(withTtlCheck("orders-3", 600));
    await waitForInstances(unusualId, "orders-1", "orders-3");

    await oldToken.revoke();
    const revokedAt = Date.now();
    await waitForInstances("orders-3");
    console.log(`      dropped ${((Date.now() - revokedAt) / 1000).toFixed(1)} s after the revocation, with a 5 s TTL`);

    // The application registers again with a new token.
    await validToken.register(withTtlCheck("orders-1", 600));
    await validToken.api.put("agent/check/pass/service:orders-1");
    await waitForInstances("orders-1", "orders-3");
    for (const id of ["orders-1", "orders-3"]) await validToken.api.put(`agent/service/deregister/${id}`);
    await waitForInstances();
  });

  it("drop out of discovery if they are deregistered after the revocation", async () => {
    const { api, register, revoke } = await createToken();
    await register({ ID: "orders-4", Name: "orders", Port: 80 });
    await waitForInstances("orders-4");

    await revoke();
    // The agent still has the token in its cache.
    await api.put("agent/service/deregister/orders-4");
    await waitForInstances();
  });

  it("stay in discovery while they are healthy, even across an agent restart", async () => {
    const { register, revoke } = await createToken();
    const instance = createServer((_, response) => response.end()).listen(0, "127.64.0.21");
    await once(instance, "listening");
    const HTTP = `http://127.64.0.21:${(instance.address() as AddressInfo).port}`;
    const service = { ID: "orders-5", Name: "orders", Check: { HTTP, Interval: "12s", Status: "passing" } };
    await register(service);
    await waitForInstances("orders-5");

    await revoke();
    await cluster.restart("agent-1");
    await cluster.waitUntilReady();
    const end = Date.now() + 20_000;
    while (Date.now() < end) {
      deepEqual(await discover(), ["orders-5"]);
      await sleep(250);
    }

    instance.closeAllConnections();
    instance.close();
    await waitForInstances();
  });

  it("are not orphaned by the login example, even if it is killed and its token is deleted", async () => {
    const [, deployment] = parseAllDocuments(readFileSync(join(programDir, "examples/login/orders.yaml"), "utf8"));
    const { containers } = (deployment?.toJS() as V1Deployment).spec?.template.spec ?? {};
    const { api, secret, revoke } = await createToken();
    const tokenFile = join(directory, "orders-token");
    writeFileSync(tokenFile, `${secret}\n`, { mode: 0o600 });
    const env = { PATH: process.env.PATH, CONSUL_HTTP_ADDR: api.address, CONSUL_HTTP_TOKEN_FILE: tokenFile };
    const startInstance = (name: string) =>
      spawn("sh", ["-c", containers?.[0]?.args?.[0]?.replace("30s", "6s") ?? ""], {
        env: { ...env, POD_NAME: name, POD_IP: "127.64.0.21" },
        detached: true,
      });

    const [stopped, killed] = [startInstance("6"), startInstance("7")];
    await waitForInstances("orders-6", "orders-7");

    stopped.kill("SIGTERM");
    await waitForInstances("orders-7");

    process.kill(-(killed.pid ?? 0), "SIGKILL");
    await revoke();
    await waitForInstances();
  });
});
