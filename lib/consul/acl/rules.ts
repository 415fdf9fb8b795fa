// Reads the ACL rules that a user wrote. Consul ignores a rule that it does not know, and checks the others only when a
// policy is written (docs/contributing/assumptions/consul.md).

import { isObject } from "../kinds/model";
import { parseObjects } from "../kinds/parse";

/** Such as `key_prefix "config/" { policy = "read" }`, or `operator = "read"`, which has no name. */
export interface Rule {
  readonly resource: string;
  readonly name?: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

const unnamedResources = ["acl", "keyring", "mesh", "operator", "peering"];
const namedResources = ["agent", "event", "key", "node", "query", "service", "session"].flatMap((resource) => [
  resource,
  `${resource}_prefix`,
]);

/** The HCL parser takes 4 ms for one rule, and many applications may share a policy. */
const parsedPolicies = new Map<string, Rule[]>([["", []]]);

const isJson = (policy: string): boolean => policy.trim().startsWith("{");

/**
 * @param policy in HCL or JSON
 * @throws if its syntax is invalid
 */
export function parsePolicy(policy: string): Rule[] {
  const rules =
    parsedPolicies.get(policy) ??
    parseObjects(policy, isJson(policy) ? ".json" : ".hcl")
      .flatMap((document) => Object.entries(document))
      .flatMap(([resource, value]) => parseRules(resource.toLowerCase(), value));

  parsedPolicies.set(policy, rules);
  return rules;
}

/** HCL turns each block into a list of objects, whereas JSON may have the object itself. */
function parseRules(resource: string, value: unknown): Rule[] {
  return [value].flat().flatMap((block): Rule[] => {
    if (!isObject(block)) return [{ resource, fields: { policy: toLowerCase(block) } }];

    return Object.entries(block).flatMap(([name, bodies]) =>
      [bodies].flat().map((body) => ({ resource, name, fields: parseFields(body) })),
    );
  });
}

function parseFields(body: unknown): Rule["fields"] {
  const fields = Object.entries(isObject(body) ? body : {});
  return Object.fromEntries(fields.map(([field, value]) => [field.toLowerCase(), toLowerCase(value)]));
}

function toLowerCase(value: unknown): unknown {
  return typeof value === "string" ? value.toLowerCase() : value;
}

/** Why Consul would reject a policy, or ignore a part of it. Undefined if neither. */
export function validatePolicy(policy: string): string | undefined {
  try {
    return parsePolicy(policy)
      .map(validateRule)
      .find((error) => error !== undefined);
  } catch (error) {
    return `must be Consul ACL rules in HCL or JSON: ${(error as Error).message}`;
  }
}

function validateRule({ resource, name, fields }: Rule): string | undefined {
  if (unnamedResources.includes(resource)) {
    return name === undefined
      ? validateFields(resource, resource, fields)
      : `write ${resource} as \`${resource} = "read"\``;
  }
  if (!namedResources.includes(resource)) {
    const known = [...namedResources, ...unnamedResources].sort().join(", ");
    return `Consul has no rule ${JSON.stringify(resource)}. Use one of ${known}`;
  }
  if (name === undefined || fields.policy === undefined) {
    return `write each ${resource} rule as \`${resource} "NAME" { policy = "read" }\``;
  }

  return validateFields(`${resource} ${JSON.stringify(name)}`, resource, fields);
}

/** Describes the rules that Consul accepts, but that may match less than their author meant. Empty for an invalid policy. */
export function listPolicyWarnings(policy: string): string[] {
  if (validatePolicy(policy) !== undefined) return [];

  return parsePolicy(policy).flatMap(({ resource, name }) => {
    const doubt = name === undefined ? undefined : describeName(resource, name);
    return doubt === undefined ? [] : `${resource} ${JSON.stringify(name)} ${doubt}`;
  });
}

function describeName(resource: string, name: string): string | undefined {
  if (/\*|\$\{/.test(name)) return "is taken literally: Consul expands no wildcard or variable";
  if (resource.startsWith("key") && name.startsWith("/")) return "matches only keys that have a leading slash";

  // The catch-all query template has an empty name.
  const looksLikePrefix = name.endsWith("/") || (name === "" && resource !== "query");
  return looksLikePrefix && !resource.endsWith("_prefix") ? "matches only that exact name" : undefined;
}

function validateFields(rule: string, resource: string, fields: Rule["fields"]): string | undefined {
  const known = resource.startsWith("service") ? ["policy", "intentions"] : ["policy"];
  const levels = ["read", "write", "deny", ...(/^key(_prefix)?$/.test(resource) ? ["list"] : [])];

  for (const [field, value] of Object.entries(fields)) {
    if (!known.includes(field)) return `${rule} has no field ${JSON.stringify(field)}. Use ${known.join(" or ")}`;
    const isUnset = value === "" && (field === "intentions" || unnamedResources.includes(resource));
    if (!isUnset && !levels.includes(value as string)) {
      return `the ${field} of ${rule} must be one of ${levels.join(", ")}`;
    }
  }
  return undefined;
}

/** Returns a valid policy as HCL, which can be appended to other rules. */
export function formatPolicy(policy: string): string {
  return isJson(policy) ? parsePolicy(policy).map(formatRule).join("\n") : policy.trim();
}

function formatRule({ resource, name, fields }: Rule): string {
  if (name === undefined) return `${resource} = ${JSON.stringify(fields.policy)}`;

  const body = Object.entries(fields).map(([field, value]) => `${field} = ${JSON.stringify(value)}`);
  return `${resource} ${JSON.stringify(name)} { ${body.join(", ")} }`;
}

/** If rules have the same name, Consul takes the last of these, for each field by itself. */
const precedence: readonly unknown[] = ["read", "list", "write", "deny"];

/** The level that these rules give to the name or prefix of another rule. An exact rule outranks every prefix. */
export function findLevel(
  rules: readonly Rule[],
  target: { readonly resource: string; readonly name: string },
  field: "policy" | "intentions",
): unknown {
  const prefixResource = target.resource.replace(/(_prefix)?$/, "_prefix");
  const matches = ({ resource, name = "" }: Rule): boolean =>
    resource === prefixResource ? target.name.startsWith(name) : resource === target.resource && name === target.name;
  const specificity = ({ resource, name = "" }: Rule): number => name.length + (resource === prefixResource ? 0 : 1);
  const rank = (rule: Rule): number => precedence.indexOf(rule.fields[field]);

  const [rule] = rules.filter(matches).sort((a, b) => specificity(b) - specificity(a) || rank(b) - rank(a));
  return rule?.fields[field];
}
