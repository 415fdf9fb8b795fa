import type * as rpc from "@pulumi/pulumi/runtime/rpc";
import { getClusterIdResourceName } from "../../lib/update/resource-names";
import { cloudKeys } from "../../settings/cloud";

// Repeated here, because the SDK is slow to load. Their types keep them equal to the SDK's.
const specialSigKey: typeof rpc.specialSigKey = "4dabf18193072939515e22adb298388d";
const specialSecretSig: typeof rpc.specialSecretSig = "1b47061264138c4ac30d75fd1eb44270";

/** The fields of a resource in `pulumi stack export` that the commands use. */
interface Resource {
  readonly urn: string;
  readonly type: string;
  readonly id?: string;
  readonly parent?: string;
  /** A provider reference: `<urn>::<id>`. */
  readonly provider?: string;
  readonly inputs?: Readonly<Record<string, unknown>>;
  readonly outputs?: Readonly<Record<string, unknown>>;
}

/** The resources of a stack, with secrets in plain text. */
export type State = readonly Resource[];

/** A `ConsulCluster` in a user's own Pulumi program. */
export interface ClusterComponent {
  readonly name: string;
  readonly outputs: Readonly<Record<string, unknown>>;
  /** The config of its explicit alicloud provider. Undefined if it uses the default provider. */
  readonly cloud: Readonly<Record<string, string>> | undefined;
}

/** @param json the output of `pulumi stack export --show-secrets` */
export function parseState(json: string): State {
  const { deployment } = JSON.parse(json, unwrapSecret) as { deployment?: { resources?: State } | null };
  return deployment?.resources ?? [];
}

/** A JSON reviver that replaces Pulumi's secret envelopes with their values. */
function unwrapSecret(_key: string, value: unknown): unknown {
  if (value === null || typeof value !== "object") return value;

  const { [specialSigKey]: signature, plaintext } = value as { [specialSigKey]?: unknown; plaintext?: unknown };
  const isSecret = signature === specialSecretSig && typeof plaintext === "string";
  return isSecret ? JSON.parse(plaintext, unwrapSecret) : value;
}

export function getStackOutputs(state: State): Readonly<Record<string, unknown>> {
  return state.find(({ type }) => type === "pulumi:pulumi:Stack")?.outputs ?? {};
}

/** Returns the ID that `pulumi up` recorded for a cluster. @param name the prefix of the cluster's resource names */
export function findClusterId(state: State, name: string): string | undefined {
  const urnSuffix = `pulumi:index:Stash::${getClusterIdResourceName(name)}`;
  const id = state.find(({ urn }) => urn.endsWith(urnSuffix))?.outputs?.output;
  return typeof id === "string" ? id : undefined;
}

/** Returns the clusters sorted by name, because the state lists them in the order in which they became ready. */
export function findClusterComponents(state: State): ClusterComponent[] {
  return state
    .filter(({ type }) => type === "consul:index:ConsulCluster")
    .map(({ urn, outputs = {} }) => ({
      name: urn.split("::").at(-1) ?? "",
      outputs,
      cloud: getProviderConfig(state, urn),
    }))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** Returns the config of the explicit alicloud provider that a component's resources use, if there is one. */
function getProviderConfig(state: State, componentUrn: string): ClusterComponent["cloud"] {
  const parents = new Map(state.map(({ urn, parent }) => [urn, parent]));
  const isInComponent = (urn: string | undefined): boolean =>
    urn !== undefined && (urn === componentUrn || isInComponent(parents.get(urn)));

  const cloudResource = state.find(({ urn, type }) => type.startsWith("alicloud:") && isInComponent(urn));
  const provider = state.find(({ urn, id }) => cloudResource?.provider === `${urn}::${id}`);
  if (provider === undefined || isDefaultProvider(provider)) return undefined;

  const config: Record<string, string> = {};
  for (const key of cloudKeys) {
    const value = provider.inputs?.[key];
    if (value === undefined || value === null) continue;
    config[`alicloud:${key}`] = typeof value === "string" ? value : JSON.stringify(value);
  }
  return config;
}

/** The engine creates a default provider from the stack config if the program does not supply one. */
function isDefaultProvider({ urn }: Resource): boolean {
  return /::default(_[^:]*)?$/.test(urn);
}
