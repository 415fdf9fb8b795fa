import { deepEqual, doesNotMatch, ok } from "assert/strict";
import { execFile } from "child_process";
import { randomUUID } from "crypto";
import { once } from "events";
import { createServer, Server } from "http";
import type { AddressInfo } from "net";
import { join } from "path";
import { promisify } from "util";
import { readScript } from "../../lib/consul/scripts";
import { TestCluster, useCluster } from "../support/local/cluster";

interface Instance {
  readonly Service: { readonly ID: string };
}

/** Each but the first is cut inside a character, at Consul's default limit of 4,096 bytes or at ours. */
const texts = ["private: ok", "private: 正常", "正常 private", "private 👍", `private${"正常".repeat(1000)}`];

let pages: Server;

function usePages(): void {
  before(async () => {
    pages = createServer(({ url = "" }, response) => response.end(texts[Number(url.slice(1))]));
    await once(pages.listen(0, "127.0.0.1"), "listening");
  });
  after(() => pages.close());
}

const getPageUrl = (number: number): string => `http://127.0.0.1:${(pages.address() as AddressInfo).port}/${number}`;

/** Registers each text as a health page and as the note of a heartbeat. @returns the IDs, once all instances pass */
async function registerInstances(cluster: TestCluster): Promise<string[]> {
  const agent = cluster.api("agent-1");
  const ids: string[] = [];

  for (const [i, Output] of texts.entries()) {
    const [page, note] = [`page-${i}`, `note-${i}`];
    await agent.put("agent/service/register", {
      ID: page,
      Name: "web",
      Check: { HTTP: getPageUrl(i), Interval: "1s" },
    });
    await agent.put("agent/service/register", { ID: note, Name: "web", Check: { TTL: "1h" } });
    await agent.put(`agent/check/update/service:${note}`, { Status: "passing", Output });
    ids.push(page, note);
  }

  ids.sort();
  await cluster.waitFor("not every instance passes", async () => deepEqual(await lookUp(cluster, "agent-1", ""), ids));
  return ids;
}

async function lookUp(cluster: TestCluster, node: string, query: string): Promise<string[]> {
  const instances = await cluster.api(node).get<Instance[]>(`health/service/web?passing&${query}`);
  return instances.map(({ Service }) => Service.ID).sort();
}

async function assertWatchesWork(cluster: TestCluster, nodes: readonly string[]): Promise<void> {
  const ids = await registerInstances(cluster);

  for (const node of nodes) {
    for (const query of ["index=1&wait=1s", "cached"]) {
      // The node may read from a follower that lags.
      await cluster.waitFor(`${node} lacks an instance with ?${query}`, async () =>
        deepEqual(await lookUp(cluster, node, query), ids),
      );
    }
  }
  doesNotMatch(JSON.stringify(await cluster.api("agent-1").get("health/checks/web")), /private|正常/);
}

describe("health pages and notes outside ASCII", function () {
  this.timeout(300_000);
  usePages();

  describe("on the stack's own servers", () => {
    const cluster = useCluster({ servers: 1 });

    it("stay private, and watches work on servers and agents", () =>
      assertWatchesWork(cluster, ["server-1", "agent-1"]));
  });

  describe("in a cluster with nodes that others configure", () => {
    const migration = { servers: [], tls: "use", acl: "deny" };
    const cluster = useCluster({ agents: 2, config: { "consul:migration": JSON.stringify(migration) } });

    before(async () => {
      const node = cluster.node("agent-2");
      await cluster.stopNode(node.name);
      cluster.start(node.name, { ...node, command: [...node.command, "-hcl=use_streaming_backend = true"] });
      await cluster.waitUntilReady();
    });

    it("stay private, and watches work on a node that streams", () => assertWatchesWork(cluster, ["agent-2"]));

    it("the startup probe waits only until a failing check has run", async () => {
      const agent = cluster.api("agent-1");
      const Check = { TCP: `${cluster.prefix}.99:1`, Interval: "1s" };
      await agent.put("agent/service/register", { Name: "broken", Check });
      const secrets = cluster.node("agent-1").files.find(({ path }) => path.endsWith("/secrets.json"));
      ok(secrets);

      // Without the check's interval, it would wait for two minutes.
      const options = { env: { PATH: process.env.PATH, CONSUL_HTTP_ADDR: agent.address }, timeout: 100_000 };
      const startedAt = Date.now();
      const script = readScript("host/agent-pod/agent-started.sh");
      await promisify(execFile)("sh", ["-c", script, "agent-started.sh", join(cluster.dir, secrets.path)], options);

      ok(Date.now() - startedAt > 2000, "it has not waited for the check");
    });

    it("a dead instance leaves discovery although its token was revoked", async () => {
      const management = cluster.api("server-1");
      const SecretID = randomUUID();
      const token = { SecretID, ServiceIdentities: [{ ServiceName: "orders" }] };
      const { AccessorID } = await management.put<{ AccessorID: string }>("acl/token", token);
      const instance = createServer((_, response) => response.end()).unref();
      await once(instance.listen(0, "127.0.0.1"), "listening");

      const Check = { TCP: `127.0.0.1:${(instance.address() as AddressInfo).port}`, Interval: "1s" };
      const count = async () => (await management.get<Instance[]>("health/service/orders?passing")).length;
      await cluster.waitFor("the agent cannot resolve the token", () =>
        cluster.api("agent-1", SecretID).put("agent/service/register", { Name: "orders", Check }),
      );
      await cluster.waitFor("the instance does not pass", async () => deepEqual(await count(), 1));

      await management.delete(`acl/token/${AccessorID}`);
      instance.close();

      await cluster.waitFor("the dead instance is still served", async () => deepEqual(await count(), 0), 200);
    });
  });
});
