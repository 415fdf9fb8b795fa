import { doesNotMatch, match } from "assert/strict";
import { buildControllerFields } from "../../../components/kubernetes/apps/app-environment";
import { expectRejection } from "../../support/engine/rejection";
import { itInFullRun } from "../../support/runner/scope";
import { GuardedStack } from "./stack";

const agents = { controller: { enabled: true } };
const orders = { name: "orders", namespace: "shop", services: ["orders"] };
const edge = { name: "edge", namespace: "web", services: ["edge"] };

export function describeControllerGuard(stack: GuardedStack): void {
  const { configure, deploy, whileUnreachable } = stack;

  async function createPod(namespace: string, name: string, fields: object): Promise<void> {
    const spec = { containers: [{ name, image: "example:1" }], ...fields };
    const pod = { apiVersion: "v1", kind: "Pod", metadata: { namespace, name }, spec };
    await stack.kube.waitFor("the namespace has its service account", () => stack.kube.apply([pod]));
  }

  describe("removing the controller", () => {
    before(async () => {
      await createPod("shop", "orders-1", buildControllerFields(10).pod);
      await createPod("web", "edge-1", { readinessGates: [{ conditionType: "example.com/other" }] });
      await deploy({ agents, apps: [orders, edge] });
    });

    it("is rejected before the first change while a pod lists the readiness gate", async () => {
      configure({ apps: [orders, edge], raftMultiplier: 2 });

      await expectRejection(
        stack.project,
        /from the namespaces shop, web, but .* ready: shop\/orders-1\. First redeploy/,
      );
    });

    itInFullRun("is rejected if the namespace loses its last application that can register", async () => {
      for (const apps of [[edge], [{ ...orders, services: [] }, edge]]) {
        configure({ agents, apps });
        await expectRejection(stack.project, /from the namespaces shop, but .*shop\/orders-1/);
      }
    });

    it("succeeds for a namespace whose pods do not list it", async () => {
      await deploy({ agents, apps: [orders] });

      doesNotMatch(await stack.project.expectSuccess("pulumi stack export"), /consul-controller-web/);
    });

    it("succeeds with a warning if that pod is unready already", async () => {
      const pod = { namespace: "shop", name: "orders-1" };
      await stack.reportReady(pod, false);

      match(await deploy({ apps: [orders] }), /warning: .* unready pods without its readiness gate: shop\/orders-1/);

      await stack.reportReady(pod, true);
      await deploy({ agents, apps: [orders] });
    });

    itInFullRun("does not block a destroy that runs the program", async () => {
      configure({ apps: [orders] });
      await stack.project.expectSuccess(`${stack.project.destroy} --run-program`);

      await deploy({ agents, apps: [orders] });
    });

    it("is rejected if the cluster cannot be reached", async () => {
      configure({ apps: [orders] });

      const error = /cannot check whether pods there need it: .*ECONNREFUSED/;
      await whileUnreachable(() => expectRejection(stack.project, error, { inPreview: false }));
    });

    itInFullRun("is then only a warning in a preview, and can be allowed", () =>
      whileUnreachable(async () => {
        match(
          await stack.project.expectSuccess("pulumi preview"),
          /warning: .* cannot check whether pods there need it/,
        );

        await deploy({ apps: [orders], gate: { allowDeletion: ["controller"] } });
      }),
    );
  });
}
