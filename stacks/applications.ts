import * as pulumi from "@pulumi/pulumi";
import { AccessTokens, TokenHolder } from "../components/kubernetes/access-tokens";
import { withEnvironment, createSharedEnvironment } from "../components/kubernetes/app-environment";
import { ClusterAccess } from "../components/kubernetes/cluster";
import { createLogins, nameLoginMethod } from "../components/kubernetes/logins";
import { createMonitoring } from "../components/kubernetes/monitoring";
import { createSnapshots } from "../components/snapshots/cron-job";
import { appRules, metricsRules, snapshotRules } from "../consul/applications";
import { Settings } from "../settings";
import { connectToConsul } from "./contents";
import { ConsulOutputs } from "./outputs";
import { Servers } from "./servers";
import { Stack, stackName } from "./stack";

const snapshotTool = "consul-snapshots";
const metricsTool = "consul-metrics";

/** Tokens of applications and tools, and what lets service accounts log in; undefined where nobody needs any. */
export function createTokens({ settings, scope, cluster }: Stack, servers: Servers): AccessTokens | undefined {
  const { apps, logins, gate } = settings;
  const holders = [...(apps ?? []).map(holderOf), ...(cluster ? toolsOf(cluster) : [])];
  if (apps === undefined && logins === undefined && holders.length === 0) return undefined;
  const own = stackName();
  const protect = settings.protect && holders.length + (logins?.namespaces ?? []).length > 0;
  const tokens = { holders, stackName: own, protect };
  const name = `${scope.name}-access`;
  // They wait for a leader, not until all servers are well: a leaked token is revoked while a server is lost.
  const dependsOn = servers.exist;
  if (!cluster) {
    const connect = connectToConsul(settings, servers);
    if (connect === undefined) return undefined;
    const send = async () => (await connect()).send;
    const args = { ...tokens, servers: { send, waitMinutes: gate.waitMinutes } };
    return new AccessTokens(name, args, { ...scope.opts, dependsOn });
  }
  const job = { cluster, outputs: servers.outputs, account: "consul-access-tokens" };
  const args = { ...tokens, others: createLogins(cluster, own), job };
  const access = new AccessTokens(name, args, { ...cluster.opts, dependsOn });
  // After the Job, so that whoever can read the name of the auth method can log in with it.
  nameLoginMethod(cluster, own, access);
  return access;
}

function holderOf(app: NonNullable<Settings["apps"]>[number]): TokenHolder {
  return {
    name: app.name,
    rules: appRules(app),
    namespace: app.namespace,
    secretName: `${app.name}-consul-token`,
    generation: app.tokenGeneration,
    revokeOld: app.revokeOldToken,
  };
}

/** Tools of this program in the cluster, each with one token that does not rotate. */
function toolsOf({ settings, namespace }: ClusterAccess): TokenHolder[] {
  const { servers, backups, monitoring } = settings;
  const tools: TokenHolder[] = [];
  const add = (name: string, rules: readonly string[], namespace: pulumi.Input<string>) =>
    tools.push({ name, rules, namespace, secretName: `${name}-token`, generation: 1, revokeOld: false });
  if (servers?.platform === "kubernetes" && backups) add(snapshotTool, snapshotRules, namespace);
  // Existing servers without a management token need no tokens, or refuse to make any.
  const makesTokens = servers?.platform !== "existing" || servers.managementToken !== undefined;
  if (monitoring?.scrape && makesTokens) add(metricsTool, metricsRules, monitoring.namespace ?? namespace);
  return tools;
}

/** What is in the cluster besides agents and servers. */
export function createTools({ settings, cluster }: Stack, { outputs }: Servers, access?: AccessTokens): void {
  if (!cluster) return;
  const { apps = [], logins, agents } = settings;
  const snapshotToken = access?.tokens[snapshotTool];
  if (snapshotToken) createSnapshots(cluster, outputs.caCertificate, snapshotToken);
  createMonitoring(cluster, outputs, access?.tokens[metricsTool]);
  if (agents?.platform !== "kubernetes") return;
  const namespaces = [...apps, ...(logins?.namespaces ?? [])].flatMap(({ namespace }) => namespace ?? []);
  createSharedEnvironment(namespaces, cluster);
}

/** How each application reaches Consul, and the tokens of those outside Kubernetes. */
export function appOutputs({ apps = [] }: Settings, access?: AccessTokens): Pick<ConsulOutputs, "apps" | "appTokens"> {
  const environments = apps.map(({ name }) => [name, access?.tokens[name]?.apply(withEnvironment)] as const);
  const outside = apps.filter(({ namespace }) => namespace === undefined);
  const tokens = pulumi.output(Object.fromEntries(outside.map(({ name }) => [name, access?.secrets[name]])));
  return {
    apps: pulumi.output(Object.fromEntries(environments)) as ConsulOutputs["apps"],
    appTokens: (outside.length === 0 ? tokens : pulumi.secret(tokens)) as ConsulOutputs["appTokens"],
  };
}
