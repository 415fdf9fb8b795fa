// Protocol Buffers without generated code.

import { BinaryReader, BinaryWriter } from "google-protobuf";

/** Encodes strings, bytes or nested messages as the fields 1, 2 and so on. */
export function encodeMessage(...fields: readonly (string | Buffer)[]): Buffer {
  const writer = new BinaryWriter();
  for (const [index, field] of fields.entries()) writer.writeBytes(index + 1, new Uint8Array(Buffer.from(field)));
  return Buffer.from(writer.getResultBuffer());
}

/** Returns each occurrence of a field. Those of a number or a boolean are empty, and show only that it is not zero. */
export function readRepeated(message: Buffer, field: number): Buffer[] {
  const reader = new BinaryReader(new Uint8Array(message));
  const values: Buffer[] = [];

  while (reader.nextField()) {
    const isWanted = reader.getFieldNumber() === field;
    let value = Buffer.alloc(0);
    if (reader.isDelimited()) value = Buffer.from(reader.readBytes());
    else reader.skipField();

    if (isWanted) values.push(value);
  }
  return values;
}

/** Follows a path of field numbers through nested messages. A missing field is empty. */
export function readField(message: Buffer, ...path: readonly number[]): Buffer {
  return path.reduce((parent, field) => readRepeated(parent, field)[0] ?? Buffer.alloc(0), message);
}
