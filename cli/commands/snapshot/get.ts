// `snapshot get`: reads one key, or the names under a prefix, from the snapshot's file.

import { isUtf8 } from "buffer";
import { KeyEntry, readKeys } from "../../../lib/snapshots/keys";
import { escapeControlCharacters } from "../../../lib/util/escape";
import { showProgress } from "../../framework/output";
import { formatListHint, Snapshot } from "../../snapshots/select";
import { SnapshotResult } from "./result";

interface GetOptions {
  readonly keys?: boolean | undefined;
  readonly json?: boolean | undefined;
}

/** @throws if the snapshot has no such key, or none under the prefix */
export async function get(snapshot: Snapshot, key: string, options: GetOptions): Promise<SnapshotResult> {
  for (const warning of snapshot.warnings) showProgress(`warning: ${warning}`);

  // Keys are in byte order, so the key itself precedes all longer ones.
  const entries = readKeys(snapshot.file, key);
  try {
    const { value: first } = await entries.next();
    if (first === undefined) throw createMissingKeyError(snapshot, key);

    // The UI creates a folder as an empty key that ends in a slash.
    const isExact = first.key.equals(Buffer.from(key));
    const isFolder = (key === "" || key.endsWith("/")) && !(isExact && first.value.length > 0);
    if (options.keys || isFolder) {
      const names = [first.key.toString()];
      for await (const entry of entries) names.push(entry.key.toString());
      return reportNames(snapshot, key, names);
    }

    if (!isExact) throw createPrefixError(snapshot, key, first);
    return reportValue(snapshot, first, options);
  } finally {
    await entries.return(undefined);
  }
}

function reportNames({ id, taken, warnings }: Snapshot, prefix: string, keys: readonly string[]): SnapshotResult {
  return {
    exitCode: 0,
    lines: keys.map((name) => escapeControlCharacters(name, "")),
    json: { ok: true, id, taken: taken ?? null, prefix, keys, warnings },
  };
}

function reportValue({ id, taken, warnings }: Snapshot, entry: KeyEntry, { json }: GetOptions): SnapshotResult {
  const key = entry.key.toString();
  const encoding = isUtf8(entry.value) ? "utf8" : "base64";
  if (encoding === "base64" && !json) {
    throw new Error(`the value of ${JSON.stringify(key)} is not UTF-8 text. Pass --json to get it in base64`);
  }

  const value = entry.value.toString(encoding);
  return {
    exitCode: 0,
    lines: [value.replace(/\n$/, "")],
    raw: value,
    // Flags have 64 bits, which a JSON number may not hold.
    json: { ok: true, id, taken: taken ?? null, key, value, encoding, flags: String(entry.flags), warnings },
  };
}

function createMissingKeyError({ id }: Snapshot, key: string): Error {
  const hint = key.startsWith("/")
    ? "Omit the leading slash"
    : `List a shorter prefix with --keys, or choose another snapshot from ${formatListHint()}`;
  return new Error(`${id} has no key that is or starts with ${JSON.stringify(key)}. ${hint}`);
}

function createPrefixError({ id }: Snapshot, key: string, longer: KeyEntry): Error {
  return new Error(
    `${id} has no key ${JSON.stringify(key)}, only longer ones such as ${JSON.stringify(longer.key.toString())}. ` +
      "Pass --keys to list them",
  );
}
