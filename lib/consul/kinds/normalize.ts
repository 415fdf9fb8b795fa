// Removes generated fields, defaults and differences in case, duration units and order from config entries, prepared
// queries and external services, so that a file can be compared with what Consul returns.

import { fieldType, typeOf } from "./fields";
import { canonicalJson, isObject, Item, Json, omit, splitName } from "./model";

/** Rewrites one field of an API struct. Returns undefined to drop it. */
type FieldRule = (value: unknown, field: string, struct: string) => unknown;

const generatedFields = [
  "CreateIndex",
  "ModifyIndex",
  "RaftIndex",
  "Hash",
  "ContentHash",
  "Precedence",
  "LegacyID",
  "LegacyCreateTime",
  "LegacyUpdateTime",
];

/** Removes empty fields and Consul's bookkeeping from an object. What remains can be written back to Consul. */
export function stripGenerated(item: Item): Json {
  return transform(item.value, apiTypeOf(item), dropGenerated) as Json;
}

/**
 * Applies the normalizations that Consul is known to apply on write. Usually a sync compares Consul with the response
 * that it recorded after its last write; this is the fallback if there is no such record. It need not be complete: if a
 * rule is missing, the object is reported as differing from its file until one `contents push` records it.
 */
export function normalize(item: Item): Json {
  const rule: FieldRule = (value, field, struct) => dropDefault(dropGenerated(value, field, struct), field, struct);
  return transform(item.value, apiTypeOf(item), rule) as Json;
}

/** The fields of an object that hold a duration, as they are written. */
export function listDurations(item: Item): { field: string; value: unknown }[] {
  const durations: { field: string; value: unknown }[] = [];
  transform(item.value, apiTypeOf(item), (value, field, struct) => {
    if (fieldType(struct, field) === "duration") durations.push({ field, value });
  });
  return durations;
}

function apiTypeOf({ kind, name }: Item): string {
  if (kind === "queries") return "PreparedQueryDefinition";
  if (kind === "services") return "CatalogRegistration";
  return typeOf(splitName(name)[0]) ?? "unknown";
}

/**
 * Applies a rule to struct fields only. Entries of maps such as Meta and Config are the user's data.
 * @param type as in api-types.json: a struct name, `[T]` for a list of T, or `{T}` for a map of T
 */
function transform(value: unknown, type: string, rule: FieldRule): unknown {
  if (type === "any") return value;

  const elementType = type.slice(1, -1);
  if (Array.isArray(value)) return value.map((element) => transform(element, elementType, rule));
  if (!isObject(value)) return value;

  const entries = Object.entries(value).map(([field, child]) => {
    if (type.startsWith("{")) return [field, transform(child, elementType, rule)] as const;
    return [field, rule(transform(child, fieldType(type, field) ?? "unknown", rule), field, type)] as const;
  });
  return Object.fromEntries(entries.filter(([, child]) => child !== undefined));
}

function dropGenerated(value: unknown, field: string, struct: string): unknown {
  const isEmpty = value === null || value === "" || (typeof value === "object" && Object.keys(value).length === 0);
  const isDefaultTenant = ["Namespace", "Partition"].includes(field) && value === "default";
  const isEntryStatus = fieldType(struct, field) === "ConfigEntryStatus";
  return isEmpty || isDefaultTenant || isEntryStatus || generatedFields.includes(field) ? undefined : value;
}

const defaults: Json = {
  "SourceIntention.Type": "consul",
  "IngressListener.Protocol": "tcp",
  "AgentService.Weights": { Passing: 1, Warning: 1 },
};

function dropDefault(given: unknown, field: string, struct: string): unknown {
  const value = respell(given, field, struct);
  const isDefault = canonicalJson(value) === canonicalJson(defaults[`${struct}.${field}`]);
  return value === false || value === 0 || isDefault ? undefined : value;
}

function respell(value: unknown, field: string, struct: string): unknown {
  if (typeof value === "string") {
    if (field === "Protocol") return value.toLowerCase();
    if (fieldType(struct, field) === "duration") return toNanoseconds(value);
  }
  if (Array.isArray(value)) {
    if (field === "Methods") return value.map((method) => String(method).toUpperCase());
    // Consul sorts intentions by precedence.
    if (field === "Sources") return value.map((source: Json) => canonicalJson(omit(source, "LegacyMeta"))).sort();
  }
  return value;
}

const units: Readonly<Record<string, number>> = { ns: 1, us: 1e3, µs: 1e3, ms: 1e6, s: 1e9, m: 60e9, h: 3600e9 };

function toNanoseconds(duration: string): number {
  const terms = [...duration.matchAll(/([\d.]+)([a-zµ]+)?/g)];
  const total = terms.reduce((sum, [, count, unit = "ns"]) => sum + Number(count) * (units[unit] ?? 0), 0);
  return Math.round(duration.startsWith("-") ? -total : total);
}
