import * as pulumi from "@pulumi/pulumi";

interface OutputInternals<T> {
  promise(withUnknowns: boolean): Promise<T | undefined>;
  apply<U>(callback: () => pulumi.Input<U>, runWithUnknowns: boolean): pulumi.Output<U>;
}

/** Resolves to the value of an output. Never resolves if the value is unknown, which can happen in a preview. */
export function resolveOutput<T>(output: pulumi.Output<T>): Promise<T> {
  return new Promise((resolve, reject) => void resolveIfKnown(output.apply(resolve)).catch(reject));
}

/** Resolves to the value of an output, or to undefined if it is unknown. In a preview, so is one that is not set. */
export function resolveIfKnown<T>(output: pulumi.Output<T>, { evenInPart = false } = {}): Promise<T | undefined> {
  return (output as unknown as OutputInternals<T>).promise(evenInPart);
}

export function applyEvenIfUnknown<T>(
  output: pulumi.Output<unknown>,
  callback: () => pulumi.Input<T>,
): pulumi.Output<T> {
  return (output as unknown as OutputInternals<unknown>).apply(callback, true);
}

/** Waits for the engine to finish with a resource, like `dependsOn`, but records no dependency in the state. */
export function waitUntilRegistered({ urn }: pulumi.Resource): Promise<unknown> {
  return resolveIfKnown(urn);
}

/** Passes on a plain value, or that it is unknown, but records no dependency in the state. Not for secrets. */
export function withoutDependencies<T>(output: pulumi.Output<T>): pulumi.Output<T> {
  return pulumi.output(resolveIfKnown(pulumi.output(output), { evenInPart: true })) as pulumi.Output<T>;
}

/**
 * Makes the outputs of a resource unknown if the engine did not create it, as in a refresh, a destroy or an update with
 * `--target`. With an older CLI, the SDK resolves them to undefined, which callbacks do not expect.
 */
export function unknownUnlessCreated<T>(resource: pulumi.CustomResource, output: pulumi.Output<T>): pulumi.Output<T> {
  return pulumi.all([resource.id, output]).apply(([, value]) => value as T);
}
