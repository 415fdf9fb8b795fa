import { deepEqual, equal } from "assert/strict";
import type { Settings } from "../../../settings";
import { callsApiFromNodes, selectTokenRoute } from "../../../settings/api-access";

const withAgents = (http_config: object, others: object = {}) =>
  ({ agents: { platform: "kubernetes", extraConfig: { http_config } }, ...others }) as unknown as Settings;

describe("selectTokenRoute", () => {
  it("selects the stack's own servers, and a Job if the stack has neither servers nor agents", () => {
    equal(selectTokenRoute(withAgents({}, { servers: { platform: "ecs" } })), "servers");
    equal(selectTokenRoute(withAgents({}, { agents: undefined })), "job");
  });

  it("selects the agents unless their extraConfig may block an ACL request", () => {
    const forwards = (httpConfig: object): boolean => selectTokenRoute(withAgents(httpConfig)) === "agents";

    deepEqual(
      {
        unrestricted: forwards({}),
        otherEndpoint: forwards({ block_endpoints: ["/v1/operator"] }),
        prefix: forwards({ block_endpoints: ["/v1/a"] }),
        aclEndpoint: forwards({ block_endpoints: ["/v1/acl/token"] }),
        writers: forwards({ allow_write_http_from: ["10.0.0.0/8"] }),
      },
      { unrestricted: true, otherEndpoint: true, prefix: false, aclEndpoint: false, writers: false },
    );
  });
});

describe("callsApiFromNodes", () => {
  const blocked = { block_endpoints: ["/v1/acl"] };

  it("is false for applications, logins and monitoring that does not scrape", () => {
    equal(callsApiFromNodes(withAgents({}, { apps: [], logins: {}, monitoring: { scrape: false } })), false);
    equal(callsApiFromNodes(withAgents(blocked, { apps: [], servers: { platform: "ecs" } })), false);
  });

  it("is true for Prometheus, and for an agent stack whose agents cannot apply its tokens", () => {
    equal(callsApiFromNodes(withAgents({}, { monitoring: { scrape: true } })), true);
    equal(callsApiFromNodes(withAgents(blocked, { apps: [] })), true);
  });
});
