// MessagePack, as far as the values of the tls and random providers use it.

import type * as rpc from "@pulumi/pulumi/runtime/rpc";

/** How Pulumi writes a value that a preview does not know. Terraform writes an extension. */
const unknownValue: typeof rpc.unknownValue = "04da6b54-80e4-46f7-96ec-b56ff0331ba9";

const formats = {
  fixmap: 0x80,
  fixarray: 0x90,
  fixstr: 0xa0,
  nil: 0xc0,
  false: 0xc2,
  true: 0xc3,
  uint8: 0xcc,
  uint16: 0xcd,
  uint32: 0xce,
  fixext1: 0xd4,
  str8: 0xd9,
  str16: 0xda,
  str32: 0xdb,
  array32: 0xdd,
  map16: 0xde,
  map32: 0xdf,
  negativeFixint: 0xe0,
} as const;

function packWithLength(format: number, length: number, contents: readonly Buffer[]): Buffer {
  const header = Buffer.alloc(5, format);
  header.writeUInt32BE(length, 1);
  return Buffer.concat([header, ...contents]);
}

export function pack(value: unknown): Buffer {
  if (value === unknownValue) return Buffer.from([formats.fixext1, 0, 0]);
  if (value === null || value === undefined) return Buffer.from([formats.nil]);
  if (typeof value === "boolean") return Buffer.from([value ? formats.true : formats.false]);
  // Terraform accepts every number as a string.
  if (typeof value === "number") return pack(String(value));
  if (typeof value === "string") return packWithLength(formats.str32, Buffer.byteLength(value), [Buffer.from(value)]);
  if (Array.isArray(value)) return packWithLength(formats.array32, value.length, value.map(pack));

  const entries = Object.entries(value);
  return packWithLength(formats.map32, entries.length, entries.flat().map(pack));
}

export function unpack(bytes: Buffer): unknown {
  let offset = 0;

  const readBytes = (length: number): Buffer => bytes.subarray(offset, (offset += length));
  const readUint = (length: number): number => readBytes(length).readUIntBE(0, length);
  const readMap = (length: number): unknown =>
    Object.fromEntries(Array.from({ length }, () => [readValue(), readValue()]));

  function readValue(): unknown {
    const format = readUint(1);
    if (format < formats.fixmap) return format;
    if (format < formats.fixarray) return readMap(format - formats.fixmap);
    if (format < formats.fixstr) return Array.from({ length: format - formats.fixarray }, readValue);
    if (format < formats.nil) return readBytes(format - formats.fixstr).toString();
    if (format >= formats.negativeFixint) return format - 0x100;

    switch (format) {
      case formats.nil:
        return null;
      case formats.false:
      case formats.true:
        return format === formats.true;
      case formats.uint8:
      case formats.uint16:
      case formats.uint32:
        return readUint(2 ** (format - formats.uint8));
      case formats.str8:
      case formats.str16:
        return readBytes(readUint(2 ** (format - formats.str8))).toString();
      case formats.map16:
        return readMap(readUint(2));
      case formats.fixext1:
        readBytes(2);
        return unknownValue;
      default:
        throw new Error(`unsupported MessagePack format 0x${format.toString(16)}`);
    }
  }

  return readValue();
}
