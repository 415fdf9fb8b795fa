import * as pulumi from "@pulumi/pulumi";
import { allowGossipFromServers } from "../components/ecs/security-group";
import { protectFromDestroy } from "../components/guards/deletion-protection";
import { listPreflights } from "../components/guards/list";
import { connectToCluster, getJobImage } from "../components/kubernetes/cluster/cluster";
import { releaseLockAfter } from "../components/lifecycle";
import { createLocalApps } from "../components/local/apps";
import { failUpdateOnRejection } from "../components/pulumi/rejections";
import { Scope } from "../components/scope";
import { createTokens, protectTokens } from "../components/tokens/tokens";
import { createUpdateGuard } from "../components/guards/update-guard";
import { Cloud } from "../lib/alicloud/cloud";
import { defaultClusterName } from "../lib/state/resource-names";
import { createPodTransport } from "../lib/kubernetes/pod-transport";
import { Settings } from "../settings";
import { getNodeSecurityGroupId } from "../components/guards/record/ownership";
import { buildMachineUserData } from "./agent-user-data";
import { createAgents } from "./agents";
import { buildAppOutputs, createAddOns } from "./applications";
import { createContents, loadContents, releaseContents } from "./contents";
import { protectData } from "./data-protection";
import { buildDaysLeft, warnBeforeExpiry } from "./expiry";
import { ConsulOutputs, outputsVersion } from "./outputs";
import { createPeers } from "./peers";
import { createServers } from "./servers";
import { warnAboutStackSize } from "./size-limits";
import { StackContext } from "./context";

/**
 * Creates the deployment that the settings describe: servers, agents or both.
 * @param parentScope the name prefix and parent, for a program that has other resources too
 */
export function createConsulStack(
  settings: Settings,
  cloud: Cloud,
  podTransportFactory = createPodTransport,
  parentScope: Scope = { name: defaultClusterName, opts: {} },
): ConsulOutputs {
  warnAboutStackSize();

  // The quorum gate runs in resource hooks. Older CLIs may treat a failed hook as only a warning.
  const cliVersionChecked = pulumi.requirePulumiVersion(">=3.238.0");

  const { scope, addPreflights, deployed } = createUpdateGuard(settings, parentScope);

  const contents = loadContents(settings, scope);
  const cluster = settings.cluster && connectToCluster(settings, settings.cluster, scope);
  const stack: StackContext = { settings, scope, deployed, cluster, cloud, podTransportFactory };

  const servers = createServers(stack);
  addPreflights(listPreflights(settings, cluster, servers.preflight));

  const nodeSecurityGroupId = getNodeSecurityGroupId(settings);
  if (nodeSecurityGroupId !== undefined) allowGossipFromServers(scope, nodeSecurityGroupId, servers.addresses);

  const agents = createAgents(stack, servers);
  const retired = servers.retire(agents.ready);

  const access = createTokens(stack, servers, agents);
  protectTokens(stack, servers.ready, access);

  const localApps = createLocalApps(settings);

  const contentsSynced = contents && createContents(stack, contents, { servers, agents, access, retired });
  const contentsReleased = contents ? undefined : releaseContents(stack, servers, retired);
  createAddOns(stack, servers, access);
  const leader = protectData(stack, servers, [retired, access?.tokens]);
  const peersSynced = createPeers(stack, servers, { leader, contentsSynced });
  // `npm start` has no Pulumi state.
  if (settings.servers?.platform !== "local") protectFromDestroy(scope, access?.unusedAccount);

  const updated = pulumi.all([retired, leader, peersSynced, contentsReleased]);
  // test/program/lock.test.ts fails if this leaves out a step.
  const finished = pulumi.all([updated, contentsSynced, access?.grants.tasks]);
  const released = servers.lock && releaseLockAfter(servers.lock, finished);

  const { outputs } = servers;
  warnBeforeExpiry(outputs.expiry, settings.certificates.warnDays);

  const stackOutputs = {
    outputsVersion: pulumi.output(cliVersionChecked.then(() => outputsVersion)),
    environment: pulumi.output(settings.environment),
    datacenter: outputs.datacenter,
    retryJoin: outputs.retryJoin,
    serverNames: outputs.serverNames,
    serverUrls: outputs.serverUrls,
    caCertificate: outputs.caCertificate,
    expiry: outputs.expiry,
    gossipKey: outputs.gossipKey,
    gossipKeys: outputs.gossipKeys,
    agentToken: outputs.agentToken,
    agentTokenGeneration: outputs.agentTokenGeneration,
    managementToken: outputs.managementToken,
    // Other stacks must not see a new version until the rollout has finished.
    consulVersion: pulumi.all([updated, released]).apply(() => settings.version),
    consulImage: retired.apply(() => pulumi.output(getJobImage(settings).name)),
    ...buildAppOutputs(settings, agents, access),
    ...localApps,
    machineUserData: buildMachineUserData(settings, servers),
    dnsSnippet: agents.dnsSnippet,
    daysLeft: buildDaysLeft(outputs.expiry),
  };
  failUpdateOnRejection(stackOutputs);
  return stackOutputs;
}
