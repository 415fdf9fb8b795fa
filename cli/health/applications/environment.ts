// A container's environment, as the kubelet builds it. Pure. Secrets are never read.

import type { V1Container, V1EnvVarSource, V1Pod } from "@kubernetes/client-node";
import { hookVariable } from "../../../lib/apps/object-names";

export interface Variable {
  readonly name: string;
  /** Undefined if it cannot be told. It may contain a password, so it must not be printed. */
  readonly value: string | undefined;
  /** Undefined if the pod's spec has the value. */
  readonly configMap?: string | undefined;
}

export type Environment = ReadonlyMap<string, Variable>;

/** The data of ConfigMaps, by NAMESPACE/NAME. */
export type ConfigMaps = ReadonlyMap<string, Readonly<Record<string, string>>>;

/** The ConfigMaps that configure a container. One that only provides the hooks' script does not. */
export function listConfigMaps({ env = [], envFrom = [] }: V1Container): string[] {
  return [
    ...envFrom.flatMap(({ configMapRef }) => configMapRef?.name ?? []),
    ...env
      .filter(({ name }) => name !== hookVariable)
      .flatMap(({ valueFrom }) => valueFrom?.configMapKeyRef?.name ?? []),
  ];
}

/**
 * The last definition wins, and `env` comes after `envFrom`. A Secret in `envFrom` is taken not to repeat a key of a
 * ConfigMap.
 */
export function resolveEnvironment(
  pod: V1Pod,
  { env = [], envFrom = [] }: V1Container,
  configMaps: ConfigMaps,
): Environment {
  const environment = new Map<string, Variable>();
  const set = (variable: Variable) => environment.set(variable.name, variable);
  const read = (name = "") => configMaps.get(`${pod.metadata?.namespace}/${name}`) ?? {};
  const hasUnknownNames = envFrom.some(({ secretRef }) => secretRef !== undefined);

  for (const { configMapRef, prefix = "" } of envFrom) {
    const configMap = configMapRef?.name;
    for (const [key, value] of Object.entries(read(configMap))) set({ name: prefix + key, value, configMap });
  }

  for (const { name, value = "", valueFrom } of env) {
    if (valueFrom?.configMapKeyRef) {
      const { name: configMap, key, optional } = valueFrom.configMapKeyRef;
      const stored = read(configMap)[key];
      if (stored !== undefined || !optional) set({ name, value: stored, configMap });
    } else {
      set({ name, value: valueFrom ? readField(pod, valueFrom) : expand(value, environment, hasUnknownNames) });
    }
  }
  return environment;
}

function readField({ metadata, spec, status }: V1Pod, { fieldRef }: V1EnvVarSource): string | undefined {
  const fields: Record<string, string | undefined> = {
    "metadata.namespace": metadata?.namespace,
    "spec.nodeName": spec?.nodeName,
    "status.hostIP": status?.hostIP,
    "status.podIP": status?.podIP,
  };
  return fieldRef && fields[fieldRef.fieldPath];
}

/** `$(NAME)` stays as it is unless an earlier variable has that name, and `$$` is an escaped `$`. */
function expand(text: string, earlier: Environment, hasUnknownNames: boolean): string | undefined {
  const parts = text.split(/(\$\$|\$\([^)]*\))/).map((part, index) => {
    if (index % 2 === 0) return part;
    if (part === "$$") return "$";

    const variable = earlier.get(part.slice(2, -1));
    if (variable) return variable.value;
    return hasUnknownNames ? undefined : part;
  });
  return parts.includes(undefined) ? undefined : parts.join("");
}
