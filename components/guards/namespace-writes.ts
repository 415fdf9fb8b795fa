// Which namespaces an update writes to. The state decides, not the last settings: a release can change an object, and
// an update can fail before it has written one.
import * as pulumi from "@pulumi/pulumi";
import { isDeepStrictEqual } from "util";
import { ClusterFingerprint } from "../../lib/kubernetes/cluster-identity";
import { readDeployedTokens } from "../../lib/update/guards/app-tokens";
import { ClusterState, getName, readNamespace, StoredResource } from "../../lib/update/cluster-state";
import { readFlag } from "../pulumi/operation";
import { refreshesFirst } from "../pulumi/refresh";
import { getRun } from "../pulumi/run";
import { listAccessConfigMaps } from "../kubernetes/apps/app-environment";
import type { ClusterAccess } from "../kubernetes/cluster/cluster";
import { isInOtherCluster } from "./cluster";

const configMapType = "kubernetes:core/v1:ConfigMap";

export function writesToNamespace(
  cluster: ClusterAccess,
  state: ClusterState,
  name: string,
  fingerprint: ClusterFingerprint | undefined,
): boolean {
  const { settings, scope } = cluster;
  const isHere = ({ namespace }: { namespace?: string | undefined }): boolean => namespace === name;

  const stored = state.resources.filter((resource) => readNamespace(resource) === name);
  if (stored.length === 0 || recreatesDeletedObjects()) return true;
  if (fingerprint && stored.some((object) => isInOtherCluster(state, object, fingerprint))) return true;

  const hasNewObject = getRun()
    .resources.filter((object) => object.cluster === scope.name && isHere((object.props.metadata ?? {}) as object))
    .some((object) => !matchesStored(object.props, findStored(state, { ...object, namespace: name })?.inputs));

  // The data of the Secrets and the ConfigMaps are outputs.
  const hasNewToken = (settings.apps ?? [])
    .filter(isHere)
    .some((app) => readDeployedTokens(state, app.name)?.published !== app.tokenGeneration);
  const hasNewData = listAccessConfigMaps(settings, scope)
    .filter(isHere)
    .some(({ resourceName, data }) => {
      const old = findStored(state, { type: configMapType, name: resourceName, namespace: name });
      return old !== undefined && !isDeepStrictEqual(old.inputs?.data, data);
    });

  return hasNewObject || hasNewToken || hasNewData;
}

/** The state that a preflight reads may still have the objects that this update's refresh finds deleted. */
function recreatesDeletedObjects(): boolean {
  return !readFlag(getRun().cli, "--target", "t") && refreshesFirst();
}

function findStored(
  state: ClusterState,
  { type, name, namespace }: Record<"type" | "name" | "namespace", string>,
): StoredResource | undefined {
  return state.resources.find((old) => old.type === type && getName(old) === name && readNamespace(old) === namespace);
}

/** Ignores outputs, which may wait for the preflight, and fields that only the state has, which may be defaults. */
function matchesStored(input: unknown, stored: unknown): boolean {
  if (input === undefined || input instanceof Promise || pulumi.Output.isInstance(input)) return true;
  if (input === null || typeof input !== "object") return input === stored;
  if (Array.isArray(input) && input.length !== (Array.isArray(stored) ? stored.length : 0)) return false;

  const fields = (stored ?? {}) as Readonly<Record<string, unknown>>;
  return Object.entries(input).every(([key, value]) => matchesStored(value, fields[key]));
}
