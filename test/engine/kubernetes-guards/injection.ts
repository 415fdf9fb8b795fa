import { doesNotMatch, match } from "assert/strict";
import { expectRejection } from "../../support/engine/rejection";
import { applyInjection } from "../../support/system/injection";
import { GuardedStack } from "./stack";

const controller = { enabled: true };
const injection = { enabled: true, apiVersion: "v1beta1" };
const orders = { name: "orders", namespace: "shop", services: ["orders"] };
const edge = { name: "edge", namespace: "web", services: ["edge"] };
const apps = [orders, edge];

const pod = {
  apiVersion: "v1",
  kind: "Pod",
  metadata: { namespace: "shop", name: "labelled", labels: { "consul-alicloud/app": "orders" } },
  spec: { containers: [{ name: "app", image: "example:1" }] },
};

function buildAppPod(name: string): typeof pod {
  return { ...pod, metadata: { ...pod.metadata, name, labels: { "consul-alicloud/app": name } } };
}

export function describeInjectionGuard(stack: GuardedStack): void {
  const { configure, deploy, whileUnreachable } = stack;

  describe("injection", () => {
    before(async () => {
      await deploy({ agents: { controller, injection }, apps });
      await applyInjection(stack.kube, [{ ...orders, drainSeconds: 10 }]);
      await stack.kube.apply([pod]);
    });

    after(() => stack.kube.objects.delete(pod));

    it("is rejected before the first change if the cluster lacks its API", async () => {
      configure({ agents: { controller, injection: { enabled: true } }, apps, raftMultiplier: 2 });

      const error = /does not serve MutatingAdmissionPolicy in admissionregistration.k8s.io\/v1\. Set/;
      await expectRejection(stack.project, error, { inPreview: false });
    });

    it("cannot be removed while a pod has the label", async () => {
      configure({ agents: { controller }, apps, raftMultiplier: 2 });

      await expectRejection(
        stack.project,
        /policy for shop\/orders, web\/edge, but .*: shop\/labelled\. First redeploy/,
      );
    });

    it("can lose another application, and the controller whose gate it has added", async () => {
      const output = await deploy({ agents: { injection }, apps: [orders] });

      match(output, /delete the pods that still wait for it: shop\/labelled/);
    });

    it("cannot add the gate to a pod that registers nothing, until that is a worker", async () => {
      const reader = { name: "reader", namespace: "shop" };
      const withApp = (app: object) => ({ agents: { controller, injection }, apps: [orders, app] });
      const buildPod = (labels: object, spec = {}) => ({
        ...pod,
        metadata: { ...pod.metadata, name: "reader", labels: { "consul-alicloud/app": "reader", ...labels } },
        spec: { ...pod.spec, ...spec },
      });
      const running = buildPod({}, { nodeName: "node" });
      // Kubernetes deletes a pod within a minute if its node does not exist.
      const node = { apiVersion: "v1", kind: "Node", metadata: { name: "node" } };
      await stack.kube.apply([node]);
      await deploy(withApp(reader));
      await applyInjection(stack.kube, [{ ...reader, drainSeconds: undefined }]);

      await stack.kube.apply([buildPod({})]);
      configure({ ...withApp({ ...reader, preset: "spring" }), raftMultiplier: 2 });
      await expectRejection(stack.project, /gate to new pods of reader, but .* ready: shop\/reader\. .*role=worker/);

      // This cluster has no agent.
      await stack.kube.objects.delete(running);
      await stack.kube.apply([running]);
      const error = /cannot check whether shop\/reader register: no agent is ready\. .*role=worker/;
      await expectRejection(stack.project, error, { inPreview: false });

      await stack.kube.apply([buildPod({ "consul-alicloud/role": "worker" }, running.spec)]);
      await deploy(withApp({ ...reader, services: ["reader"] }));

      await stack.kube.objects.delete(running, undefined, undefined, 0);
      await stack.kube.objects.delete(node);
      await deploy({ agents: { injection }, apps: [orders] });
    });

    it("warns if an application loses its services, and allows the revert although its only pod has no instance", async () => {
      const withServices = (...services: string[]) => ({
        agents: { controller, injection },
        apps: [orders, { name: "billing", namespace: "shop", services }],
      });
      const replacement = buildAppPod("billing");
      await deploy(withServices("billing"));

      configure(withServices());
      const warning = /warning: this update takes billing out of the services of consul:apps\[billing\]/;
      match(await stack.project.expectSuccess("pulumi preview"), warning);
      await deploy(withServices());
      doesNotMatch(await deploy({ ...withServices(), raftMultiplier: 2 }), warning);

      await applyInjection(stack.kube, [{ name: "billing", namespace: "shop", drainSeconds: undefined }]);
      await stack.kube.apply([replacement]);
      await stack.reportReady(replacement.metadata, true);
      await deploy(withServices("billing"));

      await stack.kube.objects.delete(replacement);
    });

    it("gives the gate to a new application although the cluster cannot be queried", async () => {
      await deploy({ agents: { controller, injection }, apps: [orders] });
      await whileUnreachable(async () => void (await deploy({ agents: { controller, injection }, apps })));

      await deploy({ agents: { injection }, apps: [orders] });
    });

    it("keeps its objects when the API version changes, and then blocks no other update", async () => {
      const settings = { agents: { injection: { enabled: true } }, apps: [orders] };
      await whileUnreachable(async () => {
        const output = await deploy(settings);
        match(output, /warning: cannot check that the cluster supports consul:agents.injection/);
        doesNotMatch(output, /AdmissionPolicy.* (created|deleted|replaced)/);
      });

      match(await deploy({ ...settings, raftMultiplier: 2 }), /warning: the cluster does not serve/);
    });
  });
}
