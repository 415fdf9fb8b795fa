import * as pulumi from "@pulumi/pulumi";
import { explainCreateFailures } from "../components/create-failures";
import { Cloud } from "../components/ecs/cloud";
import { podWay } from "../components/kubernetes/pod-way";
import { withRejectionHandlers } from "../components/error-reporting";
import { parseSettings, warningsOf } from "../settings";
import { consulStack } from "../stacks/consul";
import type { ConsulOutputs } from "../stacks/outputs";
import type { ConsulClusterArgs } from "./args";
import { cloudOf } from "./cloud";
import { parseWithOutputs } from "./with-outputs";

/** The component has the outputs of a Consul stack as its properties. */
// eslint-disable-next-line @typescript-eslint/no-unsafe-declaration-merging, @typescript-eslint/no-empty-object-type -- the constructor sets each
export interface ConsulCluster extends ConsulOutputs {}

/**
 * A highly available Consul cluster: servers, agents, keys, certificates and tokens, as the arguments say. Arguments are
 * the settings of a stack file, without `consul:` in front; ids may be outputs of other resources.
 *
 * The names of its resources begin with its own name. Two clusters of one program need two names and two datacenters.
 * One that is called `consul` takes over what a stack of this program's own has, without a change.
 */
// eslint-disable-next-line @typescript-eslint/no-unsafe-declaration-merging -- as for the interface above
export class ConsulCluster extends pulumi.ComponentResource {
  /** @param ways other ways to the servers than the cloud's API and kubectl, for tests */
  constructor(name: string, args: ConsulClusterArgs, opts: pulumi.ComponentResourceOptions = {}, ways: object = {}) {
    const transformations = [...(opts.transformations ?? []), explainCreateFailures];
    super("consul:index:ConsulCluster", name, {}, { ...opts, transformations });
    const region = pulumi.runtime.allConfig()["alicloud:region"];
    const settings = parseWithOutputs({ ...args }, (given) => parseSettings(given, undefined, region));
    for (const warning of warningsOf(settings, region)) void pulumi.log.warn(warning, this);
    const { cloud, pods } = ways as { readonly cloud?: Cloud; readonly pods?: typeof podWay };
    // A stack of the program's own has the same resources at its top.
    const scope = { name, opts: { parent: this, aliases: [{ parent: pulumi.rootStackResource }] } };
    const outputs = withRejectionHandlers(consulStack(settings, cloud ?? cloudOf(this), pods, scope));
    Object.assign(this, outputs);
    // Tasks such as `status` read the settings from the state: no stack file has them.
    this.registerOutputs({ ...outputs, settings: pulumi.secret(args) });
  }
}
