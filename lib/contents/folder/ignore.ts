// Decides which items are not managed: those in .consulignore, default exclusions such as editor files, and reserved
// keys such as the ledger.

import ignore, { Ignore } from "ignore";
import { snapshotMetricsKey } from "../../consul/acl/applications";
import { operationPrefix } from "../../consul/lock/operation-lock";
import { peersRecordKey } from "../../peering/model";
import { acceptedClusterKey, pendingRestoreKey } from "../../snapshots/cluster";
import { ledgerRoot } from "../ledger";
import { directories, ItemRef } from "../../consul/kinds/model";

export const ignoreFile = ".consulignore";

/** Keys that this program writes for itself. They can never be declared or pulled. */
export const reservedPrefixes = [
  ledgerRoot,
  snapshotMetricsKey,
  acceptedClusterKey,
  pendingRestoreKey,
  peersRecordKey,
  operationPrefix,
];

export function isReserved({ kind, name }: ItemRef): boolean {
  return kind === "keys" && reservedPrefixes.some((prefix) => name.startsWith(prefix));
}

const editorFiles = ["*.bak", "*.BAK", "*.orig", "*.rej", "*.tmp", "*.iml", ".idea/", ".vscode/", ".svn/", "__MACOSX/"];

/** Where other programs keep their state by default. */
const statePatterns = [
  ...["core", "sys", "logical", "auth", "audit"].map((directory) => `/kv/vault/${directory}/`),
  "/kv/consul-esm/",
  "/kv/consul-terraform-sync/",
  "/kv/_rexec/",
  "/kv/traefik/acme/",
  "/kv/caddytls/",
  "/kv/stolon/cluster/",
  "**/core/keyring",
  "*.tfstate",
  ".lock",
  ".lockinfo",
];

/** Keys that identify the prefix of a program whose prefix is configurable: Vault and Patroni. */
const stateMarkers = [
  /^(kv\/(?:.*\/)?[^/]*vault[^/]*\/)core\/keyring$/,
  /^(kv\/.+\/)core\/(?:seal-config|local-mounts)$/,
  /^(kv\/service\/[^/]+\/)initialize$/,
];

export interface IgnoreRules {
  /** The text of the ignore file. */
  readonly text: string;
  /** Why a path is ignored. Undefined if it is not. */
  readonly reasonFor: (path: string) => string | undefined;
  /** Whether the ignore file excludes the path. Unlike `reasonFor`, this disregards the default exclusions. */
  readonly isListed: (path: string) => boolean;
  /** Whether a `!` line includes the path or a directory above it, which overrides the defaults. */
  readonly isIncluded: (path: string) => boolean;
}

/** @param text gitignore syntax @param paths all known paths, in which other programs' prefixes are detected */
export function createIgnoreRules(text: string, paths: readonly string[]): IgnoreRules {
  const lines = text.split("\n").map((line) => line.trimStart());
  // A pasted path such as kv/hosts[0] must also match itself, although it is a valid glob.
  const listed = matcher(lines.flatMap((line) => [line, line.replaceAll("[", "\\[")]));
  const included = matcher(lines.filter((line) => line.startsWith("!")).map((line) => line.slice(1)));
  const editors = matcher(editorFiles);
  const state = matcher(statePatterns);
  const statePrefixes = paths.flatMap((path) => stateMarkers.flatMap((marker) => marker.exec(path)?.[1] ?? []));

  return {
    text,
    isListed: (path) => listed.ignores(path),
    isIncluded: (path) => included.ignores(path),
    reasonFor: (path) => {
      if (listed.ignores(path)) return `listed in ${ignoreFile}`;
      if (included.ignores(path)) return undefined;
      if (editors.ignores(path)) return "a backup or editor file";

      const isState = state.ignores(path) || statePrefixes.some((prefix) => path.startsWith(prefix));
      return isState ? "another program's state" : undefined;
    },
  };
}

/**
 * Rejects a pattern that can never match. Otherwise a user would believe an item is ignored, delete its file, and the
 * next sync would delete the item from Consul.
 */
export function checkPatterns(text: string): void {
  const roots: readonly string[] = Object.values(directories);

  for (const [i, line] of text.split("\n").entries()) {
    if (
      roots.some((root) =>
        line
          .trim()
          .replace(/^[!./\\]+/, "")
          .startsWith(`${root}\\`),
      )
    ) {
      throw new Error(`line ${i + 1} matches nothing: separate directories with /`);
    }

    const root = /^!?\/?([^#!*?[/]+)\/./.exec(line.trim())?.[1];
    if (root !== undefined && !roots.includes(root)) {
      throw new Error(`line ${i + 1} matches nothing: a path must start with ${roots.join("/, ")}/`);
    }
  }
}

function matcher(patterns: readonly string[]): Pick<Ignore, "ignores"> {
  // The library splits and caches every path, even if it has no patterns.
  if (patterns.every((pattern) => pattern === "")) return { ignores: () => false };

  return ignore({ ignorecase: false, allowRelativePaths: true }).add(patterns);
}
