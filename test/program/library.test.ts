import { Provider } from "@pulumi/alicloud/provider";
import * as pulumi from "@pulumi/pulumi";
import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { createFakePodTransport, FakeCloud } from "../../cli/mocks/fake-cloud";
import { FixtureProviders, prodOutputs } from "../../cli/mocks/fixtures";
import { RegisteredResource } from "../../cli/mocks/resource-recorder";
import { ProgramRun, runProgram } from "../../cli/mocks/run-program";
import type { CloudConfig } from "../../lib/alicloud/config";
import { stableJson } from "../../lib/consul/node";
import { pinnedVersion } from "../../lib/consul/releases";
import { ConsulCluster } from "../../stacks/component";
import { resolveCloudConfig } from "../../stacks/component/cloud-client";
import { clusterArgs } from "../support/cluster-args";
import { committedRun } from "../support/committed-run";

const cloud = () => new FakeCloud({ names: ["consul-1", "consul-2", "consul-3"], version: pinnedVersion });

/** Runs a program that makes clusters. */
function run(program: (ways: object) => unknown, own = cloud()): Promise<ProgramRun> {
  const providers = new FixtureProviders(prodOutputs);
  const ways = { cloud: own, pods: (count: number) => createFakePodTransport(count, pinnedVersion) };
  const all = { resource: providers.resource.bind(providers), call: providers.call.bind(providers), cloud: own };
  return runProgram("prod", { "alicloud:region": "cn-hangzhou" }, all, () => program(ways) ?? {});
}

/** A resource without what it belongs to. */
const alone = ({ type, name, inputs }: RegisteredResource) => stableJson([type, name, inputs]);

describe("a cluster as a component", function () {
  this.timeout(60_000);

  it("has the resources and outputs of the stack with the same settings", async () => {
    const own = await committedRun("prod");
    const { resources, outputs } = await run((ways) => {
      const cluster = new ConsulCluster("consul", clusterArgs("prod"), {}, ways);
      return Object.fromEntries(Object.keys(own.outputs).map((name) => [name, cluster[name as "retryJoin"]]));
    });
    const below = resources.filter(({ type }) => type !== "consul:index:ConsulCluster");
    deepEqual(below.map(alone).sort(), own.resources.map(alone).sort());
    for (const name of ["retryJoin", "serverNames", "managementToken"]) {
      deepEqual(outputs[name]?.secret, own.outputs[name]?.secret, name);
    }
    ok(below.every(({ options }) => options.parent.includes("consul:index:ConsulCluster")));
  });

  it("stands beside another one, each with names of its own", async () => {
    const { resources } = await run((ways) => {
      for (const name of ["north", "south"]) {
        const { apps, logins, monitoring, cluster, agents, dns, ...args } = clusterArgs("prod");
        ok(apps ?? logins ?? monitoring ?? cluster ?? agents ?? dns);
        new ConsulCluster(name, { ...args, datacenter: name }, {}, ways);
      }
    });
    const names = resources.map(({ name }) => name);
    ok(names.includes("north-consul-1") && names.includes("south-consul-1"));
    ok(
      names.every((name) => /^(north|south)/.test(name)),
      names.join(),
    );
    const hooks = resources.flatMap(({ options }) => options.hooks.BeforeUpdate ?? []);
    equal(new Set(hooks).size, 8);
  });

  it("takes ids that other resources of the program give", async () => {
    const { resources } = await run((ways) => {
      const args = clusterArgs("prod");
      const vpcId = pulumi.output(Promise.resolve("vpc-made"));
      new ConsulCluster("consul", { ...args, servers: { ...args.servers, vpcId } }, {}, ways);
    });
    const group = resources.find(({ type }) => type.endsWith(":SecurityGroup"));
    equal(group?.inputs.vpcId, "vpc-made");
  });

  it("checks such an id once it is known, with key, value and remedy", async () => {
    const args = clusterArgs("prod");
    const wrong = { ...args.servers, vpcId: pulumi.output(Promise.resolve("vsw-made")) } as never;
    await rejects(
      run((ways) => void new ConsulCluster("consul", { ...args, servers: wrong }, {}, ways)),
      /no server was created:\n.*servers\.vpcId: "vsw-made" - the VPC of the vSwitches, vpc-\.\.\./,
    );
  });

  it("takes outputs as the values of secret keys", async () => {
    const secretKeys = { "config/orders/password": pulumi.output(Promise.resolve("hush")) };
    const args = { ...clusterArgs("prod"), contents: "examples/contents", secretKeys };
    const { resources } = await run((ways) => void new ConsulCluster("consul", args, {}, ways));
    const made = resources.find(({ type }) => type === "consul:index:ContentsSync");
    equal((made?.inputs.secretKeys as Record<string, string>)["config/orders/password"], "hush");
    deepEqual(made?.secretInputs, ["contentsSecrets", "items", "secretKeys"]);
  });

  it("refuses an output where the program has to know the value", async () => {
    const args = clusterArgs("prod");
    await rejects(
      run((ways) => void new ConsulCluster("consul", { ...args, datacenter: pulumi.output("dc1") as never }, {}, ways)),
      /datacenter: "an output" - a plain value: only vpcId, vswitchId, /,
    );
  });

  it("has its machines from its own provider, and asks the cloud with the same configuration", async () => {
    const configs: Promise<CloudConfig>[] = [];
    const { resources } = await run((ways) => {
      const [accessKey, secretKey] = ["mine", pulumi.secret("secret")];
      const provider = new Provider("mine", {
        region: "cn-shanghai",
        accessKey,
        secretKey,
        endpoints: [{ ecs: "e:1" }],
      });
      const cluster = new ConsulCluster("consul", clusterArgs("prod"), { providers: [provider] }, ways);
      configs.push(resolveCloudConfig(cluster));
    });
    const [config] = await Promise.all(configs);
    deepEqual(
      [config?.region, config?.accessKey, config?.secretKey, config?.endpoint],
      ["cn-shanghai", "mine", "secret", "e:1"],
    );
    const machine = resources.find(({ type }) => type.endsWith("ecs/instance:Instance"));
    match(machine?.options.provider ?? "", /::mine$/);
  });
});
