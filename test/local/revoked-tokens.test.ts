import type { V1Deployment } from "@kubernetes/client-node";
import { deepEqual, rejects } from "assert/strict";
import { spawn } from "child_process";
import { randomUUID } from "crypto";
import { once } from "events";
import { readFileSync, writeFileSync } from "fs";
import { createServer } from "http";
import type { AddressInfo } from "net";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { parseAllDocuments } from "yaml";
import { programDir } from "../../cli/project/paths";
import { buildAppRules } from "../../lib/consul/acl/applications";
import { useCluster } from "../support/local/cluster";

describe("service instances whose token was revoked", function () {
  this.timeout(300_000);
  const cluster = useCluster({ agents: 2 });
  const { tempDir: directory } = cluster;

  before(async function () {
    const Rules = buildAppRules({ services: ["orders*"], kv: { read: [], write: [] } }).join("\n");
    await cluster.api("server-1").put("acl/policy", { Name: "orders", Rules });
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

  const waitForStatus = (checkId: string, status: string) =>
    cluster.waitFor(`${checkId} is not ${status} in the catalog`, async () => {
      const checks = await cluster.api("agent-2").get<{ CheckID: string; Status: string }[]>("health/node/agent-1");
      deepEqual(checks.find(({ CheckID }) => CheckID === checkId)?.Status, status);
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

  it("are asked to register again if they recover and send heartbeats with a new token", async () => {
    const [oldToken, newToken] = [await createToken(), await createToken()];
    await oldToken.register(withTtlCheck("orders-8", 600));
    await oldToken.register({ ID: "orders-9", Name: "orders", Check: { TTL: "600s", Status: "critical" } });
    await waitForInstances("orders-8");
    await waitForStatus("service:orders-9", "critical");
    await oldToken.revoke();

    // One instance fails without a note, and the other recovers before it was ever removed.
    await cluster.waitFor("the new token is denied", () => newToken.api.put("agent/check/fail/service:orders-8"));
    await newToken.api.put("agent/check/pass/service:orders-9");
    await waitForInstances("orders-9");

    await cluster.waitFor("the agent still accepts heartbeats", () =>
      rejects(newToken.api.put("agent/check/pass/service:orders-8"), { status: 404 }),
    );
    // Consul 1.14 would sync an identical registration only in its next anti-entropy run.
    await newToken.register({ ...withTtlCheck("orders-8", 600), Port: 81 });
    await newToken.api.put("agent/check/fail/service:orders-9");
    await waitForInstances("orders-8");

    for (const id of ["orders-8", "orders-9"]) await newToken.api.put(`agent/service/deregister/${id}`);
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
    const instance = createServer((_, response) => response.end()).listen(0, cluster.node("agent-1").address);
    await once(instance, "listening");
    const HTTP = `http://${cluster.node("agent-1").address}:${(instance.address() as AddressInfo).port}`;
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
        env: { ...env, POD_NAME: name, POD_IP: cluster.node("agent-1").address },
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

  it("follow every status change, also across an agent restart, if agents can write services", async () => {
    await cluster.update({ "consul:tokens": JSON.stringify({ agentsWriteServices: true }) });
    await cluster.applyAcl();
    for (const Service of ["consul", "Consul"]) {
      const entry = { Node: "agent-1", SkipNodeUpdate: true, Service: { Service } };
      await rejects(cluster.api("server-1", cluster.agentToken).put("catalog/register", entry), { status: 403 });
    }

    const statusCodes = { passing: 200, warning: 429, critical: 503 };
    let status: keyof typeof statusCodes = "passing";
    const instance = createServer((_, response) => response.writeHead(statusCodes[status]).end());
    await once(instance.listen(0, cluster.node("agent-1").address).unref(), "listening");
    const HTTP = `http://${cluster.node("agent-1").address}:${(instance.address() as AddressInfo).port}`;

    const { register, revoke } = await createToken();
    const id = 'orders "10" \\ é';
    await register({ ID: id, Name: "orders", Check: { HTTP, Interval: "1s" } });
    await waitForInstances(id);
    await revoke();

    for (const step of ["critical", "passing", "warning", "critical", "restart", "passing"] as const) {
      if (step === "restart") {
        await cluster.restart("agent-1");
        continue;
      }
      status = step;
      const changedAt = Date.now();
      await waitForStatus(`service:${id}`, status);
      console.log(`      ${status} in the catalog after ${((Date.now() - changedAt) / 1000).toFixed(1)} s`);
    }
    await waitForInstances(id);
    instance.close();
  });
});
