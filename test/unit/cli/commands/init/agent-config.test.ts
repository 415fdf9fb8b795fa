import { deepEqual, doesNotMatch, fail } from "assert/strict";
import { cpSync, writeFileSync } from "fs";
import { join } from "path";
import { buildAgentConfig, renderAgentStackFile } from "../../../../../cli/commands/init/agent-config";
import type { Network } from "../../../../../cli/commands/init/model";
import { programDir } from "../../../../../cli/project/paths";
import { readStackFile } from "../../../../../cli/project/stack-file";
import { createAccount } from "../../../../support/alicloud/account";
import { elementAt } from "../../../../support/harness/health";
import { useTempDirPerTest } from "../../../../support/runner/temp-dir";

const original = `config:
  consul:environment: prod
  consul:version: 1.22.7
  consul:serversStack: organization/consul/servers
  consul:springDiscovery: heartbeat
  consul:imageRegistry: registry.example.com/platform
  consul:registryCredentials: { username: "0o17", password: { secure: v1:abc } }
  consul:cluster:
    kubeconfig: { secure: v1:def }
    namespace: discovery
    podAnnotations: { a: "yes", b: "2026-01-02", c: "1e3", d: "02:00", e: "1_000", f: "x: #y" }
  consul:contentsSecrets: { db.password: { secure: v1:a }, "2": { secure: v1:b }, api-key: { secure: v1:c } }
  consul:agents: { cache: { enabled: true } }
`;

describe("the stack file of init --join", () => {
  const directory = useTempDirPerTest();

  function copy() {
    cpSync(join(programDir, "Pulumi.yaml"), join(directory, "Pulumi.yaml"));
    writeFileSync(join(directory, "Pulumi.old.yaml"), original);
    const serversStack = "organization/consul/servers";
    const joined = { ...readStackFile("old", directory), ref: "old", serversStack, servers: undefined };

    const cluster = elementAt(createAccount().clusters);
    const network = { clusterId: cluster.id, clusterName: "new", kubernetesVersion: "", hasPublicEndpoint: true };
    const config = buildAgentConfig(joined, { cluster, network: network as Network, context: "new" }, (warning) =>
      fail(warning),
    );

    const text = renderAgentStackFile(config, joined, serversStack);
    writeFileSync(join(directory, "Pulumi.new.yaml"), text);
    const read = (key: string): unknown => JSON.parse(readStackFile("new", directory).config[`consul:${key}`] ?? "");
    return { config, text, read };
  }

  it("leaves out encrypted values, and lists those that the new stack needs", () => {
    const { config, text, read } = copy();

    deepEqual(config.secretPaths, [
      "consul:registryCredentials.password",
      'consul:contentsSecrets["2"]',
      "consul:contentsSecrets.api-key",
      'consul:contentsSecrets["db.password"]',
    ]);
    deepEqual(read("registryCredentials"), { username: "0o17" });
    doesNotMatch(text, /secure|kubeconfig/);
  });

  it("keeps strings that look like other types, and replaces only the access to the cluster", () => {
    deepEqual(copy().read("cluster"), {
      context: "new",
      namespace: "discovery",
      podAnnotations: { a: "yes", b: "2026-01-02", c: "1e3", d: "02:00", e: "1_000", f: "x: #y" },
    });
  });
});
