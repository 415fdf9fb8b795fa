// By default, Pulumi's provider replaces every object if the address or the CA in its kubeconfig changes. This makes it
// do so only for another cluster (docs/contributing/assumptions/pulumi.md).
import type { ProviderArgs } from "@pulumi/kubernetes/provider";
import * as pulumi from "@pulumi/pulumi";
import {
  ClusterFingerprint,
  compareClusters,
  getClusterIdentifier,
  readFingerprint,
} from "../../../lib/kubernetes/cluster-identity";
import { ConnectOptions, selectContext } from "../../../lib/kubernetes/kubeconfig";
import { ClusterSettings } from "../../../settings";
import { recordFirstValue } from "../../pulumi/first-value";
import { createHook } from "../../lifecycle";
import { getRun } from "../../pulumi/run";
import { resolveIfKnown } from "../../pulumi/resolve-output";
import { Scope } from "../../scope";
import { useCredentialPlugin } from "./ack-kubeconfig";

/** What all Kubernetes providers of a deployment share. */
interface ProviderConfig {
  readonly args: ProviderArgs;
  readonly opts: pulumi.ResourceOptions;
  readonly fingerprint: pulumi.Output<ClusterFingerprint>;
}

/** @param kubeconfig from the settings or from ACK. Resolves to undefined for the user's own kubeconfig. */
export function createProviderConfig(
  { ackClusterId, privateEndpoint, context }: ClusterSettings,
  kubeconfig: pulumi.Output<string | undefined>,
  scope: Scope,
): ProviderConfig {
  const inputs = pulumi.all([kubeconfig, ackClusterId]);

  const fingerprint = inputs.apply(([kubeconfig, ackClusterId]): ClusterFingerprint => {
    if (getRun().isMocked && kubeconfig === undefined) return { localContext: context, digests: [] };
    return readFingerprint({ kubeconfig, context }, ackClusterId);
  });
  const recorded = recordFirstValue(`${scope.name}-kubernetes-cluster`, pulumi.unsecret(fingerprint), scope.opts);
  const identifier = fingerprint.apply(async (current) => getClusterIdentifier((await recorded) ?? current, current));

  const connection = inputs.apply(async ([kubeconfig, ackClusterId]) => {
    if (kubeconfig === undefined || ackClusterId === undefined) {
      return disableAddressComparison({ kubeconfig, context });
    }

    const endpoint = { clusterId: ackClusterId, privateEndpoint };
    return disableAddressComparison({ kubeconfig: await useCredentialPlugin(kubeconfig, endpoint, scope) });
  });

  return {
    args: {
      kubeconfig: connection.kubeconfig,
      context: pulumi.unsecret(connection.context),
      clusterIdentifier: pulumi.unsecret(identifier),
    },
    opts: { ...scope.opts, hooks: { beforeUpdate: [createMoveGuard(fingerprint, scope)] } },
    fingerprint,
  };
}

/**
 * The provider still compares addresses in the update that adds `clusterIdentifier`, unless an input is empty. An empty
 * context selects the current one. An empty kubeconfig selects the user's, and keeps its path out of the state.
 */
function disableAddressComparison({ kubeconfig, context = "" }: ConnectOptions): {
  kubeconfig: string;
  context: string;
} {
  const rejectsEmptyInputs = pulumi.runtime.allConfig()["kubernetes:strictMode"] === "true";
  if (rejectsEmptyInputs) return { kubeconfig: kubeconfig ?? process.env.KUBECONFIG ?? "", context };
  if (kubeconfig === undefined) return { kubeconfig: "", context };

  const selected = selectContext(kubeconfig, context);
  return selected === undefined ? { kubeconfig, context } : { kubeconfig: selected, context: "" };
}

/** Without an identifier in the state, the provider would assume that another cluster already has the objects. */
function createMoveGuard(fingerprint: pulumi.Output<ClusterFingerprint>, { name }: Scope): pulumi.ResourceHook {
  async function check({ oldInputs }: pulumi.ResourceHookArgs): Promise<void> {
    const deployed = (await resolveIfKnown(pulumi.output<Partial<Record<string, string>>>(oldInputs ?? {}))) ?? {};
    const current = await resolveIfKnown(fingerprint);
    if (deployed.clusterIdentifier !== undefined || current === undefined) return;

    const [kubeconfig, context] = [deployed.kubeconfig, deployed.context].map((value) =>
      value === "" ? undefined : value,
    );
    if (compareClusters(readFingerprint({ kubeconfig, context }), current) !== "different") return;

    throw new Error(
      "consul:cluster selects another Kubernetes cluster, and this is the first update with this release. " +
        "Change the cluster and upgrade the program in separate updates, in either order",
    );
  }

  return createHook(`${name}-cluster-move`, { check });
}
