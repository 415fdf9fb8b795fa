import * as k8s from "@kubernetes/client-node";
import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { ChildProcess, execFile, spawn } from "child_process";
import { mkdirSync, readFileSync, statSync, writeFileSync } from "fs";
import { stat } from "fs/promises";
import { delimiter, dirname, join } from "path";
import { promisify } from "util";
import { parseAllDocuments } from "yaml";
import { Api, ApiError } from "../../cli/local-cluster/api";
import { FixtureProviders, prodServersOutputs, runFixture } from "../../cli/offline/fixtures";
import { RegisteredResource } from "../../cli/offline/resource-recorder";
import { programDir } from "../../cli/project/paths";
import { getAuthMethodName } from "../../lib/consul/acl/logins";
import { supportsPolicyBinding } from "../../lib/consul/versions/releases";
import { useCleanups } from "../support/runner/cleanup";
import { testedVersion } from "../support/runner/consul-binary";
import { disableFeatures } from "../support/program/edit";
import { Kube, startKubeOrSkip } from "../support/system/kube";
import { isKubernetesObject, Manifest } from "../support/system/kube-objects";
import { TestCluster } from "../support/local/cluster";
import { applyRecordedGrants } from "../support/local/recorded-grants";

// End-to-end test of consul:logins. The program's objects go to a real API server, its ACL objects go to a real
// Consul cluster, and the API server reviews real service account tokens.

const method = getAuthMethodName({ project: "consul", stack: "prod" });
const orders = { namespace: "shop", kv: { read: ["config/shop/"], write: ["state/shop/"] } };
const billing = { namespace: "pay", serviceAccounts: ["billing", "ledger"], kv: { read: ["config/pay/"] } };
const reports = { namespace: "reports", services: ["reports", "reports-*"] };
const app = { name: "old-way", namespace: "shop", services: ["old-way"] };

/** Mock providers that return the reviewer token issued by the real API server. */
class ReviewerTokenProviders extends FixtureProviders {
  constructor(private readonly data: Readonly<Record<string, string>>) {
    super(prodServersOutputs);
  }

  override resource(args: Parameters<FixtureProviders["resource"]>[0]) {
    const resource = super.resource(args);
    const { type } = args.inputs as { type?: string };
    if (type !== "kubernetes.io/service-account-token" || this.data.token === undefined) return resource;
    return { ...resource, state: { ...resource.state, data: this.data } };
  }
}

describe("login with a service account token", function () {
  this.timeout(300_000);
  const cluster = new TestCluster();
  const directory = cluster.tempDir;
  let kube: Kube;
  let core: k8s.CoreV1Api;
  /** The data that Kubernetes stored in the token reviewer's Secret. */
  let data: Readonly<Record<string, string>> = {};
  const defer = useCleanups();

  before(async function () {
    if (!supportsPolicyBinding(testedVersion)) {
      console.error(`skipped: Consul ${testedVersion} cannot bind policies to logins. Use npm run test:consul`);
      this.skip();
    }

    kube = await startKubeOrSkip(this);
    defer(() => kube.stop());
    core = kube.kubeconfig.makeApiClient(k8s.CoreV1Api);
    defer(() => cluster.remove());
    await cluster.boot();
    for (const key of ["config/shop/db", "config/pay/db"]) await cluster.api("server-1").put(`kv/${key}`, key);
  });

  /** Runs the program with these login namespaces and the real reviewer token. */
  async function renderResources(namespaces: readonly object[]): Promise<readonly RegisteredResource[]> {
    const apiServer = kube.kubeconfig.getCurrentCluster()?.server;
    const change = (config: Record<string, string>) => {
      disableFeatures(config);
      config["consul:apps"] = JSON.stringify([app]);
      config["consul:logins"] = JSON.stringify({ apiServer, namespaces });
    };
    return (await runFixture("prod", change, new ReviewerTokenProviders(data))).resources;
  }

  async function applyLogins(namespaces: readonly object[]): Promise<void> {
    const resources = await renderResources(namespaces);
    const inputs = resources.find(({ name }) => name === "consul-access-grants")?.inputs ?? {};
    const jwt = Buffer.from(data.token ?? "", "base64").toString();

    await applyRecordedGrants(cluster, inputs, [], ({ content }) => content.replace(/"digest \w+"/, `"${jwt}"`));
  }

  const buildServiceAccount = (
    namespace: string,
    name: string,
    annotations: Record<string, string> = {},
  ): Manifest => ({
    apiVersion: "v1",
    kind: "ServiceAccount",
    metadata: { name, namespace, annotations },
  });

  const annotation = "consul.hashicorp.com/service-name";

  /** Requests a service account token, as the kubelet does. */
  async function requestToken(namespace: string, name: string): Promise<string> {
    const spec = Object.assign(new k8s.V1TokenRequestSpec(), { audiences: [], expirationSeconds: 600 });
    const body = Object.assign(new k8s.AuthenticationV1TokenRequest(), { spec });
    const { status } = await core.createNamespacedServiceAccountToken({ name, namespace, body });
    ok(status?.token);
    return status.token;
  }

  const login = (BearerToken: string, AuthMethod = method) =>
    cluster
      .api("agent-1", null)
      .request<{ SecretID: string; AccessorID: string }>(
        "POST",
        "acl/login",
        JSON.stringify({ AuthMethod, BearerToken }),
      );

  const loginAs = async (namespace: string, name: string) => login(await requestToken(namespace, name));
  /** Logs in and returns the token's secret ID once the agent can resolve it. */
  async function loginAndGetSecret(namespace: string, name: string): Promise<string> {
    const { SecretID } = await loginAs(namespace, name);
    // The agent may query a follower that has not replicated the token yet.
    for (const path of ["acl/token/self", "agent/services"]) {
      await cluster.waitFor("the token does not resolve", () => cluster.api("agent-1", SecretID).get(path));
    }
    return SecretID;
  }

  /** Logs in and returns a client for the agent that uses the new token. */
  const createClientAs = async (namespace: string, name: string): Promise<Api> =>
    cluster.api("agent-1", await loginAndGetSecret(namespace, name));

  const matchApiError = (status: number, text: RegExp) => (error: unknown) => {
    ok(error instanceof ApiError, String(error));
    equal(error.status, status, error.message);
    match(error.body, text);
    return true;
  };

  const assertDenied = (request: Promise<unknown>) =>
    rejects(request, matchApiError(403, /Permission denied|ACL not found/));
  const buildRegistration = (Name: string) => ["agent/service/register", { Name, Port: 80 }] as const;

  it("applies without warnings, and Kubernetes issues the reviewer token", async () => {
    const loginObjects = (await renderResources([orders, billing, reports]))
      .filter(isKubernetesObject)
      .filter(({ name }) => name.startsWith("consul-login-"))
      .map(({ inputs }) => inputs as unknown as Manifest);

    deepEqual([...new Set(loginObjects.map(({ kind }) => kind))].sort(), [
      "ClusterRoleBinding",
      "ConfigMap",
      "Role",
      "RoleBinding",
      "Secret",
      "ServiceAccount",
    ]);

    const namespaces = ["consul", "shop", "pay", "reports", "other"].map((name): Manifest => {
      // The example must run under the restricted Pod Security Standard.
      const labels = { "pod-security.kubernetes.io/enforce": name === "shop" ? "restricted" : "privileged" };
      return { apiVersion: "v1", kind: "Namespace", metadata: { name, labels } };
    });

    // Create the account first, as Pulumi does: Kubernetes deletes a token Secret whose account does not exist.
    const serviceAccounts = loginObjects.filter(({ kind }) => kind === "ServiceAccount");
    for (const objects of [[...namespaces, ...serviceAccounts], loginObjects]) deepEqual(await kube.apply(objects), []);
    data = await kube.waitFor("the reviewer's Secret is populated", async () => {
      const { data } = await core.readNamespacedSecret({ namespace: "consul", name: "consul-login-reviewer-token" });
      ok(data?.token !== undefined && data["ca.crt"] !== undefined);
      return data;
    });

    for (const namespace of ["shop", "pay", "reports"]) {
      const { data } = await core.readNamespacedConfigMap({ namespace, name: "consul-login" });
      deepEqual(data, { method });
    }
  });

  it("lets the reviewer only review tokens and read service accounts in the listed namespaces", async () => {
    const client = new k8s.KubeConfig();
    client.loadFromOptions({
      clusters: kube.kubeconfig.clusters,
      users: [{ name: "reviewer", token: Buffer.from(data.token ?? "", "base64").toString() }],
      contexts: [{ name: "reviewer", cluster: kube.kubeconfig.clusters[0]?.name, user: "reviewer" }],
      currentContext: "reviewer",
    });

    const review = k8s.KubernetesObjectApi.makeApiClient(client);
    const isAllowed = async (verb: string, resource: string, namespace = "", group = "") => {
      const resourceAttributes = { verb, resource, namespace, group };
      const reviewType = { apiVersion: "authorization.k8s.io/v1", kind: "SelfSubjectAccessReview", metadata: {} };
      const response = await review.create({ ...reviewType, spec: { resourceAttributes } } as k8s.KubernetesObject);
      return (response as { status?: { allowed: boolean } }).status?.allowed;
    };

    equal(await isAllowed("create", "tokenreviews", "", "authentication.k8s.io"), true);
    for (const namespace of ["shop", "pay", "reports"]) {
      equal(await isAllowed("get", "serviceaccounts", namespace), true);
    }
    for (const [verb, resource, namespace] of [
      ["get", "serviceaccounts", "other"],
      ["list", "serviceaccounts", "shop"],
      ["create", "serviceaccounts/token", "shop"],
      ["get", "secrets", "shop"],
      ["get", "secrets", "consul"],
      ["get", "configmaps", "shop"],
      ["list", "pods", "shop"],
    ] as const) {
      equal(await isAllowed(verb, resource, namespace), false, `${verb} ${resource} in ${namespace}`);
    }
  });

  it("grants a new service account its own service name and its namespace's keys without another update", async () => {
    await applyLogins([orders, billing, reports]);
    await applyLogins([orders, billing, reports]);
    equal(
      (await cluster.api("server-1").get<unknown[]>("acl/binding-rules")).length,
      5,
      "no binding rule is duplicated",
    );

    await kube.apply([buildServiceAccount("shop", "orders"), buildServiceAccount("shop", "brand-new")]);
    for (const name of ["orders", "brand-new"]) {
      const api = await createClientAs("shop", name);
      await api.put(...buildRegistration(name));
      equal(await api.get("kv/config/shop/db?raw"), "config/shop/db");
      equal(await api.put("kv/state/shop/cursor", "1"), true);

      await assertDenied(api.put(...buildRegistration("others")));
      await assertDenied(api.get("kv/config/pay/db"));
      await assertDenied(api.put("kv/config/shop/db", "changed"));
      await assertDenied(api.get("acl/tokens"));
      await api.put(`agent/service/deregister/${name}`);
    }
  });

  it("grants the configured permissions to the listed service accounts", async () => {
    await kube.apply([
      buildServiceAccount("pay", "billing"),
      buildServiceAccount("pay", "ledger"),
      buildServiceAccount("pay", "stranger"),
      buildServiceAccount("reports", "nightly"),
    ]);

    const api = await createClientAs("pay", "billing");
    await api.put(...buildRegistration("billing"));
    equal(await api.get("kv/config/pay/db?raw"), "config/pay/db");

    await assertDenied(api.put(...buildRegistration("ledger")));
    const nightly = await createClientAs("reports", "nightly");
    for (const name of ["reports", "reports-eu"]) await nightly.put(...buildRegistration(name));
    await assertDenied(nightly.put(...buildRegistration("nightly")));
  });

  it("invalidates the token on logout", async () => {
    const api = await createClientAs("shop", "orders");
    await api.request("POST", "acl/logout");
    await cluster.waitFor("the token still works", () => assertDenied(api.put("kv/state/shop/cursor", "2")));
    await rejects(api.request("POST", "acl/logout"), matchApiError(403, /ACL not found/));
  });

  it("rejects unlisted service accounts and unlisted namespaces", async () => {
    await kube.apply([buildServiceAccount("other", "orders"), buildServiceAccount("other", "billing")]);
    await rejects(loginAs("pay", "stranger"), matchApiError(403, /Permission denied/));

    // The reviewer cannot read service accounts in that namespace, and the error names the account.
    const lookupForbidden = /annotation lookup failed: serviceaccounts "orders" is forbidden/;
    await rejects(loginAs("other", "orders"), matchApiError(500, lookupForbidden));
    await rejects(loginAs("other", "billing"), matchApiError(500, /annotation lookup failed/));
  });

  it("rejects malformed, foreign and deleted-account tokens, and an unknown auth method", async () => {
    await rejects(login("not-a-token"), matchApiError(500, /failed to parse and validate JWT/));
    const validToken = await requestToken("shop", "orders");
    const forged = `${validToken.slice(0, validToken.lastIndexOf("."))}.${Buffer.alloc(64, 1).toString("base64url")}`;
    await rejects(login(forged), matchApiError(500, /lookup failed: (invalid bearer token|\[?invalid)/));

    await kube.apply([buildServiceAccount("shop", "short-lived")]);
    const deletedAccountToken = await requestToken("shop", "short-lived");
    await kube.remove([buildServiceAccount("shop", "short-lived")]);
    await kube.waitFor("its token is rejected", () =>
      rejects(login(deletedAccountToken), matchApiError(500, /lookup failed/)),
    );
    await rejects(login(validToken, "kubernetes"), matchApiError(403, /ACL not found|auth method .* not found/));
  });

  it("never grants the identity of Consul servers or agents, whatever the name or annotation", async () => {
    await kube.apply([
      buildServiceAccount("shop", "consul"),
      buildServiceAccount("shop", "consul-members"),
      buildServiceAccount("shop", "liar", { [annotation]: "consul" }),
      buildServiceAccount("shop", "shouter", { [annotation]: "Consul" }),
      buildServiceAccount("shop", "nameless", { [annotation]: "con sul" }),
    ]);
    for (const name of ["consul", "consul-members", "liar", "shouter"]) {
      const api = await createClientAs("shop", name);
      equal(await api.get("kv/config/shop/db?raw"), "config/shop/db");
      for (const service of ["consul", "consul-members", name]) {
        await assertDenied(api.put(...buildRegistration(service)));
      }
    }
    await rejects(loginAs("shop", "nameless"), matchApiError(500, /bind name/));
  });

  it("trusts the service-name annotation, so only namespaces isolate applications", async () => {
    await kube.apply([buildServiceAccount("shop", "other", { [annotation]: "orders" })]);
    await (await createClientAs("shop", "other")).put(...buildRegistration("orders"));
    // The serviceAccounts list also matches the annotated name.
    await kube.apply([buildServiceAccount("pay", "poser", { [annotation]: "billing" })]);
    await (await createClientAs("pay", "poser")).put(...buildRegistration("billing"));
  });

  it("revokes only the tokens of a service account that is removed from the list", async () => {
    const [kept, revoked, shop] = [
      await loginAndGetSecret("pay", "billing"),
      await loginAndGetSecret("pay", "ledger"),
      await loginAndGetSecret("shop", "orders"),
    ];

    await applyLogins([orders, { ...billing, serviceAccounts: ["billing"] }, reports]);

    await cluster.waitFor("the token still works", () =>
      assertDenied(cluster.api("server-1", revoked).get("kv/config/pay/db")),
    );
    for (const secret of [kept, shop]) await cluster.api("server-1", secret).get("acl/token/self");
    await rejects(loginAs("pay", "ledger"), matchApiError(403, /Permission denied/));
    await createClientAs("pay", "billing");
  });

  it("applies changed permissions to existing tokens", async () => {
    const api = await createClientAs("shop", "orders");
    await assertDenied(api.get("kv/config/pay/db"));
    await applyLogins([{ ...orders, kv: { read: ["config/"] } }, billing, reports]);
    await cluster.waitFor("the new permission is not in effect", () => api.get("kv/config/pay/db"));
    await applyLogins([orders, billing, reports]);
  });

  it("runs the unmodified example: login before the app starts, registration, deregistration and logout", async () => {
    const manifests = parseAllDocuments(readFileSync(join(programDir, "examples/login/orders.yaml"), "utf8")).map(
      (document) => document.toJS() as Manifest,
    );

    deepEqual(await kube.apply(manifests), []);
    const apps = kube.kubeconfig.makeApiClient(k8s.AppsV1Api);
    await kube.waitFor("the Deployment is available", async () => {
      const { status } = await apps.readNamespacedDeployment({ name: "orders", namespace: "shop" });
      equal(status?.availableReplicas, 3);
    });

    const spec = (manifests[1] as unknown as k8s.V1Deployment).spec?.template.spec;
    const runDir = join(directory, "run");
    for (const name of ["consul", "identity"]) mkdirSync(join(runDir, name), { recursive: true });
    writeFileSync(join(runDir, "identity/token"), await requestToken("shop", "orders"));
    const tokenFile = join(runDir, "consul/token");
    const podEnvironment = {
      POD_NAME: "orders-1",
      POD_IP: "10.0.0.1",
      CONSUL_HTTP_ADDR: cluster.api("agent-1").address,
    };
    const started: ChildProcess[] = [];

    /** Runs a container's script with /run redirected to the test's directory. */
    const start = (container: k8s.V1Container | undefined, environment: Record<string, string>) => {
      ok(container);
      const script = container.args?.[0]?.replaceAll("/run/", `${runDir}/`) ?? "";
      const PATH = [dirname(cluster.consul), process.env.PATH].join(delimiter);
      // Use a process group to kill all processes, as a container runtime does: `sleep` outlives the script.
      const options = { env: { PATH, ...podEnvironment, ...environment }, stdio: "inherit", detached: true } as const;
      const child = spawn("sh", ["-c", script], options);
      started.push(child);
      return child;
    };

    const stop = (child: ChildProcess) =>
      new Promise((resolve) => {
        child.once("exit", resolve);
        child.kill("SIGTERM");
      });

    try {
      const sidecar = start(spec?.initContainers?.[0], { CONSUL_LOGIN_METHOD: method });
      await cluster.waitFor("the token file does not exist", () => stat(tokenFile));
      equal((statSync(tokenFile).mode & 0o777).toString(8), "640");

      const secret = readFileSync(tokenFile, "utf8").trim();
      const application = start(spec?.containers[0], { CONSUL_HTTP_TOKEN_FILE: tokenFile });
      const listInstanceIds = async () =>
        (await cluster.api("server-1").get<{ ServiceID: string }[]>("catalog/service/orders")).map((i) => i.ServiceID);
      await cluster.waitFor("the service is not registered", async () =>
        ok((await listInstanceIds()).includes("orders-orders-1")),
      );
      await stop(application);
      await cluster.waitFor("the service is still registered", async () =>
        ok(!(await listInstanceIds()).includes("orders-orders-1")),
      );
      // Restarting the login sidecar keeps the token.
      sidecar.kill("SIGKILL");
      const restartedSidecar = start(spec?.initContainers?.[0], { CONSUL_LOGIN_METHOD: method });
      // The sidecar handles SIGTERM once it sleeps.
      await cluster.waitFor("the sidecar is not sleeping yet", () =>
        promisify(execFile)("pgrep", ["-P", String(restartedSidecar.pid), "sleep"]),
      );
      equal(readFileSync(tokenFile, "utf8").trim(), secret);

      await cluster.api("server-1", secret).get("acl/token/self");
      await stop(restartedSidecar);
      await assertDenied(cluster.api("server-1", secret).get("acl/token/self"));
    } finally {
      for (const { pid } of started) if (pid !== undefined) killProcessGroup(pid);
    }
  });

  it("removes all login ACL objects and tokens when logins are disabled, but keeps app tokens", async () => {
    const secret = await loginAndGetSecret("shop", "orders");
    await applyLogins([]);

    await cluster.waitFor("the token still works", () =>
      assertDenied(cluster.api("server-1", secret).get("kv/config/shop/db")),
    );

    const listAcl = async <T>(path: string) => cluster.api("server-1").get<T[]>(`acl/${path}`);
    deepEqual(await listAcl("auth-methods"), []);
    deepEqual(await listAcl("binding-rules"), []);

    equal(
      (await listAcl<{ AuthMethod?: string }>("tokens")).filter(({ AuthMethod }) => AuthMethod !== undefined).length,
      0,
    );
    equal((await listAcl<{ Name: string }>("policies")).filter(({ Name }) => Name.startsWith("login_")).length, 0);
    equal(
      (await listAcl<{ Description: string }>("tokens")).filter((t) => t.Description.startsWith("old-way,")).length,
      1,
    );
    await rejects(loginAs("shop", "orders"), matchApiError(403, /ACL not found|not found/));
  });

  it("reports the cause if the API server is unreachable", async () => {
    const body = { Name: "lost", Type: "kubernetes", Config: buildAuthMethodConfig("https://127.0.0.1:1") };
    await cluster.api("server-1").put("acl/auth-method", body);
    await rejects(login(await requestToken("shop", "orders"), "lost"), matchApiError(500, /connection refused/));
  });

  const buildAuthMethodConfig = (Host: string) => ({
    Host,
    CACert: Buffer.from(data["ca.crt"] ?? "", "base64").toString(),
    ServiceAccountJWT: Buffer.from(data.token ?? "", "base64").toString(),
  });
});

/** Kills all remaining processes of a process group. */
function killProcessGroup(pid: number): void {
  try {
    process.kill(-pid, "SIGKILL");
  } catch {
    // All of them have already exited.
  }
}
