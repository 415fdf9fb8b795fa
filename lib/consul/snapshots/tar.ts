// Streams the tar format that Consul writes: a few regular files with short names.

import { open } from "fs/promises";

const blockSize = 512;

export interface TarEntry {
  readonly name: string;
  /** Must be read to its end before the next entry. */
  readonly content: AsyncIterable<Buffer>;
}

/** Reads the input to its end, so that a decompressor checks its checksum. */
export async function* readTar(input: AsyncIterable<Buffer>): AsyncGenerator<TarEntry> {
  const chunks = input[Symbol.asyncIterator]();
  let buffered: Buffer = Buffer.alloc(0);

  async function* stream(length: number): AsyncGenerator<Buffer> {
    for (let remaining = length; remaining > 0;) {
      if (buffered.length === 0) {
        const next = await chunks.next();
        if (next.done) throw new Error("unexpected end of file");
        buffered = next.value;
      }
      const piece = buffered.subarray(0, remaining);
      buffered = buffered.subarray(piece.length);
      remaining -= piece.length;
      yield piece;
    }
  }

  for (;;) {
    const header = await collect(stream(blockSize));
    const name = header.toString("latin1", 0, 100).replace(/\0.*/s, "");
    if (name === "") break;

    const size = parseInt(header.toString("latin1", 124, 136), 8);
    if (!isHeader(header) || Number.isNaN(size)) throw new Error("not a tar archive");

    yield { name, content: stream(size) };
    await collect(stream((blockSize - (size % blockSize)) % blockSize));
  }
  while (!(await chunks.next()).done);
}

export async function isTarFile(path: string): Promise<boolean> {
  const file = await open(path);
  try {
    return isHeader((await file.read(Buffer.alloc(blockSize))).buffer);
  } finally {
    await file.close();
  }
}

function isHeader(block: Buffer): boolean {
  return block.toString("latin1", 257, 262) === "ustar";
}

/** @throws if there are more than `limit` bytes */
export async function collect(chunks: AsyncIterable<Buffer>, limit = 1 << 20): Promise<Buffer> {
  let all = Buffer.alloc(0);
  for await (const chunk of chunks) {
    all = Buffer.concat([all, chunk]);
    if (all.length > limit) throw new Error("an entry of the archive is too large");
  }
  return all;
}
