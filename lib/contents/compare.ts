// Compares items as declared in a folder with what Consul returns (live), and computes the digests that the ledger
// holds in place of values.

import { isDeepStrictEqual } from "util";
import { digestOf, idOf, Item, Json, omit, splitName, Value } from "../consul/kinds/model";
import { normalize } from "../consul/kinds/normalize";
import { checksOf, nodeFields } from "../consul/kinds/registration";

/** The digest of an exact value. The ID is included so that the ledger does not reveal which values are equal. */
export function valueDigest(item: Item, value: Value = item.value): string {
  return digestOf([idOf(item), value]);
}

/**
 * The digest of what Consul returned, without the parts that others legitimately change: check results, and node checks
 * other than `nodeChecks`.
 */
export function liveDigest(live: Item, nodeChecks: readonly string[] = []): string {
  if (live.kind !== "services") return valueDigest(live);

  const Checks = checksOf(live.value).filter(({ CheckID, ServiceID }) => !!ServiceID || nodeChecks.includes(CheckID));
  return valueDigest(live, { ...(live.value as Json), Checks });
}

/** A digest that is expected to be the same before and after Consul stores the item. It leaves out a service's node. */
export function fingerprint(item: Item): string {
  if (item.kind === "keys") return valueDigest(item);

  const value = normalize(item);
  if (item.kind !== "services") return valueDigest(item, omit(value, "Kind", "Name", "Token"));

  return valueDigest(item, {
    Service: { ...(value.Service as Json), ID: splitName(item.name)[1] },
    Checks: checksOf(value).filter(({ ServiceID }) => ServiceID),
  });
}

/** Whether Consul has what is declared, judged without the ledger. */
export function isEquivalent(declared: Item, live: Item): boolean {
  if (fingerprint(declared) !== fingerprint(live)) return false;
  if (declared.kind === "keys" || declared.kind === "entries") return true;

  const wanted = normalize(declared);
  const actual = normalize(live);
  const matchesIfDeclared = (field: string): boolean =>
    wanted[field] === undefined || isDeepStrictEqual(wanted[field], actual[field]);
  if (declared.kind === "queries") return matchesIfDeclared("Token");

  const nodeMatches = wanted.SkipNodeUpdate === true || nodeFields.every(matchesIfDeclared);
  const actualChecks = checksOf(actual);
  return (
    nodeMatches && checksOf(wanted).every((check) => actualChecks.some((other) => isDeepStrictEqual(check, other)))
  );
}

/** The fields of a live service's node that registering `declared` would change or clear. */
export function changedNodeFields(declared: Item, live: Item): string[] {
  const wanted = normalize(declared);
  const actual = normalize(live);
  return wanted.SkipNodeUpdate ? [] : nodeFields.filter((field) => !isDeepStrictEqual(wanted[field], actual[field]));
}
