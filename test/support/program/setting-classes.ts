// Every setting must appear in one of these two tables, with a value that differs from the committed stack's.
// test/program/setting-classes.test.ts checks that, and proves the safe changes. test/engine/setting-changes.test.ts
// deploys the guarded ones, most of them weekly, and test/unit/components/guards/record/deployment-record.test.ts has the record's.
import { rmSync } from "fs";
import { createCertificate, readCertificate, readKey } from "../fixtures/legacy-pki";
import type { Change } from "./setting-changes";
import { createTempDir } from "../runner/temp-dir";

/** Changes that could delete data or cut nodes off, each with the error that rejects it. */
export const guardedChanges: Readonly<Record<"prod" | "dev", readonly (readonly [Change, RegExp])[]>> = {
  prod: [
    [{ datacenter: "other" }, /a cluster cannot be renamed/],
    [{ version: "2.0.4" }, /cannot downgrade Consul/],
    [{ "gossip.generation": 2 }, /generation 1 with alsoAccepted \[2\]/],
    [{ "gossip.existingKey": Buffer.alloc(32, 1).toString("base64") }, /cannot update consul-1: .*gossip/],
    [{ "certificates.caGeneration": 2 }, /no node trusts CA generation 2 yet/],
    [{ "cluster.namespace": "other" }, /add namespace to/],
    [{ "dns.coredns": "snippet" }, /add coredns-patch to/],
    [{ "servers.nodeSecurityGroupId": undefined }, /add node-gossip-rules to/],
    [{ "servers.roleName": "consul-aly-consul-servers" }, /servers.roleName names the RAM role/],
    [{ "servers.vpcId": "vpc-other" }, /servers.vpcId has changed/],
    [
      { "servers.nodes.0.name": "new-1", "servers.nodes.1.name": "new-2" },
      /no longer names most of the deployed servers/,
    ],
    [{ "servers.nodes.0.zone": "cn-hangzhou-k" }, /cannot change the zone/],
    [{ "servers.nodes.0.systemDiskCategory": "cloud_auto" }, /cannot change the zone, system disk category/],
    [{ "servers.systemDisk.category": "cloud_auto" }, /cannot change the zone, system disk category/],
    [{ "servers.dataDisk.kmsKeyId": "other" }, /data disk KMS key/],
  ],
  dev: [
    [{ datacenter: "other" }, /a cluster cannot be renamed/],
    [{ "gossip.generation": 2 }, /generation 1 with alsoAccepted \[2\]/],
    [{ "cluster.namespace": "other" }, /add namespace to/],
    [{ "cluster.context": "other" }, /selects another Kubernetes cluster/],
    [{ "servers.storage.class": "other" }, /add server-volumes to/],
    [{ "servers.storage.accessMode": "ReadWriteOncePod" }, /add server-volumes to/],
    [{ "servers.storage.nfs.server": "nas.example.com", "servers.storage.nfs.path": "/a" }, /add server-volumes to/],
    [{ servers: { platform: "existing", addresses: ["10.99.0.1"] }, backups: undefined }, /add server-volumes to/],
    [{ backups: undefined }, /add snapshot-volume to/],
    [{ "backups.enabled": false, "backups.bucket": undefined, "backups.rrsa": undefined }, /add snapshot-volume to/],
  ],
};

/** The guard of server pods tells clusters apart by their kubeconfig. The fake provider connects to neither. */
export const twoClusters = JSON.stringify({
  clusters: ["test", "other"].map((name, i) => ({ name, cluster: { server: `https://127.0.0.1:${i + 1}` } })),
  contexts: ["test", "other"].map((name) => ({ name, context: { cluster: name, user: "admin" } })),
  users: [{ name: "admin", user: {} }],
});

/** Guarded settings whose rejection needs another deployed stack, and the test that has one. */
export const guardedElsewhere: Readonly<Record<string, string>> = {
  "servers.platform": "test/engine/hand-over.test.ts",
  serversStack: "test/unit/components/guards/record/deployment-record.test.ts",
  imagePullSecrets: "test/unit/components/guards/record/deployment-record.test.ts",
  "servers.nodes[].systemDiskEncrypted": "test/program/system-disk-encryption.test.ts",
  "agents.cache.enabled": "test/engine/hand-over.test.ts",
  "agents.controller.enabled": "test/engine/kubernetes-guards.test.ts",
  "agents.injection.enabled": "test/engine/kubernetes-guards.test.ts",
  "agents.injection.apiVersion": "test/engine/kubernetes-guards.test.ts",
  // It can change only together with servers.platform.
  "agents.platform": "test/engine/hand-over.test.ts",
  contents: "test/local/contents-model.test.ts",
  "apps[].contents": "test/local/contents-model.test.ts",
  secretKeys: "test/local/contents-model.test.ts",
  contentsSecrets: "test/local/contents-model.test.ts",
};

export interface SafeChanges {
  readonly stack: string;
  /** Applied to the committed stack before it counts as deployed. */
  readonly base?: Change;
  readonly change: Change;
}

const resources = { requests: { cpu: "1", memory: "300Mi" }, limits: { cpu: "2", memory: "2Gi" } };
const podSettings = { podLabels: { team: "a" }, podAnnotations: { note: "a" } };
const scheduling = { tolerations: [{ key: "a", operator: "Exists" }], priorityClassName: "other" };
const extraConfig = { limits: { rpc_rate: 500 } };
const kv = { read: ["a/"], write: ["b/"] };
const policy = 'event_prefix "" { policy = "read" }';
const gossipKey = (fill: number): string => Buffer.alloc(32, fill).toString("base64");
const listLocalNodes = (prefix: string, network: number) =>
  [1, 2, 3].map((i) => ({ name: `${prefix}-${i}`, address: `127.0.${network}.${i}` }));

/** Prefixes each key, so that the block keeps its other values. */
function within(block: string, values: Change): Change {
  return Object.fromEntries(Object.entries(values).map(([key, value]) => [`${block}.${key}`, value]));
}

const ecsStack: Change = {
  environment: "staging",
  downloadMirror: "https://mirror.example.com/consul",
  downloadSha256: "f".repeat(64),
  imageRegistry: "registry.example.com/consul",
  imageDigest: `sha256:${"f".repeat(64)}`,
  registryCredentials: { username: "ci", password: "example", server: "registry.example.com" },
  exportSecrets: true,
  logLevel: "warn",
  raftMultiplier: 2,
  telemetryRetention: "600s",
  springDiscovery: "http-check",
  contentsAllowDeletions: 10,
  gossip: { alsoAccepted: [2], lifetimeDays: 100 },
  certificates: { caAlsoTrusted: [2], caDays: 3000, serverDays: 300, renewDays: 50, warnDays: 20 },
  tokens: { agentGeneration: 2, managementGeneration: 2, keepOldManagementToken: true, agentsWriteServices: true },
  gate: { waitMinutes: 5, skip: ["consul-1"], ignoreMissingTokens: true, allowDeletion: ["coredns-patch"] },
  ...within("cluster", { ackClusterId: `c${"1".repeat(32)}`, privateEndpoint: true, ...podSettings }),
  ...within("servers", {
    imageId: "ubuntu_24_04_x64_20G_alibase_20260915.vhd",
    instanceType: "ecs.g7.xlarge",
    subscription: { months: 12, autoRenew: false },
    systemDisk: { size: 80 },
    dataDisk: { category: "cloud_auto", size: 200 },
    allowedCidrs: { nodes: ["10.17.0.0/16"], api: ["10.17.250.0/24"] },
    metadataTokens: "optional",
    keyName: "other",
    tags: { team: "other" },
    ui: false,
    grpc: true,
    extraConfig,
    protect: true,
  }),
  ...within("servers.nodes.0", {
    vswitchId: "vsw-other",
    vswitchCidr: "10.16.191.0/27",
    address: "10.16.191.10",
    imageId: "other.vhd",
    instanceType: "ecs.g8i.large",
  }),
  agents: {
    image: "registry.example.com/consul:1.22.7",
    resources,
    ...scheduling,
    ...podSettings,
    updatePace: { maxUnavailable: 2, minReadySeconds: 5 },
    hostDataPath: "/var/lib/other",
    leaveOnStop: true,
    reconnectTimeout: "30m",
    registerMember: true,
    recursors: ["10.16.0.2"],
    listen: ["127.0.0.1"],
    extraConfig,
    cache: {
      enabled: true,
      advertise: false,
      image: "registry.example.com/nginx:1.30.9",
      maxAge: "2h",
      keyPrefixes: ["a/"],
      resources,
    },
    controller: {
      enabled: true,
      image: "registry.example.com/node:24",
      resources,
      tolerations: scheduling.tolerations,
    },
  },
  ...within("dns", {
    configMap: "other",
    configMapNamespace: "other",
    key: "other.server",
    port: 5353,
    ipv6: true,
    clusterIp: "172.21.10.54",
  }),
  machines: { dns: true, registerMember: true, leaveOnStop: true, reconnectTimeout: "30m" },
  apps: [
    {
      name: "other",
      namespace: "other",
      services: ["other"],
      kv,
      policy,
      preset: "spring",
      springDiscovery: "none",
      tokenGeneration: 2,
      revokedGeneration: 1,
      revokeOldToken: true,
      drainSeconds: 20,
    },
  ],
  logins: {
    apiServer: "https://10.16.0.11:6443",
    namespaces: [{ namespace: "other", serviceAccounts: ["a"], services: ["a"], kv, policy, preset: "spring" }],
  },
  peers: [{ name: "other", cidrs: ["10.33.0.0/24"], exportedServices: ["other"], failover: false }],
  ...within("backups", {
    everyHours: 12,
    keep: 10,
    bucket: "other-bucket",
    prefix: "other/",
    bucketDays: 30,
    noncurrentDays: 10,
    redundancy: "ZRS",
    ramPrefix: "other",
    replica: { region: "cn-beijing", bucket: "other-replica", readerRoles: ["reader"] },
  }),
  alerts: {
    webhookUrl: "https://hooks.example.com/a",
    format: "dingtalk",
    signingSecret: "example",
    heartbeatUrl: "https://heartbeat.example.com/a",
    proxyUrl: "http://proxy.example.com:3128",
    manualUrl: "https://docs.example.com",
  },
  monitoring: {
    namespace: "other",
    scrape: false,
    rules: false,
    dashboard: false,
    manualUrl: "https://docs.example.com",
    labels: { release: "other" },
  },
  maintenance: { days: ["mon"], from: "01:00", to: "04:00", timeZone: "UTC" },
};

const kubernetesStack: Change = {
  ...within("servers", {
    count: 5,
    image: "registry.example.com/consul:1.22.7",
    resources,
    ...scheduling,
    ...podSettings,
    storage: { size: "40Gi", keep: false },
    grpc: true,
    nodeSelector: { pool: "a" },
    extraConfig,
  }),
  "servers.ui.ingress": {
    class: "alb",
    host: "other.example.com",
    tlsSecret: "other",
    sourceRanges: ["10.21.0.0/16"],
    annotations: { a: "b" },
  },
  "backups.volumeSize": "40Gi",
  "backups.rrsa": {
    providerArn: `acs:ram::1234567890123456:oidc-provider/ack-rrsa-c${"4".repeat(31)}`,
    issuerUrl: `https://oidc-ack-ap-southeast-1.oss-ap-southeast-1.aliyuncs.com/c${"4".repeat(31)}`,
  },
};

function createLegacyCa(): { caBundle: string; caKey: string } {
  const directory = createTempDir();
  try {
    const ca = createCertificate(directory, "ca");
    return { caBundle: readCertificate(ca), caKey: readKey(ca) };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** Changes that delete or replace nothing that holds data. They are applied together, to save program runs. */
export function listSafeChanges(): Record<string, SafeChanges> {
  const { caBundle, caKey } = createLegacyCa();

  return {
    "servers on ECS": { stack: "prod", change: ecsStack },
    "server pods": { stack: "dev", change: kubernetesStack },
    "server pods on NFS": {
      stack: "dev",
      base: { "servers.storage.nfs.server": "nas.example.com", "cluster.createNamespace": false },
      change: { "servers.storage.nfs.mountOptions": ["vers=4.1"], "cluster.createNamespace": true },
    },
    "a migration": {
      stack: "prod-servers",
      base: { migration: { tls: "use" } },
      change: {
        "servers.dataDisk.performanceLevel": "PL1",
        migration: {
          servers: ["10.18.1.1"],
          acl: "allow",
          legacyTls: { caBundle, caKey, verifyIncoming: false, verifyServerHostname: false },
        },
      },
    },
    "existing servers": {
      stack: "prod-agents",
      base: {
        serversStack: undefined,
        apps: undefined,
        logins: undefined,
        monitoring: undefined,
        servers: { platform: "existing", addresses: ["10.1.0.1"] },
      },
      change: {
        cluster: { kubeconfig: "apiVersion: v1" },
        "agents.nodeSecurityGroupId": "sg-other",
        ...within("servers", {
          addresses: ["10.1.0.2"],
          gossipPort: 9301,
          rpcPort: 9300,
          api: { scheme: "https", port: 9501, serverName: "consul.example.com" },
          domain: "other",
          primaryDatacenter: "other",
          gossipKey: gossipKey(1),
          otherGossipKey: gossipKey(2),
          caCertificate: caBundle,
          autoEncrypt: false,
          verifyServerHostname: false,
          agentToken: "agent-token",
          managementToken: "management-token",
          aclDefaultPolicy: "allow",
        }),
      },
    },
    "local nodes": {
      stack: "local",
      change: {
        ...within("servers", { nodes: listLocalNodes("other-server", 1), ui: false, grpc: true, extraConfig }),
        ...within("agents", { nodes: listLocalNodes("other-agent", 2), extraConfig }),
      },
    },
  };
}
