import { existsSync, readdirSync, readFileSync } from "fs";
import { basename, extname, join } from "path";
import { z } from "zod";
import { recommendedVersion } from "../../lib/consul/versions/releases";
import { packaged } from "../../lib/util/hints";
import { schema } from "../../settings";
import { findProjectFile } from "../../settings/loading/project-file";
import { parseGoYaml, YamlMap, YamlValue } from "./go-yaml";
import { programDir, projectDir } from "./paths";
import { createPlaceholder } from "./placeholder";

// The only reader of Pulumi.yaml and the stack files. It gives every command the same configuration that `pulumi up`
// would see: docs/contributing/assumptions/pulumi.md#stack-files.

/** A stack's configuration, merged from its stack file and Pulumi.yaml. */
export interface StackFile {
  /** In the form that the Pulumi engine passes to a program: structured values are JSON-encoded. */
  readonly config: Readonly<Record<string, string>>;
  /** What only the Pulumi CLI can resolve: the paths of encrypted values, and `environment` if the stack uses ESC. */
  readonly unresolved: readonly string[];
}

/** The contents of Pulumi.yaml. */
export interface ProjectFile {
  readonly name: string;
  /** The language runtime, such as nodejs. */
  readonly runtime: string | undefined;
  /** Path of the program, if it is not the project directory. */
  readonly main: string | undefined;
  /** `runtime.options.nodeargs` */
  readonly nodeArgs: string | undefined;
  /** `runtime.options.packagemanager` */
  readonly packageManager: string | undefined;
  /** `backend.url`, which PULUMI_BACKEND_URL overrides. */
  readonly backendUrl: string | undefined;
  readonly requiredPulumiVersion: string | undefined;
  /** The directory of the stack files, relative to the project. */
  readonly stackConfigDir: string;
  /** Project-level configuration, which a stack file can override. */
  readonly config: Record<string, string>;
}

/** The top-level settings that describe a user's data in Consul. */
export const contentsSettings: readonly string[] = [
  "consul:contents",
  "consul:secretKeys",
  "consul:contentsSecrets",
  "consul:contentsAllowDeletions",
];

/** While `rotate all` is unfinished, the generations that it has to reach. The program does not read this key. */
export const targetGenerationsKey = "consul-alicloud:rotateAll";

/** Set until `rotate` has told the user to hand over new tokens. The program does not read this key either. */
export const handOverKey = "consul-alicloud:handOver";

/** Unlike `readProject`, this does not fall back to the package's own file. */
export function hasProjectFile(directory = projectDir): boolean {
  return findProjectFile(directory) !== undefined;
}

/** Returns where Pulumi looks for a stack's file, relative to the project. The file may not exist. */
export function getStackFileName(stack: string, directory = projectDir): string {
  const { folder, extension } = readStackFileLayout(directory);
  return join(folder, `Pulumi.${stack}${extension}`);
}

function readStackFileLayout(directory: string): { folder: string; extension: string } {
  const projectFile = findProjectFile(directory);
  if (projectFile === undefined) return { folder: ".", extension: ".yaml" };

  return { folder: readProject(directory).stackConfigDir, extension: extname(projectFile) };
}

export function hasStackFile(stack: string): boolean {
  return existsSync(resolvePulumiFile(projectDir, getStackFileName(stack)));
}

/** Returns the sorted names of the stacks that have a stack file. */
export function listStackNames(directory = projectDir): string[] {
  const { folder, extension } = readStackFileLayout(directory);
  if (!existsSync(join(directory, folder))) return [];

  return readdirSync(join(directory, folder))
    .filter((entry) => extname(entry) === extension)
    .flatMap((entry) => /^Pulumi\.(.+)\.\w+$/.exec(entry)?.[1] ?? [])
    .sort();
}

/**
 * Reads a stack file. An encrypted top-level value is treated as unset. An encrypted value nested in a structured
 * setting is replaced by a placeholder in the right format.
 * @throws if the file is missing or invalid
 */
export function readStackFile(stack: string, directory = projectDir): StackFile {
  const fileName = getStackFileName(stack, directory);
  if (!existsSync(resolvePulumiFile(directory, fileName))) {
    const available = listStackNames(directory).join(", ") || "none";
    throw new Error(`stack file ${fileName} not found; available stacks: ${available}`);
  }

  const project = readProject(directory);
  return parsePulumiFile(directory, fileName, (file) => {
    const config = { ...project.config };
    const unresolved: string[] = [];

    const usesEsc = (file.get("environment") ?? null) !== null;
    if (usesEsc) unresolved.push("environment");

    for (const [key, value] of getConfigEntries(file, project.name)) {
      if (isEncrypted(value)) unresolved.push(key);
      else config[key] = encodeConfigValue(value, key, unresolved);
    }
    return { config, unresolved };
  });
}

/** What `pulumi stack init --secrets-provider` takes to encrypt as this stack does. Undefined for the backend's default. */
export function readSecretsProvider(stack: string): string | undefined {
  return parsePulumiFile(projectDir, getStackFileName(stack), (file) => {
    const hasPassphrase = getString(file, "encryptionsalt") !== undefined;
    return getString(file, "secretsprovider") ?? (hasPassphrase ? "passphrase" : undefined);
  });
}

/** Reads Pulumi.yaml. */
export function readProject(directory = projectDir): ProjectFile {
  return parsePulumiFile(directory, findProjectFile(directory) ?? "Pulumi.yaml", (file) => {
    const name = file.get("name");
    if (typeof name !== "string") throw new Error("name: the project name is missing");

    const config: Record<string, string> = {};
    for (const [key, entry] of getConfigEntries(file, name)) {
      const value = isMap(entry) ? (entry.get("value") ?? entry.get("default") ?? null) : entry;
      if (value !== null) config[key] = encodeConfigValue(value, key, []);
    }

    return {
      name,
      runtime: getString(file, "runtime", "name") ?? getString(file, "runtime"),
      main: getString(file, "main"),
      nodeArgs: getString(file, "runtime", "options", "nodeargs"),
      packageManager: getString(file, "runtime", "options", "packagemanager"),
      backendUrl: getString(file, "backend", "url"),
      requiredPulumiVersion: getString(file, "requiredPulumiVersion"),
      // A string in `config` is the earlier spelling.
      stackConfigDir: getString(file, "stackConfigDir") ?? getString(file, "config") ?? ".",
      config,
    };
  });
}

function getString(value: YamlValue | undefined, ...[key, ...rest]: string[]): string | undefined {
  if (key === undefined) return typeof value === "string" ? value : undefined;
  return isMap(value) ? getString(value.get(key), ...rest) : undefined;
}

/**
 * The infrastructure settings of a stack, with defaults. Encrypted settings and the contents settings are omitted, so
 * tests and generated files never depend on a user's data. `readStackFile` and `loadPlaintextConfig` include the
 * contents.
 * @throws if the file is missing or invalid
 */
export function stackConfig(stack: string, directory = projectDir): Record<string, string> {
  return withScalarDefaults(withoutContents(readStackFile(stack, directory).config));
}

/**
 * Loads a stack's settings, with defaults, for a cluster that will actually run and so cannot use placeholders.
 * @throws if the file is missing or invalid, has encrypted values, or uses Pulumi ESC
 */
export function loadPlaintextConfig(stack: string): Record<string, string> {
  const { config, unresolved } = readStackFile(stack);
  if (unresolved.length > 0) {
    throw new Error(
      `${getStackFileName(stack)}: ${unresolved.join(", ")}: only the Pulumi CLI can read encrypted values and ESC ` +
        "environments. Use plaintext values for a local cluster",
    );
  }
  return withScalarDefaults(config);
}

/** Returns a configuration without `contentsSettings` and `consul:apps[].contents`. */
export function withoutContents(config: Readonly<Record<string, string>>): Record<string, string> {
  const result = Object.fromEntries(Object.entries(config).filter(([key]) => !contentsSettings.includes(key)));

  const apps = parseConfigValue(config, "consul:apps");
  if (Array.isArray(apps)) {
    for (const app of apps as ({ contents?: unknown } | null)[]) delete app?.contents;
    result["consul:apps"] = JSON.stringify(apps);
  }

  return result;
}

/** Parses a setting as JSON. Returns the raw string if it is not JSON, and undefined if the setting is not set. */
export function parseConfigValue(config: Readonly<Record<string, string>>, key: string): unknown {
  const text = config[key];
  if (text === undefined) return undefined;

  try {
    return JSON.parse(text) as unknown;
  } catch {
    return text;
  }
}

/** Adds the defaults of the top-level string and number settings. */
function withScalarDefaults(config: Readonly<Record<string, string>>): Record<string, string> {
  const defaults: Record<string, string> = {};
  for (const [key, setting] of Object.entries(schema.shape)) {
    // Only local servers have a default version.
    const value: unknown = setting instanceof z.ZodDefault && key !== "version" ? setting.def.defaultValue : undefined;
    if (typeof value === "string" || typeof value === "number") defaults[`consul:${key}`] = String(value);
  }

  const servers = parseConfigValue(config, "consul:servers") as { platform?: unknown } | null | undefined;
  if (servers?.platform === "local") defaults["consul:version"] = recommendedVersion;
  return { ...defaults, ...config };
}

/**
 * Returns the path of a project or stack file. The npm package falls back to its bundled files for the local cluster.
 */
export function resolvePulumiFile(directory: string, fileName: string): string {
  const path = join(directory, fileName);
  return packaged && !existsSync(path) ? join(programDir, `${basename(fileName, extname(fileName))}.yaml`) : path;
}

/** Parses a project or stack file and passes it to `interpret`. Prefixes any error with the file name. */
function parsePulumiFile<T>(directory: string, fileName: string, interpret: (file: YamlMap) => T): T {
  try {
    const file = parseGoYaml(readFileSync(resolvePulumiFile(directory, fileName))) ?? new Map<string, YamlValue>();
    if (!isMap(file)) throw new Error("expected a YAML map with the settings under `config:`");
    return interpret(file);
  } catch (error) {
    throw new Error(`${fileName}: ${(error as Error).message}`, { cause: error });
  }
}

/** Returns the entries under `config`. Keys without a namespace get the project name as their namespace. */
function getConfigEntries(file: YamlMap, project: string): [string, YamlValue][] {
  const config = file.get("config") ?? new Map<string, YamlValue>();
  // In Pulumi.yaml, `config` can instead name the directory that holds the stack files.
  if (typeof config === "string" && file.has("name")) return [];
  if (!isMap(config)) throw new Error("config: expected a map of `key: value` settings");

  const entries = Array.from(config, ([key, value]): [string, YamlValue] => [qualifyKey(key, project), value]);

  // Pulumi would pick either of two duplicates.
  const seen = new Set<string>();
  for (const [key] of entries) {
    if (seen.has(key)) {
      throw new Error(`config: duplicate key ${key}, set with and without the \`${project}:\` prefix; remove one`);
    }
    seen.add(key);
  }
  return entries;
}

/** Normalizes KEY, NAMESPACE:KEY and NAMESPACE:config:KEY to NAMESPACE:KEY. */
function qualifyKey(rawKey: string, project: string): string {
  const [, namespace = project, key] = /^(?:([^:]*):(?:config:)?)?([^:]+)$/.exec(rawKey) ?? [];
  if (key === undefined) throw new Error(`config: invalid key ${rawKey}; expected a key such as ${project}:datacenter`);
  return `${namespace}:${key}`;
}

function isMap(value: YamlValue | undefined): value is YamlMap {
  return value instanceof Map;
}

function isEncrypted(value: YamlValue): boolean {
  return isMap(value) && value.size === 1 && typeof value.get("secure") === "string";
}

/**
 * Encodes a value as the Pulumi engine does: a string unchanged, null as an empty string, anything else as JSON.
 * @param encryptedPaths receives the path of each nested encrypted value
 */
function encodeConfigValue(value: YamlValue, key: string, encryptedPaths: string[]): string {
  if (value === null) return "";
  return typeof value === "string" ? value : encodeJson(value, key, encryptedPaths);
}

/** Encodes JSON with sorted keys and without rounding large integers. */
function encodeJson(value: YamlValue, path: string, encryptedPaths: string[]): string {
  if (typeof value === "number" && !Number.isFinite(value)) {
    throw new Error(`${path}: expected a finite number, got ${value}`);
  }
  if (typeof value === "bigint") return String(value);

  if (Array.isArray(value)) {
    const items = (value as readonly YamlValue[]).map((item, i) => encodeJson(item, `${path}[${i}]`, encryptedPaths));
    return `[${items.join(",")}]`;
  }
  if (!isMap(value)) return JSON.stringify(value);

  if (isEncrypted(value)) {
    encryptedPaths.push(path);
    return JSON.stringify(createPlaceholder(path, encryptedPaths.length));
  }

  const properties = [...value]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, entry]) => `${JSON.stringify(key)}:${encodeJson(entry, `${path}.${key}`, encryptedPaths)}`);
  return `{${properties.join(",")}}`;
}
