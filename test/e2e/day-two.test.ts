import { deepEqual, doesNotMatch, equal, match, notEqual, ok } from "assert/strict";
import { once } from "events";
import { useCleanups } from "../support/runner/cleanup";
import { eventually } from "../support/harness/health";
import { testedVersion } from "../support/runner/consul-binary";
import { openPage } from "../support/docs/page";
import { Cluster, startCluster, waitForNode } from "../support/e2e/cluster";
import { imageRegistry } from "../support/e2e/images";
import { KubeNode } from "../support/e2e/node";
import { requireCluster } from "../support/e2e/prerequisites";
import { createStacks, Stacks } from "../support/e2e/stacks";
import { consulNamespace } from "../support/e2e/testbed";
import { appNamespace, createAppNamespace } from "../support/e2e/workload";
import { deployWriter, expectNoLostWrites, listAcknowledged, waitForWrite, writerApp } from "../support/e2e/write-load";
import { saveOtherCluster } from "../support/local/snapshot-cluster";
import { itWeekly } from "../support/runner/scope";
import { createTempDir } from "../support/runner/temp-dir";
import { readStoredOutput } from "../support/engine/credentials";

// Runs the day-two commands against servers in pods, under write load. The tests share one deployment, but each can
// also run alone.

const storageClassName = "alicloud-disk-topology-alltype";

/** Binds a claim to a directory on a node. */
async function createVolume({ kubectl }: Cluster, node: KubeNode, name: string): Promise<void> {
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

describe("day-two commands, with servers in Kubernetes", function () {
  this.timeout("30m");
  let cluster: Cluster;
  let stacks: Stacks;
  const defer = useCleanups();

  const kubectl = (...args: string[]) => cluster.kubectl.run(["-n", consulNamespace, ...args]);
  const inServer = (script: string, pod = "consul-server-0") =>
    kubectl("exec", pod, "-c", "consul", "--", "sh", "-c", script);
  const consul = async (args: string) =>
    (await eventually(`consul ${args} fails`, () => inServer(`consul ${args}`))).trim();
  const readOutput = (name: string) => readStoredOutput((args) => stacks.pulumi(args), name, "dev");

  const listLoadKeys = async () => (await consul("kv get -keys -separator= load/")).split("\n");
  const underWriteLoad = (work: () => Promise<unknown>) => expectNoLostWrites(cluster, listLoadKeys, work);
  const expectEmptyPreview = () => stacks.pulumi("preview -s dev --expect-no-changes");

  /** Runs a command that must succeed. @returns its standard output */
  async function cli(args: string): Promise<string> {
    const { status, stdout, stderr } = await stacks.cli(`${args} --stack dev`);
    equal(status, 0, stdout + stderr);
    return stdout;
  }

  /** Kills a command once it has printed some progress, and `delay` has resolved. */
  async function killAt(args: string, text: string, delay?: () => Promise<void>): Promise<void> {
    const { child, result } = stacks.start(`exec node cli/bin.js ${args} --stack dev`);

    let progress = "";
    while (!progress.includes(text) && child.stderr && child.exitCode === null) {
      const [data = ""] = (await Promise.race([once(child.stderr, "data"), result.then(() => [])])) as Buffer[];
      progress += data.toString();
    }
    await delay?.();

    ok(child.pid && child.exitCode === null, progress);
    process.kill(-child.pid, "SIGKILL");
    await result;
    // As in docs/runbooks/up-interrupted.md.
    await stacks.start(`find "\${PULUMI_BACKEND_URL#file://}" -name '*.attrs' -empty -delete`).result;
  }

  const readServerObjects = (kind: string, field: string) =>
    kubectl("get", kind, "-l", "app.kubernetes.io/component=server", "-o", `jsonpath={.items[*].${field}}`);
  const readContainerIds = () => readServerObjects("pod", "status.containerStatuses[*].containerID");

  /** Resolves between the update of the servers' Secret and their reload. */
  async function waitForSecretUpdate(): Promise<void> {
    const readRevision = () => readServerObjects("secret", "data.revision");
    const before = await readRevision();
    await eventually("the Secret has not changed", async () => notEqual(await readRevision(), before), 600);
  }

  /** Corrupts a server's Raft log, and waits until its pod is in a crash loop. */
  async function breakServer(pod: string): Promise<void> {
    await inServer("cd /consul/data/raft && yes corrupt | head -c 65536 >x && mv x raft.db", pod);
    // The command can end with the container.
    await inServer("kill 1", pod).catch(() => undefined);

    const expectCrashLoop = async () => match(await kubectl("get", "pod", pod), /CrashLoopBackOff/);
    await eventually("the pod is not in a crash loop", expectCrashLoop, 300);
  }

  function waitForVoters(count = 3): Promise<void> {
    const countVoters = async () => (await consul("operator raft list-peers")).match(/ true /g)?.length;
    return eventually("not all servers are voters", async () => equal(await countVoters(), count), 300);
  }

  /** Replaces a volume whose claim was deleted with an empty one. */
  async function recreateVolume(node: KubeNode, name: string): Promise<void> {
    await kubectl("delete", "pv", name);
    await node.run(`rm -rf /var/lib/${name}`);
    await createVolume(cluster, node, name);
  }

  before(async function () {
    await requireCluster(this);
    cluster = await startCluster();
    defer(() => cluster.destroy());
    for (const [i, node] of cluster.nodes.entries()) await createVolume(cluster, node, `data-consul-server-${i}`);
    await createVolume(cluster, cluster.nodes[0], "consul-snapshots");
    await createAppNamespace(cluster.kubectl);

    stacks = await createStacks(cluster, []);
    defer(() => stacks.remove());
    await stacks.create("dev", {
      "consul:environment": "dev",
      "consul:version": testedVersion,
      "consul:imageRegistry": imageRegistry,
      "consul:cluster": { context: "e2e" },
      "consul:servers": { platform: "kubernetes" },
      "consul:agents": {},
      "consul:apps": [writerApp],
      "consul:backups": {},
    });

    match(await stacks.up("dev"), /consul-snapshot: \S+\.snap, raft index/);
    // At some times of day, a scheduled snapshot would become the latest one in the middle of a test.
    await kubectl("patch", "cronjob", "consul-snapshot", "--patch", JSON.stringify({ spec: { suspend: true } }));
    await deployWriter(cluster);
  });

  afterEach(async function () {
    const { currentTest } = this;
    if (currentTest?.isFailed()) console.error(`${currentTest.err?.stack}\n${await cluster.describe()}`);
  });

  describe("server", () => {
    it("restarts a server", async () => {
      const readStartTime = () => inServer("cut -d ' ' -f 22 /proc/1/stat", "consul-server-1");
      const startTime = await readStartTime();

      await underWriteLoad(() => cli("server restart consul-server-1 --yes"));

      notEqual(await readStartTime(), startTime);
    });

    it("replaces a server that crashes on its data, and rejects a rotation until then", async () => {
      await breakServer("consul-server-2");

      for (const credential of ["agent-token", "gossip", "ca", "management-token"]) {
        const { status, stderr } = await stacks.cli(`rotate ${credential} --yes --stack dev`);
        equal(status, 2, stderr);
        match(stderr, /the servers of dev are not healthy: .*consul-server-2.*runbooks\/server-down/);
      }

      await underWriteLoad(() => cli("server replace consul-server-2 --yes"));

      match(await inServer("ls /consul/data", "consul-server-2"), /^replaced-/m);
      await waitForVoters();
    });
  });

  describe("recover", () => {
    it("refuses while pods on NotReady nodes could return, then regains quorum from one survivor", async () => {
      const lost = [1, 2].map((i) => ({ node: cluster.nodes[i] ?? cluster.nodes[0], pod: `consul-server-${i}` }));
      await waitForWrite(cluster);
      const replicated = listAcknowledged(cluster);
      await eventually("the survivor lags", () => inServer(`consul kv get -stale ${replicated.at(-1)?.key}`));

      try {
        for (const { node } of lost) await node.powerOff();
        for (const { node } of lost) await waitForNode(cluster, node, "NotReady");

        const refusal = await stacks.cli("recover --yes --stack dev");
        equal(refusal.status, 2, refusal.stdout + refusal.stderr);
        match(refusal.stderr, /consul-server-1 .* PersistentVolumeClaim data-consul-server-1/);

        for (const { pod } of lost) {
          await openPage("docs/runbooks/quorum-lost.md", stacks).run("delete pod", { placeholders: { POD: pod } });
        }
        await eventually("the claims still have volumes", () => cli("recover --dry-run"), 300);
        await killAt("recover --yes", "Write peers.json");
        match(await cli("recover --yes"), /from consul-server-0\n[^]*Quorum is restored/);

        await waitForWrite(cluster);
        const stored = await listLoadKeys();
        deepEqual(
          replicated.slice(-10).filter(({ key }) => !stored.includes(key)),
          [],
        );
      } finally {
        for (const { node } of lost) await node.powerOff();
        for (const { node, pod } of lost) await replaceVolume(node, `data-${pod}`);
      }

      await underWriteLoad(async () => {
        await stacks.pulumi("up --refresh --yes --skip-preview -s dev");
        await waitForVoters();
      });
      await expectEmptyPreview();
    });

    /** Powers a node on again, with a new volume if its claim was deleted. */
    async function replaceVolume(node: KubeNode, name: string): Promise<void> {
      const isReleased = (await kubectl("get", "pv", name, "-o", "jsonpath={.status.phase}")) === "Released";

      await node.powerOn();
      await waitForNode(cluster, node, "Ready");
      if (isReleased) await recreateVolume(node, name);
    }
  });

  describe("exec and logs", () => {
    it("passes arguments as text, and the exit code", async () => {
      await eventually("exec fails", async () => {
        const { status, stderr } = await stacks.cli("exec --stack dev -- consul kv put text '$(id) \"a\" ; b'");
        equal(status, 0, stderr);
      });
      equal(await consul("kv get text"), '$(id) "a" ; b');

      equal((await stacks.cli("exec --stack dev -- consul kv get missing")).status, 1);
    });

    it("forwards binary input and output", async () => {
      const exec = "node cli/bin.js exec --stack dev";
      const { status, stdout, stderr } = await stacks.start(`set -e
        head -c 100000 /dev/urandom >value
        ${exec} --stdin -- consul kv put binary - <value
        ${exec} -- consul kv get binary >stored
        echo >>value && cmp value stored`).result;

      equal(status, 0, stdout + stderr);
    });

    it("reads a server's log", async () => {
      const lines = await cli("logs consul-server-1 --lines 2 --json");

      match(lines, /^(\{"server":"consul-server-1","time":"[^"]+Z","message":.*\}\n){2}$/);
    });
  });

  describe("rotate", () => {
    it("rotates an application's token, and restarts its pod", async () => {
      const listPods = async () =>
        (await cluster.kubectl.listPods(appNamespace, "app=writer")).map((p) => p.metadata?.name);
      const [oldPod] = await listPods();

      await underWriteLoad(() => cli("rotate app-token writer --yes"));

      ok(!(await listPods()).includes(oldPod));
      equal((await consul("acl token list")).match(/^Description:.*writer/gm)?.length, 1);
    });

    it("rotates the management token without a restart, although it is killed in each phase", async () => {
      const oldToken = await readOutput("managementToken");
      const containers = await readContainerIds();
      equal(containers.split(" ").length, 3);

      await underWriteLoad(async () => {
        const command = "rotate management-token --yes";
        await killAt(command, ": Switch to a new", waitForSecretUpdate);
        await killAt(command, ": Revoke the old");
        match(await cli(command), /^Resume the rotation of .*, to generation 2$/m);
      });

      equal((await inServer('cat "$CONSUL_HTTP_TOKEN_FILE"')).trim(), await readOutput("managementToken"));
      equal(await readContainerIds(), containers);
      await consul("kv put rotated yes");
      // CONSUL_HTTP_TOKEN_FILE would take precedence.
      const write = `env -u CONSUL_HTTP_TOKEN_FILE CONSUL_HTTP_TOKEN=${oldToken} consul kv put rotated no 2>&1 || :`;
      await eventually("the old token works", async () => match(await inServer(write), /Permission denied/));
    });

    for (const [credential, output] of [
      ["gossip", "gossipKey"],
      ["ca", "caCertificate"],
    ] as const) {
      itWeekly(
        `rotates ${credential}, although it is killed between the update of the Secret and the reload`,
        async () => {
          const old = await readOutput(output);
          const command = `rotate ${credential} --yes`;

          await underWriteLoad(async () => {
            await killAt(command, ": Switch to the new", waitForSecretUpdate);
            match(await cli(command), /^Resume the rotation of .*, to generation 2$/m);
          });

          ok(!(await readOutput(output)).includes(old), `the output ${output} still has its old value`);
        },
      );
    }

    it("leaves an empty preview", expectEmptyPreview);
  });

  describe("snapshot", () => {
    before(async () => {
      await consul("kv put config/a 1");
      await cli("snapshot save");
    });

    it("lists the snapshots on the servers and on the CronJob's volume", async () => {
      const list = await cli("snapshot list");

      match(list, /\.manual .* consul-server-\d$/m);
      match(list, / volume$/m);
    });

    it("restores, and resumes after a kill", async () => {
      await consul("kv put config/a mistake");

      await killAt("snapshot restore latest --yes", "verifying the CA");
      await consul("kv put between-runs kept");

      await underWriteLoad(async () => {
        match(await cli("snapshot restore latest --yes"), /^Restored \S+\.manual: .* consul-server-2\./m);
      });
      equal(await consul("kv get config/a"), "1");
      equal(await consul("kv get between-runs"), "kept");
    });

    itWeekly("brings back one prefix", async () => {
      await consul("kv delete -recurse config/");

      await underWriteLoad(async () => {
        match(await cli("snapshot restore latest --kv-prefix config/ --yes"), /^Restored 1 key /m);
      });
    });

    it("fails over another cluster's data with a server's Consul binary, and undoes that", async () => {
      const directory = createTempDir();
      const file = await saveOtherCluster(directory, "other");
      const command = `node cli/bin.js snapshot restore dev --from ${file} --ignore-datacenter --yes`;

      const startedAt = Date.now();
      const { status, stdout, stderr } = await stacks.start(`CONSUL_BIN=${directory}/missing ${command}`).result;
      console.log(`      restored and verified in ${((Date.now() - startedAt) / 1000).toFixed(1)} s`);

      equal(status, 0, stdout + stderr);
      match(stderr, /throwaway Consul on consul-server-\d/);
      deepEqual(
        [await consul("kv get -keys other/ | wc -l"), await consul("config list -kind service-defaults")],
        ["10000", "orders"],
      );

      await cli(`snapshot restore ${/To undo this: .* restore (\S+)/.exec(stdout)?.[1] ?? ""} --yes`);
      equal(await consul("kv get config/a"), "1");
    });

    it("reports the loss of all volumes, and restores from the CronJob's volume", async () => {
      await consul("kv put config/a 1");
      await kubectl("create", "job", "scheduled", "--from=cronjob/consul-snapshot");
      await kubectl("wait", "job/scheduled", "--for=condition=Complete", "--timeout=300s");

      const page = openPage("docs/runbooks/bad-upgrade.md", stacks);
      await page.run("delete statefulset");
      await page.run("delete pvc");
      for (const [i, node] of cluster.nodes.entries()) await recreateVolume(node, `data-consul-server-${i}`);

      // Without the StatefulSet, nothing rejects a downgrade.
      stacks.configure("dev", { "consul:version": "1.14.0" });
      await stacks.pulumi("preview --refresh -s dev");
      stacks.configure("dev", { "consul:version": testedVersion });

      const update = await stacks.pulumi("up --refresh --yes --skip-preview -s dev");
      match(update, /data is gone.*snapshot -- restore latest --stack dev/);
      match((await stacks.cli("status dev")).stdout, /data is gone/);
      const startedAt = Date.now();
      match(await cli("snapshot restore latest --yes"), /^Restored \S+-scheduled-/m);
      console.log(`      restored and verified in ${((Date.now() - startedAt) / 1000).toFixed(1)} s`);

      equal(await consul("kv get config/a"), "1");
      // The new pods have new addresses, which the agents must find by themselves.
      await waitForWrite(cluster);
      await expectEmptyPreview();
    });
  });

  describe("with five nodes", () => {
    it("adds two servers, and removes them although the command is killed", async () => {
      for (const [i, node] of (await cluster.addTwoNodes()).entries()) {
        await createVolume(cluster, node, `data-consul-server-${3 + i}`);
      }
      stacks.configure("dev", { "consul:servers": { platform: "kubernetes", count: 5 } });
      await underWriteLoad(() => stacks.up("dev"));
      await waitForVoters(5);
      match(await consul("operator autopilot get-config"), /MinQuorum = 5/);

      await underWriteLoad(async () => {
        await killAt("server remove consul-server-3 consul-server-4 --yes", "Step 3 of 3");
        match(await cli("server remove consul-server-3 consul-server-4 --yes"), /^Removed consul-server-3 and/m);
      });

      await waitForVoters(3);
      equal(await kubectl("get", "statefulset/consul-server", "-o", "jsonpath={.spec.replicas}"), "3");
      doesNotMatch(await consul("acl token list"), /Server consul-server-[34]/);
      doesNotMatch(await consul("members"), /^consul-server-[34] .* (alive|failed) /m);
      await expectEmptyPreview();
    });
  });
});
