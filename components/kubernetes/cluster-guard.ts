import * as pulumi from "@pulumi/pulumi";
import { ClusterFingerprint, getClusterIdentifier } from "../../lib/kubernetes/cluster-identity";
import { ClusterState, listStored, readInput } from "../../lib/update/guards/state";
import { Settings } from "../../settings";
import { formatUndoHint } from "../../settings/locations";
import { resolveIfKnown } from "../pulumi/resolve-output";
import type { Preflight } from "../update-guard";

/** Rejects a move of server pods to another Kubernetes cluster. Agents may move, because they hold no data. */
export function createClusterPreflight({ gate }: Settings, fingerprint: pulumi.Output<ClusterFingerprint>): Preflight {
  const selected = resolveIfKnown(fingerprint);

  async function check(state: ClusterState): Promise<void> {
    const current = await selected;
    if (current === undefined || gate.allowDeletion?.includes("server-volumes")) return;

    const [statefulSet] = listStored(state, "StatefulSet", "server");
    const provider = state.resources.find(({ urn, id = "" }) => statefulSet?.provider === `${urn}::${id}`);
    const recorded = listStored(state, "Stash", "kubernetes-cluster")[0]?.outputs?.output;

    const before = readInput(provider, "clusterIdentifier");
    const after = getClusterIdentifier((recorded as ClusterFingerprint | undefined) ?? current, current);
    if (before === undefined || after === undefined || before === after) return;

    throw new Error(
      "consul:cluster selects another Kubernetes cluster, so this update would delete the servers and start new ones " +
        `without data. ${formatUndoHint("server-volumes")}`,
    );
  }

  // Not the whole fingerprint: the address differs between users.
  const triggers = selected.then((current) => current?.ackClusterId ?? current?.localContext ?? current?.digests[0]);
  return { triggers, check, runsInPreview: true };
}
