import { Provider } from "@pulumi/alicloud/provider";
import { deepEqual, equal, ok, rejects, throws } from "assert/strict";
import { validateCloudInputs } from "../../cli/offline/cloud-validation";
import { FakeCloud } from "../../cli/offline/fake-cloud";
import { FixtureProviders, runFixture } from "../../cli/offline/fixtures";
import { ProgramRun, runProgram } from "../../cli/offline/run-program";
import { recommendedVersion } from "../../lib/consul/versions/releases";
import { ConsulCluster } from "../../stacks/component";
import { readClusterArgs } from "../support/program/cluster-args";
import { RamDocument } from "../support/fakes/storage";
import { getResource } from "../support/program/resources";

const replica = { region: "cn-shanghai", bucket: "second" };
const regionalName = "consul-backups-replica-cn-shanghai";

function runWithBackups(stack: string, backups: object, extraConfig: Record<string, string> = {}): Promise<ProgramRun> {
  return runFixture(stack, (config) => {
    const committed = JSON.parse(config["consul:backups"] ?? "{}") as object;
    Object.assign(config, extraConfig, { "consul:backups": JSON.stringify({ ...committed, ...backups }) });
  });
}

function getProvider({ resources }: ProgramRun): ProgramRun["resources"][number] {
  const provider = resources.find(({ type, name }) => type === "pulumi:providers:alicloud" && name === regionalName);
  ok(provider);
  return provider;
}

function getReplicaBucket({ resources }: ProgramRun): ProgramRun["resources"][number] {
  const bucket = resources.find(({ type, inputs }) => type.endsWith(":Bucket") && inputs.bucket === replica.bucket);
  ok(bucket);
  return bucket;
}

function getStatements(run: ProgramRun, name: string, input = "policyDocument"): RamDocument["Statement"] {
  return (JSON.parse(String(getResource(run, name).inputs[input])) as RamDocument).Statement;
}

/** The names that must be unique in the account or in OSS, each with its resource type. */
function listGlobalNames({ resources }: ProgramRun): string[] {
  return resources
    .filter(({ type }) => /^alicloud:(ram\/(role|policy)|oss\/bucket):/.test(type))
    .map(({ type, inputs }) => `${type} ${String(inputs.roleName ?? inputs.policyName ?? inputs.bucket)}`);
}

describe("consul:backups.replica", () => {
  let run: ProgramRun;

  before(async () => {
    run = await runWithBackups("prod", { bucket: "first", replica: { ...replica, readerRoles: ["consul-standby"] } });
  });

  it("creates a bucket like the first one in the second region, and keeps it if the stack is destroyed", () => {
    const bucket = getReplicaBucket(run);
    deepEqual(bucket.inputs, { ...getResource(run, "consul-backups").inputs, bucket: "second" });
    deepEqual([bucket.options.protect, bucket.options.retainOnDelete], [true, true]);

    const block = getResource(run, `${regionalName}-private`);
    deepEqual([block.inputs, block.options.retainOnDelete], [{ bucket: "second", blockPublicAccess: true }, true]);

    const provider = getProvider(run);
    equal(provider.inputs.region, "cn-shanghai");
    deepEqual([bucket.options.provider, block.options.provider], [provider.urn, provider.urn]);
  });

  it("replicates writes but not deletions, once the role has its permissions", () => {
    const { inputs, options } = getResource(run, "consul-backups-replication");
    deepEqual(inputs, {
      bucket: "first",
      prefixSet: { prefixes: ["prod/"] },
      action: "PUT",
      historicalObjectReplication: "enabled",
      destination: { bucket: "second", location: "oss-cn-shanghai" },
      syncRole: "consul-aly-consul-replication",
    });
    deepEqual([options.provider, options.deleteBeforeReplace], ["", true]);
    ok(options.dependsOn.includes(getResource(run, "consul-backups-replication-attachment").urn));
    equal(options.dependsOn.filter((urn) => urn.includes("BucketPublicAccessBlock")).length, 2);

    deepEqual(getStatements(run, "consul-backups-replication-role", "assumeRolePolicyDocument"), [
      { Action: "sts:AssumeRole", Effect: "Allow", Principal: { Service: ["oss.aliyuncs.com"] } },
    ]);
    deepEqual(
      getStatements(run, "consul-backups-replication-policy").map(({ Action, Resource }) => [Action, Resource]),
      [
        [
          ["oss:ReplicateList", "oss:ReplicateGet"],
          ["acs:oss:*:*:first", "acs:oss:*:*:first/*"],
        ],
        [
          ["oss:ReplicateList", "oss:ReplicateGet", "oss:ReplicatePut"],
          ["acs:oss:*:*:second", "acs:oss:*:*:second/*"],
        ],
      ],
    );
  });

  it("lets the reader roles only list and read the replica", () => {
    deepEqual(
      getStatements(run, "consul-backups-replica-read").map(({ Action, Resource }) => [Action, Resource]),
      [
        [["oss:ListObjects", "oss:ListObjectVersions"], ["acs:oss:*:*:second"]],
        [["oss:GetObject", "oss:GetObjectVersion"], ["acs:oss:*:*:second/prod/*"]],
      ],
    );
    deepEqual(getResource(run, "consul-backups-replica-read-consul-standby").inputs, {
      policyName: "consul-aly-consul-replica-read",
      policyType: "Custom",
      roleName: "consul-standby",
    });
  });

  it("changes no other resource, and none depends on the replica", async () => {
    const without = await runWithBackups("prod", { bucket: "first", replica: undefined });
    // The protection from a destroy depends on every resource.
    const isCompared = ({ name }: { name: string }) => !/^consul-(backups-replica|deletion-protection)/.test(name);

    deepEqual(run.resources.filter(isCompared), without.resources.filter(isCompared));
  });

  it("uses transfer acceleration only between mainland China and other regions", async () => {
    const cases = [
      ["prod", "cn-hongkong", true],
      ["dev", "cn-beijing", true],
      ["dev", "eu-central-1", false],
    ] as const;

    for (const [stack, region, isAccelerated] of cases) {
      const other = await runWithBackups(stack, { replica: { ...replica, region } });
      const { destination } = getResource(other, "consul-backups-replication").inputs;
      deepEqual(
        [(destination as { transferType?: string }).transferType, getReplicaBucket(other).inputs.transferAcceleration],
        isAccelerated ? ["oss_acc", { enabled: true }] : [undefined, undefined],
        region,
      );
    }
  });

  it("passes the stack's credentials to the second provider as secrets, but not its regional OSS endpoint", async () => {
    const assumeRole = JSON.stringify({ roleArn: "acs:ram::1:role/deploy" });
    const { inputs, secretInputs } = getProvider(
      await runWithBackups(
        "prod",
        { replica },
        {
          "alicloud:accessKey": "key",
          "alicloud:secretKey": "secret",
          "alicloud:assumeRole": assumeRole,
          "alicloud:endpoints": JSON.stringify([{ sts: "sts.internal", oss: "oss-cn-hangzhou-internal.aliyuncs.com" }]),
        },
      ),
    );

    deepEqual(inputs, {
      region: "cn-shanghai",
      accessKey: "key",
      secretKey: "secret",
      assumeRole,
      endpoints: JSON.stringify([{ sts: "sts.internal", oss: "oss-cn-shanghai.aliyuncs.com" }]),
    });
    deepEqual(secretInputs, ["accessKey", "secretKey"]);
  });

  it("takes the credentials of a ConsulCluster's own provider, and the region from the zones", async () => {
    const args = { ...readClusterArgs("prod-servers"), backups: { bucket: "first", replica } };
    const nodes = args.servers.nodes.map((node, i) => ({ ...node, zone: `eu-central-1${"abc".charAt(i)}` }));
    const cloud = new FakeCloud({ names: nodes.map(({ name }) => name), version: recommendedVersion });
    const providers = Object.assign(new FixtureProviders(), { cloud });

    const component = await runProgram("own", { "alicloud:profile": "of-the-stack" }, providers, () => {
      const provider = new Provider("own", {
        region: "eu-central-1",
        profile: "own",
        secretKey: "secret",
        maxRetryTimeout: 5,
      });
      const servers = { ...args.servers, nodes } as never;
      new ConsulCluster("consul", { ...args, servers }, { providers: [provider] }, { cloud });
      return {};
    });

    const { inputs, secretInputs } = getProvider(component);
    deepEqual([inputs.region, inputs.profile, inputs.maxRetryTimeout], ["cn-shanghai", "own", "5"]);
    deepEqual(secretInputs, ["secretKey"]);
    deepEqual(getReplicaBucket(component).inputs.transferAcceleration, { enabled: true });
  });

  it("rejects a replica that would not be a second copy", async () => {
    const cases: [backups: object, error: RegExp][] = [
      [{ bucket: undefined }, /backups\.replica: .* requires backups\.bucket/],
      [{ bucket: "second", replica }, /backups\.replica\.bucket: .* must differ from backups\.bucket/],
      [{ replica: { ...replica, region: "cn-hangzhou" } }, /backups\.replica\.region: .* must differ from the region/],
      [{ replica: { ...replica, region: "oss-cn-shanghai" } }, /backups\.replica\.region: .* must be a region ID/],
      [{ replica: { ...replica, region: "cn-shanghai-b" } }, /backups\.replica\.region: .* must be a region ID/],
      [{ replica: { ...replica, readerRoles: ["acs:ram::1:role/a"] } }, /readerRoles\[0\]: .* not its ARN/],
      [{ replica: { ...replica, readerRoles: ["a", "a"] } }, /readerRoles\[1\]/],
      [{ ramPrefix: "a".repeat(52) }, /backups\.ramPrefix: .* up to 51 /],
    ];
    for (const [backups, error] of cases) await rejects(runWithBackups("prod", backups), error);
  });

  it("is validated by the fake cloud", () => {
    const rule = { bucket: "first", action: "WRITE", destination: { bucket: "first", location: "cn-shanghai" } };
    throws(() => validateCloudInputs("rule", rule), /invalid action, destination\.bucket, destination\.location$/);
  });
});

describe("consul:backups.ramPrefix", () => {
  for (const stack of ["prod", "dev"]) {
    it(`lets a standby of ${stack} with the same datacenter share no account-wide name`, async () => {
      const primary = listGlobalNames(await runWithBackups(stack, { bucket: "first", replica }));
      const standby = listGlobalNames(
        await runWithBackups(stack, {
          bucket: "third",
          replica: { ...replica, bucket: "fourth" },
          ramPrefix: "a".repeat(51),
        }),
      );

      equal(standby.length, 7);
      deepEqual(
        standby.filter((name) => primary.includes(name)),
        [],
      );
    });
  }
});
