import { match, rejects } from "assert/strict";
import { createTokenPreflight } from "../../../../components/guards/token";
import {
  describePod,
  describeResource,
  describeState,
  parseAgentSettings,
  runPreflight,
  useFakeCluster,
} from "../../../support/fakes/preflight";

describe("the preflight of a rotated token", () => {
  const cluster = useFakeCluster();
  const [beforeChange, changedAt, afterChange] = ["01", "02", "03"].map((day) => `2026-01-${day}T00:00:00Z`);
  const secretPath = "/api/v1/namespaces/shop/secrets/orders-consul-token";
  const revocation = { tokenGeneration: 2, revokedGeneration: 1 };
  const error = /would revoke a token of orders that these pods still use: shop\/orders-1\./;

  function startPod(creationTimestamp: string | undefined): void {
    const containers = [{ name: "app", envFrom: [{ secretRef: { name: "orders-consul-token" } }] }];
    cluster.pods = [describePod("shop/orders-1", { metadata: { creationTimestamp }, spec: { containers } })];
  }

  /** The state has two generations, and the Secret holds the second. */
  function check(app: object, changes: object = {}, changed?: string[]): Promise<void> {
    const settings = parseAgentSettings({ apps: [{ name: "orders", namespace: "shop", ...app }], ...changes });
    const state = describeState([
      ...[1, 2].map((n) => describeResource("random:index/randomPassword:RandomPassword", `consul-access-orders-${n}`)),
      describeResource("kubernetes:core/v1:Secret", "consul-access-orders", {
        inputs: { metadata: { namespace: "shop" } },
      }),
    ]);
    return runPreflight(createTokenPreflight(settings, cluster.access(settings)), state, changed);
  }

  beforeEach(() => {
    cluster.responses[secretPath] = { metadata: { creationTimestamp: changedAt }, data: {} };
    startPod(beforeChange);
  });

  it("passes an update that keeps both tokens", () => check({ tokenGeneration: 2 }));

  it("rejects the revocation while a pod has the old token", () => rejects(check(revocation), error));

  it("rejects a further generation, which revokes it too", () => rejects(check({ tokenGeneration: 3 }), error));

  it("passes the revocation once the pod has restarted", async () => {
    startPod(afterChange);
    await check(revocation);
  });

  it("rejects a revert while a pod has the new token", async () => {
    startPod(afterChange);
    await rejects(check({ tokenGeneration: 1 }), error);
    await rejects(check({ tokenGeneration: 1 }), /set tokenGeneration to 2,/);
  });

  it("rejects the revocation if the pods' token cannot be told", async () => {
    cluster.responses[secretPath] = 403;
    await rejects(check(revocation), /cannot check whether pods still use it/);
  });

  it("passes it if that is confirmed, and not for another confirmation", async () => {
    await check(revocation, { gate: { allowDeletion: ["app-tokens"] } });
    await rejects(check(revocation, { gate: { allowDeletion: ["controller"] } }), error);
  });

  it("passes the retry of an update that has revoked it", () => check(revocation, {}, []));

  it("only warns about the edit for a leaked token", async () => {
    await check({ tokenGeneration: 3, revokeOldToken: true });
    match(cluster.warnings.join(), /revokes the token of orders at once/);
  });
});
