import * as pulumi from "@pulumi/pulumi";
import { Cloud } from "../components/ecs/cloud";
import { openNodesToServers } from "../components/ecs/network";
import { appEnvironment } from "../components/kubernetes/app-environment";
import { imageOf, reachCluster } from "../components/kubernetes/cluster";
import { podWay } from "../components/kubernetes/pod-way";
import { Scope } from "../components/scope";
import { Settings } from "../settings";
import { createAgents } from "./agents";
import { appOutputs, createTokens, createTools } from "./applications";
import { createContents, loadContents } from "./contents";
import { daysLeft, warnBefore } from "./expiry";
import { machineUserData } from "./machines";
import { ConsulOutputs, outputsVersion } from "./outputs";
import { createServers } from "./servers";

/** One deployment as the settings describe it: servers, agents, or both. @param scope for a program with more than this */
export function consulStack(
  settings: Settings,
  cloud: Cloud,
  pods = podWay,
  scope: Scope = { name: "consul", opts: {} },
): ConsulOutputs {
  // Hooks guard the servers. Before this version a failure of one may be no more than a warning.
  const cli = pulumi.requirePulumiVersion(">=3.238.0");
  const contents = loadContents(settings, scope);
  const cluster = settings.cluster && reachCluster(settings, settings.cluster, scope);
  const stack = { settings, scope, cluster, cloud, pods };
  const servers = createServers(stack);
  const nodeGroup = nodeSecurityGroup(settings);
  if (nodeGroup !== undefined) openNodesToServers(scope, nodeGroup, servers.addresses);
  const agents = createAgents(stack, servers);
  const retired = servers.retire(agents.ready);
  const access = createTokens(stack, servers);
  if (contents) createContents(stack, contents, { servers, agents, access, retired });
  createTools(stack, servers, access);
  const { datacenter, retryJoin, serverNames, serverUrls, caCertificate, expiry } = servers.outputs;
  const { gossipKey, gossipKeys, agentToken, managementToken } = servers.outputs;
  warnBefore(expiry, settings.certificates.warnDays);
  return {
    outputsVersion: pulumi.output(cli.then(() => outputsVersion)),
    environment: pulumi.output(settings.environment),
    ...{ datacenter, retryJoin, serverNames, serverUrls, caCertificate, expiry },
    ...{ gossipKey, gossipKeys, agentToken, managementToken },
    consulVersion: retired.apply(() => settings.version),
    consulImage: retired.apply(() => pulumi.output(imageOf(settings).name)),
    appEnvironment: pulumi.output(appEnvironment()),
    ...appOutputs(settings, access),
    machineUserData: machineUserData(settings, servers),
    dnsSnippet: agents.dnsSnippet,
    daysLeft: expiry.apply(daysLeft),
  };
}

/** The security group of the agents' nodes, wherever the settings name it. */
function nodeSecurityGroup({ servers, agents }: Settings): pulumi.Input<string> | undefined {
  if (servers?.platform === "ecs" && servers.nodeSecurityGroupId !== undefined) return servers.nodeSecurityGroupId;
  return agents?.platform === "kubernetes" ? agents.nodeSecurityGroupId : undefined;
}
