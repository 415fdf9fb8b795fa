import { deepEqual, ok } from "assert/strict";
import { readFileSync } from "fs";
import { createServer } from "https";
import { AddressInfo } from "net";
import { join } from "path";
import { Api, ApiError } from "../../cli/local-cluster/api";
import { generatePrivateKey, issueSelfSignedCert } from "../../cli/local-cluster/certificates";
import { programDir } from "../../cli/project/paths";
import {
  buildAppRules,
  buildGrantObjects,
  metricsRules,
  snapshotMetricsKey,
  snapshotRules,
} from "../../lib/consul/acl/applications";
import { buildLoginObjects, getAuthMethodName } from "../../lib/consul/acl/logins";
import { isIncompleteKeyringError } from "../../lib/consul/members";
import { supportsPolicyBinding } from "../../lib/consul/versions/releases";
import { retry } from "../../lib/util/poll";
import { extractSection } from "../support/docs/documents";
import { useCleanups } from "../support/runner/cleanup";
import { TestCluster } from "../support/local/cluster";

const cluster = new TestCluster({ agents: 2 });
const { prefix } = cluster;

// Verifies every cell of the permissions table in docs/reference/security.md on a real cluster, with the tokens that the
// program creates. The login is real, but Consul sends its TokenReview to a fake Kubernetes API server.
// test/system/logins.test.ts uses a real one.

const stackName = { project: "consul", stack: "prod" };
const uuid = (n: number) => `f1c70e5a-0000-4000-8000-${String(n).padStart(12, "0")}`;
const kv = { read: ["config/orders/"], write: ["state/orders/"] };

/** The API clients of one token holder. */
interface Holder {
  /** Makes each holder's writes unique, because Consul lets any token write what is already stored. */
  readonly name: string;
  readonly agent: Api;
  readonly server: Api;
}
type Attempt = (holder: Holder) => Promise<unknown>;

const register = (Name: string): Attempt => {
  return ({ agent }) => agent.put("agent/service/register", { Name, Port: 80 });
};
const get = (path: string): Attempt => {
  return ({ server }) => server.get(path);
};
const put = (path: string, body?: unknown): Attempt => {
  return ({ server }) => server.put(path, body);
};
/** Consul filters lists by ACL instead of returning an error, so an incomplete list counts as denied. */
const listAll = (path: string, isComplete: (actual: unknown) => boolean): Attempt => {
  return async ({ server }) => {
    if (!isComplete(await server.get(path))) throw new ApiError(`GET ${path}`, 403, "the list is filtered");
  };
};
const atLeast = (count: number) => (actual: unknown) => (actual as unknown[]).length >= count;
/** Changes a node's metadata in the catalog, but not its address. */
const updateNode = (Node: string, Address: string): Attempt => {
  return ({ server, name }) => server.put("catalog/register", { Node, Address, NodeMeta: { "tried-by": name } });
};
/** Even in a healthy cluster, a member can miss the query. A denial is not retried. */
const listKeyring: Attempt = ({ server }) =>
  retry(() => server.get("operator/keyring"), {
    timeoutMs: 60_000,
    intervalMs: 0,
    shouldRetry: isIncompleteKeyringError,
  });

/** One attempt for each row of the table, keyed by the row's label. */
const attempts: Readonly<Record<string, Attempt>> = {
  "find every service": listAll("health/service/consul", atLeast(3)),
  "find every node": listAll("catalog/nodes", atLeast(5)),
  "register its own service, `orders`": register("orders"),
  "register `orders-sidecar-proxy`": register("orders-sidecar-proxy"),
  "register another application's service": register("billing"),
  "register `consul-members`": register("consul-members"),
  "register as `consul`": register("consul"),
  "write an agent's entry in the catalog": updateNode("agent-2", `${prefix}.22`),
  "write a server's entry in the catalog": updateNode("server-3", `${prefix}.13`),
  "write the entry of an unknown node": ({ server, name }) =>
    server.put("catalog/register", { Node: `made-up-${name}`, Address: "10.0.0.1" }),
  "read its configuration, `config/orders/`": get("kv/config/orders/db"),
  "change its configuration": put("kv/config/orders/db", "orders-db"),
  "write its state, `state/orders/`": put("kv/state/orders/cursor", "1"),
  "read another application's keys": get("kv/config/billing/db"),
  "list the names of all keys": listAll("kv/?keys", (keys) => (keys as string[]).includes("config/billing/db")),
  "read when the last snapshot was taken": get(`kv/${snapshotMetricsKey}`),
  "write when the last snapshot was taken": put(`kv/${snapshotMetricsKey}`, "1"),
  "read metrics": get("agent/metrics?format=prometheus"),
  "read a node's configuration": get("agent/self"),
  "have an agent leave, or put it into maintenance": ({ agent }) => agent.put("agent/maintenance?enable=false"),
  "have a server leave, or put it into maintenance": put("agent/maintenance?enable=false"),
  // A stale read is not forwarded to the leader, which can reset the connection (docs/contributing/assumptions/consul.md).
  "take a snapshot": get("snapshot?stale"),
  "read its own token": get("acl/token/self"),
  "list tokens": get("acl/tokens"),
  "create a token": put("acl/token", { Description: "made by a test" }),
  "log out": async ({ server }) => {
    await server.request("POST", "acl/logout");
  },
  "list Raft peers": get("operator/raft/configuration"),
  "list gossip keys": listKeyring,
  "create a session, for a lock": put("session/create", { Node: "agent-1", TTL: "10s" }),
  "fire an event": put("event/fire/deploy", "x"),
  "create a prepared query": async ({ server }) => {
    await server.request("POST", "query", JSON.stringify({ Name: "orders-query", Service: { Service: "orders" } }));
  },
  "change the mesh's configuration": put("config", { Kind: "service-defaults", Name: "billing", Protocol: "http" }),
};

describe("ACL permissions", function () {
  this.timeout(300_000);
  const defer = useCleanups();
  /** Token secrets by column heading. null means no token. */
  const holders = new Map<string, string | null>();

  before(async function () {
    this.timeout(1_800_000); // Consul may have to be built first
    defer(() => cluster.remove());
    await cluster.boot();
    const api = cluster.api("server-1");
    const { server, reviewer } = await startFakeApiServer();
    defer(() => server.close());

    const rules = {
      orders: buildAppRules({ services: ["orders"], kv }),
      metrics: metricsRules,
      snapshots: snapshotRules,
    };
    const grants = Object.values(rules).map((rules, i) => ({ name: `holder-${i}`, rules, secrets: [uuid(i)] }));
    const login = { namespace: "shop", serviceAccounts: [], kv };
    await cluster.applyAcl([...cluster.acl, ...buildGrantObjects(stackName, grants)]);
    for (const { file, content } of buildLoginObjects(stackName, [login], reviewer).reverse()) {
      const kind = { method: "auth-method", rule: "binding-rule" }[file.split(".")[0] ?? ""] ?? "policy";
      if (kind === "policy") await api.put("acl/policy", content);
      if (kind === "auth-method") await api.put("acl/auth-method", content);
    }
    for (const { file, content } of buildLoginObjects(stackName, [login], reviewer)) {
      if (file.startsWith("rule.")) await api.put("acl/binding-rule", await adaptBindingRule(content));
    }

    for (const [key, value] of [
      ["config/orders/db", "orders-db"],
      ["config/billing/db", "billing-db"],
      [snapshotMetricsKey, "0"],
    ] as const) {
      await api.put(`kv/${key}`, value);
    }

    const serverToken = cluster.acl.find(({ content }) => content.includes('"Server server-1 ['))?.content ?? "{}";
    holders
      .set("nobody", null)
      .set("application", uuid(0))
      .set("login", "")
      .set("agents", cluster.agentToken)
      .set("server", (JSON.parse(serverToken) as { SecretID: string }).SecretID)
      .set("`consul-metrics`", uuid(1))
      .set("`consul-snapshots`", uuid(2))
      .set("operator", cluster.managementToken);
  });

  /** If Consul is too old to bind a policy, binds a role with that policy, which grants the same permissions. */
  async function adaptBindingRule(content: string): Promise<string> {
    const rule = JSON.parse(content) as { BindType: string; BindName: string };
    if (rule.BindType !== "policy" || supportsPolicyBinding(cluster.version)) return content;
    await cluster.api("server-1").put("acl/role", { Name: rule.BindName, Policies: [{ Name: rule.BindName }] });
    return JSON.stringify({ ...rule, BindType: "role" });
  }

  /** Authenticates every token as the service account `orders` in the namespace `shop`. */
  async function startFakeApiServer() {
    const key = generatePrivateKey({ algorithm: "ECDSA", ecdsaCurve: "P256" }).outputs.privateKeyPem as string;
    const subject = { commonName: "kube-apiserver" };
    const certificate = { privateKeyPem: key, subject, ipAddresses: [`${prefix}.1`], validityPeriodHours: 1 };
    const allowedUses = ["digital_signature", "cert_signing", "server_auth"];
    const issued = await issueSelfSignedCert({ ...certificate, allowedUses, isCaCertificate: true }, new Date());
    const cert = issued.outputs.certPem as string;

    const server = createServer({ key, cert }, (request, response) => {
      const isTokenReview = request.method === "POST";
      const user = { username: "system:serviceaccount:shop:orders", uid: "1" };
      const body = isTokenReview
        ? { apiVersion: "authentication.k8s.io/v1", kind: "TokenReview", status: { authenticated: true, user } }
        : { apiVersion: "v1", kind: "ServiceAccount", metadata: { name: "orders", namespace: "shop" } };
      response.writeHead(isTokenReview ? 201 : 200, { "content-type": "application/json" }).end(JSON.stringify(body));
    });
    await new Promise<void>((resolve) => server.listen(0, `${prefix}.1`, resolve));
    const { port } = server.address() as AddressInfo;
    return { server, reviewer: { apiServer: `https://${prefix}.1:${port}`, caCertificate: cert, token: jwt } };
  }
  const encode = (part: object) => Buffer.from(JSON.stringify(part)).toString("base64url");
  /** Consul only checks the format, and leaves validation to the API server. */
  const jwt = `${encode({ alg: "RS256" })}.${encode({ sub: "orders" })}.c2lnbmF0dXJl`;

  async function login(): Promise<string> {
    const body = JSON.stringify({ AuthMethod: getAuthMethodName(stackName), BearerToken: jwt });
    const { SecretID } = await cluster.api("agent-1", null).request<{ SecretID: string }>("POST", "acl/login", body);
    return SecretID;
  }

  /** Runs every attempt with one token. @returns its column of the table */
  async function probePermissions(name: string, secret: string | null): Promise<Record<string, string>> {
    const token = name === "login" ? await login() : secret;
    const holder = {
      name: name.replaceAll("`", ""),
      agent: cluster.api("agent-1", token),
      server: cluster.api("server-1", token),
    };
    const useToken = () => Promise.all([holder.agent, holder.server].map((api) => api.get("agent/services")));
    if (token !== null) await cluster.waitFor("the token cannot be resolved", useToken);

    const cells: Record<string, string> = {};
    // Logging out deletes the token, so it runs last.
    const rank = (row: string) => (row === "log out" ? 1 : 0);
    for (const row of Object.keys(attempts).sort((a, b) => rank(a) - rank(b))) {
      cells[row] =
        (await attempts[row]?.(holder).then(
          () => "yes",
          (error: unknown) => {
            ok(error instanceof ApiError, `${name}, ${row}: ${String(error)}`);
            // A server that denies a snapshot closes the connection, sometimes before its response is read.
            ok(
              [401, 403].includes(error.status) || error.message.includes("snapshot: 500 failed to decode"),
              `${name}, ${row}: ${error.message}`,
            );
            return "";
          },
        )) ?? "";
    }
    return cells;
  }

  it("match every cell of the table in docs/reference/security.md", async () => {
    const actual: Record<string, Record<string, string>> = {};
    for (const [name, secret] of holders) actual[name] = await probePermissions(name, secret);
    const names = [...holders.keys()];
    const table = Object.keys(attempts).map((row) => [row, ...names.map((name) => actual[name]?.[row] ?? "")]);

    const text = extractSection(
      readFileSync(join(programDir, "docs/reference/security.md"), "utf8"),
      "## Token permissions",
    );
    const documented = [...text.matchAll(/^\|(.*)\|$/gm)].map(([, row = ""]) =>
      row.split("|").map((cell) => cell.trim()),
    );
    const [headings = [], , ...rows] = documented;
    console.log(`      ${rows.length * (headings.length - 1)} cells`);
    if (process.env.SHOW_PERMISSIONS) {
      console.log([["", ...names], ...table].map((row) => `| ${row.join(" | ")} |`).join("\n"));
    }

    deepEqual(headings.slice(1), names);
    deepEqual(rows, table);
  });
});
