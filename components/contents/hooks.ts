import * as pulumi from "@pulumi/pulumi";
import { createResourceHook } from "../hook";

/**
 * Hooks that run before a component is created or its inputs change, in previews too. If the callback fails, Pulumi
 * keeps the old inputs, so the next update calls it again.
 */
export function beforeChange<Inputs>(
  name: string,
  callback: (oldInputs: Partial<Inputs>, newInputs: Partial<Inputs>) => Promise<void>,
): pulumi.ResourceHookBinding {
  const hook = createResourceHook(name, async ({ oldInputs, newInputs }) => {
    try {
      await callback((await unwrap(oldInputs)) as Partial<Inputs>, (await unwrap(newInputs)) as Partial<Inputs>);
    } catch (error) {
      throwRunError(error);
    }
  });
  return { beforeCreate: [hook], beforeUpdate: [hook] };
}

/** Fails the update with the error's message and no stack trace. */
export function throwRunError(error: unknown): never {
  throw new pulumi.RunError((error as Error).message);
}

/** A hook receives each input that contains a secret as an Output. `apply` would never run if part of it is unknown. */
async function unwrap(inputs: Record<string, unknown> = {}): Promise<Record<string, unknown>> {
  const fields = Object.entries(inputs).map(async ([field, value]) => {
    const output = value as { promise(withUnknowns: boolean): Promise<unknown> };
    return [field, pulumi.Output.isInstance(value) ? await output.promise(true) : value] as const;
  });
  return Object.fromEntries(await Promise.all(fields));
}
