// Compares the settings of a branch with the deployed ones. Many a change that matters is, for Pulumi, an ordinary update.

import type { PlainSettings } from "../settings";
import { listOrdinaryApps } from "./ordinary-apps";
import { asRecords, asString, getPath } from "./resources";
import { accessRules, dataRules, RiskRule, securityRules } from "./setting-risks";

export interface Risk {
  readonly kind: "data" | "security" | "access";
  /** Such as `consul:apps[orders].kv.write`. */
  readonly setting: string;
  /** Such as `is lowered from 48 to 12`. */
  readonly change: string;
  readonly consequence: string;
}

/** One setting, before and after the change. */
interface Comparison {
  readonly path: string;
  readonly before: unknown;
  readonly after: unknown;
  /** Whether the block or the list entry that has the setting is not deployed yet. */
  readonly isNew: boolean;
}

/** @param isSecret whether a top-level setting has a secret in it. Nothing in such a setting is quoted. */
export function listRisks(
  deployed: PlainSettings,
  proposed: PlainSettings,
  isSecret: (key: string) => boolean,
): Risk[] {
  const ordinary = new Set(isSecret("apps") ? [] : listOrdinaryApps(deployed, proposed));
  const apps = proposed.apps?.filter((app) => !ordinary.has(app));
  const [before, after] = [withDerivedValues(deployed), withDerivedValues({ ...proposed, apps })];

  const applyRule = (kind: Risk["kind"], [key, detect, consequence]: RiskRule): Risk[] =>
    listComparisons(key, before, after).flatMap(({ path, isNew, ...values }) => {
      const change = detect(values.before, values.after);
      // What is not deployed yet has no data and no users to lose.
      if (change === undefined || (kind !== "security" && isNew)) return [];

      return isSecret(key.replace(/\W.*/, ""))
        ? { kind, setting: `consul:${key}`, change: change === "is removed" ? change : "changes", consequence }
        : { kind, setting: `consul:${path}`, change, consequence };
    });

  return [
    ...dataRules.flatMap((rule) => applyRule("data", rule)),
    ...securityRules.flatMap((rule) => applyRule("security", rule)),
    ...summarizeApps([...ordinary]),
    ...accessRules.flatMap((rule) => applyRule("access", rule)),
  ];
}

/** A line for each namespace, so that these do not bury a grant that needs attention. */
function summarizeApps(apps: NonNullable<PlainSettings["apps"]>): Risk[] {
  return [...Map.groupBy(apps, ({ namespace }) => namespace)].map(([namespace, entries]) => ({
    kind: "security",
    setting: "consul:apps",
    change: `adds, ${namespace === undefined ? "outside Kubernetes" : `in the namespace ${namespace}`}: ${entries.map(({ name }) => name).join(", ")}`,
    consequence: "Each gets a token for only the services and keys with its own name, and the shared configuration",
  }));
}

/** Fills in the defaults that depend on other settings. */
function withDerivedValues(settings: PlainSettings): object {
  const { servers, backups, protect } = settings;
  return {
    ...settings,
    servers: servers?.platform === "ecs" ? { ...servers, protect } : servers,
    backups: backups && { ...backups, noncurrentDays: backups.noncurrentDays ?? backups.bucketDays },
  };
}

/** Pairs the entries of a list by name. If a block or an entry is removed, the settings in it are not compared. */
function listComparisons(key: string, before: unknown, after: unknown): Comparison[] {
  const [path = "", entryKey] = key.split(/\[\]\.?/);
  const segments = path.split(".");
  const [oldValue, newValue] = [getPath(before, ...segments), getPath(after, ...segments)];

  if (entryKey === undefined) {
    const lacksBlock = (settings: unknown): boolean =>
      segments.length > 1 && getPath(settings, ...segments.slice(0, 1)) === undefined;
    return lacksBlock(after) ? [] : [{ path, before: oldValue, after: newValue, isNew: lacksBlock(before) }];
  }

  const [oldEntries, newEntries] = [indexByName(oldValue), indexByName(newValue)];
  const names = entryKey === "" ? new Set([...oldEntries.keys(), ...newEntries.keys()]) : newEntries.keys();
  const subpath = entryKey === "" ? [] : entryKey.split(".");

  return [...names].map((name) => ({
    path: [`${path}[${name}]`, ...subpath].join("."),
    before: getPath(oldEntries.get(name), ...subpath),
    after: getPath(newEntries.get(name), ...subpath),
    isNew: !oldEntries.has(name),
  }));
}

/** A namespace can have several entries in consul:logins. The later ones are numbered, as in `shop, entry 2`. */
function indexByName(list: unknown): Map<string, unknown> {
  const entries = new Map<string, unknown>();

  for (const entry of asRecords(list)) {
    const name = asString(entry.name ?? entry.namespace);
    let key = name;
    for (let number = 2; entries.has(key); number++) key = `${name}, entry ${number}`;
    entries.set(key, entry);
  }
  return entries;
}
