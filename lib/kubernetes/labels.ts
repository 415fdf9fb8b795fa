/** The standard labels of a component's objects, which also select its pods. */
export function buildLabels(component: string): Record<string, string> {
  return { "app.kubernetes.io/name": "consul", "app.kubernetes.io/component": component };
}
