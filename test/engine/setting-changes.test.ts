// Deploys each change on the same deployed stack, without the protection of `environment: prod`. Advice that needs a
// live cluster is followed where its error is tested: gate.skip in ecs-servers and lost-server, the namespace in
// cluster-changes, the cache in hand-over, and tokens, migration and contents in the local suite.
import { deepEqual, match, ok } from "assert/strict";
import { writeFileSync } from "fs";
import { Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import { expectRejection } from "../support/engine/rejection";
import { applyChange, Change, listHarmfulDeletions, Resource, turnOffs } from "../support/program/setting-changes";
import { guardedChanges, twoClusters } from "../support/program/setting-classes";
import { useCleanups } from "../support/runner/cleanup";
import { describeWeekly, itWeekly } from "../support/runner/scope";

type Stack = "prod" | "dev";

interface StoredResource extends Resource {
  readonly created: string;
  readonly retainOnDelete?: boolean;
}

/** A change, and the error with which it is rejected, if it is. */
type Step = readonly [change: Change, error?: RegExp];

/** What `doctor`, `verify`, `status`, the policy pack and the hints of failed resources advise. */
const advice: Readonly<Record<Stack, readonly Step[]>> = {
  prod: [
    [{ "backups.ramPrefix": "standby", "backups.bucket": "another-name" }],
    [{ "dns.clusterIp": "172.21.10.54" }],
    [{ "servers.metadataTokens": "optional", "servers.protect": true }],
    [{ "servers.allowedCidrs.nodes": ["10.16.0.0/16", "10.17.0.0/16"], "servers.nodeSecurityGroupId": "sg-other" }],
    [{ "servers.systemDisk.size": 80, "servers.imageId": "ubuntu_24_04_x64_20G_alibase_20260915.vhd" }],
    [{ "servers.dataDisk": { category: "cloud_auto", size: 100 } }],
    [{ downloadMirror: "https://mirror.example.com/consul", imageRegistry: "registry.example.com/consul" }],
    [
      {
        "agents.tolerations": [{ key: "dedicated", operator: "Exists" }],
        "agents.recursors": ["10.16.0.2"],
        "agents.updatePace.maxUnavailable": 1,
        "cluster.podLabels": { team: "platform" },
      },
    ],
  ],
  dev: [],
};

/** After a rejected change, the next step does what the error says. */
const procedures: Readonly<Record<string, readonly Step[]>> = {
  "a new gossip key": [
    [{ gossip: { generation: 2 } }, /generation 1 with alsoAccepted \[2\]/],
    [{ gossip: { generation: 1, alsoAccepted: [2] } }],
    [{ gossip: { generation: 2 } }, /keep it in consul:gossip.alsoAccepted/],
    [{ gossip: { generation: 2, alsoAccepted: [1] } }],
  ],
  "a new CA": [
    [{ certificates: { caGeneration: 2 } }, /caGeneration 1 with caAlsoTrusted \[2\]/],
    [{ certificates: { caGeneration: 1, caAlsoTrusted: [2] } }],
    [{ certificates: { caGeneration: 2 } }, /keep it in certificates.caAlsoTrusted/],
    [{ certificates: { caGeneration: 2, caAlsoTrusted: [1] } }],
  ],
  "a downgrade": [[{ version: "2.0.4" }, /Set consul:version to \S+ or later/], [{ version: "2.1.1" }]],
  "a subscription with another instance type": [
    [
      { "servers.subscription": { months: 1 }, "servers.instanceType": "ecs.g7.xlarge" },
      /new type without the subscription/,
    ],
    [{ "servers.subscription": undefined }],
    [{ "servers.subscription": { months: 1 } }],
  ],
};

/** The guarded changes and procedures of the release tier. Quick tests have the decisions about the others. */
const samples = ["gossip.existingKey", "a new gossip key"];

for (const stack of ["prod", "dev"] as const) {
  (stack === "prod" ? describe : describeWeekly)(`changing the settings of the deployed ${stack} stack`, function () {
    this.timeout(900_000);
    let project: Project;
    const defer = useCleanups();

    async function readState(): Promise<StoredResource[]> {
      const json = await project.expectSuccess("pulumi stack export 2>/dev/null");
      return (JSON.parse(json) as { deployment: { resources: StoredResource[] } }).deployment.resources;
    }

    async function runStep([change, error]: Step): Promise<void> {
      project.editConfig((config) => applyChange(config, change));
      if (error) {
        await expectRejection(project, error);
        return;
      }

      const before = await readState();
      await project.expectSuccess(project.up);
      const after = await readState();

      const findNew = (old: Resource) => after.find(({ urn }) => urn === old.urn);
      const gone = before.filter((old) => !old.retainOnDelete && findNew(old)?.created !== old.created);
      deepEqual(
        listHarmfulDeletions(
          gone.filter((old) => !findNew(old)),
          after,
        ),
        [],
      );
      // What refers to a replaced resource can use its replacement.
      deepEqual(listHarmfulDeletions(gone, []), []);
    }

    before(async function () {
      await requirePulumi(this);
      project = new Project(stack);
      defer(() => project.remove());
      project.useFakeServers();
      if (stack === "dev") writeFileSync(project.envVars.KUBECONFIG ?? "", twoClusters);
      project.editConfig((config) => applyChange(config, { environment: "staging", cluster: { context: "test" } }));

      await project.expectSuccess(`${formatStackInit(stack)} && ${project.up}`);
      ok((await readState()).some(({ type }) => type.endsWith(":DaemonSet")));
      project.saveDeployment();
    });

    afterEach(() => project.restoreDeployment());

    for (const change of turnOffs[stack]) {
      // The fake cluster has no API server that could show that no pod uses the tokens.
      const confirmation = "apps" in change || "logins" in change ? { "gate.allowDeletion": ["app-tokens"] } : {};

      itWeekly(`deletes nothing that is needed to turn off ${Object.keys(change).join(", ")}`, () =>
        runStep([{ ...change, ...confirmation }]),
      );
    }

    for (const step of advice[stack]) {
      itWeekly(`is safe to follow the advice about ${Object.keys(step[0]).join(", ")}`, () => runStep(step));
    }

    for (const step of guardedChanges[stack]) {
      const settings = Object.keys(step[0]).join(", ");
      (samples.includes(settings) ? it : itWeekly)(`is rejected before anything changes: ${settings}`, () =>
        runStep(step),
      );
    }

    it("moves to another namespace once that is confirmed", async () => {
      const change = { "cluster.namespace": "other", "gate.allowDeletion": ["namespace"] };
      project.editConfig((config) => applyChange(config, change));

      match(await project.expectSuccess("pulumi preview"), /DaemonSet consul-agent +replace/);
    });

    for (const [name, steps] of Object.entries(stack === "prod" ? procedures : {})) {
      (samples.includes(name) ? it : itWeekly)(`succeeds by following the errors about ${name}`, async () => {
        for (const step of steps) await runStep(step);
      });
    }
  });
}
