// KV key names that older clusters can hold and newer releases reject. See "Key names" in
// docs/contributing/assumptions/consul.md.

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

  const decoded = unescape(key);
  if (decoded.startsWith(" ") || decoded.endsWith(" ")) return "starts or ends with a space";
  return decoded.split("/").includes("..") ? "has a .. segment" : undefined;
}

/** The API path of a key. Slashes and dots are escaped too, or the router would remove empty and relative segments. */
export function formatKeyPath(key: Buffer): string {
  const escape = (character: string) => `%${character.charCodeAt(0).toString(16).padStart(2, "0")}`;
  return `kv/${key.toString("latin1").replace(/[^\w-]/g, escape)}`;
}
