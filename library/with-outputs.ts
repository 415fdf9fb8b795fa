import * as pulumi from "@pulumi/pulumi";
import { FromResources, Mistake, SettingsError } from "../settings";
import { keyName, Path } from "../settings/mistakes";

/**
 * Settings that may be outputs of resources of the same program, by their last key, each with a text of the form that the
 * setting has: it stands in the output's place until the value is known.
 */
const examples: Readonly<Record<FromResources | "secretKeys" | "contentsSecrets", string>> = {
  vpcId: "vpc-#",
  vswitchId: "vsw-#",
  imageId: "image-#",
  image: "image:#",
  ackClusterId: "cluster-#",
  nodeSecurityGroupId: "sg-#",
  kubeconfig: "kubeconfig #",
  gossipKey: "exampleGossipKey######==",
  otherGossipKey: "exampleGossipKey######==",
  caCertificate: "-----BEGIN CERTIFICATE-----\n#\n-----END CERTIFICATE-----\n",
  agentToken: "agent-token-#",
  managementToken: "management-token-#",
  // The value of each.
  secretKeys: "value of an output #",
  contentsSecrets: "value of an output #",
};
export const fromResources = Object.keys(examples);

/** Settings as a program gives them: with outputs among the values. */
type Given = Readonly<Record<string, unknown>>;

/**
 * Checks settings of which some may be outputs. What an output gives is checked as soon as it is known, together with
 * everything that is plain.
 * @param parse checks settings without outputs
 * @throws SettingsError as `parse` does, and where something else is an output
 */
export function parseWithOutputs<S>(given: Given, parse: (given: Given) => S): S {
  const places = new Map<pulumi.Output<string>, string>();
  const refused: Mistake[] = [];
  const held = replaced(given, (value, path) => {
    if (!pulumi.Output.isInstance(value)) return value;
    const example = (examples as Readonly<Record<string, string>>)[
      String(path[path[0] === "secretKeys" || path[0] === "contentsSecrets" ? 0 : path.length - 1])
    ];
    if (example === undefined) {
      const accepted = `a plain value: only ${fromResources.join(", ")} may be outputs`;
      refused.push({ key: keyName(path), value: "an output", accepted });
      return value;
    }
    const output = value as pulumi.Output<string>;
    const text =
      places.get(output) ?? example.replace(/#+/, (digits) => String(places.size + 1).padStart(digits.length, "0"));
    places.set(output, text);
    return text;
  }) as Given;
  if (refused.length > 0) throw new SettingsError(refused);
  const settings = parse(held);
  if (places.size === 0) return settings;
  const checked = new Map<unknown, pulumi.Output<string>>();
  for (const [output, text] of places) {
    const check = (known: string) => {
      try {
        parse(replaced(held, (value) => (value === text ? known : value)) as Given);
      } catch (error) {
        throw error instanceof SettingsError ? new SettingsError(error.mistakes, "no server was created") : error;
      }
      return known;
    };
    checked.set(text, output.apply(check));
  }
  return replaced(settings, (value) => checked.get(value) ?? value) as S;
}

/** A copy in which each value that is no list and no map is what `by` makes of it. */
function replaced(value: unknown, by: (value: unknown, path: Path) => unknown, path: Path = []): unknown {
  if (Array.isArray(value)) return value.map((entry, i) => replaced(entry, by, [...path, i]));
  if (value === null || typeof value !== "object" || pulumi.Output.isInstance(value)) return by(value, path);
  return Object.fromEntries(Object.entries(value).map(([key, entry]) => [key, replaced(entry, by, [...path, key])]));
}
