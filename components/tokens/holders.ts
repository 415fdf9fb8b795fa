import * as pulumi from "@pulumi/pulumi";
import { buildAppRules, listAppServices, metricsRules, snapshotRules } from "../../lib/consul/acl/applications";
import { controllerName } from "../../lib/controller/files";
import { buildControllerRules } from "../../lib/controller/rules";
import { getAppSecretName } from "../../lib/state/resource-names";
import { formatCommand } from "../../lib/util/hints";
import type { Settings } from "../../settings";
import { revokesPreviousToken } from "../../settings/blocks/apps";
import { listFollowedNamespaces } from "../../settings/blocks/controller";
import type { ClusterAccess } from "../kubernetes/cluster/cluster";
import type { AgentToken, TokenContext } from "./context";

/** An application that gets an ACL token, or a built-in client such as the snapshot CronJob. */
export interface TokenHolder {
  readonly name: string;
  readonly rules: readonly string[];
  /** The namespace of the token's Secret. Undefined for a holder outside Kubernetes. */
  readonly namespace: pulumi.Input<string> | undefined;
  readonly secretName: string;
  readonly generation: number;
  /** Whether to revoke the token of the previous generation. */
  readonly revokeOld: boolean;
  /** Secret. The token is replaced whenever this value changes. */
  readonly rotatesWith?: pulumi.Output<string | undefined>;
  /** Whether a token that `rotatesWith` has replaced stays valid, for `reloadSeconds` or until `revokeReplacedToken`. */
  readonly keepsReplaced?: boolean;
  /** How long the holder may take to use the token once its Secret has changed. */
  readonly reloadSeconds?: number;
}

type App = NonNullable<Settings["apps"]>[number];

export const snapshotTokenName = "consul-snapshots";
export const metricsTokenName = "consul-metrics";

export function listTokenHolders({ settings, cluster }: TokenContext, agentToken: AgentToken): TokenHolder[] {
  const apps = (settings.apps ?? []).map(buildAppTokenHolder);
  return cluster ? [...apps, ...listAddOnTokenHolders(cluster, agentToken)] : apps;
}

/** Says how to replace a holder's token. @param stack as the user's commands name it */
export function formatRotation(
  { apps = [], servers }: Pick<Settings, "apps" | "servers">,
  stack: string,
  holder: string,
): string {
  const rotate = (credential: string): string => `run \`${formatCommand("rotate", `${credential} --stack ${stack}`)}\``;

  if (apps.some(({ name }) => name === holder)) return rotate(`app-token ${holder}`);
  if (holder === snapshotTokenName) return rotate("management-token");
  if (servers?.platform !== "existing") return rotate("agent-token");
  return "increment consul:tokens.agentGeneration, and replace consul:servers.agentToken if that is set";
}

export function buildAppTokenHolder(app: App): TokenHolder {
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
function listAddOnTokenHolders(
  { settings, namespace }: ClusterAccess,
  { agentToken, agentTokenGeneration }: AgentToken,
): TokenHolder[] {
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
    const holder = buildAddOnTokenHolder(metricsTokenName, metricsRules, monitoring.namespace ?? namespace);
    // Until the first rotation, the token is the one that earlier releases deployed.
    const rotatesWith = pulumi
      .all([agentTokenGeneration, agentToken])
      .apply(([generation, token]) => (generation === 1 ? undefined : token));
    // The Prometheus Operator copies the token to another Secret, which the kubelet delivers with a delay.
    holders.push({ ...holder, rotatesWith, keepsReplaced: true, reloadSeconds: 180 });
  }

  const followed = listFollowedNamespaces(settings);
  if (followed.length > 0 && canCreateTokens) {
    // It mounts a Secret of its own.
    const holder = buildAddOnTokenHolder(controllerName, buildControllerRules(followed), undefined);
    holders.push({ ...holder, rotatesWith: agentToken, keepsReplaced: true });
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
