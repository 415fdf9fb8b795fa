// The encoding of user data that does not fit as gzip in base64: LZMA, in the 94 visible ASCII characters. The result is
// about a sixth smaller, but it takes longer to compute, and the instance needs Python to decode it.

/** The synchronous API of the lzma package. Its bytes are signed, and it returns text as a string if it can. */
interface Lzma {
  compress(bytes: Uint8Array, level: number): number[];
  decompress(bytes: Uint8Array): string | number[];
}

/** The lowest level whose dictionary holds the whole script. Higher ones are slower, and save next to nothing. */
const compressionLevel = 2;

/** Where the header of the .lzma format holds the uncompressed size. */
const sizeField = { start: 5, end: 13 };

const base = 94n;
const firstDigit = "!".charCodeAt(0);

/** A block is one little-endian number: 94^11 is just above 256^9. The last block may be shorter. */
const blockBytes = 9;
const blockDigits = 11;

/** Decodes one line from stdin, as `decodeDense` does. Runs on Python 3.6 and later, and has no single quotes. */
export const pythonDecoder = `import lzma, re, sys
data = b""
for block in re.findall(b".{1,11}", input().encode()):
 data += sum((c-33) * 94**i for i, c in enumerate(block)).to_bytes(len(block)*9//11, "little")
sys.stdout.buffer.write(lzma.decompress(data))`;

export function encodeDense(text: string): string {
  const compressed = Buffer.from(loadLzma().compress(Buffer.from(text), compressionLevel));

  // The package writes both the size and an end marker, which liblzma rejects before 5.2.6. This size means "unknown".
  compressed.fill(0xff, sizeField.start, sizeField.end);

  return encodeBase94(compressed);
}

export function decodeDense(encoded: string): string {
  return Buffer.from(loadLzma().decompress(decodeBase94(encoded))).toString();
}

/** Most stacks never need the package, so it is loaded on demand. */
function loadLzma(): Lzma {
  return require("lzma") as Lzma;
}

function encodeBase94(bytes: Buffer): string {
  let text = "";
  for (let offset = 0; offset < bytes.length; offset += blockBytes) {
    const block = bytes.subarray(offset, offset + blockBytes);
    const digitCount = Math.ceil((block.length * blockDigits) / blockBytes);

    let value = block.reduceRight((sum, byte) => sum * 256n + BigInt(byte), 0n);
    for (let i = 0; i < digitCount; i++) {
      text += String.fromCharCode(firstDigit + Number(value % base));
      value /= base;
    }
  }
  return text;
}

function decodeBase94(text: string): Buffer {
  const bytes: number[] = [];
  for (let offset = 0; offset < text.length; offset += blockDigits) {
    const block = Buffer.from(text.slice(offset, offset + blockDigits));
    const byteCount = Math.floor((block.length * blockBytes) / blockDigits);

    let value = block.reduceRight((sum, digit) => sum * base + BigInt(digit - firstDigit), 0n);
    for (let i = 0; i < byteCount; i++) {
      bytes.push(Number(value % 256n));
      value /= 256n;
    }
  }
  return Buffer.from(bytes);
}
