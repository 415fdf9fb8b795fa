import { deepEqual, doesNotMatch, equal, match } from "assert/strict";
import { useCleanups } from "../support/runner/cleanup";
import { readClusterArgs } from "../support/program/cluster-args";
import { Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";

interface Resource {
  readonly urn: string;
  readonly inputs?: Readonly<Record<string, unknown>>;
}

describe("the snapshot replica under a component with its own provider, with a fake cloud", function () {
  this.timeout("15m");
  let project: Project;
  const defer = useCleanups();

  before(async function () {
    await requirePulumi(this);
    project = new Project("prod-servers");
    defer(() => project.remove());
    await project.expectSuccess(formatStackInit("prod-servers"));
  });

  /** Deploys only the buckets, because the servers do not depend on the replica. */
  function writeProgram(replica: object | undefined): void {
    const args = { ...readClusterArgs("prod-servers", project.workDir), backups: { bucket: "first", replica } };
    project.writeProgram(`
import { Provider } from "@pulumi/alicloud/provider";
import * as pulumi from "@pulumi/pulumi";
import { createBackupBucket } from "./components/snapshots/bucket";
import { parseSettings } from "./settings";
const provider = new Provider("own", {
  region: "cn-shanghai",
  secretKey: "own key",
  profile: pulumi.secret("own profile"),
  assumeRole: { roleArn: "acs:ram::1:role/deploy" },
});
const parent = new pulumi.ComponentResource("test:index:Cluster", "consul", {}, { providers: [provider] });
createBackupBucket(parseSettings(${JSON.stringify(args)}), { name: "consul", opts: { parent } });
`);
  }

  it("inherits the credentials, keeps them secret, and previews no changes afterwards", async () => {
    writeProgram({ region: "cn-beijing", bucket: "second" });
    await project.expectSuccess(project.up);
    await project.expectSuccess("pulumi preview -s prod-servers --non-interactive --expect-no-changes");

    const state = await project.expectSuccess("pulumi stack export -s prod-servers 2>/dev/null");
    const { resources } = (JSON.parse(state) as { deployment: { resources: Resource[] } }).deployment;
    const { inputs = {} } = resources.find(({ urn }) => /providers:alicloud::.*cn-beijing$/.test(urn)) ?? {};

    deepEqual([inputs.region, inputs.assumeRole], ["cn-beijing", '{"roleArn":"acs:ram::1:role/deploy"}']);
    for (const key of ["secretKey", "profile"]) match(JSON.stringify(inputs[key]), /"ciphertext"/);
    equal(inputs.accessKey, undefined);
  });

  it("moves to another region only once unprotected, deletes the old rule first, and keeps the old bucket", async () => {
    writeProgram({ region: "cn-shenzhen", bucket: "third" });
    const preview = await project.expectFailure("pulumi preview -s prod-servers --non-interactive");
    const urn = /pulumi state unprotect '(\S+)'/.exec(preview)?.[1] ?? "";
    match(urn, /Bucket::consul-backups-replica-cn-beijing$/);

    await project.expectSuccess(`pulumi state unprotect '${urn}' -s prod-servers --yes`);
    const output = await project.expectSuccess(project.up);

    match(output, /BucketReplication \S+ deleted original[^]*BucketReplication \S+ created replacement/);
    match(output, /oss:Bucket consul-backups-replica-cn-beijing deleted \S*\[retain\]/);
    doesNotMatch(output, /oss:Bucket consul-backups (updat|replac|delet)/);
  });

  it("refreshes without the replica's region if its resources are excluded", async () => {
    const command = "pulumi refresh -s prod-servers --yes --skip-preview --non-interactive";
    const output = await project.expectSuccess(`${command} --exclude '**-replica-cn-shenzhen*'`);

    match(output, /oss:Bucket consul-backups refreshing/);
    doesNotMatch(output, /cn-shenzhen\S* refreshing/);
  });
});
