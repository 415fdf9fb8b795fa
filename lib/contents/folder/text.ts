// Converts between a file's bytes and a KV value: encodings, line endings and the final newline.

import { bytesOf, KeyValue, toKeyValue } from "../../consul/kinds/model";
import { decodeText, decodeValidText, toUnixLineEndings } from "../../util/text";
import { referencedSecrets } from "../secrets";
import { checkConflictMarkers, checkLfsPointer } from "./lint";

const hint = "save the file as UTF-8, or end a key's file name with %bytes to publish the bytes unchanged";

/**
 * The text of a file, without a byte order mark and with Unix line endings.
 * @returns undefined for a binary file, which is one with a zero character
 */
export function decodeFile(bytes: Buffer): string | undefined {
  return decodeText(bytes).includes("\0") ? undefined : toUnixLineEndings(decodeValidText(bytes, hint));
}

/**
 * The value of a key's file. Editors end a file with a newline, which is dropped from a single line. Longer text keeps
 * it, as with `consul kv put KEY @FILE`.
 */
export function readValue(bytes: Buffer, exact: boolean): KeyValue {
  const text = exact ? undefined : decodeFile(bytes);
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
