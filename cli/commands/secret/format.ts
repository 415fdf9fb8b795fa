import { AppAccess, tokenVariables } from "../../../components/kubernetes/apps/app-access";
import { unknownValue } from "../../../components/pulumi/decrypted-state";
import { configImportToken } from "../../../lib/apps/spring-environment";
import { formatUpCommand } from "../../../lib/util/hints";
import { UsageError } from "../../framework/command";

/** The secret outputs of stacks/outputs.ts, which loads the Pulumi SDK. */
const secretNames = ["gossipKey", "gossipKeys", "agentToken", "managementToken", "appTokens", "machineUserData"];

/**
 * Formats a secret as `pulumi stack output` does.
 * @throws UsageError if the stack has no value for it, so that a pipe does not pass on an empty one unnoticed
 */
export function formatSecret(stack: string, outputs: object, name: string, json = false): string {
  const secrets = listSecrets(outputs);

  const value = secrets.get(name);
  if (value === undefined) {
    const available = [...secrets.keys()].join(", ") || "none";
    const hint = isComplete(outputs)
      ? ""
      : `. If a destroy or an update was incomplete, run \`${formatUpCommand(stack)}\``;
    throw new UsageError(`${stack} has no secret ${name} (available: ${available})${hint}`);
  }
  return typeof value === "string" && !json ? value : JSON.stringify(value);
}

/** Formats an application's variables as NAME=value lines. No value needs quotes, so a shell reads them as an IDE does. */
export function formatEnvironment(stack: string, outputs: object, name: string, json: boolean): string {
  const apps = new Map(Object.entries((outputs as { apps?: Record<string, AppAccess> }).apps ?? {}));

  const app = apps.get(name);
  if (app === undefined) {
    throw new UsageError(
      `${stack} has no application ${name} (available: ${[...apps.keys()].join(", ") || "none"}). ` +
        "Add it to consul:apps, and restart the local cluster or run `pulumi up`",
    );
  }
  if (app.secretName) {
    throw new UsageError(
      `${name} runs in Kubernetes, with the Secret ${app.namespace}/${app.secretName}. To run it here, add its entry to Pulumi.local.yaml`,
    );
  }

  const token = formatSecret(stack, outputs, `appTokens.${name}`);
  const variables = [
    ...app.environment.flatMap((variable) => ("value" in variable ? [[variable.name, variable.value] as const] : [])),
    ...[...tokenVariables, ...Object.keys(configImportToken)].map((variable) => [variable, token] as const),
  ];
  return json
    ? JSON.stringify(Object.fromEntries(variables), null, 2)
    : variables.map((pair) => pair.join("=")).join("\n");
}

function isComplete(outputs: object): boolean {
  return "managementToken" in outputs && !Object.values(outputs).includes(unknownValue);
}

function listSecrets(outputs: object): Map<string, unknown> {
  const secrets = new Map<string, unknown>(
    Object.entries(outputs).filter(([name, value]) => secretNames.includes(name) && value && value !== unknownValue),
  );

  for (const [app, token] of Object.entries(secrets.get("appTokens") ?? {})) secrets.set(`appTokens.${app}`, token);
  return secrets;
}
