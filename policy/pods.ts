import {
  asArray,
  asRecords,
  asString,
  differsFrom,
  getContainers,
  getPath,
  getPodSpec,
  hasComponentLabel,
  isAgentDaemonSet,
  isCacheDaemonSet,
  isSet,
  mayEqual,
  Properties,
  ResourceView,
  unknown,
} from "./resources";

// Checks on pod specs. Each returns one message per violation.

/** Needed to change the data directory's owner to the Consul user before Consul starts. */
const allowedCapabilities = ["CHOWN", "DAC_OVERRIDE"];

/** These node affinities exclude only nodes that cannot run an agent: virtual, non-Linux or of another architecture. */
const allowedAffinities: Readonly<Record<string, string>> = {
  type: 'NotIn ["virtual-kubelet"]',
  "kubernetes.io/os": 'In ["linux"]',
  "kubernetes.io/arch": 'In ["amd64","arm64"]',
};

export function checkPodPrivileges(resource: ResourceView): string[] {
  const pod = getPodSpec(resource);
  if (!pod) return [];
  const messages: string[] = [];

  if (pod.hostPID === true || pod.hostIPC === true) messages.push("hostPID and hostIPC are not allowed");

  const needsHostNetwork = isAgentDaemonSet(resource) || isCacheDaemonSet(resource);
  if (pod.hostNetwork === true && !needsHostNetwork) {
    messages.push("hostNetwork is allowed only for the agents and their cache");
  }
  if (isCacheDaemonSet(resource)) messages.push(...checkCacheAccess(pod));

  for (const volume of asRecords(pod.volumes)) {
    const path = asString(getPath(volume, "hostPath", "path"));
    const isRootOrSocket = path === "/" || path.endsWith(".sock");
    if (isRootOrSocket) messages.push(`hostPath ${path} is not allowed: do not mount the host's root or its sockets`);
  }

  return [...messages, ...getContainers(pod).flatMap(checkContainerPrivileges)];
}

/** The cache uses the host network to listen on the node's address. It must have no other access to the node. */
function checkCacheAccess(pod: Properties): string[] {
  const messages: string[] = [];

  if (asRecords(pod.volumes).some((volume) => isSet(volume.hostPath))) {
    messages.push("the cache must not mount a hostPath volume");
  }

  for (const container of getContainers(pod)) {
    const subject = `container ${asString(container.name)}`;
    const runAsNonRoot =
      getPath(container, "securityContext", "runAsNonRoot") ?? getPath(pod, "securityContext", "runAsNonRoot");

    if (differsFrom(runAsNonRoot, true)) messages.push(`${subject} must set runAsNonRoot to true`);
    if (isSet(container.ports)) messages.push(`${subject} must not open ports on the host network`);
    for (const capability of asArray(getPath(container, "securityContext", "capabilities", "add"))) {
      messages.push(`${subject} must not add capabilities: ${asString(capability)}`);
    }
  }

  return messages;
}

function checkContainerPrivileges(container: Properties): string[] {
  const subject = `container ${asString(container.name)}`;
  const context = container.securityContext;
  const messages: string[] = [];

  if (getPath(context, "privileged") === true) messages.push(`${subject} must not be privileged`);
  if (differsFrom(getPath(context, "allowPrivilegeEscalation"), false)) {
    messages.push(`${subject} must set allowPrivilegeEscalation to false`);
  }

  const dropped = getPath(context, "capabilities", "drop");
  const dropsAll = dropped === unknown || asArray(dropped).some((capability) => mayEqual(capability, "ALL"));
  if (!dropsAll) messages.push(`${subject} must drop ALL capabilities`);

  const added = asArray(getPath(context, "capabilities", "add"));
  const forbidden = added.filter((capability) => differsFrom(capability, ...allowedCapabilities));
  if (forbidden.length > 0) messages.push(`${subject} must not add capabilities: ${forbidden.join(", ")}`);

  return messages;
}

export function checkAgentPlacement(resource: ResourceView): string[] {
  const pod = getPodSpec(resource);
  const isCache = isCacheDaemonSet(resource);
  if (!pod || !(isCache || isAgentDaemonSet(resource))) return [];

  const role = isCache ? "cache" : "agent";
  const messages: string[] = [];

  if (differsFrom(pod.hostNetwork, true)) {
    messages.push(`hostNetwork must be true: pods connect to the ${role} at their node's IP address`);
  }
  // The cache resolves no names, and a DaemonSet with unknown labels may be the cache.
  if (!hasComponentLabel(resource, "cache") && differsFrom(pod.dnsPolicy, "ClusterFirstWithHostNet")) {
    messages.push("dnsPolicy must be ClusterFirstWithHostNet");
  }
  if (isSet(pod.nodeSelector)) messages.push(`nodeSelector is not allowed: it leaves nodes with no ${role}`);

  const toleratesAllTaints = pod.tolerations === unknown || asArray(pod.tolerations).some(isWildcardToleration);
  if (!toleratesAllTaints) messages.push(`${role}s must tolerate all taints: otherwise tainted nodes have no ${role}`);

  const affinity = getPath(pod, "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution");
  const terms = asRecords(getPath(affinity, "nodeSelectorTerms"));
  for (const expression of terms.flatMap((term) => asRecords(term.matchExpressions))) {
    if (isAllowedAffinity(expression)) continue;
    messages.push(`node affinity on ${asString(expression.key)} is not allowed: it leaves nodes with no ${role}`);
  }

  return messages;
}

function isWildcardToleration(toleration: unknown): boolean {
  return (
    !isSet(getPath(toleration, "key")) &&
    !isSet(getPath(toleration, "effect")) &&
    mayEqual(getPath(toleration, "operator"), "Exists")
  );
}

function isAllowedAffinity({ key, operator, values }: Properties): boolean {
  const isUnknown = [key, operator, values, ...asArray(values)].includes(unknown);
  return isUnknown || allowedAffinities[asString(key)] === `${asString(operator)} ${JSON.stringify(values)}`;
}
