// The catalogue of the steps that an update can take on a live cluster, besides the changes that Pulumi's providers
// make to resources. The order of the steps in this file has no effect: components attach the steps to resources, and
// Pulumi's dependency graph decides when each step runs. Only this file may import the modules in changes/. `npm run
// expected` generates the table in docs/contributing/update-steps.md from each step's `title`, `when` and `lock`.
//
// Server pods, the local cluster and the commands each order their servers themselves. On ECS, `createServersInOrder`
// registers one instance at a time, and Pulumi calls its hooks, so a driver for all four would be a second scheduler.

import { applyServerAcl, hasGrantsDrifted, restoreGrants, syncGrantsWithRetry } from "./changes/acl";
import { reloadAgents, rollOutPods, validateAgentPod } from "./changes/agents";
import { hasExpiringCertificates, renewCertificates } from "./changes/certificates";
import { installGossipKeys, mayHaveOldCredentials, removeOldCredentials } from "./changes/credentials";
import { registerContentsFolder, releaseContents, syncContents, syncPeerings } from "./changes/data";
import { takeFirstSnapshot } from "./changes/first-snapshot";
import { configureInstance, growDataDisk, sendPrograms, stopInstance, validateUserData } from "./changes/instance";
import {
  createManagementToken,
  lacksManagementToken,
  mayHaveOldManagementTokens,
  revokeOldManagementTokens,
} from "./changes/management-token";
import { hasOrphanedManagementTokens, revokeOrphanedManagementTokens } from "./changes/orphaned-tokens";
import { prepareToStop, setMinQuorum } from "./changes/raft";
import { hasOtherUserData, repairInstance, restoreUserData, startStoppedInstance } from "./changes/repair";
import {
  recordStartedVersion,
  recordUnusedServers,
  reloadServerPods,
  renewPodCertificates,
  replaceServerPod,
} from "./changes/server-pods";
import { needsUpgradeSnapshot, takeUpgradeSnapshot } from "./changes/upgrade-snapshot";
import { defineStep } from "./run";

export const steps = {
  growDataDisk: defineStep({
    title: "Grow a server's file system",
    when: "The server's ECS data disk was enlarged",
    lock: "none",
    apply: growDataDisk,
  }),
  createManagementToken: defineStep({
    title: "Create the management token",
    when: "The management token was rotated, or Consul's own restore removed that token",
    lock: "required",
    check: lacksManagementToken,
    apply: createManagementToken,
  }),
  renewCertificates: defineStep({
    title: "Replace server certificates, without a restart",
    when: "On ECS, the certificates have less than a day left, or their CA has expired",
    lock: "required",
    check: hasExpiringCertificates,
    apply: renewCertificates,
  }),
  repairInstance: defineStep({
    title: "Start Consul with the desired configuration",
    when: "Consul is not running on a server, and the instance has a different configuration or no configuration",
    lock: "required",
    apply: repairInstance,
  }),
  startStoppedInstance: defineStep({
    title: "Start an instance",
    when: "An update has left the instance stopped",
    lock: "required",
    apply: startStoppedInstance,
  }),
  installGossipKeys: defineStep({
    title: "Install the gossip keys and set the primary key",
    when: "The gossip keys changed, and every agent is ready for the change",
    lock: "required",
    apply: installGossipKeys,
  }),
  prepareToStop: defineStep({
    title: "Pass the quorum gate and transfer leadership",
    when: "A server must stop",
    lock: "required",
    apply: prepareToStop,
  }),
  takeUpgradeSnapshot: defineStep({
    title: "Take a snapshot for a rollback",
    when: "The Consul version changes",
    lock: "required",
    check: needsUpgradeSnapshot,
    apply: takeUpgradeSnapshot,
  }),
  configureInstance: defineStep({
    title: "Install, reload or restart Consul on an instance",
    when: "The instance's configuration changed or has drifted",
    lock: "required",
    apply: configureInstance,
  }),
  sendPrograms: defineStep({
    title: "Send the programs that user data leaves out",
    when: "An instance is new, has a new image, or has lost one of those programs",
    lock: "required",
    apply: sendPrograms,
  }),
  validateUserData: defineStep({
    title: "Validate a configuration for the next boot",
    when: "An instance's address changes",
    lock: "required",
    apply: validateUserData,
  }),
  stopInstance: defineStep({
    title: "Stop an instance",
    when: "The instance's image, type or address changes",
    lock: "required",
    apply: stopInstance,
  }),
  restoreUserData: defineStep({
    title: "Store an instance's user data again",
    when: "The stored user data has a different configuration after a failed update, or still says that an update stopped the instance",
    lock: "required",
    check: hasOtherUserData,
    apply: restoreUserData,
  }),
  setMinQuorum: defineStep({
    title: "Set autopilot's `min_quorum`",
    when: "`min_quorum` is not the number of servers",
    lock: "required",
    apply: setMinQuorum,
  }),
  renewPodCertificates: defineStep({
    title: "Reload outdated server pods",
    when: "The pods' certificates are about to expire",
    lock: "required",
    check: hasExpiringCertificates,
    apply: renewPodCertificates,
  }),
  recordUnusedServers: defineStep({
    title: "Annotate the StatefulSet",
    when: "No server pod has ever started",
    lock: "none",
    apply: recordUnusedServers,
  }),
  recordStartedVersion: defineStep({
    title: "Record the Consul version on the StatefulSet",
    when: "The first server pod is ready with that version",
    lock: "none",
    apply: recordStartedVersion,
  }),
  replaceServerPod: defineStep({
    title: "Replace a server pod",
    when: "The pod is outdated or cannot start",
    lock: "required",
    apply: replaceServerPod,
  }),
  reloadServerPods: defineStep({
    title: "Reload server pods",
    when: "The server pods have not applied their current Secret",
    lock: "none",
    apply: reloadServerPods,
  }),
  applyServerAcl: defineStep({
    title: "Write the policies and tokens of the nodes",
    when: "Always, for servers in pods or local processes",
    lock: "none",
    apply: applyServerAcl,
  }),
  syncGrants: defineStep({
    title: "Write and revoke application tokens",
    when: "The tokens, the logins or the servers that store them changed",
    lock: "none",
    apply: syncGrantsWithRetry,
  }),
  restoreGrants: defineStep({
    title: "Apply application tokens again",
    when: "Consul has lost a token or policy, or has a revoked one, for example after a restore",
    lock: "none",
    check: hasGrantsDrifted,
    apply: restoreGrants,
  }),
  validateAgentPod: defineStep({
    title: "Try the new agent pod in a Job",
    when: "The agents' pod template changed",
    lock: "none",
    apply: validateAgentPod,
  }),
  rollOutPods: defineStep({
    title: "Replace agent or cache pods",
    when: "The pods do not run the current revision",
    lock: "none",
    apply: rollOutPods,
  }),
  reloadAgents: defineStep({
    title: "Reload agents",
    when: "The agents have not applied their current Secret",
    lock: "none",
    apply: reloadAgents,
  }),
  revokeOldManagementTokens: defineStep({
    title: "Revoke old management and server tokens",
    when: "An old token may still be valid, and no server uses that token",
    lock: "wait",
    check: mayHaveOldManagementTokens,
    apply: revokeOldManagementTokens,
  }),
  revokeOrphanedManagementTokens: defineStep({
    title: "Revoke a destroyed stack's management token",
    when: "Server pods reuse the destroyed stack's volumes",
    lock: "wait",
    check: hasOrphanedManagementTokens,
    apply: revokeOrphanedManagementTokens,
  }),
  removeOldCredentials: defineStep({
    title: "Remove old gossip keys and agent tokens",
    when: "An old key or token may still be valid, and no agent uses that key or token",
    lock: "wait",
    check: mayHaveOldCredentials,
    apply: removeOldCredentials,
  }),
  registerContentsFolder: defineStep({
    title: "Record who owns a contents folder",
    when: "The folder was added, or the stack renamed",
    lock: "none",
    apply: registerContentsFolder,
  }),
  releaseContents: defineStep({
    title: "Give up the ownership of contents",
    when: "The stack's last contents folder was removed",
    lock: "none",
    apply: releaseContents,
  }),
  syncContents: defineStep({
    title: "Write and delete contents",
    when: "Consul differs from the contents folders",
    lock: "wait-on-write",
    apply: syncContents,
  }),
  takeFirstSnapshot: defineStep({
    title: "Run the snapshot schedule once",
    when: "The stack has a snapshot schedule that has never run",
    lock: "none",
    apply: takeFirstSnapshot,
  }),
  syncPeerings: defineStep({
    title: "Update exported services and peerings",
    when: "Consul differs from `peers`",
    lock: "wait-on-write",
    apply: syncPeerings,
  }),
};
