import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { execFileSync } from "child_process";
import { copyFileSync, readFileSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { FixtureProviders } from "../../cli/offline/fixtures";
import { ProgramRun, runProgram } from "../../cli/offline/run-program";
import { programDir } from "../../cli/project/paths";
import { stackConfig } from "../../cli/project/stack-file";
import { parseSettings } from "../../settings";
import { listResources } from "../support/program/resources";
import { createTempDir } from "../support/runner/temp-dir";

const example = join(programDir, "examples/network");
const zones = ["cn-hangzhou-h", "cn-hangzhou-i", "cn-hangzhou-j"];

/** Adds the IDs and outputs that Alibaba Cloud computes. */
class NetworkProviders extends FixtureProviders {
  override resource(args: Parameters<FixtureProviders["resource"]>[0]) {
    const { id, state } = super.resource(args);
    const computedOutputs: Record<string, Record<string, string>> = {
      "alicloud:vpc/natGateway:NatGateway": { snatTableIds: "stb-1" },
      "alicloud:ecs/eipAddress:EipAddress": { ipAddress: "203.0.113.7" },
      "alicloud:cs/managedKubernetes:ManagedKubernetes": { securityGroupId: "sg-bp1example00000000sn" },
    };
    const ids: Record<string, string> = {
      Network: "vpc-bp1made00000000000",
      Switch: `vsw-bp1made000000000${args.name.at(-1)}`,
    };
    return { id: ids[args.type.split(":").at(-1) ?? ""] ?? id, state: { ...state, ...computedOutputs[args.type] } };
  }
}

async function runNetworkExample(overrides: Record<string, unknown> = {}): Promise<ProgramRun> {
  const { config } = parse(readFileSync(join(example, "Pulumi.yaml"), "utf8")) as {
    config: Record<string, { default?: unknown }>;
  };
  const values: Record<string, unknown> = { zones, ...overrides };
  for (const [key, entry] of Object.entries(config)) values[key] ??= entry.default;

  const encode = (value: unknown) => (typeof value === "string" ? value : JSON.stringify(value));
  // Under the mocks, every project is named "consul".
  const entries = Object.entries(values).map(([key, value]) => [`consul:${key}`, encode(value)]);

  return runProgram("network", Object.fromEntries(entries) as Record<string, string>, new NetworkProviders(), () => {
    const index = join(example, "index.ts");
    Reflect.deleteProperty(require.cache, index);
    return require(index) as unknown;
  });
}

/** Returns the first and last address of a CIDR block, as numbers. */
function toRange(cidr: string): [number, number] {
  const [address = "", bits = "32"] = cidr.split("/");
  const first = address.split(".").reduce((sum, part) => sum * 256 + Number(part), 0);
  return [first, first + 2 ** (32 - Number(bits)) - 1];
}

function containsCidr(outer: string, inner: string): boolean {
  const [outerFirst, outerLast] = toRange(outer);
  const [innerFirst, innerLast] = toRange(inner);
  return innerFirst >= outerFirst && innerLast <= outerLast;
}

function readApps(stackFile: string): unknown {
  return (parse(stackFile) as { config: Record<string, unknown> }).config["consul:apps"];
}

function parseJsonOrString(value: string): unknown {
  try {
    return JSON.parse(value) as unknown;
  } catch {
    return value;
  }
}

/** Reads and validates the settings in a stack file. */
function readSettings(stack: string, directory: string) {
  const entries = Object.entries(stackConfig(stack, directory))
    .filter(([key]) => key.startsWith("consul:"))
    .map(([key, value]) => [key.slice("consul:".length), parseJsonOrString(value)] as const);

  return parseSettings(Object.fromEntries(entries), () => false, "cn-hangzhou");
}

describe("the network and ACK cluster example", () => {
  it("gives the nodes a container-optimized image that ACK's API lists", async () => {
    const [pool] = listResources(await runNetworkExample(), "NodePool");
    const model = readFileSync(
      require.resolve("@alicloud/cs20151215/dist/models/CreateClusterNodePoolRequest.d.ts"),
      "utf8",
    );

    // These images use cgroup v2 (docs/contributing/assumptions/cloud.md#ack).
    match(String(pool?.inputs.imageType), /^AliyunLinux\dContainerOptimized$/);
    ok(model.includes(`\`${String(pool?.inputs.imageType)}\``));
  });

  it("creates CIDR blocks that do not overlap", async () => {
    const run = await runNetworkExample();

    const switchCidrs = listResources(run, "Switch").map(({ inputs }) => String(inputs.cidrBlock));
    const vpcCidr = String(listResources(run, "Network")[0]?.inputs.cidrBlock);
    equal(switchCidrs.length, 6);
    for (const cidr of switchCidrs) ok(containsCidr(vpcCidr, cidr), cidr);

    const [cluster] = listResources(run, "ManagedKubernetes");
    const ranges = [...switchCidrs, String(cluster?.inputs.podCidr), String(cluster?.inputs.serviceCidr)].map(toRange);
    ranges.sort(([a], [b]) => a - b);
    for (const [index, [first]] of ranges.entries()) ok(index === 0 || first > (ranges[index - 1]?.[1] ?? 0));
  });

  it("takes other ranges for a second VPC, and keeps the DNS address in the Service range", async () => {
    const run = await runNetworkExample({ network: "10.32", podCidr: "172.22.0.0/16", serviceCidr: "172.23.4.0/24" });

    const { podCidr, serviceCidr } = listResources(run, "ManagedKubernetes")[0]?.inputs ?? {};
    deepEqual([podCidr, serviceCidr], ["172.22.0.0/16", "172.23.4.0/24"]);
    deepEqual((run.outputs.settings?.value as Record<string, object>)["consul:dns"], { clusterIp: "172.23.4.53" });
  });

  it("rejects ranges that are malformed or overlap", async () => {
    for (const podCidr of ["172.22.0.0", "172.22.0.1/16", "172.256.0.0/16", "172.22.0.0/25"]) {
      await rejects(runNetworkExample({ podCidr }), /consul-network:podCidr: must be a CIDR block from \/8 to \/24/);
    }
    await rejects(runNetworkExample({ podCidr: "10.0.0.0/8" }), /network \(10\.17\.0\.0\/16\) overlaps podCidr/);
    await rejects(runNetworkExample({ serviceCidr: "172.20.16.0/20" }), /podCidr \S+ overlaps serviceCidr/);
  });

  it("sets up SNAT before any node downloads anything, unless NAT is disabled", async () => {
    const run = await runNetworkExample();
    equal(listResources(run, "SnatEntry").length, 1);
    for (const kind of ["ManagedKubernetes", "NodePool"]) {
      ok(
        listResources(run, kind)[0]?.options.dependsOn.some((urn) => urn.includes("SnatEntry")),
        kind,
      );
    }

    const withoutNat = await runNetworkExample({ nat: false });
    deepEqual(
      ["NatGateway", "EipAddress", "EipAssociation", "SnatEntry"].flatMap((kind) => listResources(withoutNat, kind)),
      [],
    );
  });

  it("exports settings that into.js merges into a valid stack file", async () => {
    const { outputs } = await runNetworkExample();
    const exported = outputs.settings?.value as Record<string, object>;
    const directory = createTempDir();

    for (const file of ["Pulumi.yaml", "Pulumi.staging.yaml"]) {
      copyFileSync(join(programDir, file), join(directory, file));
    }
    const file = join(directory, "Pulumi.staging.yaml");
    const before = readFileSync(file, "utf8");

    execFileSync(process.execPath, [join(example, "into.js"), file], { input: JSON.stringify(exported) });

    const after = readFileSync(file, "utf8");
    match(after, /^# Staging counterpart of prod/m);
    ok(!/vsw-bp1example|vpc-bp1example/.test(after));
    deepEqual(readApps(after), readApps(before));

    const { servers, dns } = readSettings("staging", directory);
    ok(servers?.platform === "ecs");
    deepEqual(
      servers.nodes.map(({ address }) => address),
      ["10.17.255.10", "10.17.255.42", "10.17.255.74"],
    );
    equal(servers.instanceType, "ecs.c7.large", "other settings are preserved");
    equal(servers.nodeSecurityGroupId, "sg-bp1example00000000sn");
    equal(dns.clusterIp, "172.21.10.53");
  });

  it("splits the settings between a servers stack and an agents stack", async () => {
    const { outputs } = await runNetworkExample();
    const exported = outputs.settings?.value as Record<string, object>;
    const directory = createTempDir();
    const stacks = ["staging-servers", "staging-agents"];

    const files = stacks.map((stack) => join(directory, `Pulumi.${stack}.yaml`));
    for (const file of ["Pulumi.yaml", ...stacks.map((stack) => `Pulumi.${stack}.yaml`)]) {
      copyFileSync(join(programDir, file), join(directory, file));
    }

    const command = [join(example, "into.js"), ...files];
    const output = execFileSync(process.execPath, command, {
      input: JSON.stringify({ ...exported, "consul:new": {} }),
    });

    match(output.toString(), /^no file has consul:new: left out$/m);

    const [servers, agents] = stacks.map((stack) => readSettings(stack, directory));
    ok(servers?.servers?.platform === "ecs");
    equal(servers.servers.nodeSecurityGroupId, "sg-bp1example00000000sn");
    deepEqual([servers.cluster, agents?.servers], [undefined, undefined]);
    deepEqual(
      agents?.cluster?.ackClusterId,
      exported["consul:cluster"] && Object.values(exported["consul:cluster"])[0],
    );

    // Prometheus runs on the Kubernetes nodes and must reach the servers' API.
    const { api, nodes } = servers.servers.allowedCidrs;
    for (const cidr of nodes) ok(containsCidr(api[0] ?? "", cidr), cidr);
  });

  it("rejects invalid zones and networks, with a hint", async () => {
    await rejects(
      runNetworkExample({ zones: ["cn-hangzhou-h", "cn-hangzhou-h", "cn-hangzhou-i"] }),
      /three different zones .*config set/,
    );
    await rejects(
      runNetworkExample({ network: "10.300" }),
      /consul-network:network: 10\.0 to 10\.255 or 192\.168 .*given: 10\.300/,
    );
  });

  it("pins the same package versions as this project", () => {
    const text = readFileSync(join(example, "package.json"), "utf8");
    const { dependencies } = JSON.parse(text) as { dependencies: Record<string, string> };
    for (const [name, version] of Object.entries(dependencies)) {
      equal(version, (require(`${name}/package.json`) as { version: string }).version);
    }
  });
});
