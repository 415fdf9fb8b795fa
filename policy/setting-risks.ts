// The changes of settings that can lose data, weaken security or take access away. test/unit/policy/risks.test.ts walks
// the schema, and lists the settings that need no entry here.

import {
  added,
  addedOrChanged,
  becomes,
  ChangeDetector,
  changed,
  changedOrRemoved,
  cidrsReduced,
  differs,
  downgraded,
  extended,
  keysChanged,
  leaves,
  lowered,
  narrowed,
  prefixesReduced,
  raised,
  reduced,
  removed,
  servicesReduced,
  turnedOff,
  turnedOn,
  widened,
} from "./setting-change";

/** The key is a setting, a block, or the entries of a list, such as `apps[]`. */
export type RiskRule = readonly [key: string, detect: ChangeDetector, consequence: string];

const losesServers = "The servers may be deleted or cut off, with Consul's data";
const replacesServer = "This needs a new instance or disk for each server that it applies to";
const movesPods = "The pods may move to another cluster, and leave their data behind";
const shortensHistory = "Older snapshots are deleted for good, so a restore cannot go back as far";

export const dataRules: readonly RiskRule[] = [
  ["environment", leaves("prod"), "The deletion protection and the stricter policies of prod no longer apply"],
  ["datacenter", changed, losesServers],
  ["serversStack", differs, "The agents join other servers, and lose access to the data of the present ones"],
  ["cluster.ackClusterId", changedOrRemoved, movesPods],
  ["cluster.kubeconfig", changedOrRemoved, movesPods],
  ["cluster.context", changedOrRemoved, movesPods],
  ["cluster.namespace", changed, "All of the stack's pods are deleted at once. New server pods start without data"],
  ["cluster.createNamespace", turnedOn, "Destroying the stack may delete the namespace, with everything in it"],

  ["servers", removed, losesServers],
  ["servers.platform", changed, losesServers],
  ["servers.vpcId", changed, losesServers],
  ["servers.protect", turnedOff, "An update or a destroy can delete the instances, their disks and the CA key"],
  ["servers.count", lowered, "Servers are removed, so the cluster survives fewer failures"],
  ["servers.nodes[]", removed, "The server is deleted, with its disk and the snapshots on it"],
  ["servers.nodes[].zone", changed, replacesServer],
  ["servers.nodes[].systemDiskCategory", differs, replacesServer],
  ["servers.systemDisk.category", changed, replacesServer],
  ["servers.dataDisk.kmsKeyId", differs, replacesServer],
  ["servers.subscription.autoRenew", becomes(false), "ECS stops each instance when its term ends"],
  ["servers.storage.class", changed, losesServers],
  ["servers.storage.accessMode", changed, losesServers],
  ["servers.storage.nfs.server", differs, losesServers],
  ["servers.storage.nfs.path", changed, losesServers],
  ["servers.storage.nfs.mountOptions", changed, "Without working file locks, two pods can corrupt a server's data"],
  ["servers.storage.keep", turnedOff, "Deleting the servers or the stack also deletes their volumes"],

  ["agents", removed, "The agents are deleted, with the services that are registered with them"],
  ["agents.hostDataPath", changed, "The agents start without their data, so running pods must register again"],
  ["peers[]", removed, "The peering is deleted, and the clusters no longer find each other's services"],
  ["contentsAllowDeletions", addedOrChanged, "An update may delete that many items, even most of a contents folder"],

  ["backups", removed, "No more snapshots are taken"],
  ["backups.everyHours", raised, "A restore can lose more of the recent writes"],
  ["backups.everyHours", lowered, "Unless backups.keep is raised too, the kept snapshots cover a shorter time"],
  ["backups.keep", lowered, "Older snapshots are deleted from the servers' disks or the snapshot volume"],
  ["backups.bucket", changedOrRemoved, "The present bucket gets no more snapshots, and restores no longer search it"],
  ["backups.prefix", changed, "Restores no longer find the snapshots under the present prefix"],
  ["backups.bucketDays", lowered, shortensHistory],
  [
    "backups.noncurrentDays",
    lowered,
    "An expired, overwritten or deleted snapshot can be recovered for a shorter time",
  ],
  ["backups.replica", removed, "New snapshots are lost if their region is"],

  ["alerts", removed, "Nobody is notified if the servers or their backups fail"],
  ["alerts.heartbeatUrl", changedOrRemoved, "The present monitor no longer notices if all servers are silent"],
  ["monitoring", removed, "Prometheus no longer alerts if the servers or their backups fail"],
  ["monitoring.scrape", turnedOff, "The alert rules get no metrics, unless Prometheus scrapes Consul in another way"],
  ["monitoring.rules", turnedOff, "Prometheus no longer alerts if the servers or their backups fail"],
  ["maintenance", removed, "The schedule no longer renews the server certificates"],
];

const runsOtherCode = "Software from that source runs with access to the stack's keys or tokens";
const lastsLonger = "A leaked key stays usable for longer";
const grantsAccess = "Its token gets these permissions";
const revokesToken = "A token may be revoked. Whatever still uses it is denied";
const losesMembers =
  "The service consul-members leaves the catalog, so Prometheus without the operator loses the agents";
const publishesMembers = "A gateway that routes every service can publish the agents' API";
const exportsSnapshots = "Snapshots, which contain every token, can be read there";
const skipsHostname = "Any node with a certificate from the CA can pose as a server";
const servesCopies = "While no agent responds, the cache serves more old answers, also to a revoked token";
const isPassedToConsul = "Consul gets these keys as they are, and not every unsafe one has a warning";
const keepsTokens = "Unless the stack manages other tokens, nothing revokes these. Keep an empty list";

const permissions = ["services", "kv.read", "kv.write"];

export const securityRules: readonly RiskRule[] = [
  ["version", downgraded, "The older release may lack security fixes"],
  ["downloadMirror", changed, runsOtherCode],
  ["downloadSha256", changedOrRemoved, "The servers accept another download of Consul"],
  ["imageRegistry", changed, runsOtherCode],
  ["imageDigest", changedOrRemoved, "The pods accept another Consul image"],
  ["servers.image", differs, runsOtherCode],
  ["agents.image", differs, runsOtherCode],
  ["agents.cache.image", changed, runsOtherCode],
  ["agents.controller.image", changed, runsOtherCode],
  ["registryCredentials.server", addedOrChanged, "The registry password is sent to that host"],

  ["gossip.generation", lowered, "An earlier gossip key is used again"],
  ["gossip.alsoAccepted", extended, "Whoever has that gossip key can join the gossip pool"],
  ["gossip.existingKey", addedOrChanged, "Whoever has that gossip key can join the gossip pool"],
  ["gossip.lifetimeDays", raised, lastsLonger],
  ["certificates.caGeneration", lowered, "An earlier CA signs certificates again"],
  ["certificates.caAlsoTrusted", extended, "The nodes trust every certificate from that CA"],
  ["certificates.caDays", raised, lastsLonger],
  ["certificates.serverDays", raised, lastsLonger],
  ["tokens.agentGeneration", changed, revokesToken],
  ["tokens.managementGeneration", changed, revokesToken],
  ["tokens.keepOldManagementToken", turnedOn, "The previous management token stays valid"],
  ["tokens.agentsWriteServices", turnedOn, "Root on any node can register any service"],

  ["migration", added, "The servers relax their TLS, gossip and ACL settings to match the legacy cluster"],
  ["migration.servers", extended, "These servers join the cluster, and get all of its data"],
  ["migration.acl", becomes("none", "allow"), "Requests without a token are allowed"],
  ["migration.tls", leaves("use"), "The servers go back to the legacy cluster's TLS settings"],
  ["migration.legacyTls.caBundle", addedOrChanged, "The nodes trust every certificate from these CAs"],
  ["migration.legacyTls.caKey", addedOrChanged, "The stack holds the key of a legacy CA, and signs with it"],
  ["migration.legacyTls.verifyIncoming", becomes(false), "The servers accept RPC without TLS"],
  ["migration.legacyTls.verifyServerHostname", becomes(false), skipsHostname],

  ["cluster.privateEndpoint", turnedOff, "Pulumi and the commands use the Kubernetes API's public endpoint"],
  ["servers.nodes[].systemDiskEncrypted", becomes(false), "The server's TLS key and tokens are stored unencrypted"],
  ["servers.allowedCidrs.nodes", extended, "These addresses can reach the servers' RPC and gossip ports"],
  ["servers.allowedCidrs.api", extended, "These addresses can reach the servers' API"],
  ["servers.nodeSecurityGroupId", addedOrChanged, "That security group is opened to gossip from the servers"],
  ["agents.nodeSecurityGroupId", addedOrChanged, "That security group is opened to gossip from the servers"],
  ["servers.metadataTokens", becomes("optional"), "A forged request can read the user data, with the server's keys"],
  ["servers.roleName", addedOrChanged, "The instances get that RAM role's permissions"],
  ["servers.keyName", addedOrChanged, "The holder of that SSH key can log in, if port 22 is opened"],
  ["servers.grpc", turnedOn, "The servers open their gRPC port"],
  ["servers.ui", turnedOn, "The servers serve the UI"],
  ["servers.ui.ingress.class", changed, "Another Ingress controller serves the UI, and may ignore sourceRanges"],
  ["servers.ui.ingress.host", addedOrChanged, "The UI and the API can be reached under that name"],
  ["servers.ui.ingress.tlsSecret", changed, "Another certificate protects the tokens that users enter"],
  ["servers.ui.ingress.sourceRanges", extended, "These addresses can reach the UI and the API"],
  ["servers.ui.ingress.annotations", differs, "Annotations replace the defaults that restrict access to the UI"],
  ["servers.extraConfig", keysChanged, isPassedToConsul],
  ["agents.extraConfig", keysChanged, isPassedToConsul],

  ["servers.addresses", extended, "The agents send their tokens to these addresses"],
  ["servers.api.scheme", becomes("http"), "Tokens are sent in plain text"],
  ["servers.api.serverName", differs, "A certificate with another name is accepted as a server's"],
  ["servers.gossipKey", changedOrRemoved, "Gossip is encrypted with another key, or not at all"],
  ["servers.otherGossipKey", addedOrChanged, "Whoever has that gossip key can join the gossip pool"],
  ["servers.caCertificate", changedOrRemoved, "The agents trust another CA, or connect without TLS"],
  ["servers.autoEncrypt", becomes(false), "The agents have no client certificate"],
  ["servers.verifyServerHostname", becomes(false), skipsHostname],
  ["servers.agentToken", addedOrChanged, "Every node gets that token's permissions"],
  ["servers.managementToken", addedOrChanged, "The stack holds a token that can create any other"],
  ["servers.aclDefaultPolicy", becomes("allow"), "The agents allow requests without a token"],

  ["agents.listen", extended, "The agents serve HTTP and DNS on these addresses"],
  ["agents.recursors", extended, "The agents forward DNS queries to these servers"],
  ["agents.cache.enabled", turnedOn, servesCopies],
  ["agents.cache.maxAge", raised, servesCopies],
  ["agents.cache.keyPrefixes", extended, servesCopies],
  ["agents.controller.enabled", turnedOn, "The controller gets a token that can write the applications' services"],
  ["agents.injection.enabled", turnedOn, "A label gives a pod the token of an application in its namespace"],
  ["machines", added, "The outputs get user data with the gossip key and the agents' token"],
  ["agents.registerMember", turnedOn, publishesMembers],
  ["machines.registerMember", turnedOn, publishesMembers],
  ["exportSecrets", turnedOn, "Each stack that references this one may store the management token and every key"],

  ["apps", removed, keepsTokens],
  ["apps[]", removed, "Its token is revoked. Instances that still run can no longer register or read their keys"],
  ["apps[].namespace", addedOrChanged, "Whoever can read Secrets in that namespace gets the application's token"],
  ["apps[].namespace", removed, "Its Secret is deleted. The command `secret` prints its token"],
  ...permissions.map((name): RiskRule => [`apps[].${name}`, extended, grantsAccess]),
  ["apps[].policy", addedOrChanged, "Its token gets whatever these ACL rules allow"],
  ["apps[].preset", added, "Its token can register its services and read their configuration"],
  ["apps[].tokenGeneration", changed, "The application gets another token, and older ones may be revoked"],
  ["apps[].revokedGeneration", addedOrChanged, revokesToken],
  ["apps[].revokeOldToken", turnedOn, revokesToken],

  ["logins", removed, keepsTokens],
  ["logins.apiServer", changed, "That API server decides who may log in"],
  ["logins.namespaces[]", added, "Service accounts in that namespace can log in"],
  ["logins.namespaces[]", removed, "Its service accounts lose their permissions"],
  ["logins.namespaces[].serviceAccounts", widened, "More service accounts can log in"],
  ...permissions.map((name): RiskRule => [`logins.namespaces[].${name}`, extended, grantsAccess]),
  ["logins.namespaces[].services", removed, "Each service account can register the service with its own name"],
  ["logins.namespaces[].policy", addedOrChanged, "Its tokens get whatever these ACL rules allow"],
  ["logins.namespaces[].preset", added, "Its tokens can register their services and read their configuration"],

  ["backups.bucket", added, exportsSnapshots],
  ["backups.replica.region", changed, exportsSnapshots],
  ["backups.replica.bucket", addedOrChanged, exportsSnapshots],
  ["backups.replica.readerRoles", extended, "These RAM roles can read the snapshots, which contain every token"],
  ["backups.rrsa.providerArn", addedOrChanged, "Pods of that cluster can get access to the snapshot bucket"],
  ["backups.rrsa.issuerUrl", changed, "Pods of that cluster can get access to the snapshot bucket"],
  ["peers[].cidrs", extended, "These addresses can reach the servers' gRPC port"],
  ["peers[].exportedServices", extended, "The peer can discover these services"],
  ["peers[].failover", turnedOn, "Failover queries can send callers to the peer's instances"],
  ["alerts.webhookUrl", changed, "Alerts go to another recipient"],
  ["alerts.signingSecret", removed, "Alerts are no longer signed"],
  ["alerts.proxyUrl", addedOrChanged, "Alerts and heartbeats pass through that proxy"],
  ["monitoring.namespace", differs, "Whoever can read Secrets in that namespace gets the metrics token"],
];

const needsNewKey = "A VM or an agent stack that does not have the primary gossip key yet is cut off";
const needsNewCa = "A VM, an agent stack or a client that does not trust the signing CA yet is cut off";
const cutsOffLegacy = "Legacy nodes and clients that depend on the present value are cut off";
const mustMatchServers = "Unless the servers are configured to match, the agents or the commands cannot use them";
const losesGossip = "Unless another rule allows it, the servers' gossip no longer reaches that security group";
const deniesAccess = "Unless another of its rules allows them, requests that need those permissions are denied";
const failsInOutage = "More lookups fail while no agent responds";
const failsToPull = "If the registry needs these credentials, new pods cannot pull their image";
const losesMonitors = "Unless Prometheus selects the new monitors and rules, it no longer scrapes Consul or alerts";

const removedPermissions = (holder: string): RiskRule[] => [
  [`${holder}.kv.read`, prefixesReduced, deniesAccess],
  [`${holder}.kv.write`, prefixesReduced, deniesAccess],
  [`${holder}.policy`, changedOrRemoved, "Requests that only the present ACL rules allow are denied"],
  [`${holder}.preset`, removed, deniesAccess],
];

/** The opposite direction of `securityRules`: something that works now stops working, often without any restart. */
export const accessRules: readonly RiskRule[] = [
  [
    "exportSecrets",
    turnedOff,
    "Scripts and stacks that read a secret output fail, such as the stack of an application on a VM. " +
      "Switch them to the `secret` command first, and upgrade the agent stacks to this release",
  ],
  ["imagePullSecrets", reduced, failsToPull],
  ["registryCredentials", removed, failsToPull],
  ["registryCredentials.server", changedOrRemoved, failsToPull],

  ["gossip.generation", changed, needsNewKey],
  ["gossip.alsoAccepted", reduced, needsNewKey],
  ["gossip.existingKey", changedOrRemoved, needsNewKey],
  ["certificates.caGeneration", changed, needsNewCa],
  ["certificates.caAlsoTrusted", reduced, needsNewCa],
  ["tokens.keepOldManagementToken", turnedOff, "Whatever still uses the previous management token is denied"],
  ["tokens.agentsWriteServices", turnedOff, "Agents no longer report the health of instances whose token was revoked"],

  ["migration", removed, "Legacy nodes, and clients without a token, are cut off"],
  ["migration.acl", becomes("deny"), "Requests without a token are denied"],
  ["migration.tls", becomes("use"), cutsOffLegacy],
  ["migration.legacyTls.caBundle", changedOrRemoved, cutsOffLegacy],
  ["migration.legacyTls.verifyIncoming", turnedOn, cutsOffLegacy],
  ["migration.legacyTls.verifyServerHostname", turnedOn, cutsOffLegacy],

  ["cluster.privateEndpoint", turnedOn, "Pipelines and commands outside the VPC no longer reach the Kubernetes API"],
  ["servers.allowedCidrs.nodes", cidrsReduced, "The agents at these addresses are cut off from the servers"],
  ["servers.allowedCidrs.api", cidrsReduced, "Clients at these addresses no longer reach the servers' API"],
  ["servers.nodeSecurityGroupId", changedOrRemoved, losesGossip],
  ["agents.nodeSecurityGroupId", changedOrRemoved, losesGossip],
  ["servers.metadataTokens", becomes("required"), "An image with cloud-init before 23.2.2 cannot read its user data"],
  ["servers.roleName", changed, "The instances lose the permissions of the present RAM role"],
  ["servers.keyName", changed, "The holder of the present SSH key can no longer log in"],
  ["servers.grpc", turnedOff, "Clients of the gRPC port, such as catalog sync, are cut off"],
  ["servers.ui", turnedOff, "The servers no longer serve the UI"],
  ["servers.ui.ingress.host", changedOrRemoved, "The UI and the API can no longer be reached under the present name"],
  ["servers.ui.ingress.sourceRanges", cidrsReduced, "These addresses no longer reach the UI and the API"],

  ["servers.addresses", reduced, "The agents no longer join through these addresses"],
  ["servers.gossipPort", changed, mustMatchServers],
  ["servers.rpcPort", changed, mustMatchServers],
  ["servers.api.port", differs, mustMatchServers],
  ["servers.api.scheme", becomes("https"), mustMatchServers],
  ["servers.primaryDatacenter", differs, mustMatchServers],
  ["servers.gossipKey", added, mustMatchServers],
  ["servers.caCertificate", added, mustMatchServers],
  ["servers.autoEncrypt", turnedOn, mustMatchServers],
  ["servers.verifyServerHostname", turnedOn, mustMatchServers],
  ["servers.domain", changed, "The agents no longer answer DNS queries for the present domain, unless it is consul"],
  ["servers.otherGossipKey", changedOrRemoved, "Nodes that still encrypt with that gossip key are cut off"],
  ["servers.agentToken", removed, "Unless the stack creates another token, the agents cannot register their nodes"],
  ["servers.managementToken", removed, "The stack can no longer create or revoke tokens"],
  ["servers.aclDefaultPolicy", becomes("deny"), "The agents deny requests without a token"],

  ["agents.tolerations", reduced, "Nodes with those taints may lose their agent"],
  ["agents.registerMember", turnedOff, losesMembers],
  ["machines.registerMember", turnedOff, losesMembers],
  ["agents.listen", reduced, "The agents no longer serve HTTP and DNS on these addresses"],
  ["agents.recursors", reduced, "Without any recursor, the agents refuse DNS queries outside .consul"],
  ["agents.cache.enabled", turnedOff, "Applications that still use the cache lose their connection to Consul"],
  ["agents.cache.advertise", turnedOff, failsInOutage],
  ["agents.cache.maxAge", lowered, failsInOutage],
  ["agents.cache.keyPrefixes", prefixesReduced, failsInOutage],
  ["agents.controller.enabled", turnedOff, "Dead and terminating pods stay in discovery until their checks fail"],
  ["agents.injection.enabled", turnedOff, "New pods with the label get no token and no address of Consul"],
  ["machines", removed, "The outputs lose the user data, so VMs get no new keys or tokens in a rotation"],
  ["machines.dns", turnedOff, "VMs that apply the new user data no longer resolve .consul names"],
  ["dns.coredns", leaves("patch"), "Pods no longer resolve .consul names, until you add the snippet to CoreDNS"],
  ["dns.clusterIp", addedOrChanged, "A CoreDNS snippet with the present address stops working"],

  ["apps[].namespace", changed, "Its Secret is deleted from the present namespace, so new pods there cannot start"],
  ...removedPermissions("apps[]"),
  ["logins.namespaces[].serviceAccounts", narrowed, "Other service accounts than the listed ones can no longer log in"],
  ["logins.namespaces[].services", added, "Unless it is listed, the service with an account's own name is denied"],
  ...removedPermissions("logins.namespaces[]"),

  ["backups.replica.readerRoles", reduced, "These RAM roles can no longer restore from the replica"],
  ["peers[].cidrs", cidrsReduced, "The peer's servers at these addresses can no longer connect"],
  ["peers[].exportedServices", servicesReduced, "The peer no longer discovers these services"],
  ["peers[].failover", turnedOff, "Failover queries no longer send callers to the peer's instances"],
  ["alerts.proxyUrl", removed, "Servers without another route to the webhook can no longer send alerts"],
  ["monitoring.labels", changed, losesMonitors],
  ["monitoring.namespace", differs, losesMonitors],
  ["monitoring.dashboard", turnedOff, "The Grafana dashboard is deleted"],
];
