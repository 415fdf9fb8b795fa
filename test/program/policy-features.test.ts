import { deepEqual, ok } from "assert/strict";
import { toPolicyResource } from "../../cli/commands/preview/preview";
import { environments, FixtureRun, runFixture } from "../../cli/offline/fixtures";
import { isRecord, ResourceView, unknown } from "../../policy/resources";
import { findViolations, readStackSettings } from "../../policy/rules";
import { runCommittedStack } from "../support/program/committed-run";
import { disableFeatures, editConfigBlock } from "../support/program/edit";

type Config = Record<string, string>;
type Block = Record<string, unknown>;

const listViolations = ({ resources, config }: FixtureRun) =>
  findViolations(
    resources.map(toPolicyResource),
    readStackSettings((key) => config[`consul:${key}`]),
  );

const set = (key: string, value: unknown) => (config: Config) => void (config[`consul:${key}`] = JSON.stringify(value));
const mergeInto = (block: string, values: Block) => (config: Config) =>
  editConfigBlock(config, block, (current) => void Object.assign(current, values));

const orders = {
  name: "orders",
  namespace: "shop",
  services: ["orders", "orders-*"],
  kv: { write: ["state/orders/"] },
};

/** Features that work in every stack, including an agents-only one. */
const commonFeatures: Readonly<Record<string, (config: Config) => void>> = {
  "an empty application list": set("apps", []),
  "an existing custom namespace": mergeInto("cluster", { namespace: "mesh", createNamespace: false }),
  "monitoring without scraping": set("monitoring", { scrape: false }),
  "DNS in snippet mode": set("dns", { coredns: "snippet" }),
  "DNS in patch mode": set("dns", { coredns: "patch", clusterIp: "172.21.10.53" }),
  "a custom agent update pace, image, data path and other options": mergeInto("agents", {
    updatePace: { maxUnavailable: "10%", minReadySeconds: 30 },
    image: "registry.example.com/consul:1.22.6",
    hostDataPath: "/srv/consul",
    leaveOnStop: true,
    registerMember: true,
    recursors: ["100.100.2.136"],
    resources: { limits: { memory: "1Gi" } },
    priorityClassName: "high",
    extraConfig: { limits: { http_max_conns_per_client: 500 } },
  }),
  "the node-local cache": mergeInto("agents", { cache: { enabled: true } }),
  monitoring: set("monitoring", { namespace: "ops", labels: { release: "prometheus" } }),
  applications: set("apps", [orders]),
  "the controller": (config) => {
    mergeInto("agents", { controller: { enabled: true } })(config);
    set("apps", [orders])(config);
  },
};

/** Features that require the stack to manage the servers. */
const serverFeatures: typeof commonFeatures = {
  "a custom log level, Raft multiplier and telemetry retention": (config) => {
    Object.assign(config, {
      "consul:logLevel": "debug",
      "consul:raftMultiplier": "5",
      "consul:telemetryRetention": "600s",
    });
  },
  "a rotation of every credential": (config) => {
    set("gossip", { generation: 2 })(config);
    set("certificates", { caGeneration: 2, caAlsoTrusted: [1] })(config);
    set("tokens", { agentGeneration: 2 })(config);
    set("apps", [{ ...orders, tokenGeneration: 2 }])(config);
  },
};

const ecsFeatures: typeof commonFeatures = {
  "the UI": mergeInto("servers", { ui: true }),
  "optional metadata tokens": mergeInto("servers", { metadataTokens: "optional" }),
  "instances with a RAM role, a key pair and tags": mergeInto("servers", {
    roleName: "ours",
    keyName: "ops",
    tags: { team: "x" },
  }),
  "larger disks with a custom KMS key": mergeInto("servers", {
    systemDisk: { category: "cloud_auto", size: 60 },
    dataDisk: { category: "cloud_essd", size: 500, performanceLevel: "PL2", kmsKeyId: "0123abcd" },
  }),
  "the nodes' security group": mergeInto("servers", { nodeSecurityGroupId: "sg-bp1example000000001n" }),
  "a mirror with a checksum": (config) => {
    Object.assign(config, {
      "consul:downloadMirror": "http://10.0.0.1/consul",
      "consul:downloadSha256": "0".repeat(64),
    });
  },
  "a server that skips the quorum gate": set("gate", { skip: ["consul-1"], waitMinutes: 30 }),
  "a migration from legacy servers": set("migration", { servers: ["10.16.1.1", "10.16.1.2", "10.16.1.3"] }),
  "snapshots on the data disks": set("backups", { everyHours: 1 }),
  "snapshots in a bucket": set("backups", { bucket: "example-consul", prefix: "a/b/" }),
};

const rrsa = {
  providerArn: "acs:ram::1234567890123456:oidc-provider/ack-rrsa-c1111111111111111111111111111111",
  issuerUrl: "https://oidc-ack-cn-hangzhou.oss-cn-hangzhou.aliyuncs.com/c1111111111111111111111111111111",
};

const kubernetesFeatures: typeof commonFeatures = {
  "five servers": mergeInto("servers", { count: 5 }),
  "the UI without an Ingress": mergeInto("servers", { ui: true }),
  "servers with NFS storage": mergeInto("servers", { storage: { nfs: { server: "10.0.0.9", path: "/consul" } } }),
  "servers on selected nodes": mergeInto("servers", {
    nodeSelector: { pool: "consul" },
    tolerations: [{ key: "consul", operator: "Exists" }],
    image: "registry.example.com/consul:1.22.6",
  }),
  "snapshots on a volume": set("backups", { everyHours: 12, volumeSize: "30Gi" }),
  "snapshots with copies in a bucket": set("backups", { bucket: "example-consul", rrsa }),
};

/** The features that each stack supports. */
const features = {
  prod: { ...commonFeatures, ...serverFeatures, ...ecsFeatures },
  "prod-agents": commonFeatures,
  dev: { ...commonFeatures, ...serverFeatures, ...kubernetesFeatures },
} as const;

describe("the policy pack and the program's features", () => {
  for (const [stack, table] of Object.entries(features)) {
    for (const [feature, enable] of Object.entries(table)) {
      it(`allows ${feature} as the only feature in ${stack}`, async () => {
        const run = await runFixture(stack, (config) => {
          disableFeatures(config);
          const before = JSON.stringify(config);
          enable(config);
          ok(JSON.stringify(config) !== before, "the feature must change the configuration");
        });

        deepEqual(listViolations(run), []);
      });
    }

    it(`allows all features together in ${stack}`, async () => {
      const run = await runFixture(stack, (config) => {
        config["consul:springDiscovery"] ??= "none";
        for (const enable of Object.values(table)) enable(config);
      });

      deepEqual(listViolations(run), []);
    });
  }
});

/** Lists the path of every nested value, parents first. */
function listPaths(value: unknown, prefix: (string | number)[] = []): (string | number)[][] {
  const entries = Array.isArray(value) ? [...value.entries()] : isRecord(value) ? Object.entries(value) : [];
  return [
    ...(prefix.length > 0 ? [prefix] : []),
    ...entries.flatMap(([key, entry]) => listPaths(entry, [...prefix, key])),
  ];
}

/** Returns a copy of a value with `unknown` at the given path. */
function markUnknown(value: unknown, [key, ...rest]: (string | number)[]): unknown {
  if (key === undefined) return unknown;
  if (Array.isArray(value)) return value.map((entry: unknown, i) => (i === key ? markUnknown(entry, rest) : entry));
  return { ...(value as Block), [key]: markUnknown((value as Block)[key], rest) };
}

function markAllUnknown(props: ResourceView["props"]) {
  return Object.fromEntries(Object.keys(props).map((key) => [key, unknown]));
}

describe("the policy pack in a preview", () => {
  for (const stack of environments) {
    it(`allows ${stack} regardless of which inputs are unknown`, async () => {
      const { resources, config } = await runCommittedStack(stack);
      const settings = readStackSettings((key) => config[`consul:${key}`]);
      const views = resources.map(toPolicyResource);

      let pathCount = 0;
      for (const view of views) {
        for (const path of listPaths(view.props)) {
          pathCount += 1;
          const props = markUnknown(view.props, path) as ResourceView["props"];
          deepEqual(
            findViolations([{ ...view, props }], settings).filter(({ urn }) => urn),
            [],
            `${view.name} ${path.join(".")}`,
          );
        }
      }
      ok(pathCount > 100, String(pathCount));

      const allUnknown = views.map((view) => ({ ...view, props: markAllUnknown(view.props) }));
      deepEqual(findViolations(allUnknown, settings), []);
    });
  }
});
