// Turns the PATH arguments and --without into a filter on items. An item is declared if a file or consul:secretKeys
// defines it.

import { closest, distance } from "fastest-levenshtein";
import type { DesiredState } from "../../../lib/contents/desired";
import { decodeFileName } from "../../../lib/contents/folder/names";
import { directories, idOf, indexById, ItemRef, Kind, kinds, pathOf, splitName } from "../../../lib/consul/kinds/model";
import { escapeControlCharacters } from "../../../lib/util/escape";

/** The items that the PATH arguments and --without select. */
export interface Selection {
  readonly kinds: readonly Kind[];
  /** Every selected key starts with one of these. */
  readonly keyPrefixes: readonly string[];
  /** The key prefixes that --without excludes. */
  readonly without: readonly string[];
  readonly includes: (item: ItemRef) => boolean;
  /** The items that paths name exactly, for paths that match nothing declared. */
  readonly undeclared: readonly ItemRef[];
  /** @throws if a path matches neither a declared item nor one of these */
  readonly assertMatches: (found: readonly ItemRef[]) => void;
}

export function kindOfPath(path: string): Kind | undefined {
  return kinds.find((kind) => directories[kind] === splitName(path)[0]);
}

function isWithin(path: string, parent: string): boolean {
  return path === parent || path.startsWith(parent.endsWith("/") ? parent : `${parent}/`);
}

/** @param paths paths of items, such as entries/service-defaults/web, or of files, such as entries/web.hcl */
export function select(desired: DesiredState, paths: readonly string[], without: readonly string[]): Selection {
  const declared = indexById(desired.items);
  const matches = (item: ItemRef, path: string): boolean =>
    isWithin(pathOf(item), path) || isWithin(declared.get(idOf(item))?.file ?? "", path);
  const isExcluded = ({ kind, name }: ItemRef): boolean =>
    kind === "keys" && without.some((prefix) => name.startsWith(prefix));

  const selected = paths.length === 0 ? Object.values(directories) : paths;
  const undeclaredPaths = paths.filter((path) => !desired.items.some((item) => matches(item, path)));
  const keyPaths = selected.filter((path) => kindOfPath(path) === "keys");

  return {
    kinds: kinds.filter((kind) => selected.some((path) => kindOfPath(path) === kind)),
    keyPrefixes: keyPaths.map((path) => {
      const isFileName = desired.items.some(({ file = "" }) => isWithin(file, path));
      return isFileName ? decodeFileName(splitName(path)[1]).key : splitName(path)[1];
    }),
    without,
    includes: (item) => !isExcluded(item) && selected.some((path) => matches(item, path)),
    undeclared: undeclaredPaths.flatMap(toItemRef),
    assertMatches: (found) => {
      // A whole directory such as `queries` is not a typo, even if it is empty.
      const path = undeclaredPaths.find(
        (path) => splitName(path)[1] !== "" && !found.some((item) => matches(item, path)),
      );
      if (path === undefined) return;

      const candidates = desired.items.flatMap((item) => [pathOf(item), item.file ?? ""]);
      const similar = closest(path, ["", ...candidates]);
      const hint = distance(path, similar) <= 2 ? `. Did you mean ${similar}?` : "";
      throw new Error(
        escapeControlCharacters(`${path} matches nothing in the folders or in Consul, or is ignored${hint}`, ""),
      );
    },
  };
}

/** The item that a path names exactly. Empty if it can only be a directory, such as entries/service-defaults. */
function toItemRef(path: string): ItemRef[] {
  const kind = kindOfPath(path);
  const [, name] = splitName(path);
  const lastPart = kind === "entries" || kind === "services" ? splitName(name)[1] : name;
  return kind === undefined || lastPart === "" ? [] : [{ kind, name }];
}
