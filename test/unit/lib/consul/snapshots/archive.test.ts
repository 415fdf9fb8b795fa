import { deepEqual, equal, rejects } from "assert/strict";
import { execFileSync } from "child_process";
import fc from "fast-check";
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { Readable } from "stream";
import { gunzipSync, gzipSync } from "zlib";
import { CorruptSnapshotError, recordTypes, writeSnapshot } from "../../../../../lib/consul/snapshots/archive";
import { diffKeys } from "../../../../../lib/consul/snapshots/keys";
import { encodeMap } from "../../../../../lib/consul/snapshots/msgpack";
import { summarizeSnapshot } from "../../../../../lib/consul/snapshots/summary";

// test/local/snapshot-command.test.ts checks the format against Consul, in both directions.

describe("snapshot archives", () => {
  let directory: string;
  before(() => (directory = mkdtempSync(join(tmpdir(), "consul-archive-"))));
  after(() => rmSync(directory, { recursive: true }));

  async function write(name: string, keys: Readonly<Record<string, string>>): Promise<string> {
    const entries = Object.entries(keys).sort(([a], [b]) => Buffer.from(a).compare(Buffer.from(b)));
    const records = [
      { type: recordTypes.header, bytes: encodeMap({ LastIndex: 5n }) },
      ...entries.map(([Key, Value]) => ({
        type: recordTypes.key,
        bytes: Buffer.concat([Buffer.of(recordTypes.key), encodeMap({ Key, Value })]),
      })),
    ];
    await writeSnapshot(join(directory, name), { Index: 5, Size: 0 }, () => Readable.from(records));
    return join(directory, name);
  }

  it("are private, readable by tar, and may have records that span chunks", async () => {
    const file = await write("large", { a: "x".repeat(3 << 20), b: "" });

    equal(statSync(file).mode & 0o777, 0o600);
    equal(execFileSync("tar", ["-tzf", file], { encoding: "utf8" }), "meta.json\nstate.bin\nSHA256SUMS\n");
    equal((await summarizeSnapshot(file)).counts.keys, 2);
  });

  it("are rejected if they are cut off anywhere", async () => {
    const intact = readFileSync(await write("intact", { a: "value" }));

    for (let length = 0; length < intact.length; length += length < intact.length - 20 ? 17 : 1) {
      writeFileSync(join(directory, "cut"), intact.subarray(0, length));
      await rejects(summarizeSnapshot(join(directory, "cut")), CorruptSnapshotError);
    }
  });

  it("are rejected if their content was changed and compressed again", async () => {
    const tar = gunzipSync(readFileSync(await write("intact", { a: "value" }))).toString("latin1");
    writeFileSync(join(directory, "edited"), gzipSync(Buffer.from(tar.replace("value", "other"), "latin1")));

    await rejects(summarizeSnapshot(join(directory, "edited")), /the checksum of state.bin does not match/);
  });

  it("are compared key by key", async () => {
    const keys = fc.dictionary(
      fc.string({ unit: fc.constantFrom("a", "/", "é"), maxLength: 3 }),
      fc.constantFrom("", "1"),
    );
    const property = fc.asyncProperty(keys, keys, async (saved, live) => {
      const found: string[] = [];
      for await (const { key } of diffKeys(await write("saved", saved), await write("live", live), "a")) {
        found.push(key.toString());
      }

      const all = Object.keys({ ...saved, ...live });
      deepEqual(found.sort(), all.filter((key) => key.startsWith("a") && saved[key] !== live[key]).sort());
    });
    await fc.assert(property, { seed: 1, numRuns: 15 });
  });
});
