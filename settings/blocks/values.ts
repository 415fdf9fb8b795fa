import { isIPv4 } from "net";
import { z } from "zod";
import { oldestSupportedVersion, recommendedVersion, validateRelease } from "../../lib/consul/versions/releases";
import { isCidr } from "../../lib/util/ip";
import { rule } from "../validation";

// Reusable schemas for setting values. An `expected` parameter completes the error message "must be ...".
// `.meta()` is copied into the JSON Schema, and its `title` is shown as the setting's type in docs/reference/settings.md.

/** A string that matches `pattern`. Refinements chained after it run only on strings that it accepts. */
export function text(expected: string, pattern = /\S/, isRejected?: (value: string) => boolean): z.ZodString {
  const error = `must be ${expected}`;
  return z
    .string({ error })
    .refine((value) => pattern.test(value) && !isRejected?.(value), { error, abort: true })
    .meta({ pattern: pattern.source });
}

/** Consul takes every character of a KV prefix literally. A final `*` is removed, because `services` has that form. */
export function kvPrefix(expected: string, pattern: RegExp): z.ZodString {
  return text(expected, pattern).overwrite((value) => value.replace(/(?<=[^*])\*+$/, ""));
}

export const oneOf = <const T extends readonly [string, ...string[]]>(...values: T) =>
  z.enum(values, { error: `must be one of ${values.join(", ")}` });

export function integer(min: number, max: number, unit?: string): z.ZodInt {
  const range = `${min} to ${max}`;
  const error = `must be an integer from ${range}${unit === undefined ? "" : ` (${unit})`}`;
  const title = unit === undefined ? range : `${range} ${unit}`;
  return z.int({ error }).min(min, { error }).max(max, { error }).meta({ title });
}

export const flag = z.boolean({ error: "must be true or false" });

export function list<T extends z.ZodType>(item: T, expected: string): z.ZodArray<T> {
  return z.array(item, { error: `must be ${expected}` });
}

export function stringMap(expected: string): z.ZodRecord<z.ZodString, z.ZodString> {
  return z.record(z.string(), z.string({ error: "must be a string" }), { error: `must be ${expected}` });
}

/** Marks a string as secret, so that the stack file schema also accepts an encrypted value in its place. */
export function secret(schema: z.ZodString): z.ZodString {
  return schema.meta({ writeOnly: true });
}

/** The version of a key, token or CA. Each generation is a different secret. */
export const generation = integer(1, 1000).default(1);
export const generations = list(integer(1, 1000), "a list of generations such as [2]").default([]);

export const grpc = flag
  .default(false)
  .describe(
    "Enables gRPC over TLS on port 8503 for clients that can reach port 8501. Required by HashiCorp's catalog sync. See examples/catalog-sync/README.md.",
  );

export const consulVersion = text(
  `a Consul Community Edition version, ${oldestSupportedVersion} or later, such as ${recommendedVersion}`,
  /^(1\.(1[3-9]|[2-9]\d)|2\.\d+)\.\d+$/,
).refine((value) => !validateRelease(value), { error: ({ input }) => validateRelease(String(input)) });

export function duration(expected = "a duration such as 30s, 15m or 8h"): z.ZodString {
  return text(expected, /^([1-9]\d*(\.\d+)?(ms|s|m|h))+$/).meta({ title: "duration" });
}

/** Converts a duration such as 1m30s to seconds. */
export function parseDuration(value: string): number {
  const secondsPerUnit: Readonly<Record<string, number>> = { ms: 0.001, s: 1, m: 60, h: 3600 };
  const parts = [...value.matchAll(/(\d+(?:\.\d+)?)(ms|s|m|h)/g)];
  return parts.reduce((sum, [, count, unit = ""]) => sum + Number(count) * (secondsPerUnit[unit] ?? 0), 0);
}

/** Names must be DNS labels because Consul serves them as <name>.node.<datacenter>.consul. */
export const dnsLabel = text(
  "a DNS label of at most 63 lowercase letters, digits and hyphens, such as consul-1",
  /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/,
).meta({ title: "DNS label" });

const ipv4Error = "must be an IPv4 address such as 10.16.190.28";
export const ipv4 = z
  .string({ error: ipv4Error })
  .refine(isIPv4, { error: ipv4Error, abort: true })
  .meta({ title: "IPv4 address", pattern: /^\d{1,3}(\.\d{1,3}){3}$/.source });

export const loopback = ipv4
  .refine((value) => value.startsWith("127."), { error: "must be a loopback address (127.x.y.z)" })
  .meta({ title: "127.x.y.z", pattern: /^127(\.\d{1,3}){3}$/.source });

/** An IPv4 CIDR block. No organization owns one that is wider than /8. */
export const cidr = z
  .string({ error: "must be a CIDR block such as 10.16.0.0/16" })
  .refine(isCidr, { error: "must be a CIDR block with no host bits set, such as 10.16.0.0/16", abort: true })
  .refine((value) => Number(value.split("/")[1]) >= 8, {
    error: "must be /8 or narrower, such as 10.0.0.0/8: a wider range admits much of the internet",
    abort: true,
  })
  .meta({ title: "CIDR", pattern: /^\d{1,3}(\.\d{1,3}){3}\/([89]|[12]\d|3[0-2])$/.source });

/** The ID of an Alibaba Cloud resource, such as vpc-bp1example. */
export function cloudId(prefix: string, expected: string): z.ZodString {
  return text(`${expected} (${prefix}-...)`, new RegExp(`^${prefix}-[A-Za-z0-9]+$`)).meta({ title: `${prefix}-…` });
}

export const gossipKey = secret(
  text(
    "a base64-encoded gossip key of 16, 24 or 32 bytes",
    /^([A-Za-z0-9+/]{43}=|[A-Za-z0-9+/]{32}|[A-Za-z0-9+/]{22}==)$/,
  ),
);

export const expectedServerCount = "3 or 5 servers, so that the cluster keeps quorum if one fails";

export function serverNodes<T extends z.ZodType>(node: T): z.ZodArray<T> {
  return list(node, `a list of ${expectedServerCount}`)
    .check(
      rule(({ length }, report) => {
        if (length !== 3 && length !== 5) report([], `must list ${expectedServerCount}`, `${length} servers`);
      }),
    )
    .meta({ minItems: 3, maxItems: 5, not: { minItems: 4, maxItems: 4 } });
}
