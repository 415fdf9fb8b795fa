import { deepEqual, equal, match, ok, throws } from "assert/strict";
import fc from "fast-check";
import { decode, findValueEnd, readStringField, toMap, toText } from "../../../../lib/snapshots/msgpack";
import { encodeMap } from "../../../support/fixtures/snapshot-file";

const hex = (text: string) => Buffer.from(text.replaceAll(" ", ""), "hex");

/** One value of each format in the specification. */
const samples: Readonly<Record<string, unknown>> = {
  "7f": 127,
  ff: -1,
  c0: null,
  c2: false,
  c3: true,
  "cc ff": 255,
  "cd 0100": 256,
  "ce ffffffff": 2 ** 32 - 1,
  "cf ffffffffffffffff": 2n ** 64n - 1n,
  "d0 80": -128,
  "d1 8000": -32768,
  "d2 80000000": -(2 ** 31),
  "d3 8000000000000000": -(2n ** 63n),
  "ca 3fc00000": 1.5,
  "cb 3ff8000000000000": 1.5,
  "a1 ff": hex("ff"),
  "d9 01 61": hex("61"),
  "da 0001 61": hex("61"),
  "db 00000001 61": hex("61"),
  "c4 01 61": hex("61"),
  "c5 0001 61": hex("61"),
  "c6 00000001 61": hex("61"),
  "c7 01 05 61": hex("0561"),
  "d4 05 61": hex("0561"),
  "d7 ff 0000000000000001": hex("ff0000000000000001"),
  "92 01 90": [1, []],
  "dc 0001 01": [1],
  "dd 00000001 01": [1],
};

describe("MessagePack", () => {
  it("decodes each format, and finds its end only once it is complete", () => {
    for (const [text, value] of Object.entries(samples)) {
      const bytes = hex(text);
      deepEqual(decode(bytes), value, text);
      equal(findValueEnd(Buffer.concat([hex("00"), bytes, hex("00")]), 1), bytes.length + 1, text);
      for (let length = 0; length < bytes.length; length++) {
        equal(findValueEnd(bytes.subarray(0, length), 0), undefined, text);
      }
    }
  });

  it("decodes maps of each size class", () => {
    for (const header of ["81", "de 0001", "df 00000001"]) equal(toMap(decode(hex(`${header} a161 02`))).a, 2);
  });

  it("reads one string field of a map", async () => {
    const name = fc.constantFrom("Key", "Keys", "Val", "");
    const fields = fc.dictionary(name, fc.oneof(name, fc.string({ unit: "binary" }), fc.bigInt(0n, 2n ** 64n - 1n)));
    const property = fc.property(fields, name, (map, field) => {
      equal(readStringField(encodeMap(map), 0, field).toString(), typeof map[field] === "string" ? map[field] : "");
    });
    await fc.assert(property, { seed: 1 });
  });

  it("rejects the unused format", () => throws(() => findValueEnd(hex("c1"), 0), /invalid MessagePack/));

  it("decodes any text and 64-bit number", async () => {
    const property = fc.property(fc.string({ unit: "binary" }), fc.bigInt(0n, 2n ** 64n - 1n), (text, number) => {
      const decoded = toMap(decode(encodeMap({ text, number })));
      deepEqual([toText(decoded.text), decoded.number], [text, number]);
    });
    await fc.assert(property, { seed: 1 });
  });

  it("never finds an end outside arbitrary bytes", async () => {
    const property = fc.property(fc.uint8Array(), (bytes) => {
      const buffer = Buffer.from(bytes.filter((byte) => byte !== 0xc1));
      try {
        ok((findValueEnd(buffer, 0) ?? 0) <= buffer.length);
      } catch (error) {
        match((error as Error).message, /^a record (is larger|has more) than/);
      }
    });
    await fc.assert(property, { seed: 1, numRuns: 1000 });
  });
});
