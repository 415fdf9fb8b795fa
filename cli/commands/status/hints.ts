import type { Stack } from "../../deployment/stack";

/** The options that make a suggested command act on this deployment, whichever stack is selected. */
export function formatStackOptions({ name, component }: Stack): string {
  return component === undefined ? `--stack ${name}` : `--stack ${name} --component ${component}`;
}
