import * as k8s from "@kubernetes/client-node";
import { deepEqual, equal } from "assert/strict";
import { renderStubDomain } from "../../components/kubernetes/add-ons/stub-domain";
import { useCleanups } from "../support/runner/cleanup";
import { Kube, startKubeOrSkip } from "../support/system/kube";

const stub = renderStubDomain({ address: "10.96.0.53", port: 53 });
const corefile = ".:53 {\n    errors\n    kubernetes cluster.local\n    forward . /etc/resolv.conf\n}\n";

/**
 * Tests the ConfigMap patch of components/kubernetes/add-ons/dns.ts on a real API server, and shows why it does not target the
 * Corefile.
 */
describe("the CoreDNS ConfigMap patch", function () {
  this.timeout(300_000);
  let kube: Kube;
  const defer = useCleanups();

  before(async function () {
    kube = await startKubeOrSkip(this);
    defer(() => kube.stop());
    await kube.apply([
      {
        apiVersion: "v1",
        kind: "ConfigMap",
        metadata: { name: "coredns", namespace: "kube-system" },
        data: { Corefile: corefile },
      },
      {
        apiVersion: "v1",
        kind: "ConfigMap",
        metadata: { name: "coredns-custom", namespace: "kube-system", labels: { owner: "somebody" } },
        data: { "corp.server": "corp:53 {\n}\n" },
      },
    ]);
  });

  const getCoreApi = () => kube.kubeconfig.makeApiClient(k8s.CoreV1Api);
  const readConfigMap = async (name: string) =>
    (await getCoreApi().readNamespacedConfigMap({ name, namespace: "kube-system" })).data ?? {};
  /** Patches like Pulumi's provider: server-side apply with its own field manager. Empty data deletes the patch. */
  const applyPatch = (name: string, data: Record<string, string>, force = false) =>
    kube.objects.patch(
      {
        apiVersion: "v1",
        kind: "ConfigMap",
        metadata: { name, namespace: "kube-system" },
        ...(Object.keys(data).length > 0 ? { data } : {}),
      },
      undefined,
      undefined,
      "consul-dns",
      force,
      k8s.PatchStrategy.ServerSideApply,
    );

  it("adds, updates and removes its key without touching other keys", async () => {
    await applyPatch("coredns-custom", { "consul.server": "old" });
    await applyPatch("coredns-custom", { "consul.server": stub });
    deepEqual(await readConfigMap("coredns-custom"), { "corp.server": "corp:53 {\n}\n", "consul.server": stub });

    await applyPatch("coredns-custom", {});
    deepEqual(await readConfigMap("coredns-custom"), { "corp.server": "corp:53 {\n}\n" });
  });

  it("would permanently break cluster DNS if it were applied to the Corefile and then deleted", async () => {
    const error = await applyPatch("coredns", { Corefile: corefile + stub }).catch(
      (e: unknown) => e as k8s.ApiException<unknown>,
    );

    equal((error as k8s.ApiException<unknown>).code, 409, "a field owned by another manager conflicts");
    await applyPatch("coredns", { Corefile: corefile + stub }, true);
    await applyPatch("coredns", {});
    deepEqual(await readConfigMap("coredns"), {});
  });
});
