import { z } from "zod";
import { isNestedTooDeeply, nestingError } from "../../lib/util/nesting";
import { describeMisplacedKeys } from "./misplaced-keys";
import { parseDeployedSettings, parseSettings } from "./parse";
import { addMissingSettings } from "./required";
import { PlainSettings, schema, Settings } from "../schema";
import { RunError } from "../validation";
import { getStackReference, loadSdk } from "./sdk";
import { collectWarnings } from "../warnings/list";

/** The config namespace of all settings, regardless of the project name. */
const namespace = "consul:";

/** Reads the settings of the running program, and logs any warnings. */
export function loadSettings(): PlainSettings {
  const pulumi = loadSdk();
  const settings = readSettings(pulumi.runtime.allConfig(), pulumi.getProject());

  for (const warning of listStackWarnings(settings)) void pulumi.log.warn(warning);
  return settings;
}

/** The warnings about the configuration of the running program. */
export function listStackWarnings(settings: Settings): string[] {
  const pulumi = loadSdk();
  const config = pulumi.runtime.allConfig();

  return [
    ...describeMisplacedKeys(pulumi.getRootDirectory(), pulumi.getStack(), config),
    ...collectWarnings(settings, config["alicloud:region"], { stack: getStackReference() }),
  ];
}

/**
 * Reads and validates the settings in a stack's config.
 * @throws SettingsError if a setting is invalid, or RunError if one is in the wrong config namespace
 */
export function readSettings(config: Readonly<Record<string, string>>, project = "consul"): PlainSettings {
  const input = decodeSettings(config, project);
  return parseSettings(input, isSecretSetting, config["alicloud:region"]);
}

/**
 * Like `readSettings`, for a stack that is deployed. Its config may lack settings that are required for an update.
 * @param hasCurrentDefaults whether the state shows a release after 0.9.0. The config then lacks a setting only because
 * someone has edited it since
 */
export function readDeployedSettings(
  config: Readonly<Record<string, string>>,
  { hasCurrentDefaults = false } = {},
): PlainSettings {
  const input = decodeSettings(config, "consul");
  const completed = hasCurrentDefaults ? addMissingSettings(input) : input;
  return parseDeployedSettings(completed, isSecretSetting, config["alicloud:region"]);
}

/** Whether a top-level setting of the running program is secret, or has a secret in it. */
export function isSecretSetting(key: string): boolean {
  // This variable is the only way for a program to list all secret config keys.
  const secretKeys = JSON.parse(process.env.PULUMI_CONFIG_SECRET_KEYS ?? "[]") as string[];
  return secretKeys.includes(`${namespace}${key}`);
}

/**
 * Extracts the unvalidated settings from a stack's configuration.
 * @throws RunError if a setting is in the wrong config namespace, or nested too deeply
 */
export function decodeSettings(config: Readonly<Record<string, string>>, project: string): Record<string, unknown> {
  rejectProjectNamespace(Object.keys(config), project);

  const input: Record<string, unknown> = {};
  for (const [key, value] of Object.entries(config)) {
    if (!key.startsWith(namespace)) continue;
    const name = key.slice(namespace.length);
    input[name] = decodeValue(name, value);
    if (isNestedTooDeeply(input[name])) throw new RunError(`${key}: ${nestingError}`);
  }
  return input;
}

/** Pulumi puts a key without a namespace under the project name. In a renamed project it would be silently ignored. */
function rejectProjectNamespace(keys: readonly string[], project: string): void {
  const projectNamespace = `${project}:`;
  if (projectNamespace === namespace) return;

  const misplacedKey = keys.find(
    (key) => key.startsWith(projectNamespace) && key.slice(projectNamespace.length) in schema.shape,
  );
  if (misplacedKey === undefined) return;

  throw new RunError(
    `${misplacedKey}: settings must use the ${namespace} namespace, regardless of the project name. ` +
      `Rename the key to ${misplacedKey.replace(projectNamespace, namespace)} in the stack file, ` +
      "or set `name: consul` in Pulumi.yaml; nothing was created",
  );
}

/** Pulumi passes every config value as a string. Settings of any other type are JSON-encoded. */
function decodeValue(key: string, value: string): unknown {
  const field = (schema.shape as Record<string, z.ZodType>)[key];
  const type = field instanceof z.ZodOptional || field instanceof z.ZodDefault ? field.unwrap() : field;
  if (type === undefined || type instanceof z.ZodString || type instanceof z.ZodEnum) return value;

  try {
    return JSON.parse(value) as unknown;
  } catch {
    return value;
  }
}
