import type { V1Pod } from "@kubernetes/client-node";
import { deepEqual, doesNotMatch, equal, match } from "assert/strict";
import type { Instance } from "../../../../../cli/health/applications/catalog";
import { queryVariables } from "../../../../../cli/health/applications/query-variables";
import { buildAppAccess, buildFieldRefEnvVar } from "../../../../../components/kubernetes/apps/app-environment";
import { agentEndpoint, cacheEndpoint } from "../../../../../lib/apps/endpoint";
import { buildSpringPodVariables, springDiscoveryModes } from "../../../../../lib/apps/spring-environment";
import { ApiError, KubernetesApi } from "../../../../../lib/kubernetes/api";
import type { PlainSettings } from "../../../../../settings";

const [host, port, url] = ["SPRING_CLOUD_CONSUL_HOST", "SPRING_CLOUD_CONSUL_PORT", "CONSUL_HTTP_ADDR"] as const;
const configMaps: Record<string, object> = {
  "orders-consul-access": {
    ...buildSpringPodVariables("heartbeat"),
    [url]: "http://consul-cache.consul.svc:8510",
    CONFIG_SERVICE_HOST: "consul-cache.consul.svc",
    CONFIG_SERVICE_PORT: "8510",
  },
  own: { [host]: "consul", HTTP_ADDR: "$(HOST_IP):8500" },
};

const from = (name: string, prefix?: string) => ({ configMapRef: { name }, prefix });
const access = from("orders-consul-access");
const hostIp = buildFieldRefEnvVar("HOST_IP", "status.hostIP");
const set = (name: string, value: string) => ({ name, value });
const withEnv = (...env: object[]) => ({ env });
const fromKey = (key: string) => ({ name: host, valueFrom: { configMapKeyRef: { name: "own", key, optional: true } } });

/** The pods are not ready, as in a crash loop. */
async function query(container: object, { count = 1, hasCache = true, instances = [] as Instance[] } = {}) {
  const ownerReferences = [{ apiVersion: "apps/v1", kind: "StatefulSet", name: "orders", uid: "1", controller: true }];
  const pods = Array.from({ length: count }, (_, i) => ({
    metadata: { name: `orders-${i}`, namespace: "shop", ownerReferences },
    spec: { containers: [{ name: "app", envFrom: [access], ...container }] },
    status: { hostIP: "10.0.0.1", podIP: "10.244.0.1" },
  })) as unknown as V1Pod[];

  const requests: string[] = [];
  const api: KubernetesApi = (_method, path) => {
    const name = path.replace("/api/v1/namespaces/shop/configmaps/", "");
    requests.push(name);
    const data = configMaps[name];
    if (data === undefined) return Promise.reject(new ApiError(name === "forbidden" ? 403 : 404, name));
    return Promise.resolve({ body: JSON.stringify({ data }), time: 0 });
  };

  const settings = { agents: { platform: "kubernetes", cache: { enabled: hasCache } } } as PlainSettings;
  const apps = [{ name: "orders", namespace: "shop", services: [], drainSeconds: 10 }];
  const messages = await queryVariables(api, settings, { consulNamespace: "consul", apps, instances, pods });
  return { text: messages.join("\n"), requests };
}

describe("a pod's own variables", () => {
  const cases: Record<string, [container: object, named: string[]]> = {
    "only the stack's ConfigMap": [{}, []],
    "another host": [withEnv(set(host, "consul-server.consul")), [host]],
    "another host, with the agent's port": [withEnv(set(host, "consul"), set(port, "8500")), [host, port]],
    "the agent's port on the cache's Service": [withEnv(set(port, "8500")), [port]],
    "the target of Spring's placeholder": [withEnv(set("CONFIG_SERVICE_HOST", "consul")), ["CONFIG_SERVICE_HOST"]],
    "a placeholder from its own files": [withEnv(set(host, "${my.host}")), []],
    "a system property": [withEnv(set("JAVA_OPTS", "-Xmx1g -Dspring.cloud.consul.host=consul")), ["JAVA_OPTS"]],
    "an import with a host": [
      withEnv(set("SPRING_CONFIG_IMPORT", "optional:consul:old:8500")),
      ["SPRING_CONFIG_IMPORT"],
    ],
    "an import without one": [withEnv(set("SPRING_CONFIG_IMPORT", "optional:consul:,file:a")), []],
    "the agent's Service": [withEnv(set(url, "consul-agent.consul.svc.cluster.local.:8500")), []],
    "that name in its own namespace": [withEnv(set(url, "consul-agent:8500")), [url]],
    "its node's address": [withEnv(buildFieldRefEnvVar(host, "status.hostIP")), []],
    "its own address": [withEnv(buildFieldRefEnvVar(host, "status.podIP")), [host]],
    localhost: [withEnv(set(url, "localhost:8500")), [url]],
    "a proxy in the pod": [{ ...withEnv(set(url, "localhost:8500")), ports: [{ containerPort: 8500 }] }, []],
    "a reference to envFrom": [withEnv(set("PATRONI_CONSUL_URL", "$(CONSUL_HTTP_ADDR)")), []],
    "a reference to a later variable": [withEnv(set(host, "$(HOST_IP)"), hostIp), [host]],
    "an escaped reference": [withEnv(hostIp, set(host, "$$(HOST_IP)")), [host]],
    "a reference in a ConfigMap": [{ env: [hostIp], envFrom: [access, from("own", "CONSUL_")] }, [url]],
    "a ConfigMap after the stack's": [{ envFrom: [access, from("own"), from("missing")] }, [host]],
    "a ConfigMap before the stack's": [{ envFrom: [from("own"), access] }, []],
    "a ConfigMap that env overrides": [{ env: [hostIp, set(host, "$(HOST_IP)")], envFrom: [access, from("own")] }, []],
    "a ConfigMap's key": [withEnv(fromKey(host)), [host]],
    "an optional key that is missing": [withEnv(set(host, "consul"), fromKey("missing")), [host]],
    "a Secret's key": [withEnv({ name: host, valueFrom: { secretKeyRef: { name: "own" } } }), []],
    "a reference that a Secret may define": [{ env: [set(host, "$(A)")], envFrom: [access, { secretRef: {} }] }, []],
    "nothing from the stack": [{ envFrom: [from("own")] }, []],
  };

  for (const [name, [container, named]] of Object.entries(cases)) {
    it(`with ${name}: names ${named.join(" and ") || "nothing"}`, async () => {
      deepEqual((await query(container)).text.match(/\w+(?= \((?:container|ConfigMap) )/g) ?? [], named);
    });
  }

  it("may be any environment from the outputs, unless its cache is gone", async () => {
    const token = { namespace: "shop", secretName: "orders-consul-token", key: "token", accessorId: "" };

    for (const springDiscovery of springDiscoveryModes) {
      for (const endpoint of [agentEndpoint, cacheEndpoint]) {
        const { environment } = buildAppAccess(token, endpoint, { springDiscovery }, "orders-consul-access");
        const container = { envFrom: [], env: environment };

        equal((await query(container)).text, "");
        equal((await query(container, { hasCache: false })).text.includes(url), endpoint === cacheEndpoint);
      }
    }
  });

  it("are right if the pod passes on its own node's agent", async () => {
    const queryWithAgent = (nodeAddress: string) =>
      query(withEnv(set(host, "alias")), {
        instances: [{ nodeAddress, address: "10.244.0.1", isPassing: true } as Instance],
      });

    deepEqual(await queryWithAgent("10.0.0.1"), { text: "", requests: [] });
    match((await queryWithAgent("10.0.0.2")).text, /lead away/);
  });

  it("are named without their values", async () => {
    const { text } = await query(withEnv(set("DUBBO_REGISTRY_ADDRESS", "consul://me:hunter2@old:8500?token=hunter2")));

    match(text, /DUBBO_REGISTRY_ADDRESS \(container app\)/);
    doesNotMatch(text, /hunter2/);
  });

  it("are not judged if a ConfigMap cannot be read", async () => {
    const { text } = await query({ envFrom: [access, from("own"), from("forbidden")] });

    equal(text, "cannot check the variables of every pod: forbidden");
  });

  it("take one request for each ConfigMap, and one line for a workload of 5,000 pods", async () => {
    const { text, requests } = await query({ envFrom: [access, from("own")] }, { count: 5000 });

    deepEqual(requests, ["orders-consul-access", "own"]);
    match(text, /^the pod shop\/orders-0 \(and 4999 more .*_HOST \(ConfigMap own\)\. Remove .*$/);
  });
});
