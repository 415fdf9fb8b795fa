import { equal, match, ok } from "assert/strict";
import { once } from "events";
import { eventually } from "../../hack/harness/health";
import { testedVersion } from "../support/consul-binary";
import { Cluster, startCluster } from "../support/e2e/cluster";
import { imageRegistry } from "../support/e2e/images";
import { requireCluster } from "../support/e2e/prerequisites";
import { createStacks, Stacks } from "../support/e2e/stacks";
import { consulNamespace } from "../support/e2e/testbed";
import { knowsSnapshotFormat } from "../support/snapshot-actions";

const storageClassName = "alicloud-disk-topology-alltype";

/** Binds each server's claim, and the CronJob's, to a directory on a node. */
async function createVolumes({ kubectl, nodes }: Cluster): Promise<void> {
  const claims = [...nodes.map((node, i) => ({ node, name: `data-consul-server-${i}` }))];
  claims.push({ node: nodes[0], name: "consul-snapshots" });

  for (const { node, name } of claims) {
    await node.run(`mkdir /var/lib/${name}`);
    const matchExpressions = [{ key: "kubernetes.io/hostname", operator: "In", values: [node.name] }];
    const spec = {
      storageClassName,
      claimRef: { namespace: consulNamespace, name },
      capacity: { storage: "20Gi" },
      accessModes: ["ReadWriteOnce"],
      local: { path: `/var/lib/${name}` },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
    };
    await kubectl.apply({ apiVersion: "v1", kind: "PersistentVolume", metadata: { name }, spec });
  }
}

(knowsSnapshotFormat ? describe : describe.skip)("snapshots of servers in Kubernetes", function () {
  this.timeout("20m");
  let cluster: Cluster;
  let stacks: Stacks;

  const kubectl = (...args: string[]) => cluster.kubectl.run(["-n", consulNamespace, ...args]);
  const inServer = (script: string) => kubectl("exec", "consul-server-0", "-c", "consul", "--", "sh", "-c", script);
  const consul = async (args: string) =>
    (await eventually(`consul ${args} fails`, () => inServer(`consul ${args}`))).trim();

  async function snapshot(args: string): Promise<string> {
    const { status, stdout, stderr } = await stacks.cli(`snapshot ${args} --stack dev`);
    equal(status, 0, stdout + stderr);
    return stdout;
  }

  before(async function () {
    await requireCluster(this);
    cluster = await startCluster();
    await createVolumes(cluster);

    stacks = await createStacks(cluster, []);
    await stacks.create("dev", {
      "consul:environment": "dev",
      "consul:version": testedVersion,
      "consul:imageRegistry": imageRegistry,
      "consul:cluster": { context: "e2e" },
      "consul:servers": { platform: "kubernetes" },
      "consul:backups": {},
    });
  });

  after(async () => {
    await (cluster as Cluster | undefined)?.destroy();
    (stacks as Stacks | undefined)?.remove();
  });

  it("takes the first snapshot in the first update", async () => {
    match(await stacks.up("dev"), /consul-snapshot: \S+\.snap, raft index/);
  });

  it("lists the snapshots on the servers and on the CronJob's volume", async () => {
    await consul("kv put config/a 1");
    await snapshot("save");

    match(await snapshot("list"), /\.manual .* 2 +consul-server-\d\n\S+ .* 0 +volume\n$/);
  });

  it("restores under load, and resumes after a kill", async () => {
    await consul("kv put config/a mistake");
    const writer = inServer(
      "while [ ! -e /tmp/stop ]; do consul kv put load/$(date +%s) x; sleep 0.5; done; rm /tmp/stop",
    );

    const { child, result } = stacks.start("exec node cli/bin.js snapshot restore latest --yes --stack dev");
    let progress = "";
    while (!progress.includes("verifying the CA") && child.stderr && child.exitCode === null) {
      const [data = ""] = (await Promise.race([once(child.stderr, "data"), result.then(() => [])])) as Buffer[];
      progress += data.toString();
    }
    ok(child.pid && child.exitCode === null, progress);
    process.kill(-child.pid, "SIGKILL");
    await consul("kv put between-runs kept");

    match(await snapshot("restore latest --yes"), /^Restored \S+\.manual: .* consul-server-1, consul-server-2\./);
    await inServer("touch /tmp/stop");
    await writer;
    equal(await consul("kv get config/a"), "1");
    equal(await consul("kv get between-runs"), "kept");
  });

  it("brings back one prefix", async () => {
    await consul("kv delete -recurse config/");

    match(await snapshot("restore latest --kv-prefix config/ --yes"), /^Restored 1 key /);
  });

  it("reports the loss of all volumes, and restores from the CronJob's volume", async () => {
    await kubectl("create", "job", "scheduled", "--from=cronjob/consul-snapshot");
    await kubectl("wait", "job/scheduled", "--for=condition=Complete", "--timeout=300s");
    await kubectl("scale", "statefulset/consul-server", "--replicas=0");
    await kubectl("wait", "pod", "-l", "app.kubernetes.io/component=server", "--for=delete", "--timeout=300s");
    for (const node of cluster.nodes) await node.run("rm -rf /var/lib/data-consul-server-*/*");
    await kubectl("scale", "statefulset/consul-server", "--replicas=3");
    await cluster.kubectl.waitForRollout(consulNamespace, "statefulset/consul-server");

    match(await stacks.up("dev"), /data is gone.*snapshot -- restore latest --stack dev/);
    match((await stacks.cli("status dev")).stdout, /data is gone/);
    const startedAt = Date.now();
    match(await snapshot("restore latest --yes"), /^Restored \S+-scheduled-/);
    console.log(`      restored and verified in ${((Date.now() - startedAt) / 1000).toFixed(1)} s`);

    equal(await consul("kv get config/a"), "1");
    await stacks.pulumi("preview -s dev --expect-no-changes");
  });
});
