import { deepEqual, equal, rejects } from "assert/strict";
import fc from "fast-check";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { gunzipSync, gzipSync } from "zlib";
import { CorruptSnapshotError } from "../../../../lib/snapshots/archive";
import { diffKeys } from "../../../../lib/snapshots/keys";
import { summarizeSnapshot } from "../../../../lib/snapshots/summary";
import { buildSnapshot } from "../../../support/fixtures/snapshot-file";
import { useTempDir } from "../../../support/runner/temp-dir";

// test/local/snapshot-command.test.ts checks the format against Consul.

describe("snapshot archives", () => {
  const directory = useTempDir();

  function write(name: string, ...contents: Parameters<typeof buildSnapshot>): string {
    writeFileSync(join(directory, name), buildSnapshot(...contents));
    return join(directory, name);
  }

  it("may have records that span chunks", async () => {
    equal((await summarizeSnapshot(write("large", { a: "x".repeat(3 << 20), b: "" }))).counts.keys, 2);
  });

  it("may have record types of a later Consul", async () => {
    const { counts, unsupported } = await summarizeSnapshot(write("later", { a: "" }, [[45, { Feature: "gate" }]]));
    deepEqual([counts.keys, unsupported], [1, ["type 45 (1)"]]);
  });

  it("are compared across chunks", async () => {
    const names = ["a", "b", "c"].flatMap((prefix) => Array.from({ length: 10 }, (_, i) => `${prefix}${i}`));
    const keys = Object.fromEntries(names.map((name) => [name, "x".repeat(300_000)]));
    const live = { ...keys, a9: "", b0: "", b55: "", b9: "", c0: "" };

    const found: string[] = [];
    for await (const { key } of diffKeys(write("saved", keys), write("live", live), "b")) found.push(key.toString());

    deepEqual(found, ["b0", "b55", "b9"]);
  });

  it("are rejected if they are cut off anywhere", async () => {
    const intact = readFileSync(write("intact", { a: "value" }));

    for (let length = 0; length < intact.length; length += length < intact.length - 20 ? 17 : 1) {
      writeFileSync(join(directory, "cut"), intact.subarray(0, length));
      await rejects(summarizeSnapshot(join(directory, "cut")), CorruptSnapshotError);
    }
  });

  it("are rejected if they were cut off and compressed again", async () => {
    const tar = gunzipSync(buildSnapshot({ a: "value" }));

    for (let length = 0; length < tar.lastIndexOf("  state.bin"); length += 32) {
      writeFileSync(join(directory, "cut"), gzipSync(tar.subarray(0, length)));
      await rejects(summarizeSnapshot(join(directory, "cut")), CorruptSnapshotError);
    }
  });

  it("are not called corrupt if the file cannot be read", async () => {
    await rejects(summarizeSnapshot(directory), { code: "EISDIR" });
  });

  it("are rejected if their content was changed and compressed again", async () => {
    const tar = gunzipSync(readFileSync(write("intact", { a: "value" }))).toString("latin1");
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
      for await (const { key } of diffKeys(write("saved", saved), write("live", live), "a")) {
        found.push(key.toString());
      }

      const all = Object.keys({ ...saved, ...live });
      deepEqual(found.sort(), all.filter((key) => key.startsWith("a") && saved[key] !== live[key]).sort());
    });
    await fc.assert(property, { seed: 1, numRuns: 15 });
  });
});
