// The rows of docs/reference/clients.md whose clients no test can run, against what their source requires, and its code.

import { deepEqual, equal, match, ok } from "assert/strict";
import { buildAppEnvironment } from "../../../components/kubernetes/apps/app-environment";
import { cacheEndpoint } from "../../../lib/apps/endpoint";
import { parseLines, readClientRow } from "../../support/clients/table";
import { resolvePodEnv } from "../../support/local/app-pod";
import { readProjectFile } from "../../support/project/project-files";

describe("docs/reference/clients.md", () => {
  it("gives Consul.NET the cache's address without a scheme", () => {
    const variables = [...buildAppEnvironment(cacheEndpoint), ...readClientRow("Consul.NET (not run)").variables];
    const env = resolvePodEnv({ node: "10.0.0.1", pod: "10.1.0.1", token: "" }, variables);

    deepEqual(env.CONSUL_HTTP_ADDR?.split(":"), ["10.0.0.1", String(cacheEndpoint.port)]);
  });

  it("prints the class that the tests of the gateway and the gRPC caller run", () => {
    const [, printed] = /```java\n([^`]+)/.exec(readProjectFile("docs/reference/clients.md")) ?? [];
    ok(printed);

    for (const client of ["spring-gateway", "spring-grpc"]) {
      const source = readProjectFile(`test/support/clients/${client}/src/main/java/demo/DiscoveryRefresh.java`);
      equal(source.slice(-printed.length), printed);
    }
  });

  it("points APISIX at the cache, with a scheme and no path, and keeps it from routing to the agents", () => {
    const { lines } = readClientRow("APISIX (not run)");
    const config = parseLines(lines.filter((line) => line.includes(": "))) as Record<string, string[]>;

    deepEqual(config.servers, [`http://${cacheEndpoint.service}.consul.svc:${cacheEndpoint.port}`]);
    match(String(config.skip_services), /\bconsul-members\b/);
  });
});
