import { once } from "events";
import { createServer } from "https";
import type { AddressInfo } from "net";
import { json } from "stream/consumers";
import { createClusterCertificate } from "../../support/fixtures/cluster-certificate";
import type { Kube } from "../../support/system/kube";

const toBase64 = (text: string): string => Buffer.from(text).toString("base64");

/**
 * Runs a mutating webhook that puts a container first in each pod with these labels, as a service mesh does.
 * @returns a function that removes it
 */
export async function startSidecarWebhook(
  kube: Kube,
  matchLabels: Record<string, string>,
  container: object,
): Promise<() => Promise<void>> {
  const { ca, cert, key } = await createClusterCertificate(["127.0.0.1"]);
  const patch = toBase64(JSON.stringify([{ op: "add", path: "/spec/containers/0", value: container }]));

  const server = createServer({ cert, key }, (request, response) => {
    void json(request).then((review) => {
      const { uid } = (review as { request: { uid: string } }).request;
      const result = { uid, allowed: true, patchType: "JSONPatch", patch };

      response.setHeader("Content-Type", "application/json");
      response.end(JSON.stringify({ apiVersion: "admission.k8s.io/v1", kind: "AdmissionReview", response: result }));
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");

  const webhook = {
    name: "sidecar.example.com",
    admissionReviewVersions: ["v1"],
    sideEffects: "None",
    objectSelector: { matchLabels },
    rules: [{ apiGroups: [""], apiVersions: ["v1"], operations: ["CREATE"], resources: ["pods"] }],
    clientConfig: { url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`, caBundle: toBase64(ca) },
  };
  const configuration = {
    apiVersion: "admissionregistration.k8s.io/v1",
    kind: "MutatingWebhookConfiguration",
    metadata: { name: "sidecar" },
    webhooks: [webhook],
  };
  await kube.apply([configuration]);

  return async () => {
    await kube.objects.delete(configuration);
    server.closeAllConnections();
    server.close();
  };
}
