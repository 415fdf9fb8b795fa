// This is the only file of components/ that the outputs reader package (reader/) includes. Do not add imports.

/** The environment variables that hold an application's ACL token. The second one is for Spring Cloud Consul. */
export const tokenVariables: readonly string[] = ["CONSUL_HTTP_TOKEN", "SPRING_CLOUD_CONSUL_TOKEN"];

/** A container's environment variable, in pod spec format. */
export type EnvVar =
  | { readonly name: string; readonly value: string }
  | { readonly name: string; readonly valueFrom: { readonly fieldRef: { readonly fieldPath: string } } }
  | { readonly name: string; readonly valueFrom: { readonly secretKeyRef: { name: string; key: string } } }
  | {
      readonly name: string;
      readonly valueFrom: { readonly configMapKeyRef: { name: string; key: string; optional: boolean } };
    };

/**
 * The Kubernetes Secret that holds an ACL token. For an application outside Kubernetes, `namespace`, `secretName` and
 * `key` are empty, and the token is in the `appTokens` output.
 */
export interface TokenReference {
  readonly namespace: string;
  readonly secretName: string;
  readonly key: string;
  /** The token's public ID. Put it in a pod annotation, so that rotating the token restarts the pods. */
  readonly accessorId: string;
}

/** The environment variables with which a container reads its ACL token from a Secret. */
export function tokenEnvironment({ secretName, key }: Pick<TokenReference, "secretName" | "key">): EnvVar[] {
  const valueFrom = { secretKeyRef: { name: secretName, key } };
  return tokenVariables.map((name) => ({ name, valueFrom }));
}

interface ExecAction {
  readonly exec: { readonly command: string[] };
}

interface ExecProbe extends ExecAction {
  readonly periodSeconds: number;
  readonly timeoutSeconds: number;
  readonly failureThreshold: number;
}

/** Fields for a container that registers a service, in pod spec format. They need the application's environment. */
export interface ContainerHooks {
  /** Takes the pod out of discovery before it stops. Use it only together with `startupProbe`, which undoes that. */
  readonly lifecycle: { readonly preStop: ExecAction };
  /** Passes once the container can be discovered. After a crash, it takes the instance out of discovery until then. */
  readonly startupProbe: ExecProbe;
  /** Fails only if the agent has lost the registration. It takes a Spring service out of discovery while it hangs. */
  readonly livenessProbe: ExecProbe;
}

/** An init container that waits for the node's agent, in pod spec format. Add the application's own `image`. */
export interface InitContainer {
  readonly name: string;
  readonly command: string[];
  readonly env: EnvVar[];
}

/** What a pod that the controller follows adds to its spec. Neither part needs a shell in the image. */
export interface ControllerFields {
  /** Fields of the pod spec. The gate holds a rollout until the new pod passes in Consul. */
  readonly pod: {
    readonly readinessGates: { readonly conditionType: string }[];
    readonly terminationGracePeriodSeconds: number;
  };
  /** Fields of each container that serves calls. It keeps serving until its callers know that it is terminating. */
  readonly container: { readonly lifecycle: { readonly preStop: { readonly sleep: { readonly seconds: number } } } };
}

/** What an application in consul:apps needs to connect to Consul. Contains no secrets. */
export interface AppAccess extends TokenReference {
  /** The container's environment variables, in pod spec format. Omits the token outside Kubernetes. */
  readonly environment: readonly EnvVar[];
  /** Undefined outside Kubernetes, and if the application's `springDiscovery` is `none`. */
  readonly hooks?: ContainerHooks;
  /** Undefined whenever `hooks` is. */
  readonly initContainer?: InitContainer;
  /** Undefined unless the controller is enabled, and the application has a namespace and can register a service. */
  readonly controller?: ControllerFields;
}
