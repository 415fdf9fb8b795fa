// Finds the running programs that keep their state in keys. They do not expect anyone else to write those.

import { SnapshotSummary } from "../snapshots/summary";

export interface Owner {
  readonly program: "Vault" | "Patroni" | "Terraform" | "other";
  /** Ends with a slash, except for Terraform's, which is also the key of its state. */
  readonly prefix: string;
  /** A key that the program holds with a session. */
  readonly lock: string;
}

/** By prefix. */
export type Owners = ReadonlyMap<string, Owner>;

export function findOwners({ heldKeys, lockInfoKeys }: Pick<SnapshotSummary, "heldKeys" | "lockInfoKeys">): Owners {
  const owners = new Map<string, Owner>();

  for (const lock of heldKeys) {
    const directory = lock.slice(0, lock.lastIndexOf("/") + 1);
    const [, vault] = /^(.*\/|)core\/lock$/.exec(lock) ?? [];
    const [, scope] = /^(.+\/)members\/[^/]+$/.exec(lock) ?? [];
    const add = (program: Owner["program"], prefix: string) => owners.set(prefix, { program, prefix, lock });

    if (vault !== undefined) add("Vault", vault);
    else if (scope !== undefined && (scope.startsWith("service/") || heldKeys.has(`${scope}leader`))) {
      add("Patroni", scope);
    } else if (lockInfoKeys.has(`${lock}info`)) add("Terraform", directory.slice(0, -1));
    else if (directory !== "" && !owners.has(directory)) add("other", directory);
  }
  return owners;
}

/** Returns the owners whose prefix contains a key. */
export function listOwnersOf(key: string, owners: Owners): Owner[] {
  const ancestors = [...key.matchAll(/\//g)].flatMap(({ index }) => [key.slice(0, index), key.slice(0, index + 1)]);
  return [...new Set(["", ...ancestors, key])].flatMap((prefix) => owners.get(prefix) ?? []);
}

/** Vault's lock holds only an ID. Its standbys find the active node in the key with that ID. */
export function isVaultLeaderKey(key: string, owners: Owners): boolean {
  const [, prefix] = /^(.*\/|)core\/leader\/[^/]+$/.exec(key) ?? [];
  return prefix !== undefined && owners.get(prefix)?.program === "Vault";
}
