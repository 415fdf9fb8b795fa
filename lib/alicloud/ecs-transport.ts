import { assistantOfflineMessage, Cloud } from "./cloud";
import { Host, Transport } from "../transport/transport";

export interface EcsTransportArgs {
  readonly cloud: Pick<Cloud, "machines" | "run">;
  readonly servers: readonly string[];
  readonly vpcId: string | Promise<string>;
  /** Identifies the servers' instances. Their IDs are not available until Pulumi has processed each instance. */
  readonly tag: { readonly key: string; readonly value: string };
}

/** See "Cloud Assistant" in docs/contributing/assumptions/cloud.md. */
const outdatedAssistantHint =
  "if no server has ever accepted a command, the image's Cloud Assistant agent may be too old to support metadata " +
  "tokens: set consul:servers.metadataTokens to optional";

/** Creates a transport that reaches servers on ECS through Cloud Assistant, so it needs no route into the VPC. */
export function createEcsTransport({ cloud, servers, vpcId, tag }: EcsTransportArgs): Transport {
  return {
    names: servers,

    list: async () => {
      const resolvedVpcId = await vpcId;
      const instances = await cloud.machines(resolvedVpcId, tag);
      return servers.map((server) => selectInstance(server, instances, resolvedVpcId, tag));
    },

    run: async (hosts, command, timeoutSeconds) => {
      const ids = hosts.map(({ id }) => id);
      const [firstId] = ids;
      if (firstId === undefined) return new Map();

      const results = new Map(await cloud.run(ids, command, timeoutSeconds));
      const allAgentsOffline =
        ids.length === servers.length &&
        [...results.values()].every((result) => "problem" in result && result.problem === assistantOfflineMessage);
      // Add the hint to one result only, so that it is shown once.
      if (allAgentsOffline) results.set(firstId, { problem: `${assistantOfflineMessage}; ${outdatedAssistantHint}` });
      return results;
    },
  };
}

/** Returns the server's instance. Unless exactly one instance has its name, returns a "missing" host that says why. */
function selectInstance(server: string, instances: readonly Host[], vpcId: string, tag: EcsTransportArgs["tag"]): Host {
  const matches = instances.filter(({ name }) => name === server);
  const [instance] = matches;

  if (!instance) {
    const missingReason =
      `no instance with this name is tagged ${tag.key}=${tag.value} in ${vpcId}; \`pulumi up --refresh\` ` +
      "recreates it before changing any other server. If its image or instance type is no longer available, first " +
      `set an imageId or instanceType for ${server} in consul:servers.nodes`;
    return { id: "", name: server, status: "missing", missingReason };
  }
  if (matches.length > 1) {
    const ids = matches.map(({ id }) => id).join(", ");
    const missingReason = `several instances have this name and tag (${ids}); rename those that do not run this server`;
    return { id: "", name: server, status: "missing", missingReason };
  }

  const action = instance.status === "Stopped" ? "StartInstance" : "RebootInstance";
  return { ...instance, restartCommand: `aliyun ecs ${action} --InstanceId ${instance.id}` };
}
