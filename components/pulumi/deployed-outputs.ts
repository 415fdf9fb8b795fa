// A refresh or a destroy that runs the program stores its outputs too. They would announce settings that were never
// deployed, such as a Consul version, so those operations keep the outputs of the last update.

import * as pulumi from "@pulumi/pulumi";
import { getOperation } from "./run";

type Outputs = Record<string, pulumi.Output<unknown>>;

/**
 * Keeps a component from registering outputs, except in an update. In a refresh, the engine also fails on those of a
 * component that depends on a resource that does not exist yet.
 */
export const keepComponentOutputs: pulumi.ResourceTransformation = ({ resource }) => {
  // `isInstance` is false while the constructor applies transformations.
  if (resource instanceof pulumi.ComponentResource && getOperation() !== "update") {
    Object.assign(resource, { registerOutputs: () => undefined });
  }
  return undefined;
};

/** Returns what the stack exports: nothing, if no update has succeeded yet and this is none. */
export function selectStackOutputs<T extends object>(desired: T): T {
  const stackName = `${pulumi.getProject()}-${pulumi.getStack()}`;
  return selectOutputs(desired, pulumi.createUrn(stackName, "pulumi:pulumi:Stack"), (deployed) => deployed);
}

/** Returns the properties of a component. The rest of the program expects them even if no update has succeeded yet. */
export function selectComponentOutputs<T extends object>(desired: T, { urn }: pulumi.Resource): T {
  return selectOutputs(desired, urn, (deployed, fallback) => deployed ?? fallback);
}

function selectOutputs<T extends object>(
  desired: T,
  urn: pulumi.Output<string>,
  select: (deployed: unknown, desired: unknown) => unknown,
): T {
  if (getOperation() === "update") return desired;

  const reader = urn.apply((resolved) => readOutputs(resolved, Object.keys(desired)));
  const entries = Object.entries(desired).map(([name, output]) => {
    const deployed = reader.apply((read) => read(name));
    return [name, deployed.apply((value) => select(value, output))];
  });
  return Object.fromEntries(entries) as T;
}

/** With the `urn` option, a resource is read from the engine. Until it registers new outputs, it has the old ones. */
function readOutputs(urn: string, names: readonly string[]): (name: string) => pulumi.Output<unknown> | undefined {
  const properties = Object.fromEntries(names.map((name) => [name, undefined]));
  const resource = new pulumi.ComponentResource("consul:index:Outputs", "deployed", properties, { urn });

  return (name) => (resource as unknown as Outputs)[name];
}
