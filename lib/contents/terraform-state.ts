// Recognizes the keys of Terraform's Consul backend. See "Terraform state" in docs/contributing/assumptions/consul.md.

import { constants, gunzipSync } from "zlib";
import { bytesOf, Item } from "../consul/kinds/model";

const chunkName = /\/tfstate\.[0-9a-f]{32}\/\d+$/;

/** The fields of a state, and of the list of chunks that replaces a large one. */
const signatures = [
  ['"terraform_version"', '"lineage"'],
  ['"current-hash"', '"chunks"'],
];

/** A state begins with its signature. This much input cannot expand to more than about 16 MB. */
const maxCompressedBytes = 16 << 10;

/** Whether a key holds a state or a part of one, compressed or not. */
export function isTerraformState({ kind, name, value }: Item): boolean {
  if (kind !== "keys") return false;
  if (chunkName.test(name)) return true;

  const text = typeof value === "string" ? value : decompressStart(bytesOf(value));
  return signatures.some((fields) => fields.every((field) => text.includes(field)));
}

/** Empty if the bytes are not in gzip format. */
function decompressStart(bytes: Buffer): string {
  try {
    return gunzipSync(bytes.subarray(0, maxCompressedBytes), { finishFlush: constants.Z_SYNC_FLUSH }).toString();
  } catch {
    return "";
  }
}
