import { existsSync, readdirSync, readFileSync } from "fs";
import { join } from "path";
import { jsonSchema } from "../settings";
import type { Json } from "../settings/json-schema";
import { packaged, programDir, projectDir } from "./project-dir";
import { standIn } from "./stand-in";
import { parseGoYaml, Value, ValueMap } from "./go-yaml";

// The one reader of Pulumi.yaml and of stack files. Every task has its settings from here, as `pulumi up` would have them:
// docs/facts/pulumi.md#stack-files.

/** Where a file of Pulumi's is. The package brings those of the cluster on this machine. */
function place(directory: string, name: string): string {
  const own = join(directory, name);
  return packaged && !existsSync(own) ? join(programDir, name) : own;
}

/** Whether a stack has a file. */
export const hasStackFile = (stack: string) => existsSync(place(projectDir, `Pulumi.${stack}.yaml`));

/** What a stack's file and Pulumi.yaml give to the program. */
export interface StackFile {
  /** Key to text or JSON, as the engine hands them over. */
  readonly config: Readonly<Record<string, string>>;
  /** What only Pulumi can read: paths of encrypted values, and `environment` where settings come from Pulumi ESC. */
  readonly unread: readonly string[];
}

/** The stacks that have a file, by name. */
export function stackNames(directory = projectDir): string[] {
  return readdirSync(directory)
    .flatMap((entry) => /^Pulumi\.(.+)\.yaml$/.exec(entry)?.[1] ?? [])
    .sort();
}

/**
 * Reads a stack's file. An encrypted value counts as one that nobody set; within a block a text of the right form stands
 * in its place.
 * @throws one line: no such file, or the file with the place and the remedy
 */
export function readStackFile(stack: string, directory = projectDir): StackFile {
  const name = `Pulumi.${stack}.yaml`;
  if (!existsSync(place(directory, name))) {
    throw new Error(`there is no ${name}; stacks with a file are ${stackNames(directory).join(", ") || "none"}`);
  }
  const project = readProject(directory);
  const unread: string[] = [];
  const own = read(directory, name, (file) => {
    if (isSet(file.get("environment"))) unread.push("environment");
    return configOf(file, project.name).flatMap(([key, value]): [string, string][] => {
      if (!isEncrypted(value)) return [[key, handed(value, key, unread)]];
      unread.push(key);
      return [];
    });
  });
  const config = { ...project.config, ...Object.fromEntries(own) };
  return { config, unread };
}

/**
 * The infrastructure settings of a stack, with defaults. Encrypted settings and the contents settings are omitted, so
 * tests and generated files never depend on a user's data. `readStackFile` and `knownConfig` include the contents.
 * @throws as `readStackFile`
 */
export function stackConfig(stack: string, directory = projectDir): Record<string, string> {
  return { ...defaults(), ...withoutContents(readStackFile(stack, directory).config) };
}

/** The top-level settings that describe a user's data in Consul. */
export const contentsSettings: readonly string[] = [
  "consul:contents",
  "consul:secretKeys",
  "consul:contentsSecrets",
  "consul:contentsAllowDeletions",
];

/** Returns a configuration without `contentsSettings` and `consul:apps[].contents`. */
export function withoutContents(config: Readonly<Record<string, string>>): Record<string, string> {
  const result = Object.fromEntries(Object.entries(config).filter(([key]) => !contentsSettings.includes(key)));

  const apps = blockOf(config, "consul:apps");
  if (Array.isArray(apps)) {
    for (const app of apps as ({ contents?: unknown } | null)[]) delete app?.contents;
    result["consul:apps"] = JSON.stringify(apps);
  }

  return result;
}

/** What the program itself takes for settings that are no blocks and that nobody set, as text. */
function defaults(): Record<string, string> {
  const settings = Object.entries(jsonSchema().properties ?? {}) as [string, Json][];
  return Object.fromEntries(
    settings.flatMap(([key, { default: value }]) =>
      ["string", "number"].includes(typeof value) ? [[`consul:${key}`, String(value)]] : [],
    ),
  );
}

/**
 * The settings of a stack for a cluster that really runs.
 * @throws as `readStackFile`, and where one is encrypted
 */
export function knownConfig(stack: string): Record<string, string> {
  const { config, unread } = readStackFile(stack);
  if (unread.length === 0) return { ...defaults(), ...config };
  throw new Error(
    `Pulumi.${stack}.yaml: ${unread.join(", ")}: only \`pulumi up\` can read this. Put plain values there for a cluster on this machine`,
  );
}

/** A setting that is no plain text, of a configuration as the program gets it; undefined where nobody set it. */
export function blockOf(config: Readonly<Record<string, string>>, key: string): unknown {
  const given = config[key];
  try {
    return given === undefined ? undefined : (JSON.parse(given) as unknown);
  } catch {
    return given;
  }
}

/** What Pulumi.yaml says: the project's name, and the settings that every stack has unless its file has others. */
export function readProject(directory = projectDir): {
  readonly name: string;
  readonly config: Record<string, string>;
} {
  return read(directory, "Pulumi.yaml", (file) => {
    const name = file.get("name");
    if (typeof name !== "string") throw new Error("name: the project's name is missing");
    const entries = configOf(file, name).flatMap(([key, entry]): [string, string][] => {
      const value = isMap(entry) ? (entry.get("value") ?? entry.get("default") ?? null) : entry;
      return value === null ? [] : [[key, handed(value, key, [])]];
    });
    return { name, config: Object.fromEntries(entries) };
  });
}

/** Reads one of Pulumi's files. @throws with the file's name in front */
function read<T>(directory: string, name: string, use: (file: ValueMap) => T): T {
  try {
    const file = parseGoYaml(readFileSync(place(directory, name))) ?? new Map<string, Value>();
    if (!isMap(file)) throw new Error("`config:` and the settings below it are wanted");
    return use(file);
  } catch (error) {
    throw new Error(`${name}: ${(error as Error).message}`, { cause: error });
  }
}

/** The entries of `config`, with the project's name in front of keys that have none. */
function configOf(file: ValueMap, project: string): [string, Value][] {
  const config = file.get("config") ?? new Map<string, Value>();
  // In Pulumi.yaml, the directory of the stack files may stand there.
  if (typeof config === "string" && file.has("name")) return [];
  if (!isMap(config)) throw new Error("config: settings are wanted, each as `key: value`");
  const entries = Array.from(config, ([given, value]): [string, Value] => {
    const [, namespace = project, key] = /^(?:([^:]*):(?:config:)?)?([^:]+)$/.exec(given) ?? [];
    if (key === undefined) throw new Error(`config: ${given} is no key: ${project}:datacenter is one`);
    return [`${namespace}:${key}`, value];
  });
  const twice = entries.find(([key], i) => entries.slice(0, i).some(([other]) => other === key));
  // Pulumi takes any of the two.
  if (twice) throw new Error(`config: ${twice[0]} is there twice, with \`${project}:\` and without: drop one of them`);
  return entries;
}

const isMap = (value: Value | undefined): value is ValueMap => value instanceof Map;
const isSet = (value: Value | undefined) => value !== undefined && value !== null;
const isEncrypted = (value: Value) => isMap(value) && value.size === 1 && typeof value.get("secure") === "string";

/** A setting as the program gets it: text as it is, nothing as no text, and all else as JSON. */
function handed(value: Value, key: string, unread: string[]): string {
  if (value === null) return "";
  return typeof value === "string" ? value : json(value, key, unread);
}

/** JSON with sorted keys and every digit of a number. */
function json(value: Value, path: string, unread: string[]): string {
  if (typeof value === "number" && !Number.isFinite(value)) {
    throw new Error(`${path}: ${value} is no number that a setting can have`);
  }
  if (typeof value === "bigint") return String(value);
  if (Array.isArray(value)) {
    return `[${(value as readonly Value[]).map((entry, i) => json(entry, `${path}[${i}]`, unread)).join(",")}]`;
  }
  if (!isMap(value)) return JSON.stringify(value);
  if (isEncrypted(value)) {
    unread.push(path);
    return JSON.stringify(standIn(path, unread.length));
  }
  const entries = [...value].sort(([a], [b]) => (a < b ? -1 : 1));
  return `{${entries.map(([key, entry]) => `${JSON.stringify(key)}:${json(entry, `${path}.${key}`, unread)}`).join(",")}}`;
}
