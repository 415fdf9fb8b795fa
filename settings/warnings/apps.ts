import { defaultDrainSeconds } from "../blocks/apps";
import { isFollowed } from "../blocks/controller";
import { findOverlaps, listEntries, Overlap } from "./name-overlaps";
import type { Settings } from "../schema";
import { listPolicyWarnings } from "../../lib/consul/acl/rules";
import { formatNames } from "../../lib/util/names";

/** Entries of `apps` and `logins` that grant more, or do less, than they seem to. */
export function collectAppWarnings(settings: Settings): string[] {
  const overlapsByPrefix = Map.groupBy(
    findOverlaps(settings).filter((overlap) => !isTeamConfiguration(overlap)),
    ({ entry, field, prefix }) => `${entry}.${field} ${prefix}`,
  );
  const undrained = (settings.apps ?? []).filter(
    (app) => app.drainSeconds !== defaultDrainSeconds && !isFollowed(settings, app),
  );

  return [
    ...[...overlapsByPrefix].map(([subject, overlaps]) => formatOverlaps(subject, overlaps)),
    ...collectNameWarnings(settings),
    ...undrained.map(
      ({ name, drainSeconds }) =>
        `consul:apps[${name}].drainSeconds ${drainSeconds} has no effect: it needs consul:agents.controller, and an entry with a namespace and a service. Add those, or remove it`,
    ),
  ];
}

/** A KV prefix that is exactly the configuration of a team's services, as for its pipeline, is shared on purpose. */
function isTeamConfiguration({ field, prefix, name }: Overlap): boolean {
  return field !== "services" && name === `${prefix}*`;
}

/** Names that look like patterns. A key can have such a name too. */
function collectNameWarnings(settings: Settings): string[] {
  const { agents } = settings;
  const cachedPrefixes = agents?.platform === "kubernetes" ? agents.cache.keyPrefixes : undefined;

  const warnings = listEntries(settings).flatMap(({ key, kv, policy = "" }) => [
    ...describePatterns(`${key}.kv.read`, kv.read),
    ...describePatterns(`${key}.kv.write`, kv.write),
    ...listPolicyWarnings(policy).map((warning) => `${key}.policy ${warning}`),
  ]);

  return [...warnings, ...describePatterns("consul:agents.cache.keyPrefixes", cachedPrefixes)].map(
    (warning) => `${warning}. Unless that is meant, list each name or prefix that it should match`,
  );
}

function describePatterns(setting: string, prefixes: readonly string[] = []): string[] {
  return prefixes
    .filter((prefix) => /[*{}]/.test(prefix))
    .map((prefix) => `${setting} "${prefix}" is taken literally: Consul expands no wildcard or list`);
}

function formatOverlaps(subject: string, overlaps: readonly Overlap[]): string {
  const names = formatNames(overlaps.map(({ name, owner }) => `${name} of ${owner}`));
  return `${subject} also covers ${names}. Unless they are meant to share that, use a longer prefix or another name`;
}
