// The pods that a stack's workloads create, and what each one requests.

import type { Toleration } from "../../../../lib/kubernetes/node";
import { parseQuantity } from "../../../../settings/blocks/kubernetes-values";
import type { PlannedObject } from "../kubernetes-objects";

export type Labels = Readonly<Record<string, string>>;

/** Quantities by resource name, such as `cpu`. */
export type Quantities = Readonly<Record<string, string>>;

/** The same as numbers: CPUs, bytes or a count. */
export type Amounts = Readonly<Partial<Record<string, number>>>;

export interface Requirement {
  readonly operator: string;
  readonly values?: readonly string[];
}

interface Container {
  readonly restartPolicy?: string;
  readonly resources?: { readonly requests?: Quantities; readonly limits?: Quantities };
}

/** The fields that admission and the scheduler read. */
export interface PodSpec {
  readonly containers: readonly Container[];
  readonly initContainers?: readonly Container[];
  readonly volumes?: readonly object[];
  readonly serviceAccountName?: string | undefined;
  readonly priorityClassName?: string | undefined;
  readonly priority?: number;
  readonly activeDeadlineSeconds?: number;
  readonly nodeName?: string;
  readonly nodeSelector?: Labels;
  readonly tolerations?: readonly Toleration[];
  readonly affinity?: {
    readonly nodeAffinity?: {
      readonly requiredDuringSchedulingIgnoredDuringExecution?: {
        readonly nodeSelectorTerms: readonly { matchExpressions?: readonly (Requirement & { key: string })[] }[];
      };
    };
  };
}

export interface LivePod {
  readonly spec: PodSpec;
  readonly status?: { readonly phase?: string };
}

/** A workload and one of its pods. */
export interface Workload {
  readonly object: PlannedObject;
  readonly labels: Labels;
  readonly spec: PodSpec;
}

export function listWorkloads(objects: readonly PlannedObject[]): Workload[] {
  return objects.flatMap((object) => {
    if (object.podTemplate === undefined) return [];

    const { metadata, spec } = object.podTemplate as { metadata: { labels: Labels }; spec: PodSpec };
    return { object, labels: metadata.labels, spec };
  });
}

export function describeObject({ kind, name }: PlannedObject): string {
  return `${kind} ${name}`;
}

export function isJob({ kind }: PlannedObject): boolean {
  return kind === "CronJob";
}

/** Whether a pod in Consul's namespace with these labels is the workload's. The user's own labels may have changed. */
export function isPodOf({ labels }: Workload, podLabels: Labels = {}): boolean {
  return ["app.kubernetes.io/name", "app.kubernetes.io/component"].every((key) => podLabels[key] === labels[key]);
}

export function matchesRequirement({ operator, values = [] }: Requirement, value: string | undefined): boolean {
  const isListed = value !== undefined && values.includes(value);
  if (operator === "In") return isListed;
  if (operator === "NotIn") return !isListed;
  return operator === "DoesNotExist" ? value === undefined : value !== undefined;
}

export function parseAmounts(quantities: Quantities = {}): Amounts {
  return Object.fromEntries(Object.entries(quantities).map(([name, quantity]) => [name, parseQuantity(quantity)]));
}

/** Combines the amounts of each resource. @param merge defaults to the sum */
export function combine(all: readonly Amounts[], merge = (a: number, b: number): number => a + b): Amounts {
  const result: Partial<Record<string, number>> = {};
  for (const [name, amount = 0] of all.flatMap((amounts) => Object.entries(amounts))) {
    result[name] = merge(result[name] ?? 0, amount);
  }
  return result;
}

export function multiply(amounts: Amounts, factor: number): Amounts {
  return Object.fromEntries(Object.entries(amounts).map(([name, amount = 0]) => [name, amount * factor]));
}

/** Kubernetes counts in thousandths. Sums of floating-point numbers are less exact. */
export function exceeds(amount: number, limit: number): boolean {
  return Math.round(amount * 1000) > Math.round(limit * 1000);
}

/** An init container runs before the others, unless it is a sidecar. */
export function sumResources({ containers, initContainers = [] }: PodSpec, field: "requests" | "limits"): Amounts {
  const read = ({ resources }: Container): Amounts => parseAmounts(resources?.[field]);
  const sidecars = initContainers.filter(({ restartPolicy }) => restartPolicy === "Always");

  return combine([combine([...containers, ...sidecars].map(read)), ...initContainers.map(read)], Math.max);
}
