// The rows of the table in docs/operations/change-and-upgrade.md for server pods, under write load, between an upgrade
// from the last release whose pods Kubernetes replaced and a rollback to it. The tests run in order.

import { deepEqual, equal, match, ok } from "assert/strict";
import { programDir } from "../../cli/project/paths";
import { createVolumes, DevStack, serverPods, useDevStack } from "../support/e2e/dev-stack";
import { images } from "../support/e2e/images";
import { isPodReady } from "../support/e2e/kubectl";
import type { StackConfig } from "../support/e2e/stacks";
import { deployWriter, writerApp } from "../support/e2e/write-load";
import { checkOutOrSkip } from "../support/engine/project";
import { testedVersion } from "../support/runner/consul-binary";
import { itWeekly } from "../support/runner/scope";
import { useTempDir } from "../support/runner/temp-dir";

const release = "c228c951";

/** The writer's own pause, and the 10 s for which an agent dials an address that is gone. A lost quorum takes longer. */
const hungWriteSeconds = 11;

const newVersion = testedVersion.replace(/\d+$/, (patch) => String(Number(patch) + 1));

const restartingServers = {
  platform: "kubernetes",
  ui: true,
  grpc: true,
  resources: { limits: { memory: "2Gi" } },
  extraConfig: { limits: { rpc_rate: 5000 }, gossip_lan: { probe_timeout: "600ms" } },
};

/** Each element is one update. */
const reloadedChanges: Readonly<Record<string, readonly StackConfig[]>> = {
  "certificates, applications and the gate": [
    {
      "consul:certificates": { serverDays: 200 },
      "consul:apps": [writerApp, { ...writerApp, name: "billing" }],
      "consul:gate": { waitMinutes: 12 },
    },
  ],
  "new agent and management tokens": [{ "consul:tokens": { agentGeneration: 2, managementGeneration: 2 } }],
  "a new gossip key and a new CA": [[1, 2], [2, 1], [2]].map(([generation, ...others]) => ({
    "consul:gossip": { generation, alsoAccepted: others },
    "consul:certificates": { caGeneration: generation, caAlsoTrusted: others },
  })),
};

describe("every kind of change, on server pods", function () {
  this.bail(true);
  const directory = useTempDir();
  let source: string;
  let dev: DevStack;

  before(function () {
    source = checkOutOrSkip(this, release, directory);
  });
  useDevStack((created) => (dev = created), { withRealProvider: true });

  /** @returns the names of the server pods that the update has created or replaced */
  async function deploy(changes: StackConfig = {}): Promise<(string | undefined)[]> {
    return dev.listReplacedServers(async () => {
      const pause = await dev.underWriteLoad(async () => {
        await dev.up(changes);
        ok((await dev.listPods("server")).every(isPodReady));
      });

      console.log(`      longest time between two writes: ${pause.toFixed(1)} s`);
      ok(pause < hungWriteSeconds);
    });
  }

  it(`deploys ${release}`, async () => {
    dev.stacks.loadProgram(source);
    await dev.up({
      "consul:apps": [writerApp],
      "consul:logLevel": "info",
      "consul:agents": { updatePace: { minReadySeconds: 0 } },
    });

    await dev.consul("kv", "put", "walk/key", "kept");
    await deployWriter(dev.cluster);
  });

  it("replaces each pod in the upgrade, and then finds no change", async () => {
    dev.stacks.loadProgram(programDir);

    deepEqual(await deploy(), serverPods);
    await dev.stacks.pulumi("preview -s dev --refresh --expect-no-changes");
  });

  for (const [title, updates] of Object.entries(reloadedChanges)) {
    itWeekly(`replaces no pod for ${title}`, async () => {
      for (const changes of updates) deepEqual(await deploy(changes), []);
    });
  }

  it("replaces no pod for `kubectl rollout restart`, and reports an unfinished update", async () => {
    deepEqual(await dev.listReplacedServers(() => dev.kubectl("rollout", "restart", "statefulset/consul-server")), []);

    match((await dev.stacks.cli("status dev")).stdout, /an update is unfinished/);
  });

  it("replaces every pod for the version, the log level, Raft timing, resources and other configuration", async () => {
    const newImage = images.consul.replace(testedVersion, newVersion);
    for (const node of dev.cluster.nodes) await node.run(`ctr -n k8s.io images tag ${images.consul} ${newImage}`);

    const changes = { "consul:version": newVersion, "consul:logLevel": "warn", "consul:raftMultiplier": 2 };
    deepEqual(await deploy({ ...changes, "consul:servers": restartingServers }), serverPods);
  });

  itWeekly("scales to five, replaces each of them for a change, and scales back", async () => {
    const added = await dev.cluster.addTwoNodes();
    await createVolumes(dev.cluster.kubectl, added);
    for (const node of added) {
      await node.run(`ctr -n k8s.io images tag ${images.consul} ${images.consul.replace(testedVersion, newVersion)}`);
    }
    const five = { platform: "kubernetes", count: 5 };

    equal((await deploy({ "consul:servers": five, "consul:raftMultiplier": 1 })).length, 5);
    equal((await deploy({ "consul:servers": { ...five, ui: true } })).length, 5);
    deepEqual(await deploy({ "consul:servers": { platform: "kubernetes" } }), serverPods);

    equal((await dev.consul("operator", "raft", "list-peers")).match(/^consul-server-/gm)?.length, 3);
  });

  itWeekly(`keeps the data in a rollback to ${release}`, async () => {
    dev.stacks.loadProgram(source);

    await dev.underWriteLoad(async () => {
      await dev.up();
      await dev.cluster.kubectl.waitForRollout("consul", "statefulset/consul-server");
    });

    equal(await dev.consul("kv", "get", "walk/key"), "kept\n");
  });
});
