import type { PodSpec } from "../../../lib/kubernetes/pod";
import type { RegisteredResource } from "../../offline/resource-recorder";

export interface PodTemplate {
  readonly metadata: { readonly labels: Readonly<Record<string, string>> };
  readonly spec: PodSpec & {
    readonly nodeSelector?: Readonly<Record<string, string>> | undefined;
    readonly tolerations?: readonly { readonly key?: string | undefined }[] | undefined;
  };
}

export interface RoleRule {
  readonly apiGroups: readonly string[];
  readonly resources: readonly string[];
  readonly verbs: readonly string[];
}

/** An object that `pulumi up` creates or patches. */
export interface PlannedObject {
  readonly apiVersion: string;
  readonly kind: string;
  /** Undefined if the object is cluster-wide. */
  readonly namespace: string | undefined;
  /** Undefined if Pulumi generates it. */
  readonly name: string | undefined;
  /** Whether the object belongs to someone else, and the stack only adds fields to it. */
  readonly isPatch: boolean;
  /** Whether the stack takes over the object if it exists. */
  readonly isAdopted: boolean;
  readonly podTemplate: PodTemplate | undefined;
  /** Of a Deployment or a StatefulSet. */
  readonly replicas: number | undefined;
  /** What a Role grants. */
  readonly rules: readonly RoleRule[] | undefined;
  /** As the provider would send it. That of a Secret is secret. */
  readonly manifest: object;
}

/** The checks start from the program's resources, so that they cover a new kind of object without a change. */
export function listPlannedObjects(resources: readonly RegisteredResource[]): PlannedObject[] {
  return resources.filter(({ type, custom }) => custom && type.startsWith("kubernetes:")).map(toPlannedObject);
}

function toPlannedObject({ type, inputs, options }: RegisteredResource): PlannedObject {
  const { apiVersion, kind, metadata, spec, rules } = inputs as {
    apiVersion: string;
    kind: string;
    metadata?: { name?: string; namespace?: string };
    rules?: RoleRule[];
    spec?: { replicas?: number; template?: PodTemplate; jobTemplate?: { spec: { template: PodTemplate } } };
  };

  return {
    apiVersion,
    kind,
    namespace: metadata?.namespace,
    name: metadata?.name,
    isPatch: type.endsWith("Patch"),
    isAdopted: options.retainOnDelete,
    podTemplate: spec?.template ?? spec?.jobTemplate?.spec.template,
    replicas: spec?.replicas,
    rules,
    manifest: inputs,
  };
}
