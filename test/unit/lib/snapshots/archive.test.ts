import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import fc from "fast-check";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { gunzipSync, gzipSync } from "zlib";
import { CorruptSnapshotError } from "../../../../lib/snapshots/archive";
import { diffKeys } from "../../../../lib/snapshots/keys";
import { summarizeSnapshot } from "../../../../lib/snapshots/summary";
import { buildSnapshot, encodeMap, packSnapshot } from "../../../support/fixtures/snapshot-file";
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
    const { counts, unsupported } = await summarizeSnapshot(write("later", { a: "" }, [[46, { Later: "type" }]]));
    deepEqual([counts.keys, unsupported], [1, ["type 46 (1)"]]);
  });

  it("may have the feature gates of Consul 2.1, which describe the running cluster", async () => {
    const { unsupported } = await summarizeSnapshot(write("gates", {}, [[45, { Feature: "gate" }]]));
    deepEqual(unsupported, []);
  });

  it("may have values that compress well", async () => {
    const zeros = Object.fromEntries(Array.from({ length: 50 }, (_, i) => [`k${i}`, "\0".repeat(500_000)]));
    equal((await summarizeSnapshot(write("sparse", zeros))).counts.keys, 50);
  });

  describe("are rejected, with the cause, if they unpack to", () => {
    const header = encodeMap({ LastIndex: 5n });
    const size = 20 << 20;
    const withRecord = (...parts: Buffer[]) => packSnapshot(Buffer.concat([header, ...parts]));
    const nested = Buffer.concat([Buffer.alloc(100_000, 0x91), Buffer.of(0)]);

    const cases: Record<string, [build: () => Buffer, cause: RegExp]> = {
      "zeros in place of the records": [() => packSnapshot(Buffer.alloc(size)), /filled with empty records/],
      "empty maps": [() => withRecord(Buffer.alloc(size, Buffer.of(2, 0x80))), /filled with empty records/],
      "zeros in place of the archive": [() => gzipSync(Buffer.alloc(size)), /mostly padding/],
      "a list of zeros": [
        () => withRecord(Buffer.of(0, 0xdd, 0x01, 0x40, 0, 0), Buffer.alloc(size)),
        /a record has more than 1000000 values/,
      ],
      "a string of zeros": [
        () => withRecord(Buffer.of(2, 0xdb, 0x10, 0, 0, 0), Buffer.alloc(size)),
        /a record is larger than 64 MiB/,
      ],
      "a deeply nested record": [() => withRecord(Buffer.of(0), nested), /nested more than 1000 levels deep/],
      "one of a type that only Consul reads": [() => withRecord(Buffer.of(7), nested), /nested more than 1000 levels/],
      "a deeply nested config entry": [
        () => withRecord(Buffer.of(22, 0xdb, 0, 0x01, 0x86, 0xa1), nested),
        /nested more than 1000 levels deep/,
      ],
    };

    for (const [name, [build, cause]] of Object.entries(cases)) {
      it(name, async () => {
        writeFileSync(join(directory, "filled"), build());

        const error: unknown = await summarizeSnapshot(join(directory, "filled")).catch((thrown: unknown) => thrown);

        ok(error instanceof CorruptSnapshotError, "it is not reported as corrupt");
        match(error.message, cause);
      });
    }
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
    const property = fc.property(keys, keys, async (saved, live) => {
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
