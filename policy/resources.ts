// Helpers that classify resources and read their inputs, some of which are unknown during a preview.

/** A resource as a rule sees it: its inputs, with secrets unwrapped, and the options that policies can access. */
export interface ResourceView {
  readonly type: string;
  readonly name: string;
  readonly urn: string;
  readonly props: Readonly<Record<string, unknown>>;
  readonly protect: boolean;
  readonly additionalSecretOutputs: readonly string[];
  /** Names of the secret inputs. Undefined under the Pulumi engine, which does not pass this to policies. */
  readonly secretInputs?: readonly string[];
}

/** A string value and the key that it is stored under. */
export interface StringField {
  readonly key: string;
  readonly text: string;
}

export type Properties = Record<string, unknown>;

/** Placeholder for a value that is unknown during a preview. Rules skip it, and `pulumi up` checks the real value. */
export const unknown = Symbol("not known during a preview");

export const isInstance = ({ type }: ResourceView): boolean => type === "alicloud:ecs/instance:Instance";
export const isDisk = ({ type }: ResourceView): boolean => type === "alicloud:ecs/ecsDisk:EcsDisk";
export const isConfigMap = ({ type }: ResourceView): boolean => /^kubernetes:core\/v1:ConfigMap(Patch)?$/.test(type);
export const isSecret = ({ type }: ResourceView): boolean => type === "kubernetes:core/v1:Secret";

/** Whether the resource is the private key or the certificate of a CA. */
export function isCaKey({ type, name }: ResourceView): boolean {
  return type.startsWith("tls:index/privateKey:") && name.includes("-ca-");
}

export function isAgentDaemonSet(resource: ResourceView): boolean {
  return resource.type === "kubernetes:apps/v1:DaemonSet" && hasComponentLabel(resource, "agent");
}

/** Unlike elsewhere, an unknown label is no match: the agents would then be held to the cache's stricter rules. */
export function isCacheDaemonSet(resource: ResourceView): boolean {
  return (
    resource.type === "kubernetes:apps/v1:DaemonSet" &&
    hasComponentLabel(resource, "cache") &&
    !isAgentDaemonSet(resource)
  );
}

export function isServerStatefulSet(resource: ResourceView): boolean {
  return resource.type === "kubernetes:apps/v1:StatefulSet" && hasComponentLabel(resource, "server");
}

/** An unknown label counts as a match. */
export function hasComponentLabel({ props }: ResourceView, component: string): boolean {
  return mayEqual(getPath(props, "metadata", "labels", "app.kubernetes.io/component"), component);
}

/** Reads a nested value. Returns undefined if it is missing, and `unknown` if it or one of its parents is unknown. */
export function getPath(root: unknown, ...path: string[]): unknown {
  let current = root;
  for (const key of path) {
    if (current === unknown) return unknown;
    current = isRecord(current) ? current[key] : undefined;
  }
  return current;
}

/** Whether a value is known and differs from all the allowed values. */
export function differsFrom(value: unknown, ...allowed: unknown[]): boolean {
  return value !== unknown && !allowed.includes(value);
}

/** Whether a value equals `expected` or is still unknown. */
export function mayEqual(value: unknown, expected: unknown): boolean {
  return !differsFrom(value, expected);
}

/** Whether a value is known and defined. */
export function isSet(value: unknown): boolean {
  return differsFrom(value, undefined);
}

export function isRecord(value: unknown): value is Properties {
  return value !== null && typeof value === "object" && !Array.isArray(value);
}

/** Returns "" for anything but a string, including an unknown value. */
export function asString(value: unknown): string {
  return typeof value === "string" ? value : "";
}

/** Returns [] for anything but an array. */
export function asArray(value: unknown): unknown[] {
  return Array.isArray(value) ? value : [];
}

/** Returns the objects in an array, or [] for anything but an array. */
export function asRecords(value: unknown): Properties[] {
  return asArray(value).filter(isRecord);
}

/** The pod spec of a Pod or of any workload with a pod template. */
export function getPodSpec({ type, props }: ResourceView): Properties | undefined {
  if (!type.startsWith("kubernetes:")) return undefined;

  const spec = getPath(props, "spec");
  const templateSpec = getPath(spec, "template", "spec") ?? getPath(spec, "jobTemplate", "spec", "template", "spec");
  const podSpec = type.endsWith(":Pod") ? spec : templateSpec;
  return isRecord(podSpec) ? podSpec : undefined;
}

export function getContainers(pod: Properties | undefined): Properties[] {
  if (!pod) return [];
  return [...asRecords(pod.initContainers), ...asRecords(pod.containers), ...asRecords(pod.ephemeralContainers)];
}

/** Recursively collects every string in a value. */
export function collectStrings(value: unknown, key = ""): StringField[] {
  if (typeof value === "string") return [{ key, text: value }];
  if (Array.isArray(value)) return value.flatMap((item) => collectStrings(item, key));
  if (isRecord(value)) return Object.entries(value).flatMap(([childKey, child]) => collectStrings(child, childKey));
  return [];
}
