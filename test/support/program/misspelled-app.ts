import * as pulumi from "@pulumi/pulumi";
import { appAccess, consulOutputs } from "../../../stacks/outputs";

// An application's program with a typo, whose resources all use the failed output.

const consul = consulOutputs(new pulumi.StackReference("organization/consul/prod"));

for (const name of ["web", "worker"]) {
  new pulumi.ComponentResource("example:index:App", name, { env: appAccess(consul, "order").environment });
}

export const accessorId = appAccess(consul, "order").accessorId;
