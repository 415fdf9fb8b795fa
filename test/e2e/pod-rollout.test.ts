// Updates of server pods that fail, and their repair. The tests run in order.

import type { V1Pod } from "@kubernetes/client-node";
import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { setTimeout as sleep } from "timers/promises";
import { connectToApi } from "../../lib/kubernetes/api";
import { podLayout } from "../../lib/pod/pod";
import { DevStack, serverPods, useDevStack } from "../support/e2e/dev-stack";
import { imageRegistry, images } from "../support/e2e/images";
import { isPodReady } from "../support/e2e/kubectl";
import { mountSharedDirectoryAsNfs } from "../support/e2e/nfs";
import { FailingRegistry, failingRegistryHost, startFailingRegistry } from "../support/e2e/failing-registry";
import type { StackConfig } from "../support/e2e/stacks";
import { consulNamespace } from "../support/e2e/testbed";
import { eventually } from "../support/harness/health";
import { testedVersion } from "../support/runner/consul-binary";
import { describeWeekly, itWeekly } from "../support/runner/scope";

const withoutAgents = { "consul:agents": undefined, "consul:dns": undefined, "consul:apps": undefined };

/** No such image exists. */
const unknownVersion = testedVersion.replace(/\d+$/, "99");

describe("a rollout of server pods", function () {
  this.bail(true);
  let dev: DevStack;
  let registry: FailingRegistry | undefined;

  useDevStack(
    async (created) => {
      dev = created;
      registry = await startFailingRegistry(dev.cluster);
    },
    { withRealProvider: true },
  );
  after(() => registry?.close());

  const setServers = (settings: object): StackConfig => ({ "consul:servers": { platform: "kubernetes", ...settings } });
  const listUnready = async () =>
    (await dev.listPods("server")).filter((pod) => !isPodReady(pod)).map(({ metadata }) => metadata?.name);

  function failUp(changes: StackConfig = {}): Promise<string> {
    dev.stacks.configure("dev", changes);
    return dev.stacks.upAndExpectFailure("dev");
  }

  async function expectStatus(exitCode: number, ...patterns: RegExp[]): Promise<void> {
    const { status, stdout, stderr } = await dev.stacks.cli("status dev");

    for (const pattern of patterns) match(stdout + stderr, pattern);
    equal(status, exitCode, stdout + stderr);
  }

  /** Deploys the revert of a change that has failed, with its preview. */
  async function expectRevertToRepairOnePod(revert: StackConfig): Promise<void> {
    const broken = await listUnready();
    dev.stacks.configure("dev", revert);

    const replaced = await dev.listReplacedServers(() => dev.stacks.pulumi("up -s dev --yes"));

    equal(broken.length, 1);
    deepEqual({ replaced, unready: await listUnready() }, { replaced: broken, unready: [] });
  }

  describe("in a first deployment that cannot pull its image", () => {
    it("fails, and `status` names the image", async () => {
      const image = new RegExp(
        `consul-server-0 cannot start \\(cannot pull ${failingRegistryHost}/consul:${unknownVersion}`,
      );
      const wrongImage = { "consul:imageRegistry": failingRegistryHost, "consul:version": unknownVersion };

      match(await failUp({ ...withoutAgents, ...setServers({}), ...wrongImage }), image);
      await expectStatus(2, /the first deployment of dev has not finished/, image);
    });

    itWeekly("fails again if it is repeated a minute later", async () => {
      await sleep(60_000);

      match(await failUp(), /cannot pull .*not found/);
    });

    it("starts every server once the image is corrected", async () => {
      dev.stacks.configure("dev", { "consul:imageRegistry": imageRegistry, "consul:version": testedVersion });
      await dev.stacks.pulumi("up -s dev --yes");

      deepEqual(await listUnready(), []);
      await dev.consul("kv", "put", "rollout/key", "kept");
      await expectStatus(0);
    });
  });

  describe("with a setting that crashes Consul", () => {
    const consulError = /consul-server-\d .*\/var\/log\/consul.*read-only file system/;
    const revertNow = /revert it now: any other server pod .* returns with the new template/;

    it("fails at the first pod, with Consul's error", async () => {
      const startedAt = Date.now();
      const output = await failUp(setServers({ extraConfig: { log_file: "/var/log/consul.log" } }));

      console.log(`      failed after ${Math.round((Date.now() - startedAt) / 1000)} s`);
      match(output, consulError);
      match(output, revertNow);
      await eventually("Consul is between two crashes", () =>
        expectStatus(1, consulError, /an update is unfinished.*correct or revert its change/, revertNow),
      );
    });

    it("repairs that pod after a revert, and restarts no other", () => expectRevertToRepairOnePod(setServers({})));
  });

  describe("after `kubectl rollout undo` of a change that has failed", () => {
    const drift = /changed outside Pulumi[^]*pulumi up --refresh/;
    const crashing = setServers({ extraConfig: { log_file: "/var/log/consul.log" } });
    const undo = () => dev.kubectl("rollout", "undo", "statefulset/consul-server");

    /** @throws if a pod mounts a ConfigMap or a Secret that does not exist */
    async function getMountedObjects(): Promise<void> {
      const volumes = (await dev.listPods("server")).flatMap(({ spec }) => spec?.volumes ?? []);
      const objects = volumes.flatMap(({ configMap, secret }) => [
        ...(configMap ? [`configmap/${configMap.name}`] : []),
        ...(secret ? [`secret/${secret.secretName}`] : []),
      ]);

      equal(objects.length, 6);
      await dev.kubectl("get", ...objects);
    }

    it("fails if the undo happens during the update", async () => {
      const output = failUp(crashing);
      const countPodsWithChange = async () => {
        const pods = await dev.listPods("server");
        return new Set(pods.map(({ metadata }) => metadata?.labels?.["controller-revision-hash"])).size - 1;
      };
      await eventually("no pod has the change", async () => equal(await countPodsWithChange(), 1), 300);
      await undo();

      match(await output, drift);
      await getMountedObjects();
    });

    it("fails when the pipeline runs again, and deletes nothing that is mounted", async () => {
      match(await failUp(), drift);

      await getMountedObjects();
    });

    it("applies its template again with --refresh", async () => {
      const { stdout, stderr } = await dev.stacks.start("pulumi up -s dev --refresh --yes --non-interactive").result;

      match(stdout + stderr, /consul-server-\d cannot start .*read-only file system/);
      await getMountedObjects();
    });

    it("accepts a revert without --refresh", async () => {
      await undo();

      await expectRevertToRepairOnePod(setServers({}));
      await getMountedObjects();
    });
  });

  describe("with a version that has no image", () => {
    const withoutImage = { "consul:imageRegistry": failingRegistryHost, "consul:version": unknownVersion };
    const revert = { "consul:imageRegistry": imageRegistry, "consul:version": testedVersion };

    it("fails, and can be reverted although that lowers the version", async () => {
      match(await failUp(withoutImage), /cannot pull/);

      await expectRevertToRepairOnePod(revert);
    });

    for (const count of [2, 3]) {
      itWeekly(`can be reverted after ${count} pods have been recreated with that version`, async () => {
        match(await failUp(withoutImage), /cannot pull/);
        const unready = await listUnready();
        const others = serverPods.filter((name) => !unready.includes(name));
        await dev.kubectl("delete", "pod", "--grace-period=1", ...others.slice(0, count - 1));

        dev.stacks.configure("dev", revert);
        const replaced = await dev.listReplacedServers(() => dev.stacks.pulumi("up -s dev --yes"));

        deepEqual({ replaced: replaced.length, unready: await listUnready() }, { replaced: count, unready: [] });
        equal(await dev.consul("kv", "get", "rollout/key"), "kept\n");
      });
    }
  });

  describeWeekly("with an image pull that breaks off after 50 s", () => {
    it("succeeds after the kubelet's retry", async () => {
      const image = `${failingRegistryHost}/consul:${testedVersion}`;
      const hasFailedPull = async () => match(await dev.kubectl("get", "pods"), /ErrImagePull|ImagePullBackOff/);
      const provideImage = async () => {
        await eventually("no pull has failed", hasFailedPull, 400);
        await sleep(5000);
        for (const node of dev.cluster.nodes) await node.run(`ctr -n k8s.io images tag ${images.consul} ${image}`);
      };
      registry?.breakOffNextPull(50);

      await Promise.all([dev.up({ "consul:imageRegistry": failingRegistryHost }), provideImage()]);

      deepEqual(await listUnready(), []);
    });
  });

  describeWeekly("with an eviction just after the gate has passed", () => {
    it("stops no second server until the evicted one is back", async () => {
      const api = await connectToApi({ kubeconfig: dev.cluster.kubectl.kubeconfigFile });
      const hasPassedGate = ({ spec }: V1Pod) => spec?.ephemeralContainers !== undefined;

      // The update starts an ephemeral container between the gate and the deletion.
      const evictPeer = async (): Promise<void> => {
        let pods: V1Pod[] = [];
        const deadline = Date.now() + 300_000;
        while (!pods.some(hasPassedGate) && Date.now() < deadline) {
          await sleep(20);
          pods = await dev.listPods("server");
        }

        const name = pods.find((pod) => !hasPassedGate(pod))?.metadata?.name;
        const eviction = { apiVersion: "policy/v1", kind: "Eviction", metadata: { name } };
        await api("POST", `/api/v1/namespaces/${consulNamespace}/pods/${name}/eviction`, eviction);

        await sleep(8000);
        deepEqual(await listUnready(), [name]);
      };

      await Promise.all([dev.up({ "consul:imageRegistry": imageRegistry }), evictPeer()]);

      deepEqual(await listUnready(), []);
    });
  });

  describe("while one server is Pending and in gate.skip", () => {
    const [, , pending] = serverPods;
    let node: string;

    it("stops no healthy server, and says why", async () => {
      node = await dev.kubectl("get", "pod", pending, "-o", "jsonpath={.spec.nodeName}");
      await dev.kubectl("cordon", node);
      await dev.kubectl("delete", "pod", pending);
      await eventually("the pod has not been recreated", () => dev.kubectl("get", "pod", pending));
      const containers = await dev.listContainerIds("server");

      const changes = {
        "consul:gate": { skip: [pending] },
        ...setServers({ resources: { limits: { memory: "2Gi" } } }),
      };
      match(await failUp(changes), /cannot be stopped without losing quorum while consul-server-2 is lost/);

      deepEqual(await dev.listContainerIds("server"), containers);
      match(await dev.stacks.pulumi("preview -s dev --non-interactive"), /an earlier rollout is unfinished/);
    });

    it("resumes when that server is back, also after it is killed", async () => {
      await dev.kubectl("uncordon", node);
      await dev.waitUntilReady("server");

      const { child, result } = dev.stacks.start("exec pulumi up -s dev --yes --skip-preview --non-interactive");
      await eventually("no pod is replaced", async () => ok((await listUnready()).length > 0), 300);
      process.kill(-(child.pid ?? NaN), "SIGKILL");
      await result;
      await expectStatus(1, /an update is unfinished, and has not replaced consul-server-\d/);

      await dev.stacks.pulumi("cancel -s dev --yes");
      await eventually("the killed update still has the lock", () => dev.up({ "consul:gate": undefined }), 300);

      const limits = (await dev.listPods("server")).map(({ spec }) => spec?.containers[0]?.resources?.limits?.memory);
      deepEqual({ limits, unready: await listUnready() }, { limits: ["2Gi", "2Gi", "2Gi"], unready: [] });
      await expectStatus(0);
    });
  });

  describe("after `destroy`", () => {
    it("finds the data on the retained volumes, and revokes the old management token", async () => {
      const oldToken = await dev.exec(serverPods[0], "cat", `${podLayout.secretDir}/management-token`);
      // Before 1.15, the pod's token file overrides the flag -token.
      const listTokens = () =>
        dev.exec(
          serverPods[0],
          "env",
          "CONSUL_HTTP_TOKEN_FILE=",
          "consul",
          "acl",
          "token",
          "list",
          `-token=${oldToken.trim()}`,
        );
      await listTokens();

      await dev.stacks.pulumi("destroy -s dev --yes --skip-preview");
      await dev.up();

      equal(await dev.consul("kv", "get", "rollout/key"), "kept\n");
      await rejects(listTokens(), /403/);
    });
  });

  describe("on NFS", () => {
    it("names the fix if Consul does not own the directory, and starts after it", async () => {
      await dev.stacks.pulumi("destroy -s dev --yes --skip-preview");
      const directory = await mountSharedDirectoryAsNfs(dev.cluster);
      // As the kubelet has left it for an earlier release.
      await dev.cluster.nodes[0].run(`mkdir ${directory}/consul-server-0`);

      match(await failUp(setServers({ storage: { nfs: { server: "nas.invalid" } } })), /run chown -R 100:1000/);
      await dev.cluster.nodes[0].run(`chown 100:1000 ${directory}`);
      await dev.up();

      deepEqual(await listUnready(), []);
      equal(await dev.cluster.nodes[0].run(`ls ${directory}/*/raft/raft.db | wc -l`), "3\n");
    });
  });
});
