import { deepEqual, equal, match } from "assert/strict";
import { rmSync, writeFileSync } from "fs";
import { join } from "path";
import { runDoctor } from "../../../../../cli/commands/doctor/doctor";
import { kubernetesCheckIds } from "../../../../../cli/commands/doctor/kubernetes";
import { readTarget } from "../../../../../cli/commands/doctor/read-target";
import { toReport } from "../../../../../cli/commands/doctor/report";
import { getExitCode } from "../../../../../cli/report/define-report";
import { Account, addSecondCluster, nodeSecurityGroupId, secondCluster } from "../../../../support/alicloud/account";
import { createRule } from "../../../../support/alicloud/defects";
import { useFakeAlicloud } from "../../../../support/alicloud/hooks";
import { createHealthyAccount, createStackSettings, renderStackFile } from "../../../../support/alicloud/stack";
import { usePublicSites } from "../../../../support/fakes/public-sites";
import { elementAt } from "../../../../support/harness/health";
import { useTempDirPerTest } from "../../../../support/runner/temp-dir";

type Block = Record<string, unknown>;

const firstCidrs = ["10.16.0.0/24", "10.16.1.0/24", "10.16.2.0/24"];
const allCidrs = [...firstCidrs, secondCluster.nodeCidr];
const apps = [{ name: "orders", namespace: "shop", services: ["orders"] }];

describe("doctor, for the agent stack of a second cluster", function () {
  this.timeout("2m");
  const getFake = useFakeAlicloud();
  usePublicSites(getFake);
  const directory = useTempDirPerTest();
  let account: Account;
  let stacks: { servers: Block & { servers: Block }; first: Block; second: Block & { agents: Block } };

  const getGroup = (index: number) => elementAt(account.securityGroups, index);

  beforeEach(() => {
    writeFileSync(join(directory, "Pulumi.yaml"), "name: consul\nruntime: nodejs\n");
    getFake().account = account = createHealthyAccount();

    const { servers, cluster, agents, datacenter, ...common } = createStackSettings(account);
    const agentStack = { ...common, serversStack: "organization/consul/servers", apps, springDiscovery: "none" };
    stacks = {
      servers: { ...common, datacenter, servers: { ...servers, allowedCidrs: { nodes: allCidrs, api: allCidrs } } },
      first: { ...agentStack, cluster, agents },
      second: {
        ...agentStack,
        cluster: { ackClusterId: secondCluster.id },
        agents: { ...(agents as Block), nodeSecurityGroupId: secondCluster.securityGroupId },
      },
    };

    addSecondCluster(account);
    const admitNodes = (sourceCidr: string) =>
      ["TCP", "UDP"].map((protocol) => createRule({ protocol, portRange: "8301/8301", sourceCidr }));
    getGroup(0).ingressRules.push(...admitNodes(secondCluster.nodeCidr));
    getGroup(1).ingressRules.push(...firstCidrs.flatMap(admitNodes));
  });

  /** @returns the exit code, and a line for each result that is not ok */
  async function doctor(withoutFile?: string): Promise<{ exitCode: number; problems: string }> {
    for (const [name, settings] of Object.entries(stacks)) {
      writeFileSync(join(directory, `Pulumi.${name}.yaml`), renderStackFile(account.region, settings));
    }
    if (withoutFile !== undefined) rmSync(join(directory, `Pulumi.${withoutFile}.yaml`));

    const target = await readTarget("second", undefined, directory);
    const report = await runDoctor("second", target, { skip: kubernetesCheckIds });
    const lines = report.checks
      .filter(({ status }) => status !== "ok")
      .map(({ id, status, message, fix }) => `${status} ${id}: ${message}. ${fix}`);
    return { exitCode: getExitCode(toReport(report)), problems: lines.join("\n") };
  }

  async function expectProblems(exitCode: number, problems: RegExp, withoutFile?: string): Promise<void> {
    const result = await doctor(withoutFile);
    match(result.problems, problems);
    equal(result.exitCode, exitCode);
  }

  it("passes if the servers and both clusters admit each other", async () => {
    deepEqual(await doctor(), { exitCode: 0, problems: "" });
  });

  describe("and the servers", () => {
    it("fails if the server stack does not admit the nodes", () => {
      stacks.servers.servers.allowedCidrs = { nodes: firstCidrs, api: allCidrs };
      return expectProblems(1, /^fail allowed-cidrs: .* Add 10\.16\.8\.0\/24 to \S+\.nodes in \S+\/servers, .*$/);
    });

    it("fails if Prometheus cannot reach the API, which applications alone do not need", async () => {
      stacks.second.monitoring = {};
      stacks.servers.servers.allowedCidrs = { nodes: allCidrs, api: firstCidrs };
      await expectProblems(1, /^fail allowed-cidrs: .* Add 10\.16\.8\.0\/24 to \S+\.api in \S+\/servers, .*$/);

      delete stacks.second.monitoring;
      await expectProblems(0, /^$/);
    });

    it("warns if the API is open only because the server stack has monitoring of its own", () => {
      stacks.second.monitoring = {};
      const { cluster, agents } = stacks.first;
      Object.assign(stacks.servers, { cluster, agents, monitoring: {} });
      stacks.servers.servers.allowedCidrs = { nodes: allCidrs };
      return expectProblems(0, /^warn allowed-cidrs: .* only while .* to \S+\.api in .*$/, "first");
    });

    it("warns if the server stack's file admits the nodes, but its security group does not yet", async () => {
      const ingressRules = firstCidrs.map((sourceCidr) => createRule({ sourceCidr }));
      const group = { ...getGroup(0), id: "sg-servers", name: "consul-trial-servers", ingressRules };
      account.securityGroups.push(group);
      await expectProblems(
        0,
        /^warn allowed-cidrs: sg-servers does not admit 10\.16\.8\.0\/24 yet.*pulumi up -s servers/,
      );

      ingressRules.push(createRule({ sourceCidr: secondCluster.nodeCidr }));
      await expectProblems(0, /^$/);
    });

    it("fails if nothing opens the nodes' group to the servers", async () => {
      getGroup(1).ingressRules = [];
      delete stacks.second.agents.nodeSecurityGroupId;
      await expectProblems(1, /^fail node-security-group: .* Set consul:agents\.nodeSecurityGroupId to sg-\w+\.$/m);

      stacks.servers.servers.nodeSecurityGroupId = secondCluster.securityGroupId;
      await expectProblems(1, /^fail other-clusters: .*$/);
    });

    it("fails if the cluster is in another VPC, without a route", () => {
      elementAt(account.clusters, 1).vpcId = getGroup(1).vpcId = "vpc-other";
      return expectProblems(1, /^fail cluster-vpc: .* has no route to the nodes/);
    });

    it("is unknown if the server stack cannot be read", async () => {
      const { exitCode, problems } = await doctor("servers");

      deepEqual(problems.match(/^\S+ [\w-]+/gm), [
        "unknown cluster-vpc",
        "unknown allowed-cidrs",
        "unknown node-security-group",
        "unknown other-clusters",
      ]);
      equal(exitCode, 3);
    });

    it("is unknown if the stack does not name an ACK cluster", () => {
      stacks.second.cluster = { context: "second" };
      return expectProblems(3, /^unknown other-clusters: cannot check gossip with the servers and/);
    });
  });

  describe("and the first cluster", () => {
    it("fails if that does not admit the new nodes over UDP", () => {
      getGroup(0).ingressRules.pop();
      const fix = `Allow TCP and UDP 8301 from 10.16.8.0/24 in ${nodeSecurityGroupId}`;
      return expectProblems(1, new RegExp(`^fail other-clusters: .* ${fix}\\.$`));
    });

    it("fails if the new nodes do not admit one of its vSwitches", () => {
      getGroup(1).ingressRules.splice(-2);
      const fix = `Allow TCP and UDP 8301 from 10.16.2.0/24 in ${secondCluster.securityGroupId}`;
      return expectProblems(1, new RegExp(`^fail other-clusters: .* ${fix}\\.$`));
    });

    it("also finds it in the server stack", () => {
      Object.assign(stacks.servers, { cluster: stacks.first.cluster, agents: stacks.first.agents });
      getGroup(0).ingressRules = [];
      return expectProblems(1, /^fail other-clusters: .* of platform\. .*$/, "first");
    });

    it("ignores the agents of other servers, and says that it cannot see whom else the servers admit", () => {
      stacks.first.serversStack = "organization/consul/other";
      getGroup(0).ingressRules = [];
      return expectProblems(0, /^unknown other-clusters: the servers also admit 10\.16\.0\.0\/24, .*$/);
    });

    it("is unknown if its stack does not name an ACK cluster, or if ACK does not describe it", async () => {
      stacks.first.cluster = { context: "first" };
      await expectProblems(3, /^unknown other-clusters: .* gossip with the nodes of the stack first/);

      stacks.first.cluster = { ackClusterId: `c${"9a".repeat(16)}` };
      await expectProblems(3, /^unknown other-clusters: .* does not exist/);
    });

    it("fails if both agent stacks would own the same rules, until the server stack has them too", async () => {
      stacks.first.agents = stacks.second.agents;
      await expectProblems(1, /^fail other-clusters: the stack first adds the same rules .*$/);

      stacks.servers.servers.nodeSecurityGroupId = secondCluster.securityGroupId;
      await expectProblems(0, /^$/);
    });
  });
});
