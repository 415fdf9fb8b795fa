import { Provider } from "@pulumi/alicloud/provider";
import * as pulumi from "@pulumi/pulumi";
import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { createFakePodTransport, FakeCloud } from "../../cli/offline/fake-cloud";
import { FixtureProviders, prodOutputs } from "../../cli/offline/fixtures";
import { RegisteredResource } from "../../cli/offline/resource-recorder";
import { ProgramRun, runProgram } from "../../cli/offline/run-program";
import type { CloudConfig } from "../../lib/alicloud/config";
import { recommendedVersion } from "../../lib/consul/versions/releases";
import { stableJson } from "../../lib/util/stable-json";
import { ConsulCluster } from "../../stacks/component";
import { resolveCloudConfig } from "../../stacks/component/cloud-client";
import { readClusterArgs } from "../support/program/cluster-args";
import { runCommittedStack } from "../support/program/committed-run";
import { createCertificate, readCertificate, readKey } from "../support/fixtures/legacy-pki";
import { createTempDir } from "../support/runner/temp-dir";

const createCloud = () => new FakeCloud({ names: ["consul-1", "consul-2", "consul-3"], version: recommendedVersion });

/** Runs a program that creates `ConsulCluster` components, and passes it fake transports for them. */
function runWithFakes(program: (transports: object) => unknown, cloud = createCloud()): Promise<ProgramRun> {
  const fixtures = new FixtureProviders(prodOutputs);
  const providers = { resource: fixtures.resource.bind(fixtures), call: fixtures.call.bind(fixtures), cloud };
  const transports = { cloud, pods: (count: number) => createFakePodTransport(count, recommendedVersion) };

  return runProgram("prod", { "alicloud:region": "cn-hangzhou" }, providers, () => program(transports) ?? {});
}

/** Serializes a resource without its URN and options, which depend on its parent. */
const serializeResource = ({ type, name, inputs }: RegisteredResource) => stableJson([type, name, inputs]);

describe("the ConsulCluster component", function () {
  this.timeout(60_000);

  it("has the same resources and outputs as a stack with the same settings", async () => {
    const stack = await runCommittedStack("prod");
    const { resources, outputs } = await runWithFakes((transports) => {
      const cluster = new ConsulCluster("consul", readClusterArgs("prod"), {}, transports);
      const names = [...Object.keys(stack.outputs), "managementToken"];
      return Object.fromEntries(names.map((name) => [name, cluster[name as "retryJoin"]]));
    });

    const children = resources.filter(({ type }) => type !== "consul:index:ConsulCluster");
    // The component stores its outputs itself.
    const ofStack = stack.resources.filter(({ type }) => type !== "consul:index:StoredOutputs");
    deepEqual(children.map(serializeResource).sort(), ofStack.map(serializeResource).sort());
    for (const name of ["retryJoin", "serverNames"]) deepEqual(outputs[name], stack.outputs[name], name);
    equal(outputs.managementToken?.secret, true);
    ok(children.every(({ options }) => options.parent.includes("consul:index:ConsulCluster")));
  });

  it("can be instantiated twice without name collisions", async () => {
    const { resources } = await runWithFakes((transports) => {
      for (const name of ["north", "south"]) {
        const { apps, logins, monitoring, cluster, agents, dns, ...args } = readClusterArgs("prod");
        ok(apps ?? logins ?? monitoring ?? cluster ?? agents ?? dns);
        new ConsulCluster(name, { ...args, datacenter: name }, {}, transports);
      }
    });

    const names = resources.map(({ name }) => name);
    ok(names.includes("north-consul-1") && names.includes("south-consul-1"));
    ok(
      names.every((name) => /^(north|south)/.test(name)),
      names.join(),
    );

    const hooks = resources.flatMap(({ options }) => options.hooks.BeforeUpdate ?? []);
    equal(new Set(hooks).size, 10);
  });

  it("accepts IDs that are outputs of other resources", async () => {
    const { resources } = await runWithFakes((transports) => {
      const args = readClusterArgs("prod");
      const vpcId = pulumi.output(Promise.resolve("vpc-made"));
      new ConsulCluster("consul", { ...args, servers: { ...args.servers, vpcId } }, {}, transports);
    });

    const group = resources.find(({ type }) => type.endsWith(":SecurityGroup"));
    equal(group?.inputs.vpcId, "vpc-made");
  });

  it("validates such an ID once it resolves, and reports the key, value and expected format", async () => {
    const args = readClusterArgs("prod");
    const servers = { ...args.servers, vpcId: pulumi.output(Promise.resolve("vsw-made")) } as never;

    await rejects(
      runWithFakes((transports) => void new ConsulCluster("consul", { ...args, servers }, {}, transports)),
      /no server was created:\n.*servers\.vpcId: "vsw-made" - must be a VPC ID \(vpc-\.\.\.\)/,
    );
  });

  it("accepts the address of a new cluster's API server for logins, and validates it once it resolves", async () => {
    const runWithApiServer = (url: string) =>
      runWithFakes((transports) => {
        const logins = { apiServer: pulumi.output(Promise.resolve(url)), namespaces: [{ namespace: "web" }] };
        new ConsulCluster("consul", { ...readClusterArgs("prod"), logins }, {}, transports);
      });

    const { resources } = await runWithApiServer("https://10.9.8.7:6443");
    const grants = resources.find(({ name }) => name === "consul-access-grants")?.inputs.grants;

    match(JSON.stringify(grants), /"Host":"https:\/\/10\.9\.8\.7:6443"/);
    await rejects(runWithApiServer("10.9.8.7"), /logins\.apiServer: "10\.9\.8\.7" - must be the URL/);
  });

  it("accepts outputs as the values of secretKeys", async () => {
    const secretKeys = { "config/orders/password": pulumi.output(Promise.resolve("hush")) };
    const args = { ...readClusterArgs("prod"), contents: "examples/contents", secretKeys };
    const { resources } = await runWithFakes((transports) => void new ConsulCluster("consul", args, {}, transports));

    const sync = resources.find(({ type }) => type === "consul:index:ContentsSync");
    equal((sync?.inputs.secretKeys as Record<string, string>)["config/orders/password"], "hush");
    deepEqual(sync?.secretInputs, ["contentsSecrets", "items", "secretKeys"]);
  });

  it("accepts a secret output as the legacy CA's key, and validates it once it resolves", async () => {
    const directory = createTempDir();
    const [ca, otherCa] = [createCertificate(directory, "ca"), createCertificate(directory, "other")];
    const [caBundle, key, otherKey] = [readCertificate(ca), readKey(ca), readKey(otherCa)];

    const { environment, version, servers } = readClusterArgs("prod");
    const deploy = (caKey: string) =>
      runWithFakes((transports) => {
        const migration = { legacyTls: { caBundle, caKey: pulumi.secret(caKey) } };
        new ConsulCluster("consul", { environment, version, servers, migration }, {}, transports);
      });

    const certificate = (await deploy(key)).resources.find(({ type }) => type.endsWith(":LocallySignedCert"));
    deepEqual([certificate?.inputs.caCertPem, certificate?.inputs.caPrivateKeyPem], [caBundle, key]);
    ok(certificate?.secretInputs.includes("caPrivateKeyPem") && !certificate.secretInputs.includes("caCertPem"));

    await rejects(deploy(otherKey), /legacyTls\.caKey: .*\[secret\].* must be the key of a CA/);
  });

  it("rejects an output for a setting that must be known up front", async () => {
    const args = readClusterArgs("prod");

    await rejects(
      runWithFakes(
        (transports) =>
          void new ConsulCluster("consul", { ...args, datacenter: pulumi.output("dc1") as never }, {}, transports),
      ),
      /datacenter: "an output" - must be a plain value: only vpcId, vswitchId, /,
    );
  });

  it("uses an explicit provider both for its instances and for direct API calls", async () => {
    const configs: Promise<CloudConfig>[] = [];
    const { resources } = await runWithFakes((transports) => {
      const [accessKey, secretKey] = ["mine", pulumi.secret("secret")];
      const provider = new Provider("mine", {
        region: "cn-shanghai",
        accessKey,
        secretKey,
        endpoints: [{ ecs: "e:1" }],
      });
      const cluster = new ConsulCluster("consul", readClusterArgs("prod"), { providers: [provider] }, transports);
      configs.push(resolveCloudConfig(cluster));
    });

    const [config] = await Promise.all(configs);
    deepEqual(
      [config?.region, config?.accessKey, config?.secretKey, config?.endpoint],
      ["cn-shanghai", "mine", "secret", "e:1"],
    );

    const instance = resources.find(({ type }) => type.endsWith("ecs/instance:Instance"));
    match(instance?.options.provider ?? "", /::mine$/);
  });
});
