import { doesNotThrow, throws } from "assert/strict";
import { checkPendingDeletions, Kept } from "../../../../../lib/update/guards/pending-deletions";
import { selectClusterState, StoredResource } from "../../../../../lib/update/guards/state";

const store = (kind: string, name: string, inputs: StoredResource["inputs"]): StoredResource => ({
  urn: `urn:pulumi:prod::consul::test:${kind}::${name}`,
  type: `test:${kind}`,
  provider: "first cluster",
  inputs,
});
const replaced = (resource: StoredResource): StoredResource => ({ ...resource, delete: true });

const namespace = (name: string) => store("Namespace", "consul-namespace", { metadata: { name } });
const service = (namespace: string) => store("Service", "consul-dns-service", { metadata: { namespace } });
const configMap = (name: string) =>
  store("ConfigMap", "consul-agent-config", { metadata: { name, namespace: "consul" } });
const claim = store("PersistentVolumeClaim", "consul-server-data-0", { metadata: { namespace: "consul" } });
const disk = (id: string) => ({ ...store("EcsDisk", "consul-a-data", {}), id });
const attachment = (diskId: string) => store("EcsDiskAttachment", "consul-a-attachment", { diskId });
const otherCluster = store("ConsulCluster", "consul-b", {});

type Case = readonly [resources: readonly StoredResource[], kept?: Partial<Kept>];

const rejected: Readonly<Record<string, Case>> = {
  "a namespace change that was undone": [[namespace("other"), replaced(namespace("consul"))]],
  "an undo that has failed too": [[namespace("consul"), replaced(namespace("other")), replaced(namespace("consul"))]],
  "an object in a namespace that is managed elsewhere": [[service("other"), replaced(service("consul"))]],
  "a claim": [[claim, replaced(claim)]],
  "a disk that is still attached": [[disk("new"), replaced(disk("old")), attachment("old")]],
};

const accepted: Readonly<Record<string, Case>> = {
  "a move that is resumed": [[namespace("other"), replaced(namespace("consul"))], { namespace: "other" }],
  "a move to another cluster": [[{ ...claim, provider: "second cluster" }, replaced(claim)]],
  "a retained namespace": [[namespace("other"), { ...replaced(namespace("consul")), retainOnDelete: true }]],
  "an old ConfigMap": [[configMap("new"), replaced(configMap("old"))]],
  "a claim whose deletion is confirmed": [[claim, replaced(claim)], { mayDeleteVolumes: true }],
  "the disk of a lost server": [[disk("new"), replaced(disk("old")), attachment("old")], { servers: [] }],
  "a disk that has been detached": [[disk("new"), replaced(disk("old")), attachment("new")]],
  "another cluster in the same program": [
    [
      { ...otherCluster, type: "consul:index:ConsulCluster" },
      ...[claim, replaced(claim)].map((resource) => ({ ...resource, parent: otherCluster.urn })),
    ],
  ],
};

function check([resources, kept]: Case): void {
  const defaults = { namespace: "consul", mayDeleteVolumes: false, servers: ["a"] };
  checkPendingDeletions(selectClusterState(resources, "consul"), { ...defaults, ...kept });
}

describe("resources that a failed update has replaced", () => {
  for (const [name, state] of Object.entries(rejected)) {
    it(`block the update: ${name}`, () => throws(() => check(state), /Repair the state first/));
  }

  for (const [name, state] of Object.entries(accepted)) {
    it(`do not block the update: ${name}`, () => doesNotThrow(() => check(state)));
  }
});
