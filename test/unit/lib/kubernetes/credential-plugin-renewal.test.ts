import { deepEqual } from "assert/strict";
import { writeFileSync } from "fs";
import type { Agent, RequestOptions } from "https";
import { join } from "path";
import { loadEndpoint } from "../../../../lib/kubernetes/api";
import { useTempDir } from "../../../support/runner/temp-dir";

describe("a client certificate from a credential plugin", () => {
  const directory = useTempDir();

  it("is replaced in later requests once it has expired", async () => {
    const apiVersion = "client.authentication.k8s.io/v1";
    const file = join(directory, "credential.json");
    const exec = { apiVersion, command: "cat", args: [file], interactiveMode: "Never" };
    const kubeconfig = JSON.stringify({
      clusters: [{ name: "test", cluster: { server: "https://127.0.0.1:1" } }],
      users: [{ name: "test", user: { exec } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
    });
    const { authorize } = await loadEndpoint({ kubeconfig, context: "test" });

    const used: unknown[] = [];
    for (const clientCertificateData of ["first", "second"]) {
      const status = { clientCertificateData, clientKeyData: "key", expirationTimestamp: new Date(0).toISOString() };
      writeFileSync(file, JSON.stringify({ apiVersion, kind: "ExecCredential", status }));

      const request: RequestOptions = {};
      await authorize(request);
      // An agent's options override those of a request.
      used.push({ ...request, ...(request.agent as Agent).options }.cert);
    }

    deepEqual(used, ["first", "second"]);
  });
});
