import { mergeConfig } from "../../lib/consul/config/tree";
import { buildCheckOutputOverrides } from "../../lib/consul/config/node-config";
import { getMigrationOverrides } from "../../lib/consul/migration/compatibility";
import { applyProdCpuRequests } from "../blocks/agents";
import { defaultDrainSeconds } from "../blocks/apps";
import { dns } from "../blocks/cluster";
import { rejectIneffectiveSettings } from "./ineffective";
import { completeDeployedSettings, getServerPlatform, listMissingSettings } from "./required";
import { crossBlockRules } from "./rules";
import { jsonSchema, ParsedSettings, PlainSettings, schema } from "../schema";
import { describeUnknownKey } from "./suggestion";
import { rule, SettingsError, toValidationIssues } from "../validation";

/**
 * Validates settings and applies defaults.
 * @param isSecret whether to mask a top-level setting's value in errors
 * @param region alicloud:region, if set. Zones are validated against it, and it is passed to pods.
 * @throws SettingsError listing every missing setting, and every invalid value or, if all are valid on their own, every
 * violated rule
 */
export function parseSettings(
  input: Readonly<Record<string, unknown>>,
  isSecret: (key: string) => boolean = () => false,
  region?: string,
): PlainSettings {
  return parseWithRules([...crossBlockRules, rejectIneffectiveSettings], input, isSecret, region);
}

/** Like `parseSettings`, for settings that any release has deployed. They need not be fit for an update. */
export function parseDeployedSettings(
  input: Readonly<Record<string, unknown>>,
  isSecret: (key: string) => boolean = () => false,
  region?: string,
): PlainSettings {
  return parseWithRules(crossBlockRules, completeDeployedSettings(input), isSecret, region);
}

function parseWithRules(
  rules: typeof crossBlockRules,
  input: Readonly<Record<string, unknown>>,
  isSecret: (key: string) => boolean,
  region: string | undefined,
): PlainSettings {
  const schemaWithRules = schema.check(
    rule((settings, report) => {
      for (const validate of rules) validate(settings, report, region);
    }),
  );

  const missing = listMissingSettings(input);
  const { data, error } = schemaWithRules.safeParse(addPlatformDefaults(input));
  if (error) {
    const issues = toValidationIssues(schema, error, input, isSecret, (block, key) =>
      describeUnknownKey(block, key, jsonSchema()),
    );
    throw new SettingsError([...issues, ...missing]);
  }
  if (missing.length > 0) throw new SettingsError(missing);

  const protect = data.servers?.platform === "ecs" ? data.servers.protect : undefined;
  const isProd = data.environment === "prod";
  const settings = isProd && data.agents ? { ...data, agents: applyProdCpuRequests(data.agents, input.agents) } : data;

  return deepFreeze({
    ...settings,
    ...applyMigrationConfig(settings),
    ...omitPodSettings(data),
    backups: data.backups?.enabled ? data.backups : undefined,
    dns: data.dns ?? dns.parse({}),
    protect: protect ?? isProd,
    region,
  });
}

export function addPlatformDefaults(input: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  const platform = getServerPlatform(input);
  if (platform === "ecs" && input.backups === undefined) return { ...input, backups: {} };
  // Local servers have no Pulumi state to keep the secrets in, and no stack can reference them.
  if (platform === "local" && input.exportSecrets === undefined) return { ...input, exportSecrets: true };
  return input;
}

/** The applications of a local cluster run outside Kubernetes, whatever their entries say. */
function omitPodSettings({ servers, apps }: ParsedSettings): Pick<ParsedSettings, "apps"> {
  if (servers?.platform !== "local" || apps === undefined) return {};
  return { apps: apps.map((app) => ({ ...app, namespace: undefined, drainSeconds: defaultDrainSeconds })) };
}

/** During a migration, adds the `extraConfig` that keeps the new nodes compatible with the legacy cluster. */
function applyMigrationConfig(settings: ParsedSettings): Pick<ParsedSettings, "servers" | "agents"> {
  const { servers, agents, migration, gossip } = settings;
  if (!migration || servers?.platform === "existing") return {};

  const overrides = getMigrationOverrides(migration, gossip.existingKey !== undefined);
  const agentOverrides = { ...overrides.agents, ...buildCheckOutputOverrides(agents?.extraConfig ?? {}) };
  return {
    servers: servers && { ...servers, extraConfig: mergeConfig(servers.extraConfig, overrides.servers) },
    agents: agents && { ...agents, extraConfig: mergeConfig(agents.extraConfig, agentOverrides) },
  };
}

function deepFreeze<T>(value: T): T {
  if (value !== null && typeof value === "object") {
    Object.values(value).forEach(deepFreeze);
    Object.freeze(value);
  }
  return value;
}
