import { Namespace } from "@pulumi/kubernetes/core/v1/namespace";
import type { Provider } from "@pulumi/kubernetes/provider";
import * as pulumi from "@pulumi/pulumi";
import { connectToApi, hasStatus } from "../../../lib/kubernetes/api";
import { ConnectOptions } from "../../../lib/kubernetes/kubeconfig";
import type { Settings } from "../../../settings";
import { getRun } from "../../pulumi/run";
import { resolveIfKnown, waitUntilRegistered } from "../../pulumi/resolve-output";
import { Scope } from "../../scope";

interface NamespaceArgs {
  readonly settings: Settings;
  readonly scope: Scope;
  readonly namespace: pulumi.Input<string>;
  readonly provider: Provider;
  readonly adoptingProvider?: Provider | undefined;
}

function getResourceName({ name }: Scope): string {
  return `${name}-namespace`;
}

/** @returns its name */
export function createNamespace(access: NamespaceArgs): pulumi.Output<string> {
  const { settings, scope, namespace, provider, adoptingProvider } = access;

  // Only the servers meet the "restricted" Pod Security Standard. Agents use the host network and a host path, and the
  // pod that creates tokens on existing servers uses the host network. Both need "privileged".
  const runsOnlyServers = settings.servers?.platform === "kubernetes" && settings.agents === undefined;
  const labels = { "pod-security.kubernetes.io/enforce": runsOnlyServers ? "restricted" : "privileged" };

  // To retain the PersistentVolumeClaims, their namespace must be retained too.
  const opts = adoptingProvider ? { provider: adoptingProvider, retainOnDelete: true } : { provider };

  const metadata = { name: namespace, labels };
  return new Namespace(getResourceName(scope), { metadata }, { ...scope.opts, ...opts }).metadata.name;
}

/**
 * Uses a namespace that is managed elsewhere. If this stack created it, omitting the resource would delete it with
 * everything in it. Reading it under the same resource name makes Pulumi give up ownership instead.
 * @returns its name
 */
export async function relinquishNamespace(
  name: string,
  connection: pulumi.Output<ConnectOptions>,
  { scope, provider }: NamespaceArgs,
): Promise<string> {
  const options = getRun().isMocked ? undefined : await resolveIfKnown(connection);
  if (options && (await mayOwnNamespace(name, options))) {
    await waitUntilRegistered(Namespace.get(getResourceName(scope), name, { ...scope.opts, provider }));
  }
  return name;
}

/** Pulumi's read fails for a namespace that does not exist yet, and for a user without access to namespaces. */
async function mayOwnNamespace(name: string, options: ConnectOptions): Promise<boolean> {
  try {
    const api = await connectToApi(options);
    await api("GET", `/api/v1/namespaces/${name}`);
    return true;
  } catch (error) {
    return !hasStatus(error, 403, 404);
  }
}
