// Streams the tar format that Consul writes: a few regular files with short names.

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
    if (header.toString("latin1", 257, 262) !== "ustar" || Number.isNaN(size)) throw new Error("not a tar archive");

    yield { name, content: stream(size) };
    await collect(stream(createPadding(size).length));
  }
  while (!(await chunks.next()).done);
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

/** @param size below 8 GiB */
export async function* writeTarEntry(
  name: string,
  size: number,
  content: AsyncIterable<Buffer> | Iterable<Buffer>,
): AsyncGenerator<Buffer> {
  const header = Buffer.alloc(blockSize);
  header.write(name, 0);
  header.write("0000600", 100);
  header.write(size.toString(8).padStart(11, "0"), 124);
  header.write(" ".repeat(8), 148);
  header.write("0", 156);
  header.write("ustar\u000000", 257);
  const checksum = header.reduce((sum, byte) => sum + byte, 0);
  header.write(`${checksum.toString(8).padStart(6, "0")}\0`, 148);

  yield header;
  yield* content;
  yield createPadding(size);
}

export const tarEnd = Buffer.alloc(2 * blockSize);

function createPadding(size: number): Buffer {
  return Buffer.alloc((blockSize - (size % blockSize)) % blockSize);
}
