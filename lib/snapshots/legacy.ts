// Reads the records of old Consul versions that a throwaway Consul does not return.

import { digestOf, Json } from "../consul/kinds/model";
import { toList, toMap, toText, Value, ValueMap } from "./msgpack";

/** A token whose permissions are not in policies, as before Consul 1.4. Since 1.11, no API creates one. */
export interface LegacyToken {
  readonly secretDigest: string;
  readonly label: string;
}

/** @param record a token, or an ACL of Consul 1.3 or older, whose ID is its secret */
export function toLegacyToken(record: ValueMap): LegacyToken | undefined {
  const { ID, SecretID = ID, AccessorID, Name, Description = Name, Type, Rules, Policies } = record;
  const isAdminByType = toText(Type) === "management" && toList(Policies).length === 0;
  if (toText(Rules) === "" && !isAdminByType) return undefined;

  return { secretDigest: digestOf(toText(SecretID)), label: toText(Description) || toText(AccessorID) || "(unnamed)" };
}

/** Converts the intentions of Consul 1.8 or older to config entries, as an upgrade does. */
export function toIntentionEntries(records: readonly ValueMap[]): Json[] {
  const sorted = records.filter(canMatch).sort((a, b) => Number(b.Precedence) - Number(a.Precedence));
  const destinations = Map.groupBy(sorted, ({ DestinationName }) => toText(DestinationName).toLowerCase());

  return [...destinations.values()].map((intentions) => {
    // Of two that differ only in a wildcard namespace, the one with the higher precedence decides.
    const sources = Map.groupBy(intentions, ({ SourceName }) => toText(SourceName));
    const Sources = [...sources.values()].map(([first = {}]) => toSource(first));
    return { Kind: "service-intentions", Name: toText(intentions[0]?.DestinationName), Sources };
  });
}

/** These versions accepted any namespace, but services exist only in the default one. */
export function canMatch({ SourceNS, DestinationNS }: ValueMap): boolean {
  return [SourceNS, DestinationNS].every((namespace) => ["", "default", "*"].includes(toText(namespace)));
}

function toSource({ ID, SourceName, Action, Description, Meta }: ValueMap): Json {
  return {
    Name: toText(SourceName),
    Action: toText(Action),
    Type: "consul",
    Description: toText(Description) || undefined,
    LegacyID: toText(ID),
    LegacyMeta: toTextMap(Meta),
  };
}

function toTextMap(map: Value | undefined): Json | undefined {
  const entries = Object.entries(toMap(map)).map(([key, value]) => [key, toText(value)] as const);
  return entries.length > 0 ? Object.fromEntries(entries) : undefined;
}
