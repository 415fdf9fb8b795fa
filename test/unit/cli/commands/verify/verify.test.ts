import { match } from "assert/strict";
import { connectToCluster } from "../../../../../cli/commands/verify/connect";
import { verify } from "../../../../../cli/commands/verify/verify";
import { Deployment } from "../../../../../cli/deployment/deployment";
import { stackConfig } from "../../../../../cli/project/stack-file";
import { readSettings } from "../../../../../settings";

describe("verify", () => {
  it("names the servers' datacenter for an agent stack, whose settings have none", async () => {
    const kubeconfig = JSON.stringify({
      "current-context": "test",
      contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
      clusters: [{ name: "test", cluster: { server: "https://cluster.invalid" } }],
      users: [{ name: "test", user: { token: "test" } }],
    });
    const deployment = {
      name: "prod-agents",
      // The servers' stack cannot be read from another project.
      project: "agents",
      settings: readSettings(stackConfig("prod-agents")),
      outputs: { datacenter: "shanghai", serverNames: [], retryJoin: [], gossipKeys: [], managementToken: "token" },
      kubernetes: () => Promise.resolve({ namespace: "consul", kubeconfig }),
    };

    const cluster = await connectToCluster(deployment as unknown as Deployment);
    const api = () => Promise.resolve({ body: '{"metadata":{},"items":[]}', time: 0 });
    const admin = { ...cluster.admin, send: () => Promise.reject(new Error("no agent is running")) };
    const options = { nodes: [], timeoutSeconds: 0, signal: new AbortController().signal, progress: () => undefined };
    const report = await verify({ ...cluster, api, admin }, options);

    match(report.formatText(false), /^prod-agents \(datacenter shanghai\): /m);
  });
});
