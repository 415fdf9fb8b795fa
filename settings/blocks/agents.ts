import { z } from "zod";
import { controller } from "./controller";
import { extraConfig } from "./extra-config";
import { injection } from "./injection";
import { image, parseQuantity, podMetadata, prodCpuRequest, resources, tolerations } from "./kubernetes-values";
import { localAgents } from "./local";
import { nodeCache } from "./node-cache";
import { cloudId, duration, flag, integer, ipv4, list, loopback, text } from "./values";

const defaultDataPath = "/var/lib/consul-agent";

/** Directory trees that belong to the operating system, kubelet or containerd, or that are cleared at boot. */
const systemTree =
  /^\/(bin|boot|dev|etc|lib(32|64|x32)?|opt\/cni|proc|run|sbin|sys|tmp|usr|var\/(run|tmp|lib\/((container\/)?(containerd|kubelet)|cni|docker|etcd)))(\/|$)/;
/** Directories shared with other software. Their subdirectories are allowed. */
const sharedDirectory = /^\/(home|media|mnt|opt|root|srv|var(\/(cache|log|spool|lib(\/container)?))?)\/?$/;

const hostDataPath = text(
  `an absolute path to a dedicated directory, such as ${defaultDataPath}; system, kubelet and containerd directories and ".." are not allowed`,
  /^(\/(?!\.{1,2}(\/|$))[^\s/]+)+\/?$/,
  (value) => systemTree.test(value) || sharedDirectory.test(value),
);

const percentage = /^[1-9]\d?%$/;
const positiveInteger = /^[1-9]\d*$/;
const expectedMaxUnavailable = "a positive integer or a percentage such as 10%";

const maxUnavailable = z
  .union([z.number(), z.string()], { error: `must be ${expectedMaxUnavailable}` })
  .refine((value) => (typeof value === "string" ? percentage.test(value) : positiveInteger.test(String(value))), {
    error: `must be ${expectedMaxUnavailable}`,
  })
  .meta({ title: expectedMaxUnavailable, minimum: 1, pattern: percentage.source });

const registerMember = flag
  .default(false)
  .describe(
    "Registers the agent's API as the service `consul-members`, for Prometheus without the operator. See docs/reference/clients.md#gateways.",
  );

const kubernetesAgents = z.strictObject({
  // `.optional()` before `.default()` makes the discriminated union pick this schema if `platform` is omitted.
  platform: z
    .literal("kubernetes")
    .optional()
    .default("kubernetes")
    .describe("Where the agents run. `kubernetes` runs them as a DaemonSet, one pod per node."),
  image: image.optional().describe("Consul container image. If not set, it is derived from `imageRegistry`."),
  resources: resources({ cpu: "100m", prodCpu: prodCpuRequest, memory: "128Mi", memoryLimit: "512Mi" }),
  tolerations: tolerations
    .default([{ operator: "Exists" }])
    .describe("Tolerations of the agent pods. The default tolerates all taints, because every node needs an agent."),
  priorityClassName: text("a PriorityClass name")
    .default("system-node-critical")
    .describe("PriorityClass of the agent pods. Protects them from eviction if a node runs out of resources."),
  updatePace: z
    .strictObject({
      maxUnavailable: maxUnavailable
        .optional()
        .describe(
          "Maximum number or percentage of agents that restart at once during an update. If not set, one canary restarts first, then up to 5% of the agents at once. With a value above 1, there is no canary.",
        ),
      minReadySeconds: integer(0, 3600, "seconds")
        .default(10)
        .describe(
          "How long an updated agent must be ready before the rollout continues. Allows time for the first run of its services' HTTP checks.",
        ),
    })
    .prefault({})
    .describe("Rolling update settings of the agent DaemonSet."),
  hostDataPath: hostDataPath
    .default(defaultDataPath)
    .describe(
      "Host directory for the agent's data. The stored data lets a restarted pod keep its Consul node identity and its registrations. A change is rejected while connected pods run.",
    ),
  leaveOnStop: flag
    .default(false)
    .describe(
      "Whether an agent leaves the cluster before it stops. If true, the node's services are not discoverable for several seconds on every restart.",
    ),
  reconnectTimeout: duration().default("15m").describe("How long a failed node stays in the catalog. Use at least 1m."),
  registerMember,
  recursors: list(ipv4, "a list of IPv4 addresses")
    .default([])
    .describe("Upstream DNS servers for names outside `.consul`. If empty, such queries are refused."),
  listen: list(loopback, "a list of loopback addresses")
    .default([])
    .describe(
      "Additional addresses on which agents serve HTTP and DNS. Add 127.0.0.1 for host processes that expect Consul on localhost.",
    ),
  cache: nodeCache,
  controller,
  injection,
  ...podMetadata("agent pods, merged with those set in `cluster`"),
  extraConfig: extraConfig("agent"),
  nodeSecurityGroupId: cloudId("sg", "the security group ID of the Kubernetes nodes")
    .optional()
    .describe(
      "Security group of this cluster's nodes. Rules are added to that group to allow gossip (8301) from the servers. A stack with ECS servers can set either this or `servers.nodeSecurityGroupId`.",
    ),
});

export const agents = z.discriminatedUnion("platform", [kubernetesAgents, localAgents], {
  error: "must specify a platform: kubernetes or local",
});

type Agents = z.output<typeof agents>;
type AgentsInput = z.input<typeof kubernetesAgents>;
type Resources = z.output<typeof kubernetesAgents>["resources"];

/** Raises the CPU requests that the input does not set, as far as their limits allow. */
export function applyProdCpuRequests(parsed: Agents, input: unknown): Agents {
  if (parsed.platform !== "kubernetes") return parsed;

  function raise({ requests, limits }: Resources, given: AgentsInput["resources"]): Resources {
    if (given?.requests?.cpu !== undefined) return { requests, limits };

    const { cpu: limit = prodCpuRequest } = limits;
    const cpu = parseQuantity(limit) < parseQuantity(prodCpuRequest) ? limit : prodCpuRequest;
    return { requests: { ...requests, cpu }, limits };
  }

  const given = input as AgentsInput;
  const cache = { ...parsed.cache, resources: raise(parsed.cache.resources, given.cache?.resources) };
  return { ...parsed, resources: raise(parsed.resources, given.resources), cache };
}

export const machines = z.strictObject({
  dns: flag
    .default(false)
    .describe("Resolves .consul names for programs on the VM. Requires systemd-resolved 246 or later."),
  leaveOnStop: flag
    .default(false)
    .describe(
      "Whether an agent leaves the cluster before it stops. If true, the VM's services are not discoverable for several seconds on every restart.",
    ),
  reconnectTimeout: duration().default("15m").describe("How long a failed VM stays in the catalog."),
  registerMember,
});
