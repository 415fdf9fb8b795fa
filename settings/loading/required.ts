// Settings without a default: no value is safe for every stack, or the safe one would harm a stack that is deployed.

import { earlierDefaultVersion, recommendedVersion } from "../../lib/consul/versions/releases";
import { formatDocsPath } from "../../lib/util/hints";
import { formatPath, getValueAt, Path, replaceValueAt, ValidationIssue } from "../validation";

/** Settings that are not validated yet. */
type Input = Readonly<Record<string, unknown>>;

interface RequiredSetting {
  readonly path: Path;
  readonly isRequired: (input: Input) => boolean;
  /** What a stack got that was deployed without the setting. */
  readonly deployedValue: unknown;
  /** As the error names them. */
  readonly lines: { readonly deployed: string; readonly recommended: string };
  readonly formatPage: () => string;
}

const requiredSettings: readonly RequiredSetting[] = [
  {
    path: ["version"],
    isRequired: (input) => getServerPlatform(input) !== "local",
    deployedValue: earlierDefaultVersion,
    lines: {
      deployed: `\`consul:version: ${earlierDefaultVersion}\``,
      recommended: `${recommendedVersion}, which upgrades a deployed stack irreversibly`,
    },
    formatPage: () => formatDocsPath("reference/settings.md#choose-a-consul-version"),
  },
  {
    path: ["agents", "cache", "enabled"],
    isRequired: hasAgentPods,
    deployedValue: false,
    lines: { deployed: "`cache: { enabled: false }` to consul:agents", recommended: "true" },
    formatPage: () => formatDocsPath("reference/cache.md#enable-the-cache"),
  },
  {
    path: ["springDiscovery"],
    isRequired: (input) => hasEntries(input.apps) || hasEntries(getValueAt(input, ["logins", "namespaces"])),
    deployedValue: "none",
    lines: {
      deployed: "`consul:springDiscovery: none`",
      recommended: "heartbeat, or http-check for Spring Cloud Consul before 4.0",
    },
    formatPage: () => formatDocsPath("reference/spring.md"),
  },
  {
    path: ["backups"],
    isRequired: (input) => input.environment === "prod" && getServerPlatform(input) === "kubernetes",
    deployedValue: { enabled: false },
    lines: {
      deployed: "`consul:backups: { enabled: false }`",
      recommended: "{ enabled: true }, which creates a volume",
    },
    formatPage: () => formatDocsPath("operations/snapshots.md"),
  },
];

export function getServerPlatform(input: Input): unknown {
  return getValueAt(input, ["servers", "platform"]);
}

function isBlock(value: unknown): boolean {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function hasAgentPods({ agents }: Input): boolean {
  return isBlock(agents) && (getValueAt(agents, ["platform"]) ?? "kubernetes") === "kubernetes";
}

function hasEntries(list: unknown): boolean {
  return Array.isArray(list) && list.length > 0;
}

/** False if the setting is set, and if the schema rejects a block around it. */
function isOmitted(block: unknown, [key, ...rest]: Path): boolean {
  if (block === undefined) return true;
  return key !== undefined && isBlock(block) && isOmitted(getValueAt(block, [key]), rest);
}

function listMissing(input: Input): RequiredSetting[] {
  return requiredSettings.filter(({ path, isRequired }) => isRequired(input) && isOmitted(input, path));
}

export function listMissingSettings(input: Input): ValidationIssue[] {
  return listMissing(input).map(({ path, lines, formatPage }) => ({
    key: formatPath(path),
    value: undefined,
    message:
      `required. If the stack was deployed without it, add ${lines.deployed} to keep what is deployed. ` +
      `Recommended: ${lines.recommended} (${formatPage()})`,
  }));
}

/** Adds the missing settings, with the values that keep what is deployed. */
export function addMissingSettings(input: Input): Input {
  return listMissing(input).reduce(
    (result, { path, deployedValue }) => replaceValueAt(result, path, deployedValue) as Input,
    input,
  );
}

/**
 * Completes the settings of an update that has run. Only a release up to 0.9.0 can have deployed them without a required
 * one, and its other defaults differed too.
 */
export function completeDeployedSettings(input: Input): Input {
  if (listMissing(input).length === 0) return input;

  const earlierDefaults: (readonly [Path, unknown])[] = [
    [["exportSecrets"], true],
    [["certificates", "serverDays"], 365],
    [["certificates", "renewDays"], 60],
    ...(getServerPlatform(input) === "ecs" ? [[["backups"], { enabled: false }] as const] : []),
    ...(hasAgentPods(input) ? [[["agents", "registerMember"], true] as const] : []),
    ...(isBlock(input.machines) ? [[["machines", "registerMember"], true] as const] : []),
  ];

  return earlierDefaults
    .filter(([path]) => isOmitted(input, path))
    .reduce((result, [path, value]) => replaceValueAt(result, path, value) as Input, addMissingSettings(input));
}
