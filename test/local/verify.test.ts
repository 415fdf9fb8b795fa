// The Consul side of `verify`, against clusters that this program did not configure. A local shell replaces the pods;
// test/e2e/first-deployment.test.ts runs the whole command.

import { deepEqual, equal, match, ok } from "assert/strict";
import { randomBytes, randomUUID } from "crypto";
import { once } from "events";
import { mkdtempSync } from "fs";
import { createConnection, createServer } from "net";
import { join } from "path";
import { pipeline } from "stream";
import {
  checkAnonymousWrite,
  checkHttpLookup,
  checkKv,
  checkRegistration,
  checkServiceRouting,
} from "../../cli/commands/verify/application";
import { cleanUp } from "../../cli/commands/verify/cleanup";
import { Context, sendOne } from "../../cli/commands/verify/context";
import { selectEndpoint } from "../../cli/health/applications/endpoints";
import { runLabel, TestPod } from "../../cli/commands/verify/pods";
import { probePorts } from "../../cli/commands/verify/ports";
import { createRunName } from "../../cli/commands/verify/run-name";
import { surveyServers } from "../../cli/commands/verify/servers";
import { createCredentials } from "../../cli/commands/verify/token";
import { eventually } from "../support/harness/health";
import { ConsulClient } from "../../lib/consul/api/client";
import { KubernetesApi } from "../../lib/kubernetes/api";
import { createShellClient } from "../../lib/transport/consul-client";
import { execute } from "../../lib/transport/execute";
import { resolveTestedConsul } from "../support/runner/consul-binary";
import { reservePrefix } from "../support/local/addresses";
import { LegacyCluster } from "../support/local/legacy-cluster";
import { useTempDir } from "../support/runner/temp-dir";

const prefix = reservePrefix();

const server = { name: "server", address: `${prefix}.1` };
const otherAgent = { name: "other", address: `${prefix}.3` };
const serviceAddress = `${prefix}.2`;
const gossipPort = 9301;

const variants = [
  { title: "without ACLs or gossip encryption", gossipKey: undefined, managementToken: "" },
  {
    title: "with ACLs and a 16-byte gossip key",
    gossipKey: randomBytes(16).toString("base64"),
    managementToken: randomUUID(),
  },
];

/** A Kubernetes API in which the run has one Job, until that is deleted, and the server is the only agent pod. */
function createFakeApi(runName: string): KubernetesApi {
  const spec = { nodeName: server.name };
  let jobs = [{ metadata: { name: runName, labels: { [runLabel]: runName } }, spec: { template: { spec } } }];

  return (method, path) => {
    if (method === "DELETE") jobs = [];
    const agents = path.includes("agent") ? [{ metadata: { name: "agent" }, spec }] : [];
    const items = path.includes("/jobs") ? jobs : agents;
    return Promise.resolve({
      body: JSON.stringify({ metadata: {}, items, spec: { clusterIP: serviceAddress } }),
      time: Date.now(),
    });
  };
}

/** Runs a test while the Service consul-agent passes each new connection to the next of these agents. */
async function withService<T>(agents: readonly { address: string }[], test: () => Promise<T>): Promise<T> {
  let connections = 0;
  const service = createServer((socket) => {
    const agent = agents[connections++ % agents.length] ?? server;
    pipeline(socket, createConnection(8500, agent.address), socket, () => undefined);
  });

  await once(service.listen(8500, serviceAddress), "listening");
  return test().finally(() => service.close());
}

for (const { title, gossipKey, managementToken } of variants) {
  describe(`verify, for an existing server ${title}`, () => {
    const aclsEnabled = managementToken !== "";
    const directory = useTempDir();
    let cluster: LegacyCluster;
    let context: Context;

    function connect(token: string): ConsulClient {
      const env = { PATH: process.env.PATH, CONSUL_HTTP_ADDR: `http://${server.address}:8500` };
      const runShell = (script: string): Promise<string> => {
        const input = `cd '${mkdtempSync(join(directory, "shell-"))}'\n{\n${script}\n} </dev/null`;
        return execute("sh", ["-eu"], { input, seconds: 90, env });
      };
      return createShellClient(runShell, token);
    }

    const get = async (path: string): Promise<string> => (await sendOne(context.admin, { method: "GET", path })).text;

    before(async () => {
      const acl = {
        enabled: true,
        default_policy: "deny",
        tokens: { initial_management: managementToken, agent: managementToken },
      };
      const config = {
        bootstrap_expect: 1,
        server: true,
        encrypt: gossipKey,
        acl: aclsEnabled ? acl : undefined,
        ports: { serf_lan: gossipPort, serf_wan: -1, server: 9300, grpc_tls: -1 },
      };
      const consul = await resolveTestedConsul();
      const client = { ports: { grpc_tls: -1 }, encrypt: gossipKey, acl: config.acl };
      cluster = new LegacyCluster({
        consul,
        directory,
        servers: [server],
        clients: [otherAgent],
        server: config,
        client,
      });
      cluster.start(server.name);
      cluster.start(otherAgent.name);

      const runName = createRunName(Date.now());
      const fields: Partial<Context> = {
        runName,
        namespace: "consul",
        settings: { servers: { platform: "existing" } } as Context["settings"],
        api: createFakeApi(runName),
        admin: connect(managementToken),
        connectFromPod: (_, token) => connect(token),
        serverNames: [],
        serverAddresses: [server.address],
        aclsEnabled,
        allowsAnonymousWrites: !aclsEnabled,
        timeoutSeconds: 90,
        signal: new AbortController().signal,
      };
      context = fields as Context;
      await eventually("the server is not registered", async () =>
        ok((await get("health/node/server")).includes("passing")),
      );
      await eventually("the other agent has not joined", async () => {
        const { status } = await sendOne(context.admin, {
          method: "PUT",
          path: `agent/join/${otherAgent.address}:8301`,
        });
        equal(status, 200);
      });
    });

    after(() => cluster.stop());

    it("finds the server's own ports, and gets an answer to a gossip ping there only", async () => {
      const { servers } = await surveyServers(context);
      deepEqual(servers, [{ name: server.name, host: server.address, rpcPort: 9300, gossipPort }]);

      const destinations = (["tcp", "udp"] as const).flatMap((protocol) =>
        [gossipPort, 8301].map((port) => ({ name: server.name, host: server.address, protocol, port })),
      );
      await eventually("the probes are wrong", async () => {
        const results = await probePorts(context.admin, destinations, gossipKey);
        deepEqual(
          results.map(({ state }) => state),
          ["open", "closed", "open", "closed"],
        );
      });
    });

    it("registers, tells its agent from another, finds and writes with a token that can do nothing else, and removes it all", async () => {
      const credentials = await createCredentials(context, server.name);
      if (typeof credentials === "string") throw new Error(credentials);

      const pod = { name: "pod", address: "192.0.2.1", agent: { node: server.name, pod: { metadata: {} } } } as TestPod;
      const statuses = [];
      for (const check of [checkRegistration, checkHttpLookup, checkKv, checkAnonymousWrite]) {
        statuses.push((await check(context, { ...credentials, writer: pod, reader: pod })).status);
      }
      deepEqual(statuses, ["ok", "ok", "ok", aclsEnabled ? "ok" : "warn"]);

      const endpoint = selectEndpoint(context.settings);
      const pair = { ...credentials, writer: pod, reader: pod };
      equal((await withService([server], () => checkServiceRouting(context, pair, endpoint))).status, "ok");
      await withService([server, server, otherAgent], () =>
        eventually("a Service that is not node-local goes unnoticed", async () => {
          const { status, message } = await checkServiceRouting({ ...context, timeoutSeconds: 0 }, pair, endpoint);
          match(`${status}: ${message}`, /^fail: .* to another node's agent$/);
        }),
      );

      if (aclsEnabled) {
        const responses = await connect(credentials.token).send([
          { method: "PUT", path: "kv/config/orders", body: Buffer.from("x") },
          { method: "PUT", path: "agent/service/register", body: JSON.stringify({ Name: "orders" }) },
          { method: "PUT", path: "session/create", body: "{}" },
          { method: "GET", path: "acl/tokens" },
        ]);
        deepEqual(
          responses.map(({ status }) => status),
          [403, 403, 403, 403],
        );
      }

      equal((await cleanUp(context, true)).message, "removed everything that this run created");
      for (const path of [
        "agent/services",
        "catalog/services",
        "kv/?keys",
        "session/list",
        "acl/policies",
        "acl/tokens",
      ]) {
        ok(!(await get(path)).includes("verify"), path);
      }
    });
  });
}
