import { Document, LineCounter, Scalar, ScalarTag, visit } from "yaml";
import { isNestedTooDeeply, nestingError } from "../../lib/util/nesting";
import { decodeValidText, toUnixLineEndings } from "../../lib/util/text";
import { maxAliasCount, parseYamlDocuments } from "../../lib/util/yaml";

// Parses YAML the way the Pulumi CLI does, which uses Go's gopkg.in/yaml.v3. The rules and their sources are in
// docs/contributing/assumptions/pulumi.md#stack-files.

/** A parsed value. Integers are bigints, so that they are not rounded. Timestamps are strings in Go's format. */
export type YamlValue = null | boolean | bigint | number | string | readonly YamlValue[] | YamlMap;

/** A map with its entries in file order. */
export type YamlMap = ReadonlyMap<string, YamlValue>;

const tagPrefix = "tag:yaml.org,2002:";

const scalarTags: ScalarTag[] = [
  {
    tag: `${tagPrefix}null`,
    default: true,
    test: /^(~|null|Null|NULL)?$/,
    resolve: () => new Scalar(null),
  },
  {
    tag: `${tagPrefix}bool`,
    default: true,
    test: /^(true|True|TRUE|false|False|FALSE)$/,
    resolve: (text) => text.toLowerCase() === "true",
  },
  ...["int", "float", "timestamp"].map((name): ScalarTag => ({
    tag: `${tagPrefix}${name}`,
    default: true,
    test: /^[-+.\d]/,
    resolve: parseNumericScalar,
  })),
  {
    tag: `${tagPrefix}binary`,
    resolve: (text) => Buffer.from(text, "base64").toString(),
  },
];

/** Go's parser rejects control characters, and treats U+0085, U+2028 and U+2029 as line breaks. */
const unsupportedCharacter = /[^\t\n\r\x20-\x7e\xa0-\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]|[\u2028\u2029]/u;

/** Matches the source of a double-quoted string that contains the escape sequence `\/`. */
const escapedSlash = /^([^\\]|\\[^/])*\\\//;

/**
 * Parses the first document in a file. Returns null if there is none.
 * @throws a one-line error that includes the position
 */
export function parseGoYaml(bytes: Uint8Array): YamlValue {
  const lineCounter = new LineCounter();
  const [document] = parseYamlDocuments(readText(bytes), {
    lineCounter,
    schema: "failsafe",
    merge: true,
    resolveKnownTags: false,
    customTags: [...scalarTags],
    // Keys are compared by their source text: 8 and "8" are duplicates, but 010 and 8 are not.
    identifyKey: ({ source }) => source,
    keepSourceTokens: true,
    logLevel: "error",
  });
  if (document === undefined) return null;

  const { errors, warnings, directives } = document;
  if (directives.yaml.explicit && directives.yaml.version !== "1.1") {
    throw new Error(`%YAML ${directives.yaml.version}: Pulumi supports only YAML 1.1; remove this directive`);
  }

  const error = errors[0] ?? warnings.find(({ message }) => message.includes(tagPrefix));
  if (error) throw new Error(error.message);
  rejectYaml12Syntax(document, lineCounter);

  const value: unknown = document.toJS({ mapAsMap: true, maxAliasCount });
  // Aliases can add levels, or form a cycle.
  if (isNestedTooDeeply(value)) throw new Error(nestingError);
  return stringifyKeys(value);
}

/** Rejects two YAML 1.2 constructs that users are likely to write and that Go's parser does not support. */
function rejectYaml12Syntax(document: Document.Parsed, lineCounter: LineCounter): void {
  const reject = (fix: string, offset: number) => {
    throw new Error(`${fix} at line ${lineCounter.linePos(offset).line}`);
  };

  visit(document, {
    Scalar: (_, { srcToken: token }) => {
      if (token?.type === "double-quoted-scalar" && escapedSlash.test(token.source)) {
        reject("unsupported escape sequence: write / instead of \\/", token.offset);
      }
    },
    Collection: (_, { srcToken: token }) => {
      if (token?.type !== "flow-collection") return;

      for (const { key, sep } of token.items) {
        const endsWithColon = sep?.at(-1)?.type === "map-value-ind";
        if (key?.type === "scalar" && endsWithColon) reject(`add a space after \`${key.source}:\``, key.offset);
      }
    },
  });
}

/**
 * Decodes a file and normalizes its line endings.
 * @throws if the encoding is invalid or the text contains an unsupported character
 */
function readText(bytes: Uint8Array): string {
  const text = toUnixLineEndings(decodeValidText(bytes));

  const match = unsupportedCharacter.exec(text);
  if (match) {
    const line = text.slice(0, match.index).split("\n").length;
    const codePoint = match[0].codePointAt(0)?.toString(16).toUpperCase().padStart(4, "0") ?? "";
    throw new Error(`line ${line} contains the unsupported character U+${codePoint}: remove it`);
  }

  return text;
}

/** Parses an unquoted scalar that starts like a number. Returns it unchanged if it is not a number or timestamp. */
function parseNumericScalar(text: string): bigint | number | string {
  const infinity = /^([-+]?)\.(inf|Inf|INF)$/.exec(text);
  if (infinity) return infinity[1] === "-" ? -Infinity : Infinity;
  if (/^\.(nan|NaN|NAN)$/.test(text)) return NaN;

  // After a leading dot, Go allows underscores only between digits.
  const withoutUnderscores = text.replace(text.startsWith(".") ? /(?<=\d)_(?=\d)/g : /_/g, "");
  return parseTimestamp(text) ?? parseInteger(withoutUnderscores) ?? parseFiniteFloat(withoutUnderscores) ?? text;
}

/** Parses a decimal, hexadecimal, octal or binary integer that fits in an int64, or in a uint64 if it has no sign. */
function parseInteger(text: string): bigint | undefined {
  const match = /^([-+]?)(0[xX][\da-fA-F]+|0[bB][01]+|0[oO]?[0-7]+|0|[1-9]\d*)$/.exec(text);
  if (!match) return undefined;

  const [, sign = "", digits = ""] = match;
  const magnitude = BigInt(digits.replace(/^0(?=[0-7])/, "0o"));
  const value = sign === "-" ? -magnitude : magnitude;

  const upperBound = sign === "" ? 2n ** 64n : 2n ** 63n;
  return value >= -(2n ** 63n) && value < upperBound ? value : undefined;
}

function parseFiniteFloat(text: string): number | undefined {
  if (!/^[-+]?(\.\d+|\d+(\.\d*)?)([eE][-+]?\d+)?$/.test(text)) return undefined;

  const value = Number(text);
  return Number.isFinite(value) ? value : undefined;
}

/** Parses a date or timestamp and formats it like Go's Time.String. Returns undefined for any other text. */
function parseTimestamp(text: string): string | undefined {
  const dateMatch = /^(\d{4})-(\d\d?)-(\d\d?)(.*)$/s.exec(text);
  if (!dateMatch) return undefined;
  const [, year = "", month = "", day = "", timeText = ""] = dateMatch;

  const timeMatch = /^([ Tt])(\d\d?):(\d\d?):(\d\d?)(?:[.,](\d+))?(Z|[-+]\d\d:\d\d)?$/.exec(timeText);
  const [, separator, hour = "0", minute = "0", second = "0", fraction = "", zone] = timeMatch ?? [];
  if (timeText !== "") {
    // A time after "T" must have a zone, and a time after a space must not.
    const needsZone = separator !== " ";
    if (!timeMatch || needsZone !== (zone !== undefined)) return undefined;
  }

  if (!isValidDate(Number(year), Number(month), Number(day))) return undefined;
  if (Number(hour) > 23 || Number(minute) > 59 || Number(second) > 59) return undefined;

  const pad = (part: string) => part.padStart(2, "0");
  const nanoseconds = fraction.slice(0, 9).replace(/0+$/, "");
  const seconds = nanoseconds === "" ? pad(second) : `${pad(second)}.${nanoseconds}`;
  return `${year}-${pad(month)}-${pad(day)} ${pad(hour)}:${pad(minute)}:${seconds} ${formatZone(zone)}`;
}

function isValidDate(year: number, month: number, day: number): boolean {
  // Date.UTC would read the years 0 to 99 as 1900 to 1999.
  const date = new Date(0);
  date.setUTCFullYear(year, month - 1, day);
  return date.getUTCMonth() === month - 1 && date.getUTCDate() === day;
}

/** Go prints a zone's offset and then its name. A zone without a name repeats the offset. */
function formatZone(zone = "Z"): string {
  if (zone === "Z" || zone.endsWith("00:00")) return "+0000 UTC";

  const offset = zone.replace(":", "");
  return `${offset} ${offset}`;
}

/** Recursively converts map keys to strings, as Go would print them. */
function stringifyKeys(value: unknown): YamlValue {
  if (Array.isArray(value)) return value.map(stringifyKeys);
  if (!(value instanceof Map)) return value as YamlValue;

  const result = new Map<string, YamlValue>();
  for (const [key, entry] of value as Map<YamlValue, unknown>) {
    if (key !== null && typeof key === "object") throw new Error("a list or map cannot be used as a key");
    result.set(key === null ? "<nil>" : String(key), stringifyKeys(entry));
  }
  return result;
}
