import { deepEqual } from "assert/strict";
import { findClusterComponents, getStackOutputs } from "../../../../cli/deployment/state";
import { parseState } from "../../../../components/pulumi/decrypted-state";

/** A secret as `pulumi stack export --show-secrets` prints it. */
const secret = (value: unknown) => ({
  "4dabf18193072939515e22adb298388d": "1b47061264138c4ac30d75fd1eb44270",
  plaintext: JSON.stringify(value),
});
const urn = (type: string, name: string) => `urn:pulumi:prod::mine::${type}::${name}`;
const component = "consul:index:ConsulCluster";

/** Returns reading exported Pulumi state whose ConsulCluster has a resource that uses the given provider. */
const buildState = (providerName: string, inputs: object) => {
  const cluster = {
    urn: urn(`mine:index:Platform$${component}`, "a"),
    type: component,
    outputs: { token: secret("t") },
  };
  const servers = { urn: urn("x", "servers"), type: "consul:index:EcsServers", parent: cluster.urn };
  const provider = {
    urn: urn("pulumi:providers:alicloud", providerName),
    type: "pulumi:providers:alicloud",
    id: "1",
    inputs,
  };
  const group = { urn: urn("y", "group"), type: "alicloud:ecs/securityGroup:SecurityGroup", parent: servers.urn };
  const stack = { urn: urn("pulumi:pulumi:Stack", "mine-prod"), type: "pulumi:pulumi:Stack", outputs: { n: 1 } };
  const resources = [stack, provider, cluster, servers, { ...group, provider: `${provider.urn}::1` }];
  return parseState(JSON.stringify({ version: 3, deployment: { resources } }));
};

describe("reading exported Pulumi state", () => {
  it("returns the outputs of the stack and of each ConsulCluster, and unwraps nested secrets", () => {
    deepEqual(getStackOutputs(buildState("default", {})), { n: 1 });
    deepEqual(findClusterComponents(buildState("default_3_108_0", {})), [
      { name: "a", outputs: { token: "t" }, cloud: undefined },
    ]);

    const text = JSON.stringify({
      deployment: { resources: [{ urn: "a::b", type: component, outputs: secret([secret(1)]) }] },
    });
    deepEqual(findClusterComponents(parseState(text))[0]?.outputs, [1]);
  });

  it("returns the configuration of a cluster's explicit provider", () => {
    const inputs = { region: "cn-beijing", secretKey: secret("s"), assumeRole: { roleArn: "r" }, version: "3.108.0" };
    deepEqual(findClusterComponents(buildState("beijing", inputs))[0]?.cloud, {
      "alicloud:region": "cn-beijing",
      "alicloud:secretKey": "s",
      "alicloud:assumeRole": '{"roleArn":"r"}',
    });
  });

  it("returns nothing for a stack that is not deployed", () => {
    for (const text of ['{"version":3,"deployment":{}}', '{"version":3,"deployment":null}', "{}"]) {
      deepEqual([getStackOutputs(parseState(text)), findClusterComponents(parseState(text))], [{}, []]);
    }
  });
});
