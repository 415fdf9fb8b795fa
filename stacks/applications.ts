import * as pulumi from "@pulumi/pulumi";
import {
  buildAppAccess,
  buildAppEnvironment,
  buildControllerFields,
  getProfile,
} from "../components/kubernetes/apps/app-environment";
import { createController } from "../components/kubernetes/add-ons/controller";
import { createInjection } from "../components/kubernetes/apps/injection";
import { createMonitoring } from "../components/kubernetes/add-ons/monitoring";
import { createSnapshotCronJob } from "../components/snapshots/cron-job";
import type { AccessTokens } from "../components/tokens/access-tokens";
import { metricsTokenName, snapshotTokenName } from "../components/tokens/holders";
import { controllerName } from "../lib/controller/files";
import { getAppConfigMapName } from "../lib/state/resource-names";
import { Settings } from "../settings";
import { isFollowed, listFollowedNamespaces } from "../settings/blocks/controller";
import { Agents } from "./agents";
import { ConsulOutputs } from "./outputs";
import { Servers } from "./server-types";
import { StackContext } from "./context";

type App = NonNullable<Settings["apps"]>[number];

/** Creates the remaining Kubernetes resources: snapshots, monitoring, the controller and what connects applications. */
export function createAddOns(
  { settings, cluster }: StackContext,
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
    if (controller && token !== "") {
      access?.revokeReplacedToken(controllerName, controller.deployment, controller.secretName);
    }

    createInjection(cluster, agents, controller?.deployment);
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
