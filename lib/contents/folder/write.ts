// Writes the items that `contents pull` downloaded to the files of a folder.

import { existsSync, mkdirSync, readdirSync, renameSync, rmdirSync, rmSync, writeFileSync } from "fs";
import { dirname, join } from "path";
import { isEquivalent } from "../compare";
import { directories, FileItem, idOf, indexById, Item, KeyValue } from "../../consul/kinds/model";
import { encodeFileNames, exactFileName } from "./names";
import { encodeValue } from "./text";

/** Paths are relative to the folder. */
export interface WrittenFiles {
  readonly added: string[];
  readonly changed: string[];
  /** Files that differ from Consul and were left as they are. */
  readonly different: string[];
  /** Items whose name is too long for a file. */
  readonly unnamed: string[];
}

const maxFileNameBytes = 255;

/**
 * Adds items to a folder. Files that declare several items or refer to secrets are never overwritten.
 * @param existing what the folder declares now
 */
export function writeFolder(
  directory: string,
  existing: readonly FileItem[],
  items: readonly Item[],
  overwrite: boolean,
): WrittenFiles {
  const result: WrittenFiles = { added: [], changed: [], different: [], unnamed: [] };
  const current = indexById(renameCollidingFiles(directory, existing, items));
  const itemsByFile = Map.groupBy(current.values(), ({ file }) => file);

  // Keeps Git for Windows from converting line endings in files that are published byte for byte.
  if (!existsSync(join(directory, ".gitattributes"))) {
    writeFile(directory, ".gitattributes", `${exactFileName("*")} -text\n`);
  }

  for (const [kind, group] of Map.groupBy(items, (item) => item.kind)) {
    const fileNames = encodeFileNames(
      kind === "keys" ? keyNames([...existing, ...group]) : group.map(({ name }) => name),
    );

    for (const item of group) {
      const old = current.get(idOf(item));
      if (old && isEquivalent(old, item)) continue;

      const { path, bytes } = encodeItem(item, fileNames.get(item.name) ?? "");
      if (path.split("/").some((part) => Buffer.byteLength(part) > maxFileNameBytes)) {
        result.unnamed.push(item.name);
        continue;
      }

      const isOccupied = path !== old?.file && existsSync(join(directory, path));
      const sharesFile = old !== undefined && itemsByFile.get(old.file)?.length !== 1;
      const isProtected = old !== undefined && (!overwrite || old.secret || sharesFile);
      if (isOccupied || isProtected) {
        result.different.push(old?.file ?? path);
        continue;
      }

      writeFile(directory, path, bytes);
      if (old && old.file !== path) rmSync(join(directory, old.file));
      (old ? result.changed : result.added).push(path);
    }
  }
  return result;
}

function keyNames(items: readonly Item[]): string[] {
  return items.filter(({ kind }) => kind === "keys").map(({ name }) => name);
}

function encodeItem({ kind, value }: Item, fileName: string): { path: string; bytes: Buffer | string } {
  const path = `${directories[kind]}/${fileName}`;
  if (kind !== "keys") return { path: `${path}.json`, bytes: `${JSON.stringify(value, null, 2)}\n` };

  const { bytes, exact } = encodeValue(value as KeyValue);
  return { path: exact ? exactFileName(path) : path, bytes };
}

/** Atomic, so that a killed `pull` leaves no truncated value for the next sync to publish. */
function writeFile(directory: string, path: string, bytes: Buffer | string): void {
  const temporary = join(directory, ".pull~");
  mkdirSync(dirname(join(directory, path)), { recursive: true });
  writeFileSync(temporary, bytes);
  renameSync(temporary, join(directory, path));
}

/** Renames the file of a key that becomes a directory too, or that differs from a new key only in case. */
function renameCollidingFiles(directory: string, existing: readonly FileItem[], added: readonly Item[]): FileItem[] {
  const before = encodeFileNames(keyNames(existing));
  const after = encodeFileNames(keyNames([...existing, ...added]));

  return existing.map((item) => {
    if (item.kind !== "keys" || before.get(item.name) === after.get(item.name)) return item;

    const path = `${directories.keys}/${after.get(item.name) ?? ""}`;
    const file = item.file.endsWith(exactFileName("")) ? exactFileName(path) : path;
    mkdirSync(dirname(join(directory, file)), { recursive: true });
    renameSync(join(directory, item.file), join(directory, file));
    removeEmptyDirectories(directory, dirname(item.file));
    return { ...item, file };
  });
}

function removeEmptyDirectories(root: string, directory: string): void {
  if (directory === "." || readdirSync(join(root, directory)).length > 0) return;
  rmdirSync(join(root, directory));
  removeEmptyDirectories(root, dirname(directory));
}
