import { readScript, stripComments } from "../../../lib/consul/scripts";
import { hookVariable } from "../../../lib/apps/object-names";
import { Variables } from "../../../lib/apps/spring-environment";
import { ContainerHooks, EnvVar, InitContainer } from "./app-access";

let hookScript: string | undefined;

/** The script is in the environment, so that a plain manifest gets it from a ConfigMap without mounting a volume. */
export function buildHookVariables(): Variables {
  hookScript ??= stripComments(readScript("host/app-pod/pod-hook.sh"));
  return { [hookVariable]: hookScript };
}

/**
 * Replaces the script with a reference to the ConfigMap that has it. It is optional, so that a pod still restarts after
 * `springDiscovery` has changed to `none`.
 */
export function referToHook(environment: readonly EnvVar[], configMap: string): EnvVar[] {
  const valueFrom = { configMapKeyRef: { name: configMap, key: hookVariable, optional: true } };
  return environment.map((variable) => (variable.name === hookVariable ? { name: hookVariable, valueFrom } : variable));
}

const buildCommand = (action: string) => ["sh", "-c", `eval "$${hookVariable}"`, "sh", action];
const runHook = (action: string) => ({ exec: { command: buildCommand(action) } });

export const containerHooks: ContainerHooks = {
  lifecycle: { preStop: runHook("drain") },
  // The periods decide how soon a crashed and a hung instance leave discovery.
  startupProbe: { ...runHook("startup"), periodSeconds: 1, timeoutSeconds: 20, failureThreshold: 600 },
  livenessProbe: { ...runHook("liveness"), periodSeconds: 5, timeoutSeconds: 30, failureThreshold: 3 },
};

const initVariables = ["HOST_IP", "CONFIG_SERVICE_HOST", "CONFIG_SERVICE_PORT", hookVariable];

/** @param environment the application's own, of which the init container needs only a part, and no token */
export function buildInitContainer(environment: readonly EnvVar[]): InitContainer {
  const env = environment.filter(({ name }) => initVariables.includes(name));
  return { name: "wait-for-consul", command: buildCommand("wait"), env };
}
