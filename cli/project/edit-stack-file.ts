import { existsSync, mkdirSync, readFileSync, realpathSync, renameSync, statSync, writeFileSync } from "fs";
import { dirname, join } from "path";
import { isDeepStrictEqual } from "util";
import { parse } from "yaml";
import { maxAliasCount } from "../../lib/util/yaml";
import { decodeValidText } from "../../lib/util/text";
import { projectDir } from "./paths";
import { getStackFileName, readProject, resolvePulumiFile } from "./stack-file";
import { editYaml, formatInline, Path } from "./yaml-edit";

/** A change to one `consul:` setting. */
export interface Edit {
  /** Such as `["apps", 0, "tokenGeneration"]`. A key in another namespace is given in full. */
  readonly path: readonly [setting: string, ...Path];
  /** Undefined removes the key or list item. */
  readonly value: unknown;
  /** Shown in place of the index in the path. */
  readonly itemName?: string;
}

type Tree = Record<string | number, unknown>;

/** Such as `set apps[orders].tokenGeneration to 2`. */
export function formatEdit({ path, value, itemName }: Edit): string {
  const name = path.map((key) => (typeof key === "number" ? `[${itemName ?? key}]` : `.${key}`)).join("");
  return value === undefined ? `remove ${name.slice(1)}` : `set ${name.slice(1)} to ${formatInline(value)}`;
}

/**
 * Applies edits to a stack file, all or none. Comments, layout and CRLF are kept. The result is UTF-8.
 * @throws with the edits to make manually, if an edit would have another effect as well, for example through a YAML anchor
 */
export function editStackFile(stack: string, edits: readonly Edit[], directory = projectDir): void {
  const fileName = getStackFileName(stack, directory);
  const file = join(directory, fileName);
  // The npm package runs the local cluster from a bundled stack file until the project has its own.
  const source = realpathSync(resolvePulumiFile(directory, fileName));

  // Pulumi reads a lone CR as a line break, and the YAML library does not.
  let text = decodeValidText(readFileSync(source)).replace(/\r(?!\n)/g, "\n");
  for (const edit of edits) {
    try {
      if (fileName.endsWith(".json")) throw new Error("only stack files in YAML can be edited");
      text = applyEdit(text, edit, directory);
    } catch (cause) {
      const manualEdits = edits.map(formatEdit).join(", ");
      const message = `cannot edit ${fileName}: ${(cause as Error).message}. Edit it yourself (${manualEdits})`;
      throw new Error(`${message}, then run this command again`, { cause });
    }
  }

  const destination = existsSync(file) ? source : file;
  const temporary = `${destination}.${process.pid}.tmp`;
  mkdirSync(dirname(destination), { recursive: true });
  writeFileSync(temporary, text, { mode: statSync(source).mode });
  renameSync(temporary, destination);
}

/** Returns a copy of the settings, by name without `consul:`, as they will be after the edits. */
export function applyEditsToSettings(settings: Readonly<Tree>, edits: readonly Edit[]): Tree {
  return edits.reduce<Tree>((tree, { path, value }) => setIn(tree, path, value) as Tree, settings);
}

function applyEdit(text: string, { path: [setting, ...path], value }: Edit, directory: string): string {
  const expected = parseTree(text);
  const config = (expected.config ??= {}) as Tree;
  const project = readProject(directory);

  const spellings = [`consul:${setting}`, `consul:config:${setting}`, ...(project.name === "consul" ? [setting] : [])];
  const fullKey = setting.includes(":") ? setting : `consul:${setting}`;
  const key = spellings.find((spelling) => spelling in config) ?? fullKey;
  if (!(key in config) && key in project.config) throw new Error(`${key} is set in Pulumi.yaml`);

  // `pulumi config set` without --path stores a structured setting as JSON text.
  const current = config[key];
  const isJsonText = path.length > 0 && typeof current === "string" && current !== "";
  const [fullPath, newValue] = isJsonText
    ? [["config", key], JSON.stringify(setIn(JSON.parse(current), path, value))]
    : [["config", key, ...path], value];

  const edited = editYaml(text, fullPath, newValue);
  if (!isDeepStrictEqual(parseTree(edited), toTree(setIn(expected, fullPath, newValue)))) {
    throw new Error(`${key} uses a YAML anchor, alias or merge key`);
  }
  return edited;
}

function parseTree(text: string): Tree {
  return toTree(parse(text, { merge: true, maxAliasCount, logLevel: "error" }) ?? {});
}

/** Copies a value, so that aliases no longer share their anchor's object. */
function toTree(value: unknown): Tree {
  return JSON.parse(JSON.stringify(value)) as Tree;
}

/** Returns a copy in which the value at the path is replaced, or removed if `value` is undefined. */
function setIn(tree: unknown, [key, ...rest]: Path, value: unknown): unknown {
  if (key === undefined) return value;
  if (value === undefined && (tree ?? undefined) === undefined) return tree;

  const child = setIn((tree as Tree | undefined)?.[key], rest, value);
  if (Array.isArray(tree)) {
    const [items, index] = [tree as unknown[], Number(key)];
    return [...items.slice(0, index), ...(child === undefined ? [] : [child]), ...items.slice(index + 1)];
  }
  return Object.fromEntries(Object.entries({ ...(tree as Tree), [key]: child }).filter(([, v]) => v !== undefined));
}
