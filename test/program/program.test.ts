import * as pulumi from "@pulumi/pulumi";
import { deepEqual, equal, match, notEqual, ok, rejects } from "assert/strict";
import { formatGoldenFile, readGoldenFile } from "../../cli/commands/preview/golden-files";
import { environments, FixtureProviders, prodServersOutputs, runFixture } from "../../cli/offline/fixtures";
import { RegisteredResource } from "../../cli/offline/resource-recorder";
import { stackConfig } from "../../cli/project/stack-file";
import { createPlacementGuard } from "../../components/guards/ecs-placement";
import { EcsServersSettings } from "../../settings";
import { runInitStack } from "../../hack/generate/init-stack";
import { secretOutputs } from "../../stacks/outputs";
import { runCommittedStack } from "../support/program/committed-run";
import { disableFeatures, editConfigBlock } from "../support/program/edit";

const filterByType = (resources: readonly RegisteredResource[], type: string) =>
  resources.filter((resource) => resource.type.endsWith(type));

const getServerName = (resource: RegisteredResource) => String(resource.inputs.instanceName);

const exportSecrets = (config: Record<string, string>): void => void (config["consul:exportSecrets"] = "true");

describe("the whole program", () => {
  for (const environment of environments) {
    it(`matches the snapshot of ${environment} (update with: npm run expected)`, async () => {
      equal(formatGoldenFile(await runCommittedStack(environment)), readGoldenFile(environment));
    });

    it(`leaks no secret of ${environment} into a plain input or output`, async () => {
      const run = await runFixture(environment, exportSecrets);
      const secrets = [
        ...run.secrets,
        ...["gossipKey", "gossipKeys", "agentToken", "managementToken"].map((name) => String(run.outputs[name]?.value)),
      ];
      ok(secrets.length > 3);

      let plainInputCount = 0;
      for (const resource of run.resources) {
        for (const [key, value] of Object.entries(resource.inputs)) {
          if (resource.secretInputs.includes(key)) continue;
          const text = serializeWithDecoded(value);
          plainInputCount += 1;
          for (const secret of secrets) {
            ok(!text.includes(secret), `${resource.urn} has a secret in its plain input ${key}`);
          }
        }
        if (resource.type.endsWith(":ConfigMap")) deepEqual(resource.secretInputs, [], "a ConfigMap is public");
      }
      ok(plainInputCount > 20);

      for (const [name, { value, secret }] of Object.entries(run.outputs)) {
        const sensitive = (secretOutputs as readonly string[]).includes(name);
        equal(secret, sensitive && !['""', "{}"].includes(JSON.stringify(value)), `output ${name}`);
        if (!sensitive) {
          for (const known of secrets) ok(!JSON.stringify(value).includes(known), `output ${name} holds a secret`);
        }
      }
    });
  }

  it("exports no secret from the stack that `init` writes", async () => {
    const { outputs } = await runInitStack();

    const secrets = Object.entries(outputs).filter(([, { secret }]) => secret);
    deepEqual(Object.fromEntries(secrets), {});
  });

  it("exports a README for the Pulumi console that lists the servers and commands", async () => {
    const { readme } = (await runFixture("prod")).outputs;
    match(
      String(readme?.value),
      /^# Consul aly-consul \(prod\)\n[^]*- consul-1: https:[^]*npx consul-alicloud status prod/,
    );
  });

  it("repeats its warnings in the output that Pulumi prints last, without a secret setting's value", async () => {
    const listWarnings = async () => {
      const { outputs } = await runFixture("prod-agents", (config) => (config["consul:version"] = "1.22.1"));
      equal(Object.keys(outputs).sort().at(-1), "warnings");
      return String(outputs.warnings?.value);
    };
    match(await listWarnings(), /^consul:version 1\.22\.1 lacks the fixes/);

    process.env.PULUMI_CONFIG_SECRET_KEYS = '["consul:version"]';
    const hidden = await listWarnings().finally(() => delete process.env.PULUMI_CONFIG_SECRET_KEYS);
    match(hidden, /^consul:version has a warning, which is not repeated here/);
    ok(!hidden.includes("1.22.1"));
  });

  it("writes no secret to its log or its standard output", async () => {
    const written: string[] = [];
    const { stdout, stderr } = process;
    const originals = [stdout.write.bind(stdout), stderr.write.bind(stderr)] as const;
    stdout.write = (chunk: string | Uint8Array) => written.push(String(chunk)) > 0;
    stderr.write = (chunk: string | Uint8Array) => written.push(String(chunk)) > 0;

    let run;
    try {
      run = await runFixture("prod");
    } finally {
      stdout.write = originals[0];
      stderr.write = originals[1];
    }

    for (const secret of run.secrets) ok(!written.join("").includes(secret));
  });
});

/** Serializes a value along with the decoded form of every base64 string in it. */
function serializeWithDecoded(value: unknown): string {
  const text = JSON.stringify(value);
  const decoded = (JSON.parse(text, (_, v: unknown) =>
    typeof v === "string" && /^[A-Za-z0-9+/]{16,}={0,2}$/.test(v) ? [v, Buffer.from(v, "base64").toString()] : v,
  ) ?? "") as unknown;
  return text + JSON.stringify(decoded);
}

describe("servers on ECS", () => {
  for (const count of [3, 5]) {
    it(`are registered in order, and none of ${count} depends on another`, async () => {
      const run = await runFixture("prod", (config) => {
        editConfigBlock(config, "servers", (servers) => {
          const nodes = servers.nodes as Record<string, unknown>[];
          for (let i = nodes.length; i < count; i++) {
            nodes.push({
              ...nodes[0],
              name: `consul-${i + 1}`,
              address: `10.16.190.${i + 5}`,
              vswitchCidr: "10.16.190.0/27",
            });
          }
        });
      });

      const instances = filterByType(run.resources, ":Instance");
      deepEqual(
        instances.map(getServerName),
        Array.from({ length: count }, (_, i) => `consul-${i + 1}`),
      );

      for (const instance of instances) {
        const dependencies = instance.options.dependsOn.filter((urn) => /:Instance::|:EcsDiskAttachment::/.test(urn));
        deepEqual(dependencies, []);

        for (const [key, urns] of Object.entries(instance.options.inputDependencies)) {
          const others = urns.filter(
            (urn) =>
              /:(Instance|EcsDiskAttachment)::/.test(urn) ||
              (urn.includes(":EcsDisk::") && !urn.includes(`${getServerName(instance)}-data`)),
          );
          deepEqual(others, [], `${getServerName(instance)}.${key} depends on another server`);
        }
      }
    });
  }

  it("protect instances, disks and the CA key in prod, but not in dev", async () => {
    for (const [environment, isProtected] of [
      ["prod", true],
      ["dev", false],
    ] as const) {
      const { resources } = await runFixture(environment, environment === "dev" ? useEcsServers : undefined);
      const stateful = [":Instance", ":EcsDisk"].flatMap((type) => filterByType(resources, type));
      equal(stateful.length, 6);
      const caKeys = filterByType(resources, ":PrivateKey").filter(({ name }) => name.includes("ca-key"));
      for (const resource of [...stateful, ...caKeys]) equal(resource.options.protect, isProtected, resource.urn);
    }
  });

  it("have no public IP, password or key pair, require metadata tokens and encrypt their disks", async () => {
    const { resources } = await runCommittedStack("prod");
    for (const { inputs, options } of filterByType(resources, ":Instance")) {
      // The quorum gate stores the user data, because the provider would stop the instance to change it.
      deepEqual(options.ignoreChanges, ["userData", "dedicatedHostId"]);
      // An instance that was converted in the console keeps its billing method.
      equal(inputs.instanceChargeType, undefined);
      equal(inputs.internetMaxBandwidthOut, 0);
      equal(inputs.httpTokens, "required");
      equal(inputs.systemDiskEncrypted, true);
      for (const key of ["password", "keyName", "dataDisks"]) equal(inputs[key], undefined);
    }
    for (const { inputs } of filterByType(resources, ":EcsDisk")) equal(inputs.encrypted, true);
  });

  it("reject a change of zone or system disk category in previews and updates, unless the server is lost", async () => {
    const placeSecondServer = (zone: string, category?: string) => {
      const settings = JSON.parse(stackConfig("prod")["consul:servers"] ?? "") as EcsServersSettings;
      const [first, second, ...others] = settings.nodes;
      if (!first || !second) throw new Error("expected three servers in prod");
      const moved = { ...second, zone, systemDiskCategory: category as "cloud_auto" | undefined };
      return {
        ...settings,
        systemDisk: { category: "cloud_essd" as const, size: 40 },
        nodes: [first, moved, ...others],
      };
    };

    const checkedServers: string[] = [];
    const denyStop = (server: string) => Promise.reject(new Error(`${server} is needed`));
    const createGuard = (
      settings: EcsServersSettings,
      lost: string[] = [],
      waitUntilSafeToStop = (server: string) => Promise.resolve(void checkedServers.push(server)),
    ) => createPlacementGuard("any", settings, lost, waitUntilSafeToStop);
    const oldTags = createGuard(placeSecondServer("cn-hangzhou-i")).tags;
    const runHook = async (hook: pulumi.ResourceHook, tags: object) =>
      hook.callback({ urn: "", id: "", name: "", type: "", oldInputs: { tags } });

    for (const moved of [placeSecondServer("cn-hangzhou-k"), placeSecondServer("cn-hangzhou-i", "cloud_auto")]) {
      const { beforeUpdate } = createGuard(moved);
      equal(beforeUpdate.opts?.onDryRun, true);
      await rejects(
        runHook(beforeUpdate, oldTags),
        /^Error: cannot change the zone, .* of consul-2: .*docs\/operations\/servers.md/,
      );

      // A stack deployed with an earlier release has no placement tag.
      await runHook(beforeUpdate, {});

      await runHook(createGuard(moved, ["consul-2"]).beforeUpdate, oldTags);
      await rejects(runHook(createGuard(moved, ["consul-2"], denyStop).beforeUpdate, oldTags), /consul-2 is needed/);
    }

    await runHook(
      createGuard(placeSecondServer("cn-hangzhou-i", "cloud_essd"), ["consul-1"], denyStop).beforeUpdate,
      oldTags,
    );
    deepEqual(checkedServers, ["consul-2", "consul-2"]);

    // Every instance depends on the security group, so the group's hook runs before any instance changes.
    const { resources } = await runCommittedStack("prod");
    const [group] = filterByType(resources, ":SecurityGroup");
    if (!group) throw new Error("security group not found");
    deepEqual(group.options.hooks, { BeforeUpdate: ["consul-moves"] });
    for (const { options } of filterByType(resources, ":Instance")) ok(options.dependsOn.includes(group.urn));
  });

  it("allow only RPC and gossip from servers and nodes, and HTTPS from the API networks", async () => {
    const { resources } = await runFixture("prod", disableFeatures);
    const rules = filterByType(resources, ":SecurityGroupRule").map(({ inputs }) => inputs);
    const actual = rules.map((r) => [r.ipProtocol, r.portRange, r.cidrIp].join(" ")).sort();
    const peers = ["10.16.0.0/16", "10.16.190.28/32", "10.16.190.40/32", "10.16.190.70/32"];
    const peerRules = peers.flatMap((cidr) =>
      ["tcp 8300/8300", "tcp 8301/8301", "udp 8301/8301"].map((rule) => `${rule} ${cidr}`),
    );
    deepEqual(actual, [...peerRules, "tcp 8501/8501 10.16.250.0/24"].sort());
    for (const rule of rules) {
      equal(rule.nicType, "intranet");
      equal(rule.type, "ingress");
    }
  });

  it("allow gRPC from the same sources as HTTPS if it is enabled", async () => {
    const { resources } = await runFixture("prod", (config) => {
      editConfigBlock(config, "servers", (servers) => (servers.grpc = true));
      // A network that is listed twice gets one rule.
      config["consul:peers"] = JSON.stringify([{ name: "dr", cidrs: ["10.16.250.0/24"] }]);
    });
    const rules = filterByType(resources, ":SecurityGroupRule").map(({ inputs }) => inputs);
    const sources = (port: number) =>
      rules.filter((r) => r.portRange === `${port}/${port}`).map((r) => [r.ipProtocol, r.cidrIp].join(" "));
    deepEqual(sources(8503).sort(), sources(8501).sort());
    // The API network, and the node network because prod has applications.
    equal(sources(8503).length, 2);
  });

  it("allow only gRPC from a peer, and gRPC only from peers", async () => {
    const rules = filterByType((await runCommittedStack("prod")).resources, ":SecurityGroupRule")
      .map(({ inputs }) => [inputs.ipProtocol, inputs.portRange, inputs.cidrIp].join(" "))
      .filter((rule) => rule.includes("8503") || rule.includes("10.32."));

    deepEqual(rules, ["tcp 8503/8503 10.32.190.0/24"]);
  });

  it("use a deployment set only if there are fewer zones than servers", async () => {
    equal(filterByType((await runCommittedStack("prod")).resources, ":EcsDeploymentSet").length, 0);

    const singleZone = await runFixture("prod", (config) => {
      editConfigBlock(config, "servers", (servers) => {
        for (const node of servers.nodes as Record<string, unknown>[]) node.zone = "cn-hangzhou-h";
      });
    });
    equal(filterByType(singleZone.resources, ":EcsDeploymentSet").length, 1);
    for (const { inputs } of filterByType(singleZone.resources, ":Instance")) {
      notEqual(inputs.deploymentSetId, undefined);
    }
  });
});

/** Replaces the servers of the dev stack with three ECS servers. */
function useEcsServers(config: Record<string, string>): void {
  for (const key of ["alicloud:region", "consul:backups"]) Reflect.deleteProperty(config, key);
  editConfigBlock(config, "servers", (servers) => {
    for (const key of Object.keys(servers)) Reflect.deleteProperty(servers, key);
    Object.assign(servers, {
      platform: "ecs",
      vpcId: "vpc-dev",
      imageId: "ubuntu_24_04_x64_20G_alibase_20260615.vhd",
      nodes: [11, 12, 13].map((n) => ({
        name: `dev-${n}`,
        zone: "cn-hangzhou-h",
        vswitchId: "vsw-dev",
        address: `10.20.1.${n}`,
      })),
      allowedCidrs: { nodes: ["10.20.0.0/16"] },
    });
  });
}

describe("agents on Kubernetes", () => {
  it("run on every non-virtual node, on the host network, with least privilege", async () => {
    const { resources } = await runCommittedStack("prod");
    const daemonSet = filterByType(resources, ":DaemonSet")[0]?.inputs as unknown as Manifest;
    const pod = daemonSet.spec.template.spec;
    equal(pod.hostNetwork, true);
    equal(pod.dnsPolicy, "ClusterFirstWithHostNet");
    equal(pod.automountServiceAccountToken, false);

    const terms = pod.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms;
    ok(
      terms.every((term) =>
        term.matchExpressions.some(
          (e) => e.key === "type" && e.operator === "NotIn" && e.values.includes("virtual-kubelet"),
        ),
      ),
    );
    deepEqual(daemonSet.spec.selector.matchLabels, daemonSet.spec.template.metadata.labels);

    const [container] = pod.containers;
    ok(container);
    deepEqual(container.securityContext.capabilities, { drop: ["ALL"] });
    equal(container.securityContext.readOnlyRootFilesystem, true);
    equal(container.securityContext.runAsNonRoot, true);
    ok(container.livenessProbe);
    equal(container.lifecycle, undefined);
    deepEqual(container.ports.map((port) => `${port.hostPort}/${port.protocol}`).sort(), [
      "8301/TCP",
      "8301/UDP",
      "8500/TCP",
      "8600/TCP",
      "8600/UDP",
    ]);
    ok(container.command.every((word) => !word.includes("0.0.0.0")));
  });

  it("mount an immutable ConfigMap and a mutable Secret, both with generated names", async () => {
    const { resources } = await runFixture("prod", disableFeatures);
    for (const type of [":ConfigMap", ":Secret"]) {
      const found = filterByType(resources, type).find(({ name }) => name.startsWith("consul-agent-"));
      ok(found, type);
      equal(found.inputs.immutable === true, type === ":ConfigMap", type);
      ok(new RegExp(`^${found.name}-[0-9a-f]{8}$`).test((found.inputs.metadata as { name: string }).name), type);
    }
  });
});

interface Manifest {
  spec: {
    selector: { matchLabels: unknown };
    template: {
      metadata: { labels: unknown };
      spec: {
        hostNetwork: boolean;
        dnsPolicy: string;
        automountServiceAccountToken: boolean;
        affinity: {
          nodeAffinity: {
            requiredDuringSchedulingIgnoredDuringExecution: {
              nodeSelectorTerms: { matchExpressions: { key: string; operator: string; values: string[] }[] }[];
            };
          };
        };
        containers: {
          securityContext: { capabilities: unknown; readOnlyRootFilesystem: boolean; runAsNonRoot: boolean };
          livenessProbe?: unknown;
          lifecycle?: unknown;
          command: string[];
          ports: { hostPort: number; protocol: string }[];
        }[];
      };
    };
  };
}

describe("an agents-only stack", () => {
  it("reads the addresses, CA, gossip key and token from the servers stack, and creates no server", async () => {
    const { resources, outputs } = await runFixture("prod-agents", disableFeatures);
    equal(filterByType(resources, ":Instance").length, 0);
    equal(filterByType(resources, ":RandomPassword").length, 0);

    const config =
      (filterByType(resources, ":ConfigMap")[0]?.inputs.data as Record<string, string>)["consul.json"] ?? "";
    deepEqual((JSON.parse(config) as { retry_join: unknown }).retry_join, prodServersOutputs.retryJoin);
    equal((JSON.parse(config) as { datacenter: unknown }).datacenter, "aly-consul-sh");
    equal(outputs.gossipKey, undefined);
    ok(filterByType(resources, ":Secret")[0]?.secretInputs.includes("data"));
  });

  it("starts its agents with the servers stack's whole gossip keyring", async () => {
    const getKeyring = async (stackOutputs: Record<string, unknown>) => {
      const run = await runFixture("prod-agents", exportSecrets, new FixtureProviders(stackOutputs));
      const secrets = filterByType(run.resources, ":Secret").find(({ name }) => name === "consul-agent-secrets");
      const data = secrets?.inputs.data as Record<string, string>;
      const { value, secret } = run.outputs.gossipKeys ?? {};
      equal(secret, true);
      const text = Buffer.from(data["gossip.keyring"] ?? "", "base64").toString();
      deepEqual(JSON.parse(text), value);
      return value;
    };
    deepEqual(await getKeyring({ ...prodServersOutputs, gossipKeys: ["a", "b"] }), ["a", "b"]);
  });

  const incompatibleStacks: [problem: string, outputs: Record<string, unknown>, message: RegExp][] = [
    [
      "has no outputs",
      {},
      /stack organization\/consul\/prod-servers has no output "outputsVersion"\. Check that it is a Consul stack/,
    ],
    [
      "has a different outputs version",
      { ...prodServersOutputs, outputsVersion: 99 },
      /exports outputs version 99, but this program reads version 1/,
    ],
    [
      "lacks an output",
      { ...prodServersOutputs, gossipKey: undefined },
      /stack organization\/consul\/prod-servers has no output "gossipKey"/,
    ],
  ];
  for (const [problem, outputs, message] of incompatibleStacks) {
    it(`fails if the servers stack ${problem}`, async () => {
      await rejects(runFixture("prod-agents", undefined, new FixtureProviders(outputs)), message);
    });
  }

  it("rejects logins if the servers of the other stack are too old for them", async () => {
    const providers = new FixtureProviders({ ...prodServersOutputs, consulVersion: "1.17.3" });
    const edit = (config: Record<string, string>) => (config["consul:version"] = "1.17.3");

    await rejects(runFixture("prod-agents", edit, providers), /consul:logins requires Consul 1\.18\.0 .* run 1\.17\.3/);
  });

  it("does not disturb the next run in this process when it fails", async () => {
    const outputs = { ...prodServersOutputs, gossipKey: undefined };
    await rejects(runFixture("prod-agents", undefined, new FixtureProviders(outputs)));

    equal(formatGoldenFile(await runFixture("prod-agents")), readGoldenFile("prod-agents"));
  });
});
