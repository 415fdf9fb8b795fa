import type * as pulumi from "@pulumi/pulumi";
import { shortenReference } from "../../lib/util/stack-reference";

/** The SDK takes most of a second to load, and a command that only validates settings does not need it. */
export function loadSdk(): typeof pulumi {
  return require("@pulumi/pulumi") as typeof pulumi;
}

/** The running stack as a suggested command must name it. */
export function getStackReference(): string {
  const sdk = loadSdk();
  try {
    return shortenReference(`${sdk.getOrganization()}/${sdk.getStack()}`);
  } catch {
    // A user's unit test need not give `setMocks` an organization.
    return sdk.getStack();
  }
}
