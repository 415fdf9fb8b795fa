// The stack writes to namespaces that it does not create. The provider would report a missing one only when its objects'
// turn has come, which is after the servers have restarted.
import { Namespace } from "@pulumi/kubernetes/core/v1/namespace";
import * as pulumi from "@pulumi/pulumi";
import { shellQuote } from "../../lib/consul/commands";
import { connectToApi, hasStatus, KubernetesApi } from "../../lib/kubernetes/api";
import { findActiveContext } from "../../lib/kubernetes/kubeconfig";
import { ClusterState, selectClusterState } from "../../lib/update/guards/state";
import { Pending, poll } from "../../lib/util/poll";
import { Settings } from "../../settings";
import { createLog, isUpdating } from "../lifecycle";
import { listDescendants } from "../pulumi/sdk";
import { getOperation, getRun } from "../pulumi/run";
import { resolveIfKnown, waitUntilRegistered } from "../pulumi/resolve-output";
import { exportStack } from "../pulumi/stack-state";
import type { Preflight } from "../update-guard";
import { listAccessConfigMaps } from "./app-environment";
import type { ClusterAccess } from "./cluster";
import { waitForFingerprint } from "./cluster-guard";
import { listDeferrableConfigMaps, writesToNamespace } from "./namespace-writes";

/** A setting that puts objects in a namespace. */
interface NamespaceUse {
  readonly namespace: string;
  readonly setting: string;
  /** A preview checks the namespace if this changes. */
  readonly objects?: unknown;
}

type NamespaceStatus = "active" | "missing" | "terminating";

/** How long a Helm chart, or a program that calls the plugin, has to create a namespace. */
const gracePeriodMs = 15_000;

interface NamespaceGuard {
  readonly preflight: Preflight;
  /** The names of the ConfigMaps that an upgrade cannot add yet, because their namespace is gone. */
  readonly deferredConfigMaps: pulumi.Output<string[]> | undefined;
}

/** Rejects an update that would write to a namespace that does not exist. Other updates, and previews, only warn. */
export function createNamespaceGuard(cluster: ClusterAccess): NamespaceGuard | undefined {
  const { settings, scope, provider } = cluster;
  const uses = listNamespaceUses(settings);
  if (uses.length === 0) return undefined;

  let deferred: Promise<string[]> | undefined;
  const check = (state: ClusterState, changed: readonly string[]): Promise<string[]> =>
    (deferred = checkNamespaces(cluster, state, changed));

  // A preview runs no preflight if the triggers are the same, as after a move. The cluster cannot be a trigger, because
  // another way to reach it would count as a change.
  async function listDeferred(): Promise<string[]> {
    // The provider waits for the preflights.
    await waitUntilRegistered(provider);
    if (deferred !== undefined || isUpdating()) return deferred ?? [];

    const state = selectClusterState(await exportStack().catch(() => []), scope.name);
    return state.resources.length === 0 ? [] : check(state, []);
  }

  const canDefer =
    !getRun().isMocked && getOperation() === "update" && listAccessConfigMaps(settings, scope).length > 0;
  const deferredConfigMaps = canDefer ? pulumi.output(listDeferred()) : undefined;

  const triggers = Object.fromEntries(
    uses.map(({ namespace }) => [getTriggerName(namespace), listUsesOf(namespace, settings)]),
  );
  const preflight: Preflight = { triggers, check, runsInPreview: true };
  return { preflight, deferredConfigMaps };
}

/** @returns the names of the ConfigMaps to defer */
async function checkNamespaces(
  cluster: ClusterAccess,
  state: ClusterState,
  changed: readonly string[],
): Promise<string[]> {
  const { settings } = cluster;
  const log = createLog();
  const namespaces = [...new Set(listNamespaceUses(settings).map(({ namespace }) => namespace))];
  const fingerprint = await waitForFingerprint(cluster);

  // The objects in Consul's own namespace consist of outputs, and cannot be compared with the state.
  const changesConsul = (name: string): boolean => name === settings.cluster?.namespace && changed.length > 0;
  const written = namespaces.filter(
    (name) => changesConsul(name) || writesToNamespace(cluster, state, name, fingerprint),
  );
  const deferrable = listDeferrableConfigMaps(cluster, state);
  const isAffected = written.length > 0 || deferrable.length > 0 || changed.length > 0;
  if (!isUpdating() && (!isAffected || fingerprint === undefined)) return [];

  let unusable: [string, NamespaceStatus][] = [];
  try {
    if (fingerprint === undefined) throw new Error("the kubeconfig is not known yet");
    unusable = await findUnusableNamespaces(cluster, namespaces, written);
  } catch (error) {
    log.warn(`cannot check that these namespaces exist: ${namespaces.join(", ")}: ${(error as Error).message}`);
  }

  const errors: string[] = [];
  for (const [name, status] of unusable) {
    const problem = formatProblem(name, status, settings);

    if (!written.includes(name)) log.warn(`${problem} and run \`pulumi up --refresh\`, or remove it from the settings`);
    else if (isUpdating()) errors.push(problem);
    else log.warn(`${problem}. Unless this program creates it, \`pulumi up\` fails until then`);
  }
  if (errors.length > 0) throw new Error(errors.join("\n"));

  const gone = unusable.map(([name]) => name).filter((name) => !written.includes(name));
  return deferrable.filter(({ namespace }) => gone.includes(namespace)).map(({ name }) => name);
}

function getTriggerName(namespace: string): string {
  return `namespace ${namespace}`;
}

function listUsesOf(name: string, settings: Settings): NamespaceUse[] {
  return listNamespaceUses(settings).filter(({ namespace }) => namespace === name);
}

function listNamespaceUses({ cluster, apps = [], logins, monitoring, agents, dns }: Settings): NamespaceUse[] {
  const patchesCoreDns = agents?.platform === "kubernetes" && dns.coredns === "patch";
  const uses = [
    { namespace: cluster?.namespace, setting: "cluster.namespace" },
    ...apps.map(({ namespace, name, tokenGeneration, springDiscovery }) => ({
      namespace,
      setting: "apps",
      objects: [name, tokenGeneration, springDiscovery],
    })),
    ...(logins?.namespaces ?? []).map(({ namespace }) => ({ namespace, setting: "logins" })),
    { namespace: monitoring?.namespace, setting: "monitoring.namespace", objects: monitoring },
    { namespace: patchesCoreDns ? dns.configMapNamespace : undefined, setting: "dns.configMapNamespace" },
  ];

  const created = cluster?.createNamespace ? cluster.namespace : undefined;
  return uses.flatMap(({ namespace, ...use }) =>
    namespace === undefined || namespace === created ? [] : [{ namespace, ...use }],
  );
}

/** In an update, waits for those of `written` that the same program is creating. */
async function findUnusableNamespaces(
  { getKubectlOptions, scope, settings }: ClusterAccess,
  namespaces: readonly string[],
  written: readonly string[],
): Promise<[string, NamespaceStatus][]> {
  const options = await getKubectlOptions();
  // The provider reports an invalid kubeconfig.
  if (findActiveContext(options) === undefined) return [];

  const api = await connectToApi(options);
  const readDeclared = watchDeclaredNamespaces(`${scope.name}-namespace`);
  const graceEnd = performance.now() + gracePeriodMs;
  let unusable: [string, NamespaceStatus][] = [];

  async function probe(): Promise<Pending | undefined> {
    const { created, isCreating } = readDeclared();
    const statuses = await Promise.all(namespaces.map((name) => queryStatus(api, name)));
    unusable = namespaces
      .map((name, i): [string, NamespaceStatus] => [name, statuses[i] ?? "active"])
      .filter(([name, status]) => status === "terminating" || (status === "missing" && !created.has(name)));

    const missing = unusable
      .filter(([name, status]) => status === "missing" && written.includes(name))
      .map(([name]) => name);
    const mayAppear = missing.length > 0 && (isCreating || performance.now() < graceEnd);
    return mayAppear ? new Pending(`waiting for these namespaces: ${missing.join(", ")}`) : undefined;
  }

  await poll(probe, {
    timeoutMs: isUpdating() ? settings.gate.waitMinutes * 60_000 : 0,
    intervalMs: 1000,
    onWait: createLog().progress,
    onTimeout: () => undefined,
  });
  return unusable;
}

/** @param ownResource the cluster's own Namespace, which waits for this check */
function watchDeclaredNamespaces(ownResource: string): () => { created: ReadonlySet<unknown>; isCreating: boolean } {
  const watched = new Set<pulumi.Resource>();
  const names = new Map<pulumi.Resource, string | undefined>();

  return () => {
    for (const resource of listDescendants().filter((declared) => Namespace.isInstance(declared))) {
      if (watched.has(resource) || pulumi.resourceName(resource) === ownResource) continue;

      watched.add(resource);
      void resolveIfKnown(resource.metadata.name)
        .catch(() => undefined)
        .then((name) => names.set(resource, name));
    }
    return { created: new Set(names.values()), isCreating: names.size < watched.size };
  };
}

async function queryStatus(api: KubernetesApi, namespace: string): Promise<NamespaceStatus> {
  try {
    const { body } = await api("GET", `/api/v1/namespaces/${namespace}`);
    const { metadata } = JSON.parse(body) as { metadata: { deletionTimestamp?: string } };
    return metadata.deletionTimestamp === undefined ? "active" : "terminating";
  } catch (error) {
    if (hasStatus(error, 404)) return "missing";
    // A user who may write to a namespace need not be allowed to read the Namespace object.
    if (hasStatus(error, 403)) return "active";
    throw error;
  }
}

function formatProblem(name: string, status: NamespaceStatus, settings: Settings): string {
  const keys = [...new Set(listUsesOf(name, settings).map(({ setting }) => `consul:${setting}`))].join(" and ");
  const context = settings.cluster?.context;
  const command = `kubectl create namespace ${name}${context === undefined ? "" : ` --context ${shellQuote(context)}`}`;

  return status === "missing"
    ? `the namespace ${name} in ${keys} does not exist. Create it with \`${command}\``
    : `the namespace ${name} in ${keys} is being deleted. When it is gone, create it with \`${command}\``;
}
