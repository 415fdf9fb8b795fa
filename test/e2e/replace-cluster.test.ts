import { deepEqual, doesNotMatch, equal, match, ok, rejects } from "assert/strict";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import type { ControllerFields } from "../../components/kubernetes/apps/app-access";
import { addSecondCluster, nodeSecurityGroupId, secondCluster } from "../support/alicloud/account";
import { installAliyunCli } from "../support/alicloud/aliyun-cli";
import { createRule } from "../support/alicloud/defects";
import type { Params } from "../support/alicloud/handler";
import { openPage, Page } from "../support/docs/page";
import { startInTerminal } from "../support/docs/shell";
import { region } from "../support/e2e/account";
import { secondNodeCidr, SmallCluster, startTwoClusters } from "../support/e2e/cluster";
import { imageRegistry } from "../support/e2e/images";
import { podCidr } from "../support/e2e/node";
import { requireCluster } from "../support/e2e/prerequisites";
import { formatChanges, readSamples, Sample, summarize } from "../support/e2e/samples";
import { createStacks, StackConfig, Stacks } from "../support/e2e/stacks";
import {
  appNamespace,
  apps,
  buildStock,
  createAppNamespace,
  deployWorkload,
  ordersConfig,
} from "../support/e2e/workload";
import { elementAt, eventually } from "../support/harness/health";
import { writeFiles } from "../support/project/files";
import { useCleanups } from "../support/runner/cleanup";
import { resolveTestedConsul, testedVersion } from "../support/runner/consul-binary";

// The clusters, the servers and Pulumi's engine are real. The account is a fake, and the network does not enforce its
// security groups.

interface ServersBlock {
  readonly allowedCidrs: { readonly nodes: readonly string[]; readonly api: readonly string[] };
}

/** The workstation cannot reach the test network's mirror and registry. */
const skippedChecks = "--skip image-tag";

describe("docs/operations/replace-cluster.md", function () {
  this.timeout("20m").bail(true);
  let first: SmallCluster;
  let second: SmallCluster;
  let stacks: Stacks;
  let page: Page;
  let workload: { cache: object; controller: ControllerFields | undefined; springDiscovery: "heartbeat" };
  let firstCidrs: readonly string[];
  let aclBefore: { withoutAgents: string[]; ofFirstCluster: string[] };
  let oldToken: string;
  /** From when to when the probes of each cluster must not see a failure. */
  const traffic = { first: { from: 0, to: Infinity }, second: { from: 0, to: Infinity } };
  const defer = useCleanups();

  async function run(command: string): Promise<string> {
    const { status, stdout, stderr } = await stacks.start(command).result;
    equal(status, 0, `${command}\n${stdout}${stderr}`);
    return stdout;
  }

  const runConsul = (args: string): Promise<string> =>
    elementAt(stacks.region.machines).run(`CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token consul ${args}`);

  // A token file would take precedence over `-token`.
  const useOldToken = (): Promise<string> =>
    elementAt(stacks.region.machines).run(
      `env -u CONSUL_HTTP_TOKEN_FILE consul acl token read -self -token ${oldToken}`,
    );

  async function listAclIds(): Promise<string[]> {
    const list = async (kind: string) =>
      JSON.parse(await runConsul(`acl ${kind} list -format=json`)) as { ID?: string; AccessorID?: string }[];
    return [...(await list("token")), ...(await list("policy"))].map(({ ID, AccessorID }) => AccessorID ?? ID ?? "");
  }

  function readSetting(stack: string, key: string): unknown {
    const file = readFileSync(join(stacks.workDir, `Pulumi.${stack}.yaml`), "utf8");
    return (parse(file) as { config: StackConfig }).config[`consul:${key}`];
  }

  function editServers(changes: object): void {
    const servers = { ...(readSetting("prod-servers", "servers") as object), ...changes };
    stacks.configure("prod-servers", { "consul:servers": servers });
  }

  /** Waits until every probe of the cluster has called an instance, and finds this many. */
  async function waitForInstances({ nodes }: SmallCluster, count: number): Promise<void> {
    const since = Date.now();
    const isSettled = ({ http, call, kv }: Sample) => http.addresses?.length === count && !call.error && !kv.error;

    const check = (): void => {
      for (const node of nodes) {
        const latest = readSamples(node, since).slice(-10);
        ok(latest.length === 10 && latest.every(isSettled), formatChanges(latest).join("\n"));
      }
    };
    await eventually(`the probes do not find ${count} instances`, check, 300);
  }

  function authorize({ SecurityGroupId, SourceCidrIp, IpProtocol = "", PortRange }: Params): object {
    const group = stacks.alicloud.account.securityGroups.find(({ id }) => id === SecurityGroupId);
    ok(group);
    group.ingressRules.push(
      createRule({ sourceCidr: SourceCidrIp, protocol: IpProtocol.toUpperCase(), portRange: PortRange }),
    );
    return {};
  }

  before(async function () {
    await requireCluster(this);
    const clusters = await startTwoClusters();
    defer(clusters.destroy);
    ({ first, second } = clusters);
    stacks = await createStacks(first, [], { fromTarball: true });
    defer(() => stacks.remove());
    await run("npm init --yes && npm install ./consul-alicloud-*.tgz");

    const { account } = stacks.alicloud;
    addSecondCluster(account).kubeconfig = readFileSync(second.kubectl.kubeconfigFile, "utf8");
    elementAt(account.vswitches, 3).cidr = secondNodeCidr;
    copyFileSync(first.kubectl.kubeconfigFile, join(stacks.workDir, "old.kubeconfig"));
    copyFileSync(second.kubectl.kubeconfigFile, join(stacks.workDir, "new.kubeconfig"));

    const bin = join(stacks.workDir, "bin");
    mkdirSync(bin);
    defer(await installAliyunCli(bin, region, { "ecs:AuthorizeSecurityGroup": authorize }));
    stacks.env.PATH = `${bin}:${stacks.env.PATH}`;

    const workspace = { workDir: stacks.workDir, envVars: stacks.env };
    page = openPage("docs/operations/replace-cluster.md", { start: (script) => startInTerminal(workspace, script) });
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed()) console.error(await first.describe(), await second.describe());
  });

  it("starts from a pair of stacks, and a service with callers in the first cluster", async () => {
    await run(`npx --no consul-alicloud init prod --two-stacks --region ${region} --cluster platform`);
    const { mirror } = first.network;
    stacks.configure("prod-servers", {
      "consul:version": testedVersion,
      "consul:downloadMirror": mirror.url,
      "consul:downloadSha256": mirror.publish(testedVersion, readFileSync(await resolveTestedConsul())),
      "consul:backups": { everyHours: 1, keep: 48 },
    });
    await stacks.up("prod-servers");
    const withoutAgents = await listAclIds();
    await runConsul(`kv put ${ordersConfig.key} '${ordersConfig.value}'`);

    writeFiles(stacks.workDir, { "stock/kv/state/stock/limit": "7" });
    const withContents = apps.map((app) =>
      app.name === "stock" ? { ...app, kv: { write: ["state/stock/"] }, contents: "stock" } : app,
    );
    await createAppNamespace(first.kubectl);
    stacks.configure("prod-agents", {
      "consul:version": testedVersion,
      "consul:imageRegistry": imageRegistry,
      "consul:apps": withContents,
    });
    await stacks.up("prod-agents");
    aclBefore = { withoutAgents, ofFirstCluster: (await listAclIds()).filter((id) => !withoutAgents.includes(id)) };
    const readToken = ["get", "secret", "-n", appNamespace, "stock-consul-token", "--output=jsonpath={.data.token}"];
    oldToken = atob(await first.kubectl.run(readToken));
    ok((await useOldToken()).includes(oldToken));

    const outputs = await run("pulumi stack output apps --stack prod-agents --json");
    const { controller } = (JSON.parse(outputs) as { stock: { controller?: ControllerFields } }).stock;
    workload = { cache: {}, controller, springDiscovery: "heartbeat" };
    await deployWorkload(first.kubectl, workload);
    await waitForInstances(first, 2);
    traffic.first.from = Date.now();
  });

  it("creates the agent stack, and admits its nodes to the servers", async () => {
    const { stdout } = await page.run("--join");

    const { allowedCidrs } = readSetting("prod-servers", "servers") as ServersBlock;
    const added = /allowedCidrs\.nodes +(.*)/.exec(stdout)?.slice(1) ?? [];
    firstCidrs = allowedCidrs.nodes;
    editServers({ allowedCidrs: { nodes: [...allowedCidrs.nodes, ...added] } });

    const readStarts = () =>
      Promise.all(stacks.region.machines.map((server) => server.run("systemctl show --value -p InvocationID consul")));
    const starts = await readStarts();
    await page.run("pulumi up -s prod-servers");
    deepEqual(await readStarts(), starts);
  });

  it("opens the clusters to each other, without which doctor fails", async () => {
    const { status, stdout } = await stacks.cli(`doctor prod-b ${skippedChecks}`);
    equal(status, 1);
    match(stdout, /^fail +other-clusters /m);

    const placeholders = {
      REGION: region,
      OLD_GROUP: nodeSecurityGroupId,
      OLD_CIDRS: [...firstCidrs, podCidr].join(" "),
      NEW_GROUP: secondCluster.securityGroupId,
      NEW_CIDRS: `${secondNodeCidr} ${secondCluster.podCidr}`,
    };
    await page.run("AuthorizeSecurityGroup", { placeholders });
  });

  it("deploys the agents, with rules for their security group", async () => {
    await page.run("doctor prod-b", { placeholders: { "doctor prod-b": `doctor prod-b ${skippedChecks}` } });

    const state = await run("pulumi stack export -s prod-b");
    equal(new Set(state.match(/consul-nodes-gossip-\w+-[\d.]+/g)).size, 6);
  });

  it("deploys the service and a caller in the new cluster", async () => {
    writeFileSync(join(stacks.workDir, "stock.yaml"), JSON.stringify(buildStock(workload)));
    await page.run("apply", { placeholders: { orders: "stock", apply: "apply --server-side" } });
    await deployWorkload(second.kubectl, workload);

    await waitForInstances(second, 4);
    traffic.second.from = Date.now();
    await waitForInstances(first, 4);
  });

  it("stops the applications in the first cluster", async () => {
    // The callers are a DaemonSet. They stop last, so that they also call only the new cluster for a while.
    await page.run("--replicas=0");
    await first.kubectl.run([
      "wait",
      "pod",
      "-n",
      appNamespace,
      "--selector=app=stock",
      "--for=delete",
      "--timeout=5m",
    ]);
    await waitForInstances(first, 2);

    traffic.first.to = Date.now() - 5000;
    await first.kubectl.run(["delete", "daemonset", "probe", "-n", appNamespace, "--cascade=foreground"]);
  });

  it("removes the first agent stack", async () => {
    stacks.configure("prod-agents", { "consul:apps": [] });
    await page.run("pulumi destroy");
  });

  it("removes the first cluster's nodes", async () => {
    editServers({ allowedCidrs: { nodes: [secondNodeCidr], api: [secondNodeCidr] }, nodeSecurityGroupId: undefined });
    stacks.configure("prod-servers", { "consul:gate": { allowDeletion: ["node-gossip-rules"] } });

    await page.run("force-leave");
    page.assertComplete();
  });

  it("has failed no call, lookup or configuration read", async () => {
    await waitForInstances(second, 2);

    for (const [cluster, { from, to }] of [
      [first, traffic.first],
      [second, traffic.second],
    ] as const) {
      for (const node of cluster.nodes) {
        const samples = readSamples(node, from).filter(({ time }) => time < to);
        const { failedCalls, failedHttp, failedKv, failedStarts } = summarize(samples);
        console.error(`${node.name}: ${samples.length} calls, ${failedCalls} failed`);

        ok(samples.length > 20);
        const none = { failedCalls: 0, failedHttp: 0, failedKv: 0, failedStarts: 0 };
        deepEqual({ failedCalls, failedHttp, failedKv, failedStarts }, none, formatChanges(samples).join("\n"));
      }
    }
  });

  it("leaves no token, policy or node of the first cluster, and keeps the application's keys", async () => {
    const remaining = await listAclIds();
    const { withoutAgents, ofFirstCluster } = aclBefore;

    // A token and a policy for each application, and for the controller.
    equal(ofFirstCluster.length, 2 * (apps.length + 1));
    deepEqual(
      ofFirstCluster.filter((id) => remaining.includes(id)),
      [],
    );
    equal(remaining.length, withoutAgents.length + ofFirstCluster.length);
    await rejects(useOldToken(), /ACL not found/);

    const nodes = (await runConsul("members")) + (await runConsul("catalog nodes"));
    for (const { name } of first.nodes) doesNotMatch(nodes, new RegExp(`${name} `));
    match(await runConsul("kv get state/stock/limit"), /^7$/m);
  });
});
