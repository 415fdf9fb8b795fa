import { deepEqual, equal, notEqual } from "assert/strict";
import { writeFileSync } from "fs";
import { join } from "path";
import { ClusterFingerprint, getClusterIdentifier, readFingerprint } from "../../../../lib/kubernetes/cluster-identity";
import { renderExecCredential, selectContext } from "../../../../lib/kubernetes/kubeconfig";
import { renderKubeconfig } from "../../../support/alicloud/ack-identities";
import { createTempDir } from "../../../support/runner/temp-dir";

const encode = (text: string): string => Buffer.from(text).toString("base64");
const toPem = (name: string): string => `-----BEGIN CERTIFICATE-----\n${encode(name)}\n-----END CERTIFICATE-----\n`;

function render(server: string, cas: readonly string[], user = {}): string {
  return renderKubeconfig("test", { server, "certificate-authority-data": encode(cas.map(toPem).join("")) }, user);
}

function describeCluster(server: string, cas: readonly string[], ackClusterId?: string): ClusterFingerprint {
  return readFingerprint({ kubeconfig: render(server, cas) }, ackClusterId);
}

describe("getClusterIdentifier", () => {
  const own = describeCluster("public", ["ca"]);
  const ack = describeCluster("public", ["ca"], "c1");
  const other = describeCluster("other", ["other"]);

  for (const [change, recorded, current] of [
    ["another address", own, describeCluster("private", ["ca"])],
    ["a new CA", own, describeCluster("public", ["new"])],
    ["another address during a CA rotation", own, describeCluster("private", ["new", "ca"])],
    ["a new address and CA on ACK", ack, describeCluster("private", ["new"], "c1")],
    ["a switch from ACK to a kubeconfig", ack, describeCluster("private", ["ca"])],
    ["a switch from a kubeconfig to ACK", own, ack],
    ["a renamed context", { ...own, localContext: "a" }, { ...own, localContext: "b" }],
    ["a colleague's proxy", { ...own, localContext: "a" }, { ...other, localContext: "a" }],
  ] as const) {
    it(`is the same after ${change}`, () => {
      equal(getClusterIdentifier(recorded, current), getClusterIdentifier(recorded, recorded) ?? "missing");
    });
  }

  it("changes for another cluster", () => {
    equal(getClusterIdentifier(ack, describeCluster("public", ["ca"], "c2")), "c2");
    equal(getClusterIdentifier(own, other), other.digests[0]);
    notEqual(other.digests[0], getClusterIdentifier(own, own));
  });

  it("is unset, which replaces nothing, if the kubeconfig cannot be read", () => {
    for (const kubeconfig of ["", "text", "a: [", "clusters: 1", "contexts: [null]", "missing/file"]) {
      equal(getClusterIdentifier(own, readFingerprint({ kubeconfig })), undefined, kubeconfig);
    }
  });
});

describe("reading a kubeconfig", () => {
  it("finds the same cluster in a Windows file that names its CA by a relative path", () => {
    const directory = createTempDir();
    const write = (name: string, text: string) =>
      writeFileSync(join(directory, name), `\uFEFF${text.replace(/\n/g, "\r\n")}`);

    write("ca.pem", toPem("ca"));
    write("config", renderKubeconfig("test", { server: "public", "certificate-authority": "ca.pem" }, {}));
    deepEqual(readFingerprint({ kubeconfig: join(directory, "config") }), describeCluster("public", ["ca"]));
  });

  it("never falls back to the current context", () => {
    equal(selectContext(render("public", []), "typo"), undefined);
  });

  it("converts a client certificate to the output of a credential plugin", () => {
    const user = { "client-certificate-data": encode("certificate"), "client-key-data": encode("key") };

    deepEqual(JSON.parse(renderExecCredential(render("public", [], user)) ?? ""), {
      apiVersion: "client.authentication.k8s.io/v1",
      kind: "ExecCredential",
      status: { clientCertificateData: "certificate", clientKeyData: "key" },
    });
    equal(renderExecCredential(render("public", [])), undefined);
  });
});
