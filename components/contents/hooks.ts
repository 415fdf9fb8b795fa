import * as pulumi from "@pulumi/pulumi";
import { createHook, Hook } from "../lifecycle";
import { resolveIfKnown } from "../pulumi/resolve-output";
import { getOperation } from "../pulumi/run";

type Change<Inputs> = Readonly<Record<"old" | "next", Partial<Inputs>>>;

/**
 * Hooks that run before a component is created or its inputs change. If one fails, Pulumi keeps the old inputs, so
 * the next update calls it again.
 */
export function beforeChange<Inputs>(
  name: string,
  { check, preview, apply, lock }: Hook<Change<Inputs>>,
): pulumi.ResourceHookBinding {
  const withInputs = (callback: typeof apply): Hook["apply"] =>
    callback &&
    (async ({ oldInputs, newInputs }) =>
      callback({ old: await unwrap(oldInputs), next: await unwrap(newInputs) } as Change<Inputs>));

  const callbacks = { check: withInputs(check), preview: withInputs(preview), apply: withInputs(apply), lock };
  const hook = createHook(name, getOperation() === "destroy" ? {} : callbacks);
  return { beforeCreate: [hook], beforeUpdate: [hook] };
}

/** A hook receives each input that contains a secret as an Output. `apply` would never run if part of it is unknown. */
async function unwrap(inputs: Record<string, unknown> = {}): Promise<Record<string, unknown>> {
  const fields = Object.entries(inputs).map(async ([field, value]) => {
    return [
      field,
      pulumi.Output.isInstance(value) ? await resolveIfKnown(value, { evenInPart: true }) : value,
    ] as const;
  });
  return Object.fromEntries(await Promise.all(fields));
}
