import * as pulumi from "@pulumi/pulumi";
import { AccessTokens, TokenHolder } from "../components/kubernetes/apps/access-tokens";
import {
  buildAppAccess,
  buildAppEnvironment,
  buildControllerFields,
  getProfile,
} from "../components/kubernetes/apps/app-environment";
import { ClusterAccess } from "../components/kubernetes/cluster/cluster";
import { createController } from "../components/kubernetes/add-ons/controller";
import { createInjection } from "../components/kubernetes/apps/injection";
import { createLoginConfigMaps, createLogins } from "../components/kubernetes/apps/logins";
import { createMonitoring } from "../components/kubernetes/add-ons/monitoring";
import { createSnapshotCronJob } from "../components/snapshots/cron-job";
import { buildAppRules, listAppServices, metricsRules, snapshotRules } from "../lib/consul/acl/applications";
import { controllerName } from "../lib/controller/files";
import { buildControllerRules } from "../lib/controller/rules";
import { getAccessName, getAppConfigMapName, getAppSecretName } from "../lib/update/resource-names";
import { Settings } from "../settings";
import { revokesPreviousToken } from "../settings/apps";
import { isFollowed, listFollowedNamespaces } from "../settings/controller";
import { Agents } from "./agents";
import { connectToConsul } from "./contents";
import { ConsulOutputs } from "./outputs";
import { Servers } from "./server-types";
import { Stack } from "./stack";
import { protectTokens, recordAppsOwner } from "./token-owner";

type App = NonNullable<Settings["apps"]>[number];

const snapshotTokenName = "consul-snapshots";
const metricsTokenName = "consul-metrics";

/**
 * Creates the ACL tokens of applications and add-ons, and the auth method for Kubernetes service accounts. Returns
 * undefined if none of these is needed.
 */
export function createTokens(stack: Stack, servers: Servers): AccessTokens | undefined {
  const { settings, scope, cluster } = stack;
  const { apps, logins, gate } = settings;
  const holders = (apps ?? []).map(buildAppTokenHolder);
  if (cluster) holders.push(...listAddOnTokenHolders(cluster, servers));

  // An empty list in the settings still needs the component, to revoke the last tokens.
  const managesTokens = apps !== undefined || logins !== undefined || holders.length > 0;
  if (!managesTokens) return undefined;

  const name = getAccessName(scope.name);
  const hasTokensInUse = holders.length > 0 || (logins?.namespaces ?? []).length > 0;
  const stackName = recordAppsOwner(stack);
  const commonArgs = { holders, stackName, protect: settings.protect && hasTokensInUse };
  // Tokens need only a leader, not a fully healthy cluster, so a leaked token can be revoked while a server is down.
  const dependsOn = servers.created;

  if (!cluster) {
    const connect = connectToConsul(settings, servers);
    if (connect === undefined) return undefined;

    const createClient = async () => (await connect()).send;
    const args = { ...commonArgs, servers: { createClient, waitMinutes: gate.waitMinutes } };
    return new AccessTokens(name, args, { ...scope.opts, dependsOn });
  }

  const job = { cluster, serverOutputs: servers.outputs, serviceAccountName: "consul-access-tokens" };
  const args = { ...commonArgs, extraObjects: createLogins(cluster, stackName), job };
  const access = new AccessTokens(name, args, pulumi.mergeOptions(cluster.opts, { dependsOn }));

  // These wait for the Job, so the auth method exists by the time an application can read its name.
  createLoginConfigMaps(cluster, stackName, access);
  protectTokens(stack, access, hasTokensInUse);
  return access;
}

function buildAppTokenHolder(app: App): TokenHolder {
  return {
    name: app.name,
    rules: buildAppRules({ ...app, services: listAppServices(app) }),
    namespace: app.namespace,
    secretName: getAppSecretName(app.name),
    generation: app.tokenGeneration,
    revokeOld: revokesPreviousToken(app),
  };
}

/** The enabled add-ons that need an ACL token: the snapshot CronJob, Prometheus and the controller. */
function listAddOnTokenHolders({ settings, namespace }: ClusterAccess, { outputs }: Servers): TokenHolder[] {
  const { servers, backups, monitoring } = settings;
  const holders: TokenHolder[] = [];

  if (servers?.platform === "kubernetes" && backups) {
    // This token can create a management token, so it is replaced together with that one.
    const rotation = { generation: settings.tokens.managementGeneration, revokeOld: true };
    holders.push({ ...buildAddOnTokenHolder(snapshotTokenName, snapshotRules, namespace), ...rotation });
  }

  // Existing servers without a management token either need no tokens or would deny the request to create one.
  const canCreateTokens = servers?.platform !== "existing" || servers.managementToken !== undefined;
  if (monitoring?.scrape && canCreateTokens) {
    holders.push(buildAddOnTokenHolder(metricsTokenName, metricsRules, monitoring.namespace ?? namespace));
  }

  const followed = listFollowedNamespaces(settings);
  if (followed.length > 0 && canCreateTokens) {
    // It mounts a Secret of its own. The agents' token is the one that every shape of stack can rotate.
    const holder = buildAddOnTokenHolder(controllerName, buildControllerRules(followed), undefined);
    holders.push({ ...holder, rotatesWith: outputs.agentToken });
  }

  return holders;
}

function buildAddOnTokenHolder(
  name: string,
  rules: readonly string[],
  namespace: TokenHolder["namespace"],
): TokenHolder {
  return { name, rules, namespace, secretName: `${name}-token`, generation: 1, revokeOld: false };
}

/** Creates the remaining Kubernetes resources: snapshots, monitoring, the controller and what connects applications. */
export function createAddOns(
  { settings, cluster }: Stack,
  { outputs }: Servers,
  access: AccessTokens | undefined,
): void {
  if (!cluster) return;
  const { agents } = settings;

  const snapshotToken = access?.tokens[snapshotTokenName];
  if (snapshotToken) createSnapshotCronJob(cluster, outputs.caCertificate, snapshotToken);

  createMonitoring(cluster, outputs, access?.tokens[metricsTokenName]);

  if (agents?.platform === "kubernetes") {
    const namespaces = listFollowedNamespaces(settings);
    const token = access?.secrets[controllerName] ?? "";
    const controller = namespaces.length > 0 ? createController(cluster, { agents, namespaces, token }) : undefined;
    if (controller && token !== "") access?.revokeReplacedToken(controller);

    createInjection(cluster, agents, controller);
  }
}

/** The connection details of each application, and the tokens of the applications outside Kubernetes. */
export function buildAppOutputs(
  settings: Settings,
  { appEndpoint, configMaps }: Agents,
  access?: AccessTokens,
): Pick<ConsulOutputs, "appEnvironment" | "apps" | "appTokens"> {
  const { apps = [] } = settings;

  const buildAccess = (app: App) =>
    access?.tokens[app.name]?.apply((token) =>
      pulumi.all([appEndpoint, configMaps?.get(getAppConfigMapName(app.name))]).apply(([endpoint, configMap]) => ({
        ...buildAppAccess(token, endpoint, getProfile(settings, app), configMap),
        ...(isFollowed(settings, app) ? { controller: buildControllerFields(app.drainSeconds) } : {}),
      })),
    );
  const accessByApp = Object.fromEntries(apps.map((app) => [app.name, buildAccess(app)]));

  const externalApps = apps.filter(({ namespace }) => namespace === undefined);
  const tokensByApp = Object.fromEntries(externalApps.map(({ name }) => [name, access?.secrets[name]]));
  const appTokens = externalApps.length === 0 ? pulumi.output(tokensByApp) : pulumi.secret(tokensByApp);

  return {
    appEnvironment: appEndpoint.apply((endpoint) => buildAppEnvironment(endpoint, getProfile(settings))),
    apps: pulumi.output(accessByApp) as ConsulOutputs["apps"],
    appTokens: appTokens as ConsulOutputs["appTokens"],
  };
}
