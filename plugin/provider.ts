import * as pulumi from "@pulumi/pulumi";
import { ConstructResult, main, Provider } from "@pulumi/pulumi/provider";
import { version } from "../package.json";
import { ConsulCluster } from "../stacks/component/consul-cluster";
import { buildPluginSchema, componentType, outputNames } from "./schema";

/** The component provider that lets Pulumi programs in any language create a ConsulCluster. */
class ConsulProvider implements Provider {
  readonly version = version;
  readonly schema = buildPluginSchema(version);

  construct(
    name: string,
    type: string,
    inputs: pulumi.Inputs,
    options: pulumi.ComponentResourceOptions,
  ): Promise<ConstructResult> {
    if (type !== componentType) {
      throw new Error(`unknown resource type ${type}: this package only provides ${componentType}`);
    }

    const cluster = new ConsulCluster(name, inputs as never, options);
    const state = Object.fromEntries(outputNames.map((output) => [output, cluster[output]]));
    return Promise.resolve({ urn: cluster.urn, state });
  }
}

void main(new ConsulProvider(), process.argv.slice(2));
