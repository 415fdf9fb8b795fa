import { formatNames } from "../../../lib/util/names";
import { connectToApi } from "../../../lib/kubernetes/api";
import { describeBlockers } from "../../../lib/kubernetes/workload-restart";
import { listTokenUsers, planSecretRestarts, restartSecretUsers } from "../../../lib/kubernetes/secret-users";
import { formatWorkload } from "../../../lib/kubernetes/workload";
import {
  getAccessName,
  getAppSecretName,
  getHolderTokenName,
  parseGeneration,
} from "../../../lib/state/resource-names";
import { formatSecretCommand } from "../../../lib/util/hints";
import { revokesPreviousToken } from "../../../settings/blocks/apps";
import type { Deployment } from "../../deployment/deployment";
import { formatReference } from "../../deployment/hints";
import { showProgress } from "../../framework/output";
import type { DeployTarget } from "../../operation/targets";
import { handOverKey } from "../../project/stack-file";
import { planAppTokenRotation, Rotation } from "./phases";
import type { Subject } from "./subject";

/** How far the rotation of an application's token has come. */
export interface AppRotation {
  readonly target: DeployTarget;
  readonly app: NonNullable<Deployment["settings"]["apps"]>[number];
  /** Its position in `consul:apps`. */
  readonly index: number;
  /** Whether another generation than the one in the settings is deployed. */
  readonly isPending: boolean;
  /** Whether the generation in the settings is deployed, and the user has been told to hand it over. */
  readonly isIssued: boolean;
  readonly rotation: Rotation;
}

/**
 * Describes the rotation of an application's token.
 * @param candidates the stacks that may declare the application. The first is the one that the user named.
 */
export async function inspectAppToken(
  name: string,
  candidates: readonly DeployTarget[],
  step: boolean,
): Promise<Subject> {
  const target = selectTarget(name, candidates);
  const selected = (await listAppRotations(target)).find(({ app }) => app.name === name);
  if (selected === undefined) throw new Error(`${target.deployment.name} has no application ${name}`);

  return describeAppToken(selected, step);
}

export async function listAppRotations(target: DeployTarget): Promise<AppRotation[]> {
  const { apps = [] } = target.deployment.settings;
  const access = getAccessName(target.deployment.component);
  const resources = apps.length === 0 ? [] : await target.deployer.listResourceNames();
  const byStem = Map.groupBy(resources, (resource) => resource.replace(/\d+$/, ""));
  const isInterrupted = apps.some(keepsPreviousToken) && (await wasIssuingInterrupted(target));

  return apps.map((app, index) => {
    const getName = (generation: number): string => getHolderTokenName(access, app.name, generation);
    const candidates = byStem.get(getName(1).slice(0, -1)) ?? [];
    const deployed = candidates.flatMap((resource) => parseGeneration(resource, getName) ?? []);

    const isPending = deployed.some((generation) => generation !== app.tokenGeneration);
    const isIssued = deployed.includes(app.tokenGeneration) && !(isInterrupted && keepsPreviousToken(app));
    return { target, app, index, isPending, isIssued, rotation: planAppTokenRotation(app, index, isPending) };
  });
}

function keepsPreviousToken(app: AppRotation["app"]): boolean {
  return app.tokenGeneration > 1 && !revokesPreviousToken(app);
}

/** An update creates a token's secret first. If the update then fails, the outputs lack the token, and Consul may. */
async function wasIssuingInterrupted({ deployment, deployer }: DeployTarget): Promise<boolean> {
  if (deployment.component !== undefined) return false;
  return deployment.pulumiConfig?.[handOverKey] !== undefined || deployer.hasChanges();
}

export async function describeAppToken(
  { target, app, index, isPending, isIssued }: AppRotation,
  step: boolean,
): Promise<Subject> {
  const { name } = app;
  const isRevocationNext = isIssued && isPending && !revokesPreviousToken(app);
  const warnings = step && isRevocationNext ? await listRevocationWarnings(target.deployment, name, app.namespace) : [];

  const subject: Subject = {
    name: `the token of ${name} in ${target.deployment.name}`,
    rotation: planAppTokenRotation(app, index, isPending, warnings),
    targets: [target],
  };
  // After the edit for a leaked token, there is no new token yet that pods could switch to.
  if (isPending && !isIssued && revokesPreviousToken(app)) return subject;

  return { ...subject, isIssued, switchClients: await planClientSwitch(target.deployment, name, app.namespace, step) };
}

/** Only warnings, because the pods may be restarted before the edit is deployed. */
async function listRevocationWarnings(
  deployment: Deployment,
  name: string,
  namespace: string | undefined,
): Promise<string[]> {
  if (namespace === undefined) return [];

  try {
    const api = await connectToApi(await deployment.kubernetes());
    const users = await listTokenUsers(api, { namespace, name: getAppSecretName(name) });
    const pods = users.filter(({ hasPrevious }) => hasPrevious).map((user) => user.name);
    if (pods.length === 0) return [];

    return [`these pods still use the old token, so the update fails until you restart them: ${formatNames(pods)}`];
  } catch (error) {
    return [`cannot check whether pods still use the old token: ${(error as Error).message}. The update checks again`];
  }
}

function selectTarget(name: string, candidates: readonly DeployTarget[]): DeployTarget {
  const listApps = ({ deployment }: DeployTarget): string[] => (deployment.settings.apps ?? []).map((app) => app.name);
  const matches = candidates.filter((candidate) => listApps(candidate).includes(name));

  const [first] = matches;
  if (first === undefined) {
    const available = candidates.flatMap(listApps).join(", ") || "none";
    throw new Error(`consul:apps has no application ${name} (available: ${available})`);
  }
  if (matches.length > 1 && first !== candidates[0]) {
    const stacks = matches.map(({ deployment }) => deployment.name).join(", ");
    throw new Error(`several stacks have an application ${name} (${stacks}): select one with --stack`);
  }
  return first;
}

async function planClientSwitch(
  deployment: Deployment,
  name: string,
  namespace: string | undefined,
  step: boolean,
): Promise<NonNullable<Subject["switchClients"]>> {
  const { cluster } = deployment.settings;
  if (namespace === undefined || cluster === undefined) {
    const command = formatSecretCommand(`appTokens.${name}`, formatReference(deployment), deployment.component);
    return { instruction: `Give ${name} its new token from \`${command}\`` };
  }

  const secret = { namespace, name: getAppSecretName(name) };
  if (step || deployment.component !== undefined) {
    return { instruction: `Restart the pods that use the Secret ${namespace}/${secret.name}` };
  }

  const api = await connectToApi(await deployment.kubernetes());
  const restarts = await planSecretRestarts(api, secret);
  const possible = restarts.filter(({ blocker }) => blocker === undefined);

  return {
    title: `Restart the pods that use the Secret ${namespace}/${secret.name}`,
    actions: possible.map(({ workload }) => `restart ${formatWorkload(workload)}`),
    warnings: describeBlockers(restarts),
    run: (signal) => restartSecretUsers(api, secret, showProgress, signal),
  };
}
