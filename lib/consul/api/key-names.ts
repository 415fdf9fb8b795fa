// KV key names that older clusters can hold and newer releases reject. See "Key names" in
// docs/contributing/assumptions/consul.md.

import { posix } from "path";
import { unescape } from "querystring";
import { isNewer, isSameVersion } from "../versions/releases";

/**
 * Why this version of Consul rejects a key, to complete the sentence "The name …". Undefined if it accepts the key.
 * Assumes that `disable_kv_key_validation` is not set.
 */
export function findKeyNameProblem(key: string, version: string): string | undefined {
  if (isNewer("1.21.5", version)) return undefined;
  if (key.startsWith("/")) return "starts with /";

  if (isSameVersion(version, "1.21.5")) {
    if (/[^\w,./?&=-]/.test(key)) return "has a character other than letters, digits and ,_./-?&=";
    return key.includes("..") ? "contains .." : undefined;
  }

  if (key.startsWith(" ") || key.endsWith(" ")) return "starts or ends with a space";
  if (key.split("/").includes("..")) return "has a .. segment";

  // Consul does not decode a name that has a malformed escape.
  const isDecoded = key.includes("%") && !/%(?![0-9a-f]{2})/i.test(key);
  if (isDecoded && / |\.\./.test(unescape(key))) return "has a percent escape, and a space or .. once it is decoded";
  return undefined;
}

/** The key that Consul 1.21.5 and later use if a URL has this name. A transaction uses the name as it is. */
export function cleanKeyName(key: string): string {
  return posix.normalize(key);
}

/** The API path of a key. Slashes and dots are escaped too, or the router would remove empty and relative segments. */
export function formatKeyPath(key: Buffer): string {
  const escape = (character: string) => `%${character.charCodeAt(0).toString(16).padStart(2, "0")}`;
  return `kv/${key.toString("latin1").replace(/[^\w-]/g, escape)}`;
}
