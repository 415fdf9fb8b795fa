import { deepEqual, equal } from "assert/strict";
import { runFixture } from "../../cli/offline/fixtures";
import { RegisteredResource } from "../../cli/offline/resource-recorder";
import { stackConfig } from "../../cli/project/stack-file";
import { editConfigBlock } from "../support/program/edit";
import { getResource, readSecretData } from "../support/program/resources";

interface Container {
  readonly env: { readonly name: string; readonly valueFrom?: object }[];
  readonly ports?: { readonly containerPort: number }[];
}

interface PodSpec {
  readonly containers: Container[];
  readonly volumes: { readonly hostPath?: { readonly path: string; readonly type?: string } }[];
}

const getPodSpec = ({ inputs }: RegisteredResource) =>
  (inputs as { spec: { template: { spec: PodSpec } } }).spec.template.spec;

describe("servers on Kubernetes", () => {
  it("are prepared before the StatefulSet is updated", async () => {
    const { hooks } = getResource(await runFixture("dev"), "consul-server").options;
    deepEqual(hooks, { BeforeUpdate: ["consul-server-step"] });
  });

  it("are neither replaced by Kubernetes nor awaited by the provider", async () => {
    const { metadata, spec } = getResource(await runFixture("dev"), "consul-server").inputs as {
      metadata: { annotations: Record<string, string> };
      spec: { updateStrategy: object };
    };

    deepEqual(
      { waitFor: metadata.annotations["pulumi.com/waitFor"], ...spec.updateStrategy },
      { waitFor: "jsonpath={.metadata.uid}", type: "OnDelete" },
    );
  });

  async function readSnapshotThresholds(extraConfig: object): Promise<{ reloaded: unknown; atStart: unknown }> {
    const config = stackConfig("dev");
    editConfigBlock(config, "servers", (block) => (block.extraConfig = extraConfig));
    const run = await runFixture("dev", undefined, undefined, config);

    const read = (json = ""): unknown => (JSON.parse(json) as Record<string, unknown>).raft_snapshot_threshold;
    const startupFiles = getResource(run, "consul-server-config").inputs.data as Record<string, string>;
    return {
      reloaded: read(readSecretData(run, "consul-server-secrets")["consul-server-2.secrets.json"]),
      atStart: read(startupFiles["consul.json"]),
    };
  }

  it("take a Raft snapshot after every change, which they are told without a restart", async () => {
    deepEqual(await readSnapshotThresholds({}), { reloaded: 1, atStart: undefined });
  });

  it("keep the snapshot threshold of extraConfig", async () => {
    deepEqual(await readSnapshotThresholds({ raft_snapshot_threshold: 500 }), { reloaded: undefined, atStart: 500 });
  });

  it("expose port 8503 on the pods and the headless Service only if gRPC is enabled", async () => {
    for (const grpc of [true, false]) {
      const run = await runFixture("dev", (config) => {
        editConfigBlock(config, "servers", (servers) => (servers.grpc = grpc));
      });

      const { spec } = getResource(run, "consul-server-headless").inputs as { spec: { ports: { port: number }[] } };
      const containerPorts = getPodSpec(getResource(run, "consul-server")).containers[0]?.ports?.map(
        (port) => port.containerPort,
      );
      equal(
        spec.ports.some(({ port }) => port === 8503),
        grpc,
      );
      equal(containerPorts?.includes(8503), grpc);
    }
  });
});

describe("agents on Kubernetes", () => {
  it("have a node-local Service that also routes to an agent that is not ready", async () => {
    const { inputs } = getResource(await runFixture("prod"), "consul-agent-service");
    const spec = inputs.spec as Record<string, unknown>;
    deepEqual([spec.internalTrafficPolicy, spec.publishNotReadyAddresses], ["Local", true]);
  });

  it("mount only a host path that the kubelet creates", async () => {
    const { volumes } = getPodSpec(getResource(await runFixture("prod"), "consul-agent"));
    deepEqual(
      volumes.flatMap(({ hostPath }) => (hostPath ? [hostPath] : [])),
      [{ path: "/var/lib/consul-agent", type: "DirectoryOrCreate" }],
    );
  });
});
