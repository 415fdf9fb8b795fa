import { cidrContains } from "../util/ip";
import type { IngressRule, SecurityGroup } from "./ecs-queries";

/** `unclear` if it depends on a prefix list, a port list, or groups that are not known. */
export type Verdict = "allowed" | "denied" | "unclear";

export interface Traffic {
  readonly port: number;
  readonly protocols: readonly string[];
}

export interface Source {
  readonly cidr: string;
  /** The security groups that its addresses belong to. Undefined if they are not known. */
  readonly groupIds: readonly string[] | undefined;
}

/** The name of the servers' security group in ECS. */
export function getServersGroupName(datacenter: string): string {
  return `consul-${datacenter}-servers`;
}

/** Whether the sender shares one of these groups, and that group admits its members whatever its rules say. */
export function admitsAsMember(groups: readonly SecurityGroup[], senderGroupIds: readonly string[]): boolean {
  return groups.some(({ id, allowsMembers }) => allowsMembers && senderGroupIds.includes(id));
}

/** Whether an instance in these groups admits the traffic from every source. */
export function evaluateIngress(
  groups: readonly SecurityGroup[],
  sources: readonly Source[],
  { port, protocols }: Traffic,
): Verdict {
  const verdicts = protocols.flatMap((protocol) =>
    sources.map((source) => evaluateSource(groups, source, protocol, port)),
  );
  return (["denied", "unclear"] as const).find((verdict) => verdicts.includes(verdict)) ?? "allowed";
}

/** The rules of an instance's groups are merged. The lowest priority number wins, and Drop wins a tie. */
function evaluateSource(groups: readonly SecurityGroup[], source: Source, protocol: string, port: number): Verdict {
  if (admitsAsMember(groups, source.groupIds ?? [])) return "allowed";

  const candidates = groups
    .flatMap(({ ingressRules }) => ingressRules)
    .filter((rule) => mayMatchPort(rule, protocol, port) && matchesSource(rule, source) !== false)
    .sort((a, b) => a.priority - b.priority || Number(isDrop(b)) - Number(isDrop(a)));

  const firstCertain = candidates.findIndex((rule) => matchesSource(rule, source) === true && rule.portRange !== "");
  const decisive = candidates[firstCertain];
  const isDenied = decisive === undefined || isDrop(decisive);

  const earlier = decisive === undefined ? candidates : candidates.slice(0, firstCertain);
  if (earlier.some((rule) => isDrop(rule) !== isDenied)) return "unclear";
  if (!isDenied) return "allowed";

  const mayBeMember = source.groupIds === undefined && groups.some(({ allowsMembers }) => allowsMembers);
  return mayBeMember ? "unclear" : "denied";
}

function isDrop({ policy }: IngressRule): boolean {
  return policy.toLowerCase() === "drop";
}

function mayMatchPort(rule: IngressRule, protocol: string, port: number): boolean {
  const [from = -1, to = -1] = rule.portRange === "" ? [] : rule.portRange.split("/").map(Number);
  const matchesPort = from === -1 || (from <= port && port <= to);
  return [protocol, "ALL"].includes(rule.protocol) && matchesPort;
}

/** Undefined if that cannot be determined. */
function matchesSource({ sourceCidr, sourceGroupId }: IngressRule, { cidr, groupIds }: Source): boolean | undefined {
  if (sourceCidr !== "") return cidrContains(sourceCidr, cidr);
  return sourceGroupId === undefined ? undefined : groupIds?.includes(sourceGroupId);
}
