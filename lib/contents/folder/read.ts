// Reads a contents folder into items, and collects errors and warnings with the path of their file.

import { Dirent, existsSync, readdirSync, readFileSync, statSync } from "fs";
import { join } from "path";
import { formatList } from "../format";
import { bytesOf, directories, FileItem, idOf, Item, ItemRef, Kind, kinds, pathOf } from "../../consul/kinds/model";
import { referencedSecrets } from "../secrets";
import { checkPatterns, createIgnoreRules, ignoreFile, IgnoreRules } from "./ignore";
import { checkConflictMarkers, checkValueSize, maxValueSize } from "./lint";
import { decodeFileName, isSystemFile } from "./names";
import { findCheckCollisions, shareNodeFields } from "./nodes";
import { readObjects } from "./objects";
import { decodeFile, readValue } from "./text";

export interface Folder {
  readonly items: readonly FileItem[];
  /** The IDs of the items, including keys whose file has an error. */
  readonly ids: readonly string[];
  readonly ignore: IgnoreRules;
  /** The items in files that the ignore file lists by file name. */
  readonly ignoredIds: ReadonlySet<string>;
  readonly errors: readonly string[];
  readonly warnings: readonly string[];
}

export class FolderError extends Error {
  constructor(folder: string, errors: readonly string[]) {
    super(`${folder}: ${errors.length === 1 ? "1 error" : `${errors.length} errors`}:\n${formatList(errors, 20)}`);
  }
}

interface File {
  readonly kind: Kind;
  readonly path: string;
  readonly entry: Dirent;
}

interface FileContent {
  readonly items: FileItem[];
  readonly errors: string[];
  /** The key that the file's name stands for. */
  key?: ItemRef;
}

/** Reads a contents folder and collects all errors. A missing folder is empty. docs/operations/contents.md has the rules. */
export function readFolder(directory: string): Folder {
  const errors = findUnexpectedFiles(directory);
  const warnings: string[] = [];
  const files = kinds.flatMap((kind) => listFiles(directory, kind, directories[kind]));
  const ignore = createIgnoreRules(
    readIgnoreFile(directory, errors),
    files.map(({ path }) => path),
  );

  const items = new Map<string, FileItem>();
  const keyIds: string[] = [];
  const ignoredIds = new Set<string>();
  for (const file of files) {
    const content = readFile(directory, file);
    const path = content.key ? pathOf(content.key) : file.path;

    if (ignore.isListed(path) || ignore.isListed(file.path)) {
      for (const item of content.key ? [content.key] : content.items) ignoredIds.add(idOf(item));
      continue;
    }
    const reason = ignore.reasonFor(path);
    if (reason !== undefined) {
      warnings.push(`${file.path}: skipped as ${reason}. To manage it, add "!${path}" to ${ignoreFile}`);
      continue;
    }

    if (content.key) keyIds.push(idOf(content.key));
    errors.push(...content.errors.map((error) => `${file.path}: ${error}`));
    for (const item of content.items.filter((item) => !ignore.isListed(pathOf(item)))) {
      const duplicate = items.get(idOf(item));
      if (duplicate) errors.push(`${file.path}: ${duplicate.file} also declares ${item.name}. Keep one of the two`);
      else items.set(idOf(item), item);
    }
  }

  errors.push(...findCheckCollisions([...items.values()]));
  const ids = [...new Set([...keyIds, ...items.keys()])];
  return { items: shareNodeFields([...items.values()], errors), ids, ignore, ignoredIds, errors, warnings };
}

function readIgnoreFile(directory: string, errors: string[]): string {
  const path = join(directory, ignoreFile);
  try {
    const text = existsSync(path) ? readText(readFileSync(path)) : "";
    checkPatterns(text);
    return text;
  } catch (error) {
    errors.push(`${ignoreFile}: ${(error as Error).message}`);
    return "";
  }
}

function readText(bytes: Buffer): string {
  const text = decodeFile(bytes);
  if (text === undefined) throw new Error("not a text file. Save it as UTF-8");
  checkConflictMarkers(text);
  return text;
}

function readFile(directory: string, { kind, path, entry }: File): FileContent {
  const content: FileContent = { items: [], errors: [] };
  const add = (item: Item, exact = false): void => {
    content.items.push({ ...item, file: path, secret: !exact && referencedSecrets(item.value).length > 0 });
  };

  try {
    if (kind === "keys") {
      const { key: name, exact } = decodeFileName(path.slice(directories.keys.length + 1));
      content.key = { kind, name };

      const value = readValue(readBytes(join(directory, path), entry), exact);
      checkValueSize(bytesOf(value).length);
      add({ kind, name, value }, exact);
    } else if (!/\.md$/i.test(path)) {
      const text = readText(readBytes(join(directory, path), entry));
      const report = (field: string, message: string): void => void content.errors.push(`${field}: ${message}`);
      for (const item of readObjects(kind, path, text, report)) add(item);
    }
  } catch (error) {
    content.errors.push((error as Error).message);
  }
  return content;
}

function readBytes(path: string, entry: Dirent): Buffer {
  if (entry.name.includes("\ufffd")) throw new Error("the name is not UTF-8. Rename it");
  if (entry.name === ignoreFile) throw new Error("it is read only at the top of the folder. Move its patterns there");
  if (entry.isSymbolicLink()) {
    throw new Error("it is a symbolic link, which could lead out of the folder. Copy the file");
  }
  if (!entry.isFile()) throw new Error("not a regular file");

  // A UTF-16 file can be twice as large as its value.
  const { size } = statSync(path);
  if (size > 2 * maxValueSize + 4) checkValueSize(size, "the file");
  return readFileSync(path);
}

/** Top-level files and directories that were probably meant to be read. */
function findUnexpectedFiles(directory: string): string[] {
  const expected: readonly string[] = Object.values(directories);
  const isExpected = (entry: Dirent): boolean =>
    entry.isDirectory() ? expected.includes(entry.name) : /\.md$|^(LICENSE|README)/i.test(entry.name);

  return listDirectory(directory)
    .filter((entry) => !isExpected(entry))
    .filter(({ name }) => !name.startsWith("."))
    .map(({ name }) => `${name}: only ${expected.join("/, ")}/ are read. Keys belong in kv/`);
}

function listFiles(root: string, kind: Kind, directory: string): File[] {
  return listDirectory(join(root, directory)).flatMap((entry) => {
    const path = `${directory}/${entry.name}`;
    // A directory whose name is not UTF-8 cannot be opened. It is reported like a file.
    return entry.isDirectory() && !entry.name.includes("\ufffd")
      ? listFiles(root, kind, path)
      : [{ kind, path, entry }];
  });
}

/** An unreadable directory throws: treating it as empty would delete its keys. */
function listDirectory(directory: string): Dirent[] {
  if (!statSync(directory, { throwIfNoEntry: false })?.isDirectory()) return [];

  return readdirSync(directory, { withFileTypes: true })
    .filter(({ name }) => !isSystemFile(name))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}
