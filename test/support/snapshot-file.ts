// Builds small files in the format of a snapshot, for tests of the reader that need no Consul.

import { execFileSync } from "child_process";
import { createHash } from "crypto";
import { mkdtempSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { recordTypes } from "../../lib/snapshots/archive";

type Fields = Readonly<Record<string, string | bigint>>;

/** Encodes a MessagePack map of strings and unsigned integers. */
export function encodeMap(fields: Fields): Buffer {
  const withNumber = (first: number, size: 4 | 8, value: bigint): Buffer => {
    const bytes = Buffer.alloc(8);
    bytes.writeBigUInt64BE(value);
    return Buffer.concat([Buffer.of(first), bytes.subarray(8 - size)]);
  };
  const encodeField = (value: string | bigint): Buffer[] =>
    typeof value === "bigint"
      ? [withNumber(0xcf, 8, value)]
      : [withNumber(0xdb, 4, BigInt(Buffer.byteLength(value))), Buffer.from(value)];

  const entries = Object.entries(fields);
  return Buffer.concat([withNumber(0xdf, 4, BigInt(entries.length)), ...entries.flat().flatMap(encodeField)]);
}

/** @param records the type and fields of the records that precede the keys */
export function buildSnapshot(
  keys: Readonly<Record<string, string>>,
  records: readonly (readonly [number, Fields])[] = [],
): Buffer {
  const keyRecords = Object.entries(keys)
    .sort(([a], [b]) => Buffer.from(a).compare(Buffer.from(b)))
    .map(([Key, Value]) => [recordTypes.key, { Key, Value }] as const);
  const encoded = [...records, ...keyRecords].flatMap(([type, fields]) => [Buffer.of(type), encodeMap(fields)]);
  const state = Buffer.concat([encodeMap({ LastIndex: 5n }), ...encoded]);

  const contents = { "meta.json": Buffer.from(JSON.stringify({ Index: 5, Size: state.length })), "state.bin": state };
  const sums = Object.entries(contents).map(
    ([name, bytes]) => `${createHash("sha256").update(bytes).digest("hex")}  ${name}\n`,
  );
  const files = { ...contents, SHA256SUMS: sums.join("") };

  const directory = mkdtempSync(join(tmpdir(), "consul-snapshot-file-"));
  try {
    for (const [name, content] of Object.entries(files)) writeFileSync(join(directory, name), content);
    return execFileSync("tar", ["--format=ustar", "-czf", "-", ...Object.keys(files)], { cwd: directory });
  } finally {
    rmSync(directory, { recursive: true });
  }
}
