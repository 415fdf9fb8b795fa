/** Parsers and validators are recursive, and Node can abort without a message when they exhaust its stack. */
export const maxNesting = 100;

export const nestingError = `nested more than ${maxNesting} levels deep. Flatten it`;

/** Whether the lists, maps and objects of a value have more levels than `levels`. A cyclic value does. */
export function isNestedTooDeeply(value: unknown, levels = maxNesting): boolean {
  if (value === null || typeof value !== "object") return false;

  const children: unknown[] = value instanceof Map ? [...value.values()] : Object.values(value);
  return levels === 0 || children.some((child) => isNestedTooDeeply(child, levels - 1));
}
