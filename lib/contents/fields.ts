import { distance } from "fastest-levenshtein";
import fields from "./api-types.json";
import { isObject, Json } from "./model";

// What Consul's API takes, field by field. HCL says the same in other words: connect_timeout for ConnectTimeout, and a
// block where the API has an object or a list of objects.

type Fields = Readonly<Record<string, string>>;
/** The fields of each type, made by hack/tools/consul-fields, whose main.go says how a type is written. */
const types = fields as Readonly<Record<string, Fields>>;
export const entryKinds = Object.keys(types.kinds ?? {});

/** Receives a validation error and the path of its field. */
export type ReportError = (path: string, message: string) => void;

/** Of these, Consul drops what it does not know without a word. Of entries it refuses that, and later versions know more. */
const droppedIn = ["PreparedQueryDefinition", "CatalogRegistration"];

/** The type of an entry of this kind; undefined for kinds that were not there yet when the table was made. */
export function typeOf(kind: string): string | undefined {
  return Object.hasOwn(types.kinds ?? {}, kind) ? types.kinds?.[kind] : undefined;
}

export function fieldType(struct: string, field: string): string | undefined {
  const known = types[struct] ?? {};
  return Object.hasOwn(known, field) ? known[field] : undefined;
}

/** An unquoted number or boolean. A string field gets its source text, so that version 1.10 does not become "1.1". */
export class Literal {
  constructor(
    readonly source: string,
    readonly value: number | boolean,
  ) {}
}

const isMap = (value: unknown): value is Json => isObject(value) && !(value instanceof Literal);

/** Converts a parsed object to the field names and types of Consul's API. */
export function toApiObject(object: Json, type: string, report: ReportError): Json {
  // Literals remain in fields whose type is unknown.
  const unwrap = (_: string, value: unknown): unknown => (value instanceof Literal ? value.value : value);
  return JSON.parse(JSON.stringify(shaped(object, type, report) ?? {}, unwrap)) as Json;
}

/** @param path the field's path, for error messages */
function shaped(value: unknown, type: string, report: ReportError, path = ""): unknown {
  if (value === null) return null;
  const inner = type.slice(1, -1);
  if (type.startsWith("[")) {
    return (Array.isArray(value) ? value : [value]).map((one, i) => shaped(one, inner, report, `${path}[${i}]`));
  }
  if (type === "any") return opaque(value);
  const single = unwrapped(value, type.startsWith("{"));
  const known = types[type];
  if (type.startsWith("{") || known) {
    if (!isMap(single)) {
      report(path, Array.isArray(single) ? "it stands here more than once: keep one" : "a block with fields is wanted");
      return null;
    }
    const entries = Object.entries(single);
    if (known) return object(entries, type, report, path);
    return Object.fromEntries(entries.map(([key, one]) => [key, shaped(one, inner, report, `${path}["${key}"]`)]));
  }
  return scalar(single, type, report, path);
}

/** What stands in a list of one, as HCL gives a block. Several blocks with keys of the user's own are one together. */
function unwrapped(value: unknown, isMerged: boolean): unknown {
  if (!Array.isArray(value)) return value;
  if (isMerged && value.every(isMap)) return Object.assign({}, ...value) as unknown;
  return value.length === 1 ? (value[0] as unknown) : value;
}

/** What Consul passes on to others, such as the configuration of a proxy. A list of one is no list for Consul there. */
function opaque(value: unknown): unknown {
  return Array.isArray(value) && value.length === 1 ? opaque(singles(value[0])) : value;
}

function singles(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(singles);
  if (!isMap(value)) return value;
  const single = (one: unknown): unknown => (Array.isArray(one) && one.length === 1 ? one[0] : one);
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, singles(single(one))]));
}

const folded = (name: string) => name.replaceAll("_", "").toLowerCase();

function object(entries: readonly [string, unknown][], own: string, report: ReportError, path: string): object {
  const known = types[own] ?? {};
  const names = new Map(
    Object.entries(known).map(([name, type]) => [folded(name), type.startsWith("=") ? type.slice(1) : name]),
  );
  const seen = new Map<string, string>();
  return Object.fromEntries(
    entries.map(([given, value]) => {
      const name = names.get(folded(given)) ?? given;
      const at = path === "" ? given : `${path}.${given}`;
      const other = seen.get(name);
      if (other !== undefined) report(at, `it is the same field as ${other}: keep one`);
      seen.set(name, given);
      const type = known[name];
      if (type !== undefined) return [name, shaped(value, type, report, at)];
      // A field that is like no other may be of a later version of Consul, which then judges it.
      const meant = nearest(
        given,
        Object.keys(known).filter((one) => !known[one]?.startsWith("=")),
      );
      if (meant !== undefined) report(at, `Consul has no such field: did you mean ${meant}?`);
      else if (droppedIn.includes(own)) report(at, "Consul has no such field: leave it out");
      return [name, value];
    }),
  );
}

/** The word that somebody may have meant. */
export function nearest(given: string, words: readonly string[]): string | undefined {
  const measured = words.map((word) => [distance(folded(given), folded(word)), word] as const);
  const [least] = measured.sort(([a], [b]) => a - b);
  return least && least[0] <= Math.max(1, Math.floor(given.length / 4)) ? least[1] : undefined;
}

/** Consul reads "8080" as a number where it wants one, and 8080 as text. */
function scalar(value: unknown, type: string, report: ReportError, path: string): unknown {
  if (value instanceof Literal) return type === "text" ? value.source : scalar(value.value, type, report, path);
  if (typeof value !== "string" && typeof value !== "number" && typeof value !== "boolean") {
    report(path, `${type === "text" ? "text" : `a ${type}`} is wanted, and no block or list`);
    return null;
  }
  const text = String(value);
  switch (type) {
    case "flag":
      if (/^(true|false)$/i.test(text)) return text.toLowerCase() === "true";
      report(path, "true or false is wanted");
      return null;
    case "number":
      if (/^-?\d+(\.\d+)?$/.test(text)) return Number(text);
      report(path, `${JSON.stringify(value)} is no number`);
      return null;
    case "duration":
      if (/^-?\d+$|^-?(\d+(\.\d+)?(ns|us|µs|ms|s|m|h))+$/.test(text)) return value;
      report(path, `${JSON.stringify(value)} is no duration such as 5s or 1m30s`);
      return null;
    default:
      return text;
  }
}
