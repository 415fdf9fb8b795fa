// An update replaces the rules of the stack's policies, so it names those that someone else has added.

import { escapeControlCharacters } from "../util/escape";

export interface Policy {
  readonly Name: string;
  readonly Rules?: string;
}

const rightPlaces: Readonly<Record<string, string>> = {
  discovery: "in a policy of your own, and attach that to the anonymous token",
  agents: "in a policy of your own, and attach that to a token of your own",
};

/** @returns a warning, or none if the policy has no other rules */
export function describeAddedRules({ Name, Rules = "" }: Policy, isOwnLine: (line: string) => boolean): string[] {
  const added = Rules.split("\n").filter((line) => line.trim() !== "" && !isOwnLine(line));
  if (added.length === 0) return [];

  const rules = escapeControlCharacters(added.map((line) => line.trim()).join(" "));
  const place = rightPlaces[Name] ?? "in `policy` of an entry in consul:apps or consul:logins";
  return [
    `the stack manages the ACL policy ${Name}, and removes these rules from it: \`${rules}\`. Put such rules ${place}`,
  ];
}
