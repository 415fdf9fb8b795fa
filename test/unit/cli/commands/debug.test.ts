import { deepEqual, equal, ok } from "assert/strict";
import { randomBytes, randomUUID } from "crypto";
import { redact, redactLines } from "../../../../lib/util/redact";
import { generatePrivateKey } from "../../../../cli/local-cluster/certificates";

describe("redacting a debug bundle", () => {
  const redactText = (text: string, known: readonly string[] = []) =>
    redact(new Map([["a", text]]), known).get("a") ?? "";

  it("removes a known secret verbatim, JSON-escaped, base64-encoded and line by line", () => {
    const key = String(generatePrivateKey({ algorithm: "ECDSA", ecdsaCurve: "P256" }).outputs.privateKeyPem);
    const secret = 'a "quoted" secret';
    const line = key.split("\n")[1] ?? "";
    const text = [key, JSON.stringify({ key, secret }), Buffer.from(secret).toString("base64"), `x${line}y`].join("\n");

    const redacted = redactText(text, [key, secret]);

    for (const part of [line, "quoted", Buffer.from(secret).toString("base64")]) ok(!redacted.includes(part), redacted);
  });

  const secretFormats: [string, string][] = [
    ["a private key", String(generatePrivateKey({ algorithm: "ECDSA", ecdsaCurve: "P256" }).outputs.privateKeyPem)],
    ["a truncated private key", "-----BEGIN EC PRIVATE KEY-----\nMHcCAQEEIabc"],
    ["a gossip key of 32 bytes", randomBytes(32).toString("base64")],
    ["a gossip key of 16 bytes", randomBytes(16).toString("base64")],
    ["a token", randomUUID()],
    ["an uppercase token", randomUUID().toUpperCase()],
    ["an Alibaba Cloud AccessKey ID", "LTAI5tQx7cYJ9example01"],
    ["a service account token", "eyJhbGciOiJSUzI1NiIsIm.eyJpc3MiOiJrdWJlcm5ldGVz.c2lnbmF0dXJlLXNpZ25hdHVyZQ"],
  ];
  for (const [description, secret] of secretFormats) {
    it(`removes anything that resembles ${description}`, () => {
      for (const text of [secret, `a "${secret}" b`, `key=${secret}\nnext`]) {
        const redacted = redactText(text);
        ok(redacted.includes("[secret]"), redacted);
        ok(!redacted.includes(secret.split("\n").at(1) ?? secret) && !redacted.includes(secret), redacted);
      }
    });
  }

  it("removes the value of a field whose name suggests a secret", () => {
    for (const name of ["X-Consul-Token", "AccessKeySecret", "SecurityToken", '"SecretID"', "password"]) {
      equal(redactText(`${name}: abc-def-ghi-jkl end`), `${name}: [secret] end`);
    }
  });

  it("keeps node IDs and accessor IDs across files, and digests and timestamps", () => {
    const [node, accessor, token] = [randomUUID(), randomUUID(), randomUUID()];
    const files = new Map([
      ["raft", JSON.stringify({ Servers: [{ ID: node, Address: "10.0.0.1:8300" }] })],
      ["self", JSON.stringify({ AccessorID: accessor })],
      ["log", `joined ${node}; accessor ${accessor}; token ${token}`],
      ["digest", `${"0123456789abcdef".repeat(4)} 2026-11-29T12:00:00Z`],
    ]);

    const redacted = redact(files, []);

    equal(redacted.get("log"), `joined ${node}; accessor ${accessor}; token [secret]`);
    for (const name of ["raft", "self", "digest"]) equal(redacted.get(name), files.get(name));
    // A known secret is removed even from an ID field.
    equal(redact(new Map([["a", JSON.stringify({ ID: token })]]), [token]).get("a"), '{"ID":"[secret]"}');
    deepEqual([...redacted.keys()], [...files.keys()]);
  });

  it("keeps the accessor ID of a denied request", () => {
    const line = `Permission denied: token with AccessorID '${randomUUID()}' lacks permission 'key:read'`;
    equal(redactText(line), line);
  });

  it("removes a private key from log lines, even if its first line is cut off", () => {
    const key = String(generatePrivateKey({ algorithm: "ECDSA", ecdsaCurve: "P256" }).outputs.privateKeyPem);
    const lines = key.trim().split("\n");

    deepEqual(redactLines([...lines, "next"], []), [...lines.slice(1).map(() => "[secret]"), lines.at(-1), "next"]);
    deepEqual(redactLines(lines.slice(1, 3), []), ["[secret]", "[secret]"]);
  });
});
