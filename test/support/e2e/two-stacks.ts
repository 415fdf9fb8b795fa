/** Deploys this program as two stacks with default settings: servers on ECS, and agents in Kubernetes. */
import { equal } from "assert/strict";
import { AppAccess, ControllerFields } from "../../../components/kubernetes/apps/app-access";
import { testedVersion } from "../runner/consul-binary";
import { region } from "./account";
import { serverPlacements, vpcCidr } from "./cluster";
import { imageRegistry } from "./images";
import { createStacks, StackConfig, Stacks } from "./stacks";
import { Credential, Deployment, Site } from "./testbed";
import { apps } from "./workload";

const springDiscovery = "heartbeat";

const commonConfig = {
  "alicloud:region": region,
  "consul:environment": "prod",
  "consul:version": testedVersion,
};

const agentsConfig = {
  ...commonConfig,
  "consul:serversStack": "organization/consul/servers",
  "consul:imageRegistry": imageRegistry,
  "consul:cluster": { context: "e2e" },
  "consul:dns": { coredns: "patch" },
  "consul:apps": apps,
  "consul:springDiscovery": springDiscovery,
};

export function buildServersConfig({ network, consulSha256 }: Pick<Site, "network" | "consulSha256">): StackConfig {
  return {
    ...commonConfig,
    "consul:downloadMirror": network.mirror.url,
    "consul:downloadSha256": consulSha256,
    "consul:servers": {
      platform: "ecs",
      vpcId: "vpc-e2e",
      imageId: "debian_13_x64_20G_alibase_20260615.vhd",
      instanceType: "ecs.g7.large",
      nodes: serverPlacements.map((placement, index) => ({
        ...placement,
        zone: `${region}${"abc".charAt(index)}`,
        vswitchId: `vsw-e2e${index}`,
      })),
      allowedCidrs: { nodes: [vpcCidr], api: [vpcCidr] },
    },
  };
}

const rotateArguments: Readonly<Record<Credential, string>> = {
  "gossip key": "gossip",
  CA: "ca",
  "agent token": "agent-token",
  "application token": "app-token stock",
};

async function readControllerFields(stacks: Stacks): Promise<ControllerFields | undefined> {
  const { status, stdout, stderr } = await stacks.start("pulumi stack output apps --stack agents --json").result;
  equal(status, 0, stderr);
  return (JSON.parse(stdout) as Record<string, AppAccess>).stock?.controller;
}

export async function deployTwoStacks(site: Site, { withCache }: { withCache: boolean }): Promise<Deployment> {
  let agents: StackConfig = {
    cache: { enabled: withCache },
    controller: { enabled: true },
    injection: { enabled: true, apiVersion: "v1beta1" },
  };
  let revision = 0;

  const stacks = await createStacks(site, site.servers);
  await stacks.create("servers", buildServersConfig(site));
  await stacks.create("agents", { ...agentsConfig, "consul:agents": agents });
  await stacks.up("servers");
  await stacks.up("agents");
  let controller = await readControllerFields(stacks);

  const changeAgents = (changes: StackConfig): Promise<string> => {
    agents = { ...agents, ...changes };
    stacks.configure("agents", { "consul:agents": agents });
    return stacks.up("agents");
  };
  const runCli = async (args: string): Promise<void> => {
    const { status, stdout, stderr } = await stacks.cli(args);
    equal(status, 0, stdout + stderr);
  };
  const cache = { update: () => changeAgents({ cache: { enabled: true, maxAge: `${60 + ++revision}m` } }) };

  return {
    agentDaemonSet: "daemonset/consul-agent",
    springDiscovery,
    tokenFile: "/etc/consul.management-token",
    cache: withCache ? cache : undefined,
    get controller() {
      return controller;
    },
    async setControllerEnabled(enabled) {
      await changeAgents({ controller: { enabled } });
      controller = await readControllerFields(stacks);
    },

    // Consul cannot reload this setting, and the cache does not use it.
    updateAgents: () => changeAgents({ reconnectTimeout: `${15 + ++revision}m` }),
    deployBadImage() {
      stacks.configure("agents", { "consul:agents": { ...agents, image: `${imageRegistry}/consul:missing` } });
      return stacks.upAndExpectFailure("agents");
    },
    async revertImage() {
      await changeAgents({});
    },
    async setLogLevel(level) {
      stacks.configure("agents", { "consul:logLevel": level });
      await stacks.up("agents");
    },
    async saveSnapshot() {
      await runCli("snapshot save saved.snap --stack servers");
      return () => runCli("snapshot restore saved.snap --yes --stack servers");
    },
    rotate: (credential) => runCli(`rotate ${rotateArguments[credential]} --yes --stack agents`),
    cli: (args) => stacks.cli(args),
    remove: () => stacks.remove(),
  };
}
