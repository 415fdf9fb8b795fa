import { doesNotMatch } from "assert/strict";
import { buildLabels } from "../../../lib/kubernetes/labels";
import { expectRejection } from "../../support/engine/rejection";
import { describeNamespace, GuardedStack } from "./stack";

const pod = {
  apiVersion: "v1",
  kind: "Pod",
  metadata: { namespace: "consul", name: "consul-cache-1", labels: buildLabels("cache") },
  spec: { containers: [{ name: "nginx", image: "example:1" }] },
};

export function describeCacheGuard(stack: GuardedStack): void {
  describe("reverting the update that enabled the cache", () => {
    before(async () => {
      const { kube } = stack;
      await stack.deploy({ agents: { cache: { enabled: true } } });
      await kube.apply([describeNamespace("consul")]);
      await kube.waitFor("the namespace has its service account", () => kube.apply([pod]));
    });

    after(() => stack.kube.objects.delete(pod));

    it("is rejected while the cache runs on a node", async () => {
      await stack.reportReady(pod.metadata, true);
      stack.configure({});

      await expectRejection(stack.project, /would remove the node-local cache/);
    });

    it("succeeds if it runs on none", async () => {
      await stack.reportReady(pod.metadata, false);
      await stack.deploy({});

      doesNotMatch(await stack.project.expectSuccess("pulumi stack export"), /DaemonSet::consul-cache/);
    });
  });
}
