import { deepEqual, match } from "assert/strict";
import { once } from "events";
import { createServer } from "http";
import type { AddressInfo } from "net";
import { queryPolicies } from "../../../../../cli/health/add-ons/injection";
import { parseSettings } from "../../../../../settings";

describe("the admission policies, in a cluster without their API", () => {
  const apiServer = createServer((_request, response) => response.writeHead(404).end("404 page not found"));

  before(() => once(apiServer.listen(0, "127.0.0.1"), "listening"));
  after(() => apiServer.close());

  function query(agents: object) {
    const server = `http://127.0.0.1:${(apiServer.address() as AddressInfo).port}`;
    const kubeconfig = JSON.stringify({
      clusters: [{ name: "test", cluster: { server, "insecure-skip-tls-verify": true } }],
      contexts: [{ name: "test", context: { cluster: "test" } }],
      "current-context": "test",
    });
    const settings = parseSettings({
      environment: "dev",
      version: "2.1.1",
      springDiscovery: "none",
      serversStack: "organization/consul/servers",
      cluster: { context: "test" },
      agents: { platform: "kubernetes", cache: { enabled: false }, ...agents },
      apps: [{ name: "orders", namespace: "shop" }],
    });
    return queryPolicies({ settings, kubernetes: () => Promise.resolve({ kubeconfig, namespace: "consul" }) });
  }

  it("are a problem until the setting is removed", async () => {
    const { problems } = await query({ injection: { enabled: true } });
    match(problems.join(), /Upgrade it to Kubernetes 1\.36, or remove consul:agents\.injection/);

    deepEqual(await query({}), { problems: [], toDo: [] });
  });
});
