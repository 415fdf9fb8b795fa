import { findConfigOverrides } from "../lib/consul/config/overrides";
import { checkAgentPlacement, checkPodPrivileges } from "./pods";
import {
  asArray,
  asRecords,
  asString,
  differsFrom,
  getContainers,
  getPath,
  getPodSpec,
  isCaKey,
  isDisk,
  isInstance,
  isRecord,
  isServerStatefulSet,
  isSet,
  mayEqual,
  ResourceView,
  unknown,
} from "./resources";
import { findLeakedSecrets, findPlaintextSecrets } from "./secrets";

// The rules are plain functions, so that tests and `npm run preview` can run them without the Pulumi engine.

/** The stack settings that rules depend on. */
export interface StackSettings {
  /** consul:environment. */
  readonly environment: string;
  /** consul:servers.metadataTokens, if set. */
  readonly metadataTokens?: string | undefined;
  /** consul:certificates.caGeneration, the generation of the signing CA. Defaults to 1. */
  readonly caGeneration?: number | undefined;
  /** consul:servers.extraConfig and consul:agents.extraConfig. */
  readonly extraConfig?: Readonly<Record<"server" | "agent", unknown>>;
}

export interface Rule {
  readonly name: string;
  readonly description: string;
  /** Violations are reported, but do not stop an update. */
  readonly advisory?: boolean;
  /** Returns one message per violation in a resource. Runs before the resource is created or updated. */
  readonly resource?: (resource: ResourceView, settings: StackSettings) => string[];
  /** Returns one message per violation across all resources. Runs at the end of a preview or update. */
  readonly stack?: (resources: readonly ResourceView[], settings: StackSettings) => string[];
}

export interface Violation {
  readonly rule: string;
  /** The violating resource. Undefined for a stack-level violation. */
  readonly urn?: string;
  readonly message: string;
}

export const rules: readonly Rule[] = [
  {
    name: "odd-number-of-servers",
    description: "Requires 3 or 5 servers. An even number adds cost without improving failure tolerance.",
    stack: checkServerCount,
  },
  {
    name: "servers-spread-over-zones",
    description: "In prod, prohibits a majority of servers in one zone, so that a zone outage cannot break quorum.",
    stack: checkInstanceZones,
    resource: checkTopologySpread,
  },
  {
    name: "no-public-address",
    description: "Prohibits public IP addresses. Servers and agents must be reachable only from inside the VPC.",
    resource: checkPublicAddress,
  },
  {
    name: "encrypted-disks",
    description:
      "Requires encrypted system and data disks, because they contain tokens and keys. System disks are exempt in the " +
      "two zones where ECS cannot encrypt them.",
    resource: checkDiskEncryption,
  },
  {
    name: "metadata-tokens",
    description:
      "Requires tokens for the instance metadata service, which serves user data. Images with an older cloud-init " +
      "can opt out by setting consul:servers.metadataTokens to optional.",
    resource: checkMetadataTokens,
  },
  {
    name: "no-world-open-rule",
    description: "Requires each ingress rule to allow a specific network and a single port other than SSH.",
    resource: checkIngressRule,
  },
  {
    name: "nothing-privileged",
    description: "Prohibits container privileges beyond those needed to take ownership of the data directory.",
    resource: checkPodPrivileges,
  },
  {
    name: "no-plain-secrets",
    description: "Prohibits plaintext secrets in ConfigMaps, container environments and arguments, and Pulumi state.",
    resource: findPlaintextSecrets,
    stack: findLeakedSecrets,
  },
  {
    name: "protected-in-prod",
    description:
      "In prod, requires instances, data disks and the signing CA to be protected from deletion and replacement. " +
      "Other CA generations are exempt, so that a rotation can remove them.",
    resource: checkProtection,
  },
  {
    name: "pinned-versions",
    description: "Requires pinned ECS and container images, so that deployments are reproducible.",
    resource: checkPinnedImages,
  },
  {
    name: "no-ui-ingress-in-prod",
    description: "In prod, prohibits exposing the Consul UI through an Ingress or a Gateway API route.",
    resource: checkUiExposure,
  },
  {
    name: "agents-on-every-node",
    description:
      "Requires an agent, and its cache if enabled, on every non-virtual node, including tainted ones. Pods register through their node's agent.",
    resource: checkAgentPlacement,
  },
  {
    name: "no-config-overrides",
    description: "Reports extraConfig keys that override the TLS, ACL, Raft or API settings that the stack relies on.",
    advisory: true,
    stack: checkExtraConfig,
  },
];

/** @param getConfig returns a setting as Pulumi stores it: a string, JSON-encoded for a block */
export function readStackSettings(
  getConfig: (key: "environment" | "servers" | "agents" | "certificates") => string | undefined,
): StackSettings {
  const getBlock = (key: "servers" | "agents" | "certificates") => JSON.parse(getConfig(key) ?? "{}") as unknown;
  return {
    environment: getConfig("environment") ?? "",
    metadataTokens: asString(getPath(getBlock("servers"), "metadataTokens")),
    caGeneration: Number(getPath(getBlock("certificates"), "caGeneration") ?? 1),
    extraConfig: {
      server: getPath(getBlock("servers"), "extraConfig"),
      agent: getPath(getBlock("agents"), "extraConfig"),
    },
  };
}

/** Returns the violations for which the Pulumi engine would stop an update. */
export function findViolations(resources: readonly ResourceView[], settings: StackSettings): Violation[] {
  const violations: Violation[] = [];

  for (const rule of rules.filter(({ advisory }) => !advisory)) {
    for (const resource of resources) {
      for (const message of rule.resource?.(resource, settings) ?? []) {
        violations.push({ rule: rule.name, urn: resource.urn, message });
      }
    }
    for (const message of rule.stack?.(resources, settings) ?? []) violations.push({ rule: rule.name, message });
  }

  return violations;
}

function checkServerCount(resources: readonly ResourceView[]): string[] {
  const replicas = resources.filter(isServerStatefulSet).map(({ props }) => getPath(props, "spec", "replicas") ?? 1);
  if (replicas.includes(unknown)) return [];

  const podCount = replicas.reduce<number>((sum, count) => sum + Number(count), 0);
  const serverCount = resources.filter(isInstance).length + podCount;
  const isInvalid = serverCount > 0 && serverCount !== 3 && serverCount !== 5;
  return isInvalid ? [`the stack has ${serverCount} servers: use 3 or 5`] : [];
}

function checkInstanceZones(resources: readonly ResourceView[], { environment }: StackSettings): string[] {
  if (environment !== "prod") return [];

  const zones = resources.filter(isInstance).map(({ props }) => asString(props.availabilityZone));
  const messages: string[] = [];
  for (const zone of new Set(zones)) {
    const count = zones.filter((other) => other === zone).length;
    if (zone !== "" && count > zones.length / 2) {
      messages.push(`${count} of ${zones.length} servers are in ${zone}: spread them across zones`);
    }
  }
  return messages;
}

function checkTopologySpread(resource: ResourceView, { environment }: StackSettings): string[] {
  if (environment !== "prod" || !isServerStatefulSet(resource)) return [];

  const constraints = getPath(getPodSpec(resource), "topologySpreadConstraints");
  if (constraints === unknown) return [];

  const zoneKey = "topology.kubernetes.io/zone";
  const spreadsByZone = asArray(constraints).some((constraint) =>
    mayEqual(getPath(constraint, "topologyKey"), zoneKey),
  );
  return spreadsByZone ? [] : [`server pods must have a topologySpreadConstraint on ${zoneKey}`];
}

function checkPublicAddress(resource: ResourceView): string[] {
  const { type, props } = resource;

  if (isInstance(resource)) {
    const bandwidth = props.internetMaxBandwidthOut ?? 0;
    const hasPublicIp = (bandwidth !== unknown && Number(bandwidth) > 0) || props.allocatePublicIp === true;
    return hasPublicIp ? ["the instance would have a public IP address: internetMaxBandwidthOut must be 0"] : [];
  }
  // An elastic IP exposes what it is attached to. On a NAT gateway without DNAT entries, it carries only outbound traffic.
  if (type.startsWith("alicloud:ecs/eipAssociation:") && props.instanceType !== "Nat") {
    return ["elastic IP addresses are public, and allowed only on a NAT gateway"];
  }
  if (type.startsWith("alicloud:vpc/forwardEntry:")) return ["DNAT entries forward public traffic and are not allowed"];
  if (type === "kubernetes:core/v1:Service") return checkServiceExposure(resource);
  return [];
}

function checkServiceExposure({ props }: ResourceView): string[] {
  const annotation = "service.beta.kubernetes.io/alibaba-cloud-loadbalancer-address-type";
  const isLoadBalancer = getPath(props, "spec", "type") === "LoadBalancer";
  const isPublic = differsFrom(getPath(props, "metadata", "annotations", annotation), "intranet");
  const messages: string[] = [];

  if (isLoadBalancer && isPublic) {
    messages.push(`a LoadBalancer Service is public by default: add the annotation ${annotation}: intranet`);
  }
  if (isSet(getPath(props, "spec", "externalIPs"))) {
    messages.push("externalIPs is not allowed: it exposes the Service outside the cluster");
  }
  return messages;
}

/** A server in these zones is unencrypted only if its `systemDiskEncrypted` setting is false. */
const zonesWithoutSystemDiskEncryption = ["ap-southeast-1a", "cn-hongkong-d"];

function checkDiskEncryption(resource: ResourceView): string[] {
  const { props } = resource;
  const messages: string[] = [];

  if (isDisk(resource) && differsFrom(props.encrypted, true)) {
    messages.push("the disk is not encrypted: set encrypted to true");
  }
  if (isInstance(resource)) {
    const canEncrypt = !zonesWithoutSystemDiskEncryption.includes(asString(props.availabilityZone));
    if (canEncrypt && differsFrom(props.systemDiskEncrypted, true)) {
      messages.push("the system disk is not encrypted: set systemDiskEncrypted to true");
    }
    if (asRecords(props.dataDisks).some(({ encrypted }) => differsFrom(encrypted, true))) {
      messages.push("a data disk is not encrypted: set encrypted to true for every entry in dataDisks");
    }
  }
  return messages;
}

function checkMetadataTokens(resource: ResourceView, { metadataTokens }: StackSettings): string[] {
  if (!isInstance(resource)) return [];

  const allowed = metadataTokens === "optional" ? ["required", "optional"] : ["required"];
  return differsFrom(resource.props.httpTokens, ...allowed) ? [`httpTokens must be ${allowed.join(" or ")}`] : [];
}

function checkIngressRule(resource: ResourceView): string[] {
  const cidrs = getIngressCidrs(resource);
  if (cidrs.length === 0) return [];
  const messages: string[] = [];

  // No private network is wider than /8. Checking the prefix length also catches 0.0.0.0/0 written as two halves.
  for (const cidr of cidrs) {
    const isTooWide = typeof cidr === "string" && Number(cidr.split("/")[1] ?? 128) < 8;
    if (isTooWide) messages.push(`allows ingress from ${cidr}: restrict it to the networks that need access`);
  }

  const { portRange } = resource.props;
  if (portRange === unknown) return messages;

  const [firstPort, lastPort] = asString(portRange).split("/");
  if (firstPort !== lastPort) messages.push(`opens the port range ${asString(portRange)}: use one rule per port`);
  if (firstPort === "22") messages.push("opens the SSH port (22), which this stack does not need");
  return messages;
}

/** The source CIDR blocks that a security group rule or NetworkPolicy allows. */
function getIngressCidrs({ type, props }: ResourceView): unknown[] {
  if (type === "alicloud:ecs/securityGroupRule:SecurityGroupRule") {
    const allowsIngress = props.type !== "egress" && props.policy !== "drop";
    return allowsIngress ? [props.cidrIp, props.ipv6CidrIp] : [];
  }
  if (type.endsWith(":NetworkPolicy")) {
    const peers = asRecords(getPath(props, "spec", "ingress")).flatMap(({ from }) => asRecords(from));
    return peers.map((peer) => getPath(peer, "ipBlock", "cidr"));
  }
  return [];
}

function checkProtection(resource: ResourceView, { environment, caGeneration = 1 }: StackSettings): string[] {
  if (environment !== "prod" || resource.protect) return [];

  const isSigningKey = isCaKey(resource) && resource.name.endsWith(`-${caGeneration}`);
  const isStateful = isInstance(resource) || isDisk(resource) || isSigningKey;
  return isStateful ? ["the resource is not protected: set consul:servers.protect to true"] : [];
}

/** A public image with a date in its ID, or a custom image. */
const pinnedEcsImage = /_\d{8}\b|^m-[a-z0-9]+$/;
/** A tag with a full version, or a digest. */
const pinnedContainerImage = /(:[^/:@]*\d+\.\d+\.\d+[^/:@]*|@sha256:[0-9a-f]{64})$/;

function checkPinnedImages(resource: ResourceView): string[] {
  const isUnpinned = (image: unknown, pinned: RegExp) => image !== unknown && !pinned.test(asString(image));

  if (isInstance(resource)) {
    const { imageId } = resource.props;
    if (!isUnpinned(imageId, pinnedEcsImage)) return [];
    return [`image ${asString(imageId)} is not pinned: use a dated public image or a custom image`];
  }

  return getContainers(getPodSpec(resource))
    .filter(({ image }) => isUnpinned(image, pinnedContainerImage))
    .map(({ image }) => `image ${asString(image)} is not pinned: use a full version tag or a digest`);
}

function checkUiExposure({ type }: ResourceView, { environment }: StackSettings): string[] {
  const kind = /^kubernetes:.*:(Ingress|HTTPRoute|TLSRoute|GRPCRoute)$/.exec(type)?.[1];
  if (environment !== "prod" || kind === undefined) return [];
  return [`${kind} resources are not allowed in prod: use kubectl port-forward to reach the UI`];
}

function checkExtraConfig(_resources: readonly ResourceView[], { extraConfig }: StackSettings): string[] {
  return (["server", "agent"] as const).flatMap((role) => {
    const config = extraConfig?.[role];
    const overrides = isRecord(config) ? findConfigOverrides(config, role) : [];
    return overrides.map(({ path, effect }) => `consul:${role}s.extraConfig.${path} ${effect}: remove it`);
  });
}
