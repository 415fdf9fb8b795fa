import * as pulumi from "@pulumi/pulumi";
import { AclObject } from "../../lib/consul/acl/objects";
import type { GrantsArgs } from "../../lib/update/changes/acl";
import { runStep } from "../../lib/update/run";
import { steps } from "../../lib/update/steps";
import { createHook, createLog, skipInRefresh } from "../lifecycle";
import { getOperation } from "../pulumi/run";
import { resolveOutput } from "../pulumi/resolve-output";

/**
 * ACL policies and tokens that `pulumi up` applies through a server. The component has no children and creates nothing
 * in the cloud. Its inputs record the desired objects without their secrets, and a hook applies them to Consul before
 * Pulumi saves the change to its state.
 */
export class Grants extends pulumi.ComponentResource {
  constructor(
    name: string,
    args: Omit<GrantsArgs, "owner"> & { readonly owner: pulumi.Output<string> },
    objects: pulumi.Output<AclObject[]>,
    opts: pulumi.ComponentResourceOptions,
  ) {
    const isDestroy = getOperation() === "destroy";
    const sync = async (): Promise<void> => {
      const resolved = { ...args, owner: await resolveOutput(args.owner) };
      await runStep({ log: createLog() }, steps.syncGrants, name, resolved, await resolveOutput(objects));
    };
    const hook = createHook(name, isDestroy ? {} : { apply: sync });
    const hooks = { beforeCreate: [hook], beforeUpdate: [hook] };
    const grants = pulumi.unsecret(objects.apply((resolved) => resolved.map(omitSecret)));

    // A destroy that fails has stored the inputs. They must differ from the next update's, so that it calls the hook.
    const inputs = isDestroy ? { grants, isApplied: false } : { grants };
    super("consul:index:Grants", name, inputs, { ...skipInRefresh(name, opts), hooks });
    this.registerOutputs();
  }
}

function omitSecret({ content }: AclObject): unknown {
  return JSON.parse(content, (key, value: unknown) => (key === "SecretID" ? undefined : value));
}
