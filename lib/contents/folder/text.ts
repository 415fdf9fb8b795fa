// Converts between a file's bytes and a KV value: encodings, line endings and the final newline.

import { isAscii } from "buffer";
import { TextDecoder } from "util";
import { bytesOf, KeyValue, toKeyValue } from "../../consul/kinds/model";
import { referencedSecrets } from "../secrets";
import { checkConflictMarkers, checkLfsPointer } from "./lint";

const byteOrderMarks = [
  { mark: [0xef, 0xbb, 0xbf], encoding: "UTF-8" },
  { mark: [0xff, 0xfe, 0, 0], encoding: "UTF-32LE" },
  { mark: [0, 0, 0xfe, 0xff], encoding: "UTF-32BE" },
  { mark: [0xff, 0xfe], encoding: "UTF-16LE" },
  { mark: [0xfe, 0xff], encoding: "UTF-16BE" },
];

const hint = "Save it as UTF-8, or end a key's file name with %bytes to publish the bytes unchanged";

/** Undefined if the bytes are invalid or the encoding is not supported. */
function decode(encoding: string, bytes: Buffer): string | undefined {
  try {
    return toUnixLineEndings(new TextDecoder(encoding, { fatal: true, ignoreBOM: true }).decode(bytes));
  } catch {
    return undefined;
  }
}

function toUnixLineEndings(text: string): string {
  return text.replace(/\r\n?/g, "\n");
}

/**
 * The text of a file, without a byte-order mark and with Unix line endings.
 * @returns undefined for a binary file
 * @throws if the encoding is ambiguous
 */
export function decodeText(bytes: Buffer): string | undefined {
  if (isAscii(bytes) && !bytes.includes(0)) return toUnixLineEndings(bytes.toString());

  const marked = byteOrderMarks.find(({ mark }) => mark.every((byte, i) => bytes[i] === byte));
  if (marked) {
    const text = decode(marked.encoding, bytes.subarray(marked.mark.length));
    if (text === undefined) throw new Error(`it starts as ${marked.encoding} but cannot be decoded. ${hint}`);
    return text;
  }

  if (bytes.includes(0)) {
    if (looksLikeUtf16(bytes)) throw new Error(`it looks like UTF-16 without a byte-order mark. ${hint}`);
    return undefined;
  }

  const text = decode("UTF-8", bytes);
  if (text !== undefined) {
    if (looksLikeGbk(text)) throw new Error(`it looks like GBK (if it is UTF-8, add a byte-order mark). ${hint}`);
    return text;
  }

  const hasControlCharacters = /[\x00-\x08\x0b\x0e-\x1f\x7f]/.test(bytes.toString("latin1"));
  if (hasControlCharacters) return undefined;

  const line = bytes.toString().split("\ufffd")[0]?.split("\n").length ?? 1;
  throw new Error(`line ${line} is not UTF-8; it may be GBK or another legacy encoding. ${hint}`);
}

function looksLikeUtf16(bytes: Buffer): boolean {
  const printable = /^[\p{L}\p{M}\p{N}\p{P}\p{S}\p{Zs}\t\n]+$/u;
  const candidates = bytes.length < 4 ? [] : [decode("UTF-16LE", bytes), decode("UTF-16BE", bytes)];
  return candidates.some((text = "") => printable.test(text) && /[\x20-\x7e\n]/.test(text));
}

/** The everyday letters of Latin, Greek, Cyrillic, Armenian, Hebrew and Arabic, each with the symbols of Latin-1. */
const alphabets = [
  "\u00c0-\u017f",
  "\u0386-\u03ce",
  "\u0400-\u045f",
  "\u0531-\u0587",
  "\u05d0-\u05ea",
  "\u0621-\u0669",
].map((letters) => new RegExp(`^[\u00a0-\u00bf${letters}]+$`));

/**
 * Some Chinese text in GBK is also valid UTF-8, in which it reads as rare letters or a mix of alphabets: 小时 becomes Сʱ.
 * That requires every character to have two bytes, the second of them at least 0xA1.
 */
function looksLikeGbk(text: string): boolean {
  const codes = (text.match(/\P{ASCII}/gu) ?? []).map((character) => character.charCodeAt(0));
  if (!codes.every((code) => code < 0x800 && (code & 0x3f) >= 0x21)) return false;

  // One or two unusual letters within a Latin word are normal in many languages.
  const words = text.match(/[A-Za-z\u0080-\u07ff]+/g) ?? [];
  return words.some((word) => {
    const letters = word.replace(/[A-Za-z]/g, "");
    const isLatinWord = letters !== word && /^[\u0080-\u02ff]*$/.test(letters.normalize().replace(/\p{M}/gu, ""));
    return !isLatinWord && !alphabets.some((alphabet) => alphabet.test(letters));
  });
}

/**
 * The value of a key's file. Editors end a file with a newline, which is dropped from a single line. Longer text keeps
 * it, as with `consul kv put KEY @FILE`.
 */
export function readValue(bytes: Buffer, exact: boolean): KeyValue {
  const text = exact ? undefined : decodeText(bytes);
  if (text === undefined) return toKeyValue(bytes);

  checkConflictMarkers(text);
  checkLfsPointer(text);
  return /^[^\n]*\n+$/.test(text) ? text.slice(0, -1) : text;
}

/** The file that is read back as this value, even after Git for Windows has converted its line endings. */
export function encodeValue(value: KeyValue): { readonly bytes: Buffer; readonly exact: boolean } {
  const raw = bytesOf(value);
  const isSingleLine = typeof value === "string" && value !== "" && /^[^\n\0]*\n*$/.test(value);
  const bytes = isSingleLine ? Buffer.from(`${value}\n`) : raw;

  // Git does not convert files that contain a zero byte.
  const survivesGit = raw.includes(0) || (typeof value === "string" && !value.includes("\r"));
  const isPlain = survivesGit && readsAs(bytes, raw) && referencedSecrets(value).length === 0;
  return isPlain ? { bytes, exact: false } : { bytes: raw, exact: true };
}

function readsAs(file: Buffer, value: Buffer): boolean {
  try {
    return bytesOf(readValue(file, false)).equals(value);
  } catch {
    return false;
  }
}
