import * as pulumi from "@pulumi/pulumi";
import { isUpdating } from "../../components/lifecycle";
import { explainCreateFailures } from "../../components/pulumi/create-failures";
import { keepComponentOutputs, selectComponentOutputs } from "../../components/pulumi/deployed-outputs";
import { failUpdateOnThrow } from "../../components/pulumi/failure";
import { endRunOnInterrupt } from "../../components/pulumi/process";
import { getRun } from "../../components/pulumi/run";
import { clusterComponentType } from "../../lib/state/resource-names";
import { parseSettings } from "../../settings";
import { getStackReference } from "../../settings/loading/sdk";
import { collectWarnings } from "../../settings/warnings/list";
import { createConsulStack } from "../consul";
import { ConsulOutputs, secretOutputs } from "../outputs";
import type { ConsulClusterArgs } from "./args";
import { createCloudClient } from "./cloud-client";
import { completeUserMocks } from "./mock-outputs";
import { notifyClusterObserver } from "./observer";
import { getFakeTransports, Transports } from "./transports";
import { parseWithOutputs } from "./with-outputs";

/** The component exposes the outputs of a Consul stack as properties. */
// eslint-disable-next-line @typescript-eslint/no-unsafe-declaration-merging, @typescript-eslint/no-empty-object-type -- the constructor assigns every property
export interface ConsulCluster extends ConsulOutputs {}

/**
 * A highly available Consul cluster: servers, agents, keys, certificates and tokens. The arguments are the stack file
 * settings without the `consul:` prefix. IDs can be outputs of other resources.
 *
 * Child resource names are prefixed with the component's name. Two clusters in one program need different names and
 * different datacenters. A component named `consul` adopts the resources of a stack that was deployed with the
 * standalone program, without changing them.
 */
// eslint-disable-next-line @typescript-eslint/no-unsafe-declaration-merging -- see the interface above
export class ConsulCluster extends pulumi.ComponentResource {
  /** @param transports for tests: replacements for the ECS API client and for kubectl */
  constructor(
    name: string,
    args: ConsulClusterArgs,
    opts: pulumi.ComponentResourceOptions = {},
    transports: object = {},
  ) {
    const transformations = [...(opts.transformations ?? []), explainCreateFailures, keepComponentOutputs];
    super(clusterComponentType, name, {}, { ...opts, transformations });

    const outputs = failUpdateOnThrow(() => createChildren(this, name, args, transports));

    Object.assign(this, selectComponentOutputs(outputs, this));
    if (!args.exportSecrets) hideSecrets(this);
    // Commands such as `status` read the settings from the state, because they are not in a stack file.
    this.registerOutputs({ ...outputs, settings: pulumi.secret(args) });
  }

  /** Ignores the SDK's own call without outputs, which would erase the stored ones if the constructor has thrown. */
  protected override registerOutputs(outputs?: pulumi.Inputs): void {
    if (outputs) super.registerOutputs(outputs);
  }
}

/** A program that exports a resource exports its enumerable properties. It can still name a secret one. */
function hideSecrets(cluster: ConsulCluster): void {
  for (const name of secretOutputs) Object.defineProperty(cluster, name, { enumerable: false });
}

function createChildren(
  component: pulumi.Resource,
  name: string,
  args: ConsulClusterArgs,
  transports: Transports,
): ConsulOutputs {
  if (getRun().ownsProcess && isUpdating()) endRunOnInterrupt();

  const region = pulumi.runtime.allConfig()["alicloud:region"];
  const settings = parseWithOutputs({ ...args }, (plainArgs) => parseSettings(plainArgs, undefined, region));
  const warnings = collectWarnings(settings, region, { stack: getStackReference(), hasExternalSettings: true });
  // A message about a resource that is never registered would hold up those of every later run in this process.
  component.urn.apply(() => warnings.forEach((warning) => void pulumi.log.warn(warning, component)));
  notifyClusterObserver({ name, settings, component });
  if (getRun().isUnitTest) completeUserMocks(name, settings);

  const { cloud, pods } = { ...getFakeTransports(settings), ...transports };
  // The alias matches the standalone program, which creates the same resources at the root of the stack.
  const scope = { name, opts: { parent: component, aliases: [{ parent: pulumi.rootStackResource }] } };
  return createConsulStack(settings, cloud ?? createCloudClient(component), pods, scope);
}
