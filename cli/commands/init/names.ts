import { getNameOfStack } from "../../../lib/util/stack-reference";
import { schema } from "../../../settings";
import { UsageError } from "../../framework/command";
import { getStackFileName } from "../../project/stack-file";
import { Environment } from "./model";

/** A stack to create. With two stacks, the server stack comes first. */
export interface NewStack {
  /** As the user passes it to Pulumi, possibly with an organization. */
  readonly ref: string;
  readonly name: string;
  readonly file: string;
  readonly role: "all" | "servers" | "agents";
}

/** Pulumi's rule, except that a name must not look like an option or a hidden file. */
const stackRefPattern = /^(\w[\w.-]*\/)?\w[\w.-]*$/;
const maxStackNameLength = 100;

/** @throws UsageError if Pulumi would reject a name */
export function listNewStacks(ref: string, twoStacks: boolean): [NewStack, ...NewStack[]] {
  const describe = (suffix: string, role: NewStack["role"]): NewStack => {
    const name = getNameOfStack(ref) + suffix;
    if (!stackRefPattern.test(ref) || name.length > maxStackNameLength) {
      throw new UsageError(
        `invalid stack name ${JSON.stringify(ref + suffix)}: use at most ${maxStackNameLength} letters, digits, ` +
          "hyphens, underscores and periods, starting with a letter or a digit",
      );
    }
    return { ref: ref + suffix, name, file: getStackFileName(name), role };
  };

  return twoStacks ? [describe("-servers", "servers"), describe("-agents", "agents")] : [describe("", "all")];
}

/** Only a name that says so, in any of its words, gets `prod`, because that protects the servers from `pulumi destroy`. */
export function inferEnvironment(ref: string): Environment {
  const name = splitWords(getNameOfStack(ref)).join(" ");

  if (/\b(?<!\b(non|not|pre) )(prod|prd|production)\b/.test(name)) return "prod";
  return /\b(staging|pre ?(prod|prd|production))\b/.test(name) ? "staging" : "dev";
}

/** Splits at punctuation, digits and capitals: `shopProd2-EU` has the words shop, prod and eu. */
function splitWords(name: string): string[] {
  return name
    .replace(/([a-z])([A-Z])/g, "$1 $2")
    .toLowerCase()
    .split(/[^a-z]+/);
}

/** Leaves room for the RAM role name that `consul:backups` derives from the datacenter. */
const maxDatacenterLength = 40;

/**
 * Servers are found by their VPC and datacenter, so two stacks in one VPC must not both use the default name.
 * @throws UsageError if `requested` is invalid
 */
export function chooseDatacenter(ref: string, requested: string | undefined): string {
  if (requested !== undefined) {
    const { error } = schema.shape.datacenter.safeParse(requested);
    if (error) throw new UsageError(`--datacenter ${JSON.stringify(requested)}: ${error.issues[0]?.message}`);
    return requested;
  }

  const label = getNameOfStack(ref).toLowerCase().replace(/[_.]/g, "-").slice(0, maxDatacenterLength);
  return label.replace(/^-+|-+$/g, "") || "dc1";
}
