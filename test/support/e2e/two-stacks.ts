/** Deploys this program as two stacks with default settings: servers on ECS, and agents in Kubernetes. */
import { testedVersion } from "../consul-binary";
import { region } from "./account";
import { serverPlacements, vpcCidr } from "./cluster";
import { imageRegistry } from "./images";
import { createStacks, StackConfig, Stacks } from "./stacks";
import { Credential, Deployment, Site } from "./testbed";
import { appNamespace, apps } from "./workload";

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
  "consul:agents": {},
  "consul:dns": { coredns: "patch" },
  "consul:apps": apps,
};

function buildServersConfig({ network, consulSha256 }: Site): StackConfig {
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

/** The steps of docs/change.md, as changes to the servers' stack. */
const rotationSteps: Readonly<Record<Exclude<Credential, "application token">, readonly StackConfig[]>> = {
  "gossip key": [
    { "consul:gossip": { generation: 1, alsoAccepted: [2] } },
    { "consul:gossip": { generation: 2, alsoAccepted: [1] } },
    { "consul:gossip": { generation: 2 } },
  ],
  CA: [
    { "consul:certificates": { caGeneration: 1, caAlsoTrusted: [2] } },
    { "consul:certificates": { caGeneration: 2, caAlsoTrusted: [1] } },
    { "consul:certificates": { caGeneration: 2 } },
  ],
  // The second update of the servers revokes the old token.
  "agent token": [{ "consul:tokens": { agentGeneration: 2 } }, {}],
};

export async function deployTwoStacks(site: Site): Promise<Deployment> {
  const stacks = await createStacks(site, site.servers);
  await stacks.create("servers", buildServersConfig(site));
  await stacks.create("agents", agentsConfig);
  await stacks.up("servers");
  await stacks.up("agents");

  let agents = {};
  let revision = 0;

  return {
    agentDaemonSet: "daemonset/consul-agent",
    tokenFile: "/etc/consul.management-token",

    updateAgents() {
      agents = { podAnnotations: { revision: String(++revision) } };
      stacks.configure("agents", { "consul:agents": agents });
      return stacks.up("agents");
    },
    deployBadImage() {
      stacks.configure("agents", { "consul:agents": { ...agents, image: `${imageRegistry}/consul:missing` } });
      return stacks.upAndExpectFailure("agents");
    },
    async revertImage() {
      stacks.configure("agents", { "consul:agents": agents });
      await stacks.up("agents");
    },
    async rotate(credential) {
      if (credential === "application token") return rotateAppToken(site, stacks);

      for (const step of rotationSteps[credential]) {
        stacks.configure("servers", step);
        await stacks.up("servers");
        await stacks.up("agents");
      }
    },
    cli: (args) => stacks.cli(args),
    remove: () => stacks.remove(),
  };
}

async function rotateAppToken({ kubectl }: Site, stacks: Stacks): Promise<void> {
  const update = (changes: object): Promise<string> => {
    stacks.configure("agents", {
      "consul:apps": apps.map((app) => (app.name === "stock" ? { ...app, ...changes } : app)),
    });
    return stacks.up("agents");
  };

  await update({ tokenGeneration: 2 });
  await kubectl.restart(appNamespace, "deployment/stock");
  await update({ tokenGeneration: 2, revokeOldToken: true });
}
