import { ignoreFile } from "./ignore";

/**
 * How a key is written as the name of a file below `kv/`, so that every file system and git take it. Nearly every key is
 * its own path. For the others:
 *   %3A         is the byte 3A; a percent sign itself is %25, but only where two hexadecimal digits follow it
 *   name%value  is the key `name` beside a folder of the same name; `%value` alone is an empty name, as in `config/`
 *   name%bytes  is a file that is taken byte for byte, whatever it looks like
 */
const marks = { value: "%value", bytes: "%bytes" } as const;

/** What editors, file managers and git put beside people's files. No key is read from files with these names. */
const systemFile =
  /^(\.DS_Store|\._.*|Thumbs\.db|ehthumbs\.db|desktop\.ini|\.directory|\..*\.sw[a-z]|.*~|#.*#|\.#.*|~\$.*|\.~lock\..*#|\.nfs[0-9a-f]+|\.git.*)$/i;

/** Whether no key is read from a file or folder, since a program put it there for itself. */
export function isSystemFile(name: string): boolean {
  return systemFile.test(name);
}

/** What a file below `kv/` stands for. */
export interface KeyFile {
  readonly key: string;
  /** Whether the file is taken byte for byte. */
  readonly exact: boolean;
}

/** The key of a file. @param path below `kv/`, with slashes @throws one line where the name is no text */
export function decodeFileName(path: string): KeyFile {
  const exact = path.endsWith(marks.bytes);
  const names = (exact ? path.slice(0, -marks.bytes.length) : path).split("/");
  const key = names.map((name) => decoded(name.replace(/(%value)+$/, "")));
  return { key: key.join("/"), exact };
}

/** macOS may write an umlaut as two characters. */
function decoded(name: string): string {
  return name.normalize("NFC").replace(/(%[0-9a-f]{2})+/gi, (codes) => {
    try {
      return decodeURIComponent(codes);
    } catch {
      throw new Error(`${codes} in its name is no character: a percent sign itself is written %25`);
    }
  });
}

/**
 * The file below `kv/` for each key, without `%bytes`. All keys together, since a key that is a folder too, and names that
 * differ in their letter case alone, need names that do not collide.
 */
export function encodeFileNames(keys: readonly string[]): Map<string, string> {
  const folders = new Set<string>();
  const spellings = new Map<string, Set<string>>();
  const place = (names: readonly string[], at: number) => JSON.stringify(names.slice(0, at));
  const spelling = (names: readonly string[], at: number) => `${place(names, at)}${(names[at] ?? "").toLowerCase()}`;
  const all = keys.map((key) => [key, key.split("/")] as const);
  for (const [, names] of all) {
    for (const [at, name] of names.entries()) {
      if (at > 0) folders.add(place(names, at));
      const id = spelling(names, at);
      spellings.set(id, (spellings.get(id) ?? new Set()).add(name));
    }
  }
  return new Map(
    all.map(([key, names]) => {
      const path = names.map((name, at) => {
        const encoded = encode(name, (spellings.get(spelling(names, at))?.size ?? 0) > 1);
        const isKeyAndFolder = at === names.length - 1 && folders.has(place(names, names.length));
        return encoded + (name === "" ? marks.value : "") + (isKeyAndFolder ? marks.value : "");
      });
      return [key, path.join("/")];
    }),
  );
}

/** The name of the same file where the file is to be taken byte for byte. */
export function exactFileName(path: string): string {
  return `${path}${marks.bytes}`;
}

/** Names that stand for devices on Windows, with any ending. */
const device = /^(con|prn|aux|nul|com[0-9¹²³]|lpt[0-9¹²³]|conin\$|conout\$)(\.|$)/i;

/** A name as every file system takes it. @param apart whether another name differs in its letter case alone */
function encode(name: string, apart: boolean): string {
  let encoded = name.replace(/[\u0000-\u001f\u007f%<>:"\\|?*]|[. ]$|^\.(?=\.$)/g, codesOf);
  if (apart) encoded = encoded.replace(/(?<!%[0-9A-F]?)\p{Lu}/gu, codesOf);
  if (name.normalize("NFC") !== name) encoded = encoded.replace(/\P{ASCII}/gu, codesOf);
  if (isSystemFile(encoded) || encoded === ignoreFile) encoded = encoded.replace(/^[^%]|~$/gu, codesOf);
  return device.test(encoded) ? encoded.replace(/^./, codesOf) : encoded;
}

function codesOf(text: string): string {
  return [...Buffer.from(text)].map((byte) => `%${byte.toString(16).toUpperCase().padStart(2, "0")}`).join("");
}
