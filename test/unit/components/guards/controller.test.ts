import { match, rejects } from "assert/strict";
import { createControllerPreflight } from "../../../../components/guards/controller";
import { injectedGateAnnotation } from "../../../../lib/apps/injection";
import { readinessGate } from "../../../../lib/controller/runtime/config";
import {
  describePod,
  describeResource,
  describeState,
  parseAgentSettings,
  runPreflight,
  unready,
  useFakeCluster,
} from "../../../support/fakes/preflight";

describe("the preflight of a removed controller", () => {
  const cluster = useFakeCluster();
  const spec = { readinessGates: [{ conditionType: readinessGate }] };
  const error = /remove the controller from the namespaces shop, but .*: shop\/orders-1\./;
  const orders = { name: "orders", namespace: "shop", services: ["orders"] };

  function check(enabled: boolean, changes: object = {}, kind = "Role"): Promise<void> {
    const settings = parseAgentSettings({ apps: [orders], ...changes }, { controller: { enabled } });
    const role = describeResource(`kubernetes:rbac.authorization.k8s.io/v1:${kind}`, "consul-controller-shop", {
      inputs: { metadata: { namespace: "shop" } },
    });
    return runPreflight(createControllerPreflight(cluster.access(settings)), describeState([role]), []);
  }

  beforeEach(() => (cluster.pods = [describePod("shop/orders-1", { spec }), describePod("shop/ungated")]));

  it("passes an update that keeps it", () => check(true));

  it("rejects disabling it while a pod lists the gate", () => rejects(check(false), error));

  it("rejects it also if only the RoleBinding is left", () => rejects(check(false, {}, "RoleBinding"), error));

  it("rejects moving the namespace's last application", () =>
    rejects(check(true, { apps: [{ ...orders, namespace: "web" }] }), error));

  it("passes if that is confirmed, and not for another confirmation", async () => {
    await check(false, { gate: { allowDeletion: ["controller"] } });
    await rejects(check(false, { gate: { allowDeletion: ["injection"] } }), error);
  });

  it("only warns about a pod that is unready, or has the gate from its label", async () => {
    cluster.pods = [
      describePod("shop/broken", { spec, status: unready }),
      describePod("shop/labelled", { spec, metadata: { annotations: { [injectedGateAnnotation]: "true" } } }),
    ];

    await check(false);
    match(cluster.warnings.join(), /shop\/broken.*shop\/labelled/);
  });
});
