// The part of MessagePack (https://github.com/msgpack/msgpack/blob/master/spec.md) that snapshots need. Libraries
// treat strings as UTF-8, but Consul stores binary data in strings.

/** Strings, binary data and extensions are all Buffers. 64-bit integers are bigints. */
export type Value = null | boolean | number | bigint | Buffer | readonly Value[] | ValueMap;

export interface ValueMap {
  readonly [field: string]: Value | undefined;
}

/** The start of a value: its first byte and its length field. */
interface Header {
  readonly kind: "scalar" | "bytes" | "array" | "map";
  readonly size: number;
  /** The number of bytes that follow, or of elements or entries. */
  readonly length: number;
}

/** The formats 0xc4 to 0xdf, as kind, size of the length field, and bytes that this length does not count. */
const formats: readonly (readonly [Header["kind"], number, number])[] = [
  ...[1, 2, 4].map((size) => ["bytes", size, 0] as const), // bin
  ...[1, 2, 4].map((size) => ["bytes", size, 1] as const), // ext
  ...[4, 8, 1, 2, 4, 8, 1, 2, 4, 8].map((size) => ["scalar", 0, size] as const), // float, uint, int
  ...[1, 2, 4, 8, 16].map((size) => ["bytes", 0, size + 1] as const), // fixext
  ...[1, 2, 4].map((size) => ["bytes", size, 0] as const), // str
  ...[2, 4].map((size) => ["array", size, 0] as const),
  ...[2, 4].map((size) => ["map", size, 0] as const),
];

// The limits of one record, far above Consul's. A value beyond them is damaged, and must not be buffered or decoded.
const maxBytes = 64 << 20;
const maxValues = 1_000_000;
const maxDepth = 1000;

const noBytes = Buffer.alloc(0);

/** @returns undefined if the buffer ends before the header does */
function readHeader(buffer: Buffer, offset: number): Header | undefined {
  const first = buffer[offset];
  if (first === undefined) return undefined;
  if (first === 0xc1) throw new Error("invalid MessagePack");
  if (first >= 0x80 && first < 0x90) return { kind: "map", size: 1, length: first - 0x80 };
  if (first >= 0x90 && first < 0xa0) return { kind: "array", size: 1, length: first - 0x90 };
  if (first >= 0xa0 && first < 0xc0) return { kind: "bytes", size: 1, length: first - 0xa0 };

  const format = first < 0xc4 ? undefined : formats[first - 0xc4];
  if (format === undefined) return { kind: "scalar", size: 1, length: 0 };

  const [kind, lengthSize, extra] = format;
  if (offset + 1 + lengthSize > buffer.length) return undefined;

  const length = lengthSize === 0 ? 0 : buffer.readUIntBE(offset + 1, lengthSize);
  return { kind, size: 1 + lengthSize, length: length + extra };
}

/**
 * Returns the offset after the value that starts at `start`, or undefined if the buffer ends first.
 * @throws if the value exceeds a limit, even if it is incomplete
 */
export function findValueEnd(buffer: Buffer, start: number): number | undefined {
  let offset = start;
  let valueCount = 1;
  /** For each open array or map, how many values remain once it has ended. */
  const open: number[] = [];

  for (let remaining = 1; remaining > 0; remaining--) {
    const header = readHeader(buffer, offset);
    if (header === undefined) return undefined;

    offset += header.size;
    if (header.kind === "array" || header.kind === "map") {
      while ((open.at(-1) ?? 0) >= remaining) open.pop();
      open.push(remaining - 1);

      const children = header.kind === "map" ? 2 * header.length : header.length;
      remaining += children;
      valueCount += children;
      if (open.length > maxDepth) throw new Error(`a record is nested more than ${maxDepth} levels deep`);
      if (valueCount > maxValues) throw new Error(`a record has more than ${maxValues} values`);
    } else {
      offset += header.length;
      if (offset - start > maxBytes) throw new Error(`a record is larger than ${maxBytes >> 20} MiB`);
    }
  }
  return offset <= buffer.length ? offset : undefined;
}

/** Returns one string field of the map at `start`, without decoding the others. No bytes if it has no such field. */
export function readStringField(buffer: Buffer, start: number, name: string): Buffer {
  const map = readHeader(buffer, start);
  let offset = start + (map?.size ?? 0);

  for (let remaining = map?.kind === "map" ? map.length : 0; remaining > 0; remaining--) {
    const { size = 0, length = 0 } = readHeader(buffer, offset) ?? {};
    const valueStart = offset + size + length;
    const valueEnd = findValueEnd(buffer, valueStart) ?? buffer.length;

    if (length === name.length && hasText(buffer, offset + size, name)) {
      const value = readHeader(buffer, valueStart);
      return value?.kind === "bytes" && value.length > 0 ? buffer.subarray(valueStart + value.size, valueEnd) : noBytes;
    }
    offset = valueEnd;
  }
  return noBytes;
}

function hasText(buffer: Buffer, offset: number, ascii: string): boolean {
  for (let i = 0; i < ascii.length; i++) if (buffer[offset + i] !== ascii.charCodeAt(i)) return false;
  return true;
}

/** Decodes the value at the start of a buffer. Buffers in the result share its memory. */
export function decode(buffer: Buffer): Value {
  let offset = 0;

  function next(): Value {
    const header = readHeader(buffer, offset);
    if (header === undefined) throw new Error("incomplete MessagePack");

    const start = offset;
    offset += header.size;
    if (header.kind === "array") return Array.from({ length: header.length }, next);
    if (header.kind === "map") {
      const map: Record<string, Value> = Object.create(null) as Record<string, Value>;
      for (let remaining = header.length; remaining > 0; remaining--) map[toText(next())] = next();
      return map;
    }

    offset += header.length;
    if (header.kind === "bytes") return buffer.subarray(start + header.size, offset);
    return decodeScalar(buffer, start, header.length);
  }

  return next();
}

function decodeScalar(buffer: Buffer, offset: number, length: number): Value {
  const first = buffer.readUInt8(offset);
  if (first === 0xc0) return null;
  if (first === 0xc2 || first === 0xc3) return first === 0xc3;
  if (first === 0xca) return buffer.readFloatBE(offset + 1);
  if (first === 0xcb) return buffer.readDoubleBE(offset + 1);
  if (first === 0xcf) return buffer.readBigUInt64BE(offset + 1);
  if (first === 0xd3) return buffer.readBigInt64BE(offset + 1);
  if (length === 0) return buffer.readInt8(offset);
  return first < 0xd0 ? buffer.readUIntBE(offset + 1, length) : buffer.readIntBE(offset + 1, length);
}

/** Returns a string value as text, and anything else as "". */
export function toText(value: Value | undefined): string {
  return Buffer.isBuffer(value) ? value.toString() : "";
}

/** Returns a string value as it is, and anything else as no bytes. */
export function toBytes(value: Value | undefined): Buffer {
  return Buffer.isBuffer(value) ? value : noBytes;
}

/** Returns a map as it is, and anything else as an empty map. */
export function toMap(value: Value | undefined): ValueMap {
  const isMap = typeof value === "object" && value !== null && !Buffer.isBuffer(value) && !Array.isArray(value);
  return isMap ? (value as ValueMap) : {};
}

/** Returns an array as it is, and anything else as an empty array. */
export function toList(value: Value | undefined): readonly Value[] {
  return Array.isArray(value) ? (value as readonly Value[]) : [];
}
