import { deriveAccessorId } from "../../../lib/consul/acl";
import { connectToApi } from "../../../lib/kubernetes/api";
import { listWorkloadsUsingSecret, restartSecretUsers } from "../../../lib/kubernetes/secret-users";
import { resolveClusterAccess } from "../../deployment/cluster-access";
import type { Stack } from "../../deployment/stack";
import { showProgress } from "../../framework/output";
import type { Target } from "../../operation/targets";
import { planAppTokenRotation } from "./phases";
import { listDeployedGenerations, RotateOptions, Subject } from "./subject";

/**
 * Describes the rotation of an application's token.
 * @param candidates the stacks that may declare the application. The first is the one that the user named.
 */
export async function inspectAppToken(
  name: string,
  candidates: readonly Target[],
  options: RotateOptions,
): Promise<Subject> {
  const target = selectTarget(name, candidates);
  const { apps = [] } = target.stack.settings;
  const index = apps.findIndex((app) => app.name === name);
  const app = apps[index];
  if (app === undefined) throw new Error(`${target.stack.name} has no application ${name}`);

  const deployed = await listDeployedGenerations(target, `access-${name}`);
  const isPending = deployed.some((generation) => generation !== app.tokenGeneration);

  return {
    name: `the token of ${name} in ${target.stack.name}`,
    rotation: planAppTokenRotation(app, index, isPending),
    targets: [target],
    switchClients: await planClientSwitch(target.stack, name, app.namespace, options),
  };
}

function selectTarget(name: string, candidates: readonly Target[]): Target {
  const listApps = ({ stack }: Target): string[] => (stack.settings.apps ?? []).map((app) => app.name);
  const matches = candidates.filter((candidate) => listApps(candidate).includes(name));

  const [first] = matches;
  if (first === undefined) {
    const available = candidates.flatMap(listApps).join(", ") || "none";
    throw new Error(`consul:apps has no application ${name} (available: ${available})`);
  }
  if (matches.length > 1 && first !== candidates[0]) {
    const stacks = matches.map(({ stack }) => stack.name).join(", ");
    throw new Error(`several stacks have an application ${name} (${stacks}): select one with --stack`);
  }
  return first;
}

async function planClientSwitch(
  stack: Stack,
  name: string,
  namespace: string | undefined,
  { context, step = false }: RotateOptions,
): Promise<NonNullable<Subject["switchClients"]>> {
  const { cluster } = stack.settings;
  if (namespace === undefined || cluster === undefined) {
    const command = `pulumi stack output appTokens --show-secrets -s ${stack.name}`;
    return { instruction: `Give ${name} its new token from \`${command}\`` };
  }

  const secret = { namespace, name: `${name}-consul-token` };
  if (step || stack.component !== undefined) {
    return { instruction: `Restart the pods that use the Secret ${namespace}/${secret.name}` };
  }

  const api = await connectToApi(await resolveClusterAccess({ cluster, cloud: stack.cloud }, context));
  const workloads = await listWorkloadsUsingSecret(api, secret);
  const describeToken = ({ token = "" }: Readonly<Record<string, string>>): string => deriveAccessorId(token);

  return {
    title: `Restart the pods that use the Secret ${namespace}/${secret.name}`,
    actions: workloads.map((workload) => `restart ${workload}`),
    run: (signal) => restartSecretUsers(api, secret, describeToken, (line) => showProgress(line, true), signal),
  };
}
