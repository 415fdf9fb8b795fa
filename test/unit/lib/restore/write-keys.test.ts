import { deepEqual, equal, ok } from "assert/strict";
import { posix } from "path";
import { Request, Send } from "../../../../lib/consul/api/client";
import { KeyChange } from "../../../../lib/restore/key-changes";
import { toWrite, writeKeys } from "../../../../lib/restore/write-keys";

const maxRequestBytes = 512 << 10;

function createKey(name: string, bytes: number): KeyChange {
  const [key, value] = [Buffer.from(name), Buffer.alloc(bytes)];
  const saved = { key, value, flags: 2n ** 64n - 1n, modifyIndex: 1n, lockIndex: 0n, onUnlock: undefined };
  return { action: "create", key, saved, live: undefined };
}

function countWrites({ path, body }: Request): number {
  return path === "txn" ? (JSON.parse(String(body)) as unknown[]).length : 1;
}

describe("writeKeys", () => {
  const cases = {
    "many small values": Array.from({ length: 200 }, (_, i) => createKey(`k${i}`, 8000)),
    "values up to Consul's limit": [255, 256, 385, 512].map((kib) => createKey(`k${kib}`, kib << 10)),
    "names that JSON escapes": Array.from({ length: 100 }, (_, i) => createKey(`${i}`.padEnd(2000, "\x01"), 0)),
  };

  for (const [name, changes] of Object.entries(cases)) {
    it(`keeps each request within 512 KiB, with ${name}`, async () => {
      let written = 0;
      const send: Send = (requests) => {
        for (const request of requests) {
          ok(Buffer.byteLength(request.body ?? "") <= maxRequestBytes);
          written += countWrites(request);
        }
        return Promise.resolve(requests.map((request) => ({ request, status: 200, text: "true" })));
      };

      deepEqual(await writeKeys(send, changes.map(toWrite), () => undefined), { skipped: [], failed: [] });
      equal(written, changes.length);
    });
  }

  /** Consul with the router of Go before 1.22, which decodes a path before it cleans it. */
  const sendToOldRouter: Send = (requests) =>
    Promise.resolve(
      requests.map((request) => {
        const path = `/${decodeURIComponent(request.path.split("?")[0] ?? "")}`;
        if (posix.normalize(path) !== path) return { request, status: 301, text: "" };
        if (Buffer.byteLength(request.body ?? "") > maxRequestBytes) return { request, status: 413, text: "too large" };
        return { request, status: 200, text: "true" };
      }),
    );

  it("uses a transaction for a large key whose URL is redirected", async () => {
    const writes = ["/a", "a//b", "a/./b", "a/../b", ".."].map((name) => toWrite(createKey(name, 380 << 10)));
    deepEqual(await writeKeys(sendToOldRouter, writes, () => undefined), { skipped: [], failed: [] });
  });

  it("reports such a key if it is too large for a transaction", async () => {
    const { failed } = await writeKeys(sendToOldRouter, [toWrite(createKey("/a", 400 << 10))], () => undefined);
    deepEqual(failed, ["/a: Consul, PUT txn: 413 too large"]);
  });

  it("never sends a URL that Consul 1.21.5 and later take for another key", async () => {
    const paths: string[] = [];
    const send: Send = (requests) => {
      paths.push(...requests.map(({ path }) => path));
      return Promise.resolve(requests.map((request) => ({ request, status: 200, text: "true" })));
    };
    const writes = ["a//b", "a/./b", "a/../b", "a/."].map((name) => toWrite(createKey(name, 300 << 10)));

    await writeKeys(send, writes, () => undefined);

    deepEqual(paths, ["txn", "txn", "txn", "txn"]);
  });
});
