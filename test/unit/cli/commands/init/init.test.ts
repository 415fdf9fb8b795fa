import { deepEqual, doesNotMatch, equal, fail, match, ok } from "assert/strict";
import { once } from "events";
import { cpSync, writeFileSync } from "fs";
import { createServer } from "http";
import { AddressInfo } from "net";
import { join } from "path";
import { runDoctor } from "../../../../../cli/commands/doctor/doctor";
import { kubernetesCheckIds } from "../../../../../cli/commands/doctor/kubernetes";
import { readTarget } from "../../../../../cli/commands/doctor/read-target";
import type { AgentStackReport } from "../../../../../cli/commands/init/agent-stack";
import { createInitCommand } from "../../../../../cli/commands/init/command";
import { InitReport } from "../../../../../cli/commands/init/report";
import { preview } from "../../../../../cli/commands/preview/preview";
import { programDir } from "../../../../../cli/project/paths";
import { readStackFile } from "../../../../../cli/project/stack-file";
import { recommendedVersion } from "../../../../../lib/consul/versions/releases";
import { elementAt } from "../../../../support/harness/health";
import {
  Account,
  ackClusterId,
  addSecondCluster,
  createAccount,
  createImage,
  imageId,
  secondCluster,
} from "../../../../support/alicloud/account";
import { useFakeAlicloud } from "../../../../support/alicloud/hooks";
import { usePublicSites } from "../../../../support/fakes/public-sites";
import { buildAckNode } from "../../../../support/fixtures/nodes";
import { readProjectFile } from "../../../../support/project/project-files";
import { runCommand } from "../../../../support/cli/run-command";
import { useTempDirPerTest } from "../../../../support/runner/temp-dir";

// Covers discovery with --dry-run. test/engine/init.test.ts covers the files, the stacks and the prompts.

describe("init", function () {
  this.timeout(120_000);
  const getFake = useFakeAlicloud();
  usePublicSites(getFake);
  let account: Account;
  const directory = useTempDirPerTest();

  /** What the cluster's API server lets the user read, by the path after /api/v1/. */
  let objects: Partial<Record<string, object>>;
  const apiServer = createServer(({ url = "" }, response) => {
    const object = objects[url.replace(/^\/api\/v1\/|\?.*/g, "")];
    response.writeHead(object ? 200 : 403).end(JSON.stringify(object));
  });

  function useRegion(...args: Parameters<typeof createAccount>): void {
    account = getFake().account = createAccount(...args);
    getCluster().version = "1.36.1-aliyun.1";

    const server = `http://127.0.0.1:${(apiServer.address() as AddressInfo).port}`;
    getCluster().kubeconfig = JSON.stringify({
      "current-context": "ack",
      contexts: [{ name: "ack", context: { cluster: "ack" } }],
      clusters: [{ name: "ack", cluster: { server, "insecure-skip-tls-verify": true } }],
    });
  }

  const useNodes = (...items: object[]) => (objects = { nodes: { metadata: {}, items } });
  const getCluster = () => elementAt(account.clusters);
  const getVswitch = (i: number) => elementAt(account.vswitches, i);
  const getStock = (zone: string) => account.stock[zone] ?? fail(`no stock in ${zone}`);
  const listZones = ({ servers }: InitReport) => servers.map(({ zone }) => zone.at(-1)).join("");

  before(() => once(apiServer.listen(0, "127.0.0.1"), "listening"));
  after(() => void apiServer.close());
  beforeEach(() => {
    useNodes();
    useRegion("ap-southeast-5");
    cpSync(join(programDir, "Pulumi.yaml"), join(directory, "Pulumi.yaml"));
  });

  async function run(stack: string, options: readonly string[]) {
    let stdout = "";
    const write = (text: string) => (stdout += text);
    const defaults = Object.entries({ "--region": account.region, "--cluster": "platform" });
    const args = [...defaults.filter(([flag]) => !options.includes(flag)).flat(), "--dry-run", "--json", ...options];

    const exitCode = await runCommand(createInitCommand(), [...args, "--", stack], write, () => undefined);
    return { exitCode, output: JSON.parse(stdout) as InitReport & { error: string } };
  }

  async function init(stack = "trial", ...options: string[]): Promise<InitReport> {
    const { exitCode, output } = await run(stack, options);
    equal(exitCode, 0, output.error);

    for (const { file, content } of output.stacks) writeFileSync(join(directory, file), content);
    return output;
  }

  async function expectError(exitCode: number, message: RegExp, stack = "trial", ...options: string[]): Promise<void> {
    const result = await run(stack, options);
    match(result.output.error, message);
    equal(result.exitCode, exitCode);
  }

  /** Checks a stack file with `doctor`, the program and the policy pack, and returns its resources. */
  async function previewStack(stack: string) {
    const target = await readTarget(stack, undefined, directory);
    const { checks } = await runDoctor(stack, target, { skip: kubernetesCheckIds });
    deepEqual(
      checks.filter(({ status }) => status === "fail" || status === "unknown"),
      [],
    );

    const { resources, violations } = await preview(stack, undefined, directory);
    deepEqual(violations, []);
    return resources;
  }

  const readBlock = (stack: string, key: string): unknown =>
    JSON.parse(readStackFile(stack, directory).config[`consul:${key}`] ?? "null");

  function addVswitch(zoneIndex: number, id: string, cidr: string): void {
    account.vswitches.push({ ...getVswitch(zoneIndex), id, cidr });
    account.snatEntries.push(...account.snatEntries.slice(0, 1).map((entry) => ({ ...entry, vswitchId: id })));
  }

  it("writes the stack file that the manual shows", async () => {
    const { stacks } = await init("prod-a", "--datacenter", "prod");
    const withoutComments = stacks[0]?.content.replace(/^ *#.*\n/gm, "");

    equal(withoutComments, /```yaml\n(config:[^]*?)```/.exec(readProjectFile("docs/reference/init.md"))?.[1]);
  });

  it("enables the label only if the cluster is known to have Kubernetes 1.36 or later, and otherwise says so", async () => {
    const enabled = { enabled: true };
    const versions = { "1.35.2-aliyun.1": undefined, "1.36.1-aliyun.1": enabled, "1.100.0": enabled, "": undefined };

    for (const [version, expected] of Object.entries(versions)) {
      getCluster().version = version;
      const { warnings } = await init();
      deepEqual((readBlock("trial", "agents") as { injection?: object }).injection, expected, version);

      const warning = `the label .* needs Kubernetes 1.36, and the cluster has ${version || "an unknown version"}. `;
      match(warnings.join(), expected ? /^$/ : new RegExp(warning));
    }
  });

  it("writes a short stack file for a trial, in which nothing is protected", async () => {
    const report = await init();

    deepEqual(
      report.servers.map(({ zone, address }) => `${zone} ${address}`),
      ["ap-southeast-5a 10.16.0.252", "ap-southeast-5b 10.16.1.252", "ap-southeast-5c 10.16.2.252"],
    );
    deepEqual([report.imageId, report.podCidrs, report.warnings], [imageId, ["172.20.0.0/16"], []]);
    deepEqual(report.next, [
      "npm run doctor -- trial",
      "pulumi up -s trial --suppress-outputs",
      "npm run verify -- trial",
    ]);
    ok(report.stacks[0]?.content.includes(`consul:version: ${recommendedVersion}\n`));
    match(report.tryLocally, /start -- --check --stack trial$/);
    ok((report.stacks[0]?.content.split("\n").length ?? Infinity) < 65);
    doesNotMatch(JSON.stringify(await previewStack("trial")), /"(protect|retainOnDelete)":true|alicloud:(oss|ram)/);
    deepEqual(readBlock("trial", "backups"), { everyHours: 1, keep: 48 });
  });

  it("writes a protected pair of stacks for a name that starts with prod", async () => {
    const report = await init("acme/prod-id", "--two-stacks");

    deepEqual([report.environment, report.datacenter, report.instanceType], ["prod", "prod-id", "ecs.g7.large"]);
    match(JSON.stringify(await previewStack("prod-id-servers")), /"protect":true/);
    await previewStack("prod-id-agents");
    equal(readStackFile("prod-id-agents", directory).config["consul:serversStack"], "acme/consul/prod-id-servers");
  });

  it("gives prod and staging hourly snapshots in a bucket of their own, and a window in the region's night", async () => {
    const buckets = new Set<string>();

    // The long names differ only where a bucket's name is cut off.
    for (const stack of ["prod-id", `staging-${"x".repeat(31)}a`, `staging-${"x".repeat(31)}b`]) {
      await init(stack);
      const { everyHours, bucket } = readBlock(stack, "backups") as { everyHours: number; bucket: string };
      buckets.add(bucket);

      equal(everyHours, 1);
      match(bucket, /^consul-snapshots-/, "docs/ram-policy.json does not allow this name");
      match(JSON.stringify(readBlock(stack, "maintenance")), /"timeZone":"Asia\/Jakarta"/);
    }
    equal(buckets.size, 3);
  });

  it("writes a zone-redundant bucket only in a region that offers one", async () => {
    const readRedundancy = async (stack: string) => {
      await init(stack);
      return (readBlock(stack, "backups") as { redundancy?: string }).redundancy;
    };
    equal(await readRedundancy("prod-jakarta"), "ZRS");

    useRegion("ap-southeast-7");
    equal(await readRedundancy("prod-bangkok"), undefined);
  });

  it("gets the same result through paging and throttling", async () => {
    const expected = await init();
    Object.assign(account, { maxPageSize: 1, throttled: { "vpc:DescribeVSwitches": 1 } });
    deepEqual(await init(), expected);
  });

  describe("hardware", () => {
    it("is in stock in every zone", async () => {
      getStock("ap-southeast-5a").instanceTypes = ["ecs.g7.large", "ecs.g8i.large"];
      getStock("ap-southeast-5b").instanceTypes = ["ecs.g8i.large", "ecs.u1-c1m2.large"];
      getStock("ap-southeast-5c").diskCategories = ["cloud_auto"];
      const report = await init();

      deepEqual([report.instanceType, report.diskCategory, listZones(report)], ["ecs.g8i.large", "cloud_auto", "abc"]);
      await previewStack("trial");
    });

    it("has the newest plain image that supports metadata tokens and fits the instance type", async () => {
      account.images.push(
        createImage("ubuntu_24_04_x64_20G_alibase_20261001.vhd", { supportsMetadataTokens: false }),
        createImage("ubuntu_24_04_x64_100G_with_gpu_driver_alibase_20261101.vhd"),
      );
      equal((await init()).imageId, imageId);
      match((await init("trial", "--instance-type", "ecs.g8y.large")).imageId, /_arm64_/);

      account.images = [];
      await expectError(1, /no public Ubuntu 24.04 or Debian 13 image/);
    });

    it("is reported if it is sold out everywhere", async () => {
      for (const stock of Object.values(account.stock)) stock.instanceTypes = [];
      await expectError(1, /no zone can host a server\n {2}ap-southeast-5a: .*out of stock/);
    });
  });

  describe("zones", () => {
    it("are skipped if their vSwitch is full, even if it reports free addresses", async () => {
      useRegion("ap-southeast-5", ["a", "b", "c", "d", "e"]);
      getVswitch(0).freeAddressCount = 0;
      getVswitch(1).cidr = "10.16.1.0/29";
      getVswitch(1).freeAddressCount = 999;
      account.usedAddresses.push("10.16.1.3", "10.16.1.4", "10.16.2.252");
      const report = await init();

      deepEqual([listZones(report), report.servers[0]?.address], ["cde", "10.16.2.251"]);
    });

    it("can be fewer than three, with a warning, except in prod", async () => {
      useRegion("ap-southeast-5", ["a", "b"]);
      const report = await init();

      deepEqual(
        report.servers.map(({ address }) => address),
        ["10.16.0.252", "10.16.1.252", "10.16.0.251"],
      );
      match(report.warnings.join(), /one zone outage can break quorum\n.*has no vSwitch there/);
      await previewStack("trial");
      await expectError(1, /^prod needs three zones/, "prod-id");
    });

    it("include one without system disk encryption only if it is needed and allowed", async () => {
      const flag = "--allow-unencrypted-system-disk";
      useRegion("cn-hongkong", ["b", "c", "d"]);
      equal(listZones(await init()), "bcb");
      await expectError(1, new RegExp(`cn-hongkong-d: cannot encrypt system disks.*${flag}`), "prod-hk");

      const report = await init("prod-hk", flag);
      deepEqual(
        report.servers.map(({ systemDiskEncrypted }) => systemDiskEncrypted),
        [true, true, false],
      );
      match(report.warnings.join(), /system disk of consul-3 in cn-hongkong-d is not encrypted/);
      await previewStack("prod-hk");

      useRegion("ap-southeast-1", ["a", "b", "c", "d"]);
      equal(listZones(await init("prod-sg", flag)), "bcd");
    });

    it("can be restricted", async () => {
      useRegion("ap-southeast-5", ["a", "b", "c", "d"]);
      equal(listZones(await init("trial", "--zones", "ap-southeast-5d, ap-southeast-5b,ap-southeast-5c")), "bcd");
      await expectError(2, /has no vSwitch in ap-southeast-5z/, "trial", "--zones", "ap-southeast-5z");
    });
  });

  describe("the network", () => {
    it("keeps servers out of the vSwitches of nodes and of Terway pods, if it can", async () => {
      addVswitch(0, "vsw-pods", "10.16.64.0/19");
      addVswitch(1, "vsw-quiet", "10.16.250.0/28");
      Object.assign(getCluster(), { podCidr: undefined, podVswitchIds: ["vsw-pods"] });
      const { servers, nodeCidrs, podCidrs } = await init();

      deepEqual(
        servers.map(({ address }) => address),
        ["10.16.0.252", "10.16.250.12", "10.16.2.252"],
      );
      deepEqual([nodeCidrs, podCidrs], [["10.16.0.0/24", "10.16.1.0/24", "10.16.2.0/24"], ["10.16.64.0/19"]]);
    });

    describe("if ACK does not report Terway's vSwitches", () => {
      // The format is that of ACK's "Customize Terway configuration parameters".
      const eniConf = { version: "1", vswitches: { "ap-southeast-5a": ["vsw-pods"] }, ip_stack: "ipv4" };

      beforeEach(() => {
        addVswitch(0, "vsw-pods", "10.16.64.0/19");
        addVswitch(1, "vsw-quiet", "10.16.250.0/28");
        getCluster().addons = [{ name: "terway-eniip", version: "v1.14.0" }];
      });

      it("reads them from the cluster", async () => {
        objects["namespaces/kube-system/configmaps/eni-config"] = { data: { eni_conf: JSON.stringify(eniConf) } };
        const { servers, podCidrs, warnings } = await init();

        deepEqual(
          { addresses: servers.map(({ address }) => address), podCidrs, warnings },
          { addresses: ["10.16.0.252", "10.16.250.12", "10.16.2.252"], podCidrs: ["10.16.64.0/19"], warnings: [] },
        );
      });

      it("uses the nodes' vSwitches and warns, if it cannot", async () => {
        getCluster().podCidr = undefined;
        const { servers, podCidrs, warnings } = await init();

        deepEqual(
          { addresses: servers.map(({ address }) => address), podCidrs },
          { addresses: ["10.16.0.252", "10.16.1.252", "10.16.2.252"], podCidrs: [] },
        );
        match(warnings.join(), /^cannot find the vSwitches of Terway's pods/);
      });
    });

    it("covers nodes outside the pools' vSwitches, except those that run no agent", async () => {
      addVswitch(0, "vsw-karpenter", "10.16.8.0/24");
      addVswitch(0, "vsw-eci", "10.16.9.0/24");
      const virtualNode = buildAckNode("10.16.9.5", { type: "virtual-kubelet" });
      useNodes(buildAckNode("10.16.0.5"), buildAckNode("10.16.8.5"), virtualNode);
      const { nodeCidrs, warnings } = await init();

      deepEqual(nodeCidrs, ["10.16.0.0/24", "10.16.1.0/24", "10.16.2.0/24", "10.16.8.0/24"]);
      match(warnings.join("\n"), /^there are nodes in vsw-karpenter, which no node pool lists.*$/);
    });

    it("warns about nodes outside the VPC, and if it cannot list the nodes", async () => {
      useNodes(buildAckNode("192.168.1.5"));
      match((await init()).warnings.join("\n"), /^there are nodes outside .* 192\.168\.1\.5.*$/);

      objects = {};
      match((await init()).warnings.join("\n"), /^cannot list the cluster's nodes .*$/);
    });

    it("covers every node pool, and names those in another security group", async () => {
      addVswitch(0, "vsw-gpu", "10.16.9.0/24");
      getCluster().nodePools.push({
        name: "gpu",
        vswitchIds: ["vsw-gpu"],
        securityGroupIds: ["sg-gpu"],
        hasAutoScaling: false,
      });
      const { nodeCidrs, warnings } = await init();

      ok(nodeCidrs.includes("10.16.9.0/24"));
      match(warnings.join(), /^the node pool "gpu" is not in .* Allow TCP and UDP 8301 .* in sg-gpu$/);
    });

    it("leads to `mirror` in mainland China, and without a route to the internet", async () => {
      const expected = /^npm run mirror -- --stack \S+ --to oss:\/\/BUCKET\/consul --image REGISTRY\/NAMESPACE$/;
      account.snatEntries = [];
      match((await init()).next[0] ?? "", expected);

      useRegion("cn-hangzhou", ["h", "i", "j"]);
      const { next, needsMirror } = await init();
      match(next[0] ?? "", expected);
      equal(next[1], "npm run doctor -- trial --pull-images");
      ok(needsMirror);
    });

    it("mirrors the release for a server stack, and the images for its agent stack", async () => {
      account.snatEntries = [];
      const { next } = await init("trial", "--two-stacks");

      match(next.join("\n"), /--stack \S+-servers --to \S+\n.* --stack \S+-agents --image \S+\n/);
    });

    it("names the ramPrefix for a standby of a stack in another region", async () => {
      const { warnings } = await init("standby", "--datacenter", "aly-consul");
      match(warnings.join("\n"), /the stack prod in cn-hangzhou .* ramPrefix to consul-aly-consul-ap-southeast-5 /);
    });

    it("avoids the addresses and the datacenter of another stack file", async () => {
      const { config } = readStackFile("prod");
      const { vpcId, nodes } = JSON.parse(config["consul:servers"] ?? "") as { vpcId: string; nodes: object[] };
      getCluster().vpcId = vpcId;
      for (const vswitch of account.vswitches) vswitch.vpcId = vpcId;
      getVswitch(0).cidr = "10.16.190.0/27";

      match(JSON.stringify(nodes), /10\.16\.190\.28/);
      equal((await init()).servers[0]?.address, "10.16.190.27");
      await expectError(2, /already has the datacenter/, "trial", "--datacenter", config["consul:datacenter"] ?? "");
    });
  });

  /** Puts the account's cluster into the VPC of a stack file of this repository. */
  function useVpcOf(stack: string): void {
    const { vpcId } = JSON.parse(readStackFile(stack).config["consul:servers"] ?? "") as { vpcId: string };
    for (const item of [...account.vswitches, ...account.clusters, ...account.snatEntries]) item.vpcId = vpcId;
  }

  describe("in a VPC with another environment", () => {
    const listVswitches = ({ servers }: InitReport) => servers.map(({ vswitchId }) => vswitchId);

    // The servers of prod-servers admit 10.18.0.0/16.
    it("keeps the servers out of the vSwitches that its servers admit", async () => {
      const own = account.vswitches.map(({ id }) => id);
      for (const zone of [0, 1, 2]) addVswitch(zone, `vsw-prod${zone}`, `10.18.${zone}.0/24`);
      useVpcOf("prod-servers");

      const report = await init("staging-b");
      deepEqual({ vswitches: listVswitches(report), warnings: report.warnings }, { vswitches: own, warnings: [] });
    });

    it("does not take such a vSwitch for the third zone", async () => {
      getVswitch(2).cidr = "10.18.2.0/24";
      elementAt(getCluster().nodePools).vswitchIds.pop();
      useVpcOf("prod-servers");

      await expectError(1, /5c: the servers of prod-servers admit vsw-\w+\. Create another vSwitch there/, "prod-b");
      equal(listZones(await init("staging-b")), "aba");
    });

    it("keeps them out of the node vSwitches of a cluster that has no stack here", async () => {
      addSecondCluster(account);

      deepEqual(
        listVswitches(await init()),
        account.vswitches.slice(0, 3).map(({ id }) => id),
      );
    });

    it("goes on if another cluster is deleted after it was listed", async () => {
      const deleted = addSecondCluster(account);
      const clusters = [getCluster(), deleted];
      const wasQueried = () => getFake().calls.some(({ params }) => params.id === deleted.id);
      getFake().calls.length = 0;
      Object.defineProperty(account, "clusters", { get: () => (wasQueried() ? clusters.slice(0, 1) : clusters) });

      deepEqual((await init()).warnings, []);
      ok(wasQueried());
    });

    it("prefers another vSwitch and otherwise warns, if its servers admit this cluster's nodes too", async () => {
      for (const zone of [0, 1, 2]) getVswitch(zone).cidr = `10.18.${zone}.0/24`;
      addVswitch(0, "vsw-admitted", "10.18.64.0/24");
      addVswitch(0, "vsw-apart", "10.19.0.0/24");
      useVpcOf("prod-servers");

      const report = await init();
      equal(listVswitches(report)[0], "vsw-apart");
      match(report.warnings.join("\n"), /^the servers of prod-servers admit consul-2, consul-3, /);
    });
  });

  describe("--join", () => {
    async function joinStack(stack: string, ...options: string[]): Promise<AgentStackReport> {
      const report = (await init("prod-b", "--join", stack, "--cluster", secondCluster.name, ...options)) as unknown;
      return report as AgentStackReport;
    }

    beforeEach(() => {
      useRegion("cn-shanghai", ["l", "m", "n"]);
      addSecondCluster(account).kubeconfig = getCluster().kubeconfig;
      useVpcOf("prod-servers");
    });

    it("copies an agent stack, except what belongs to its cluster", async () => {
      const { warnings } = await joinStack("prod-agents");
      const original = (key: string): object =>
        JSON.parse(readStackFile("prod-agents").config[`consul:${key}`] ?? "") as object;

      deepEqual(
        Object.keys(readStackFile("prod-b", directory).config).sort(),
        Object.keys(readStackFile("prod-agents").config).sort(),
      );
      deepEqual(
        ["apps", "cluster", "agents", "logins", "dns"].map((key) => readBlock("prod-b", key)),
        [
          original("apps"),
          { ackClusterId: secondCluster.id },
          { ...original("agents"), nodeSecurityGroupId: secondCluster.securityGroupId },
          { ...original("logins"), apiServer: getCluster().privateEndpoint },
          { coredns: "patch" },
        ],
      );
      match(warnings.join("\n"), /^consul:dns.clusterIp is not copied.* 172\.21\.0\.0\/20$/);
      deepEqual((await preview("prod-b", undefined, directory)).violations, []);
    });

    it("says what the server stack must admit, and to update it first", async () => {
      const { serversStack, missingCidrs, next } = await joinStack("prod-agents");

      equal(serversStack, "organization/consul/prod-servers");
      deepEqual(missingCidrs, { nodes: [secondCluster.nodeCidr], api: [secondCluster.nodeCidr] });
      match(
        next.join("\n"),
        /^pulumi up -s prod-servers --suppress-outputs\n.*doctor -- prod-b.*\npulumi up -s prod-b --suppress-outputs\n.*verify -- prod-b$/,
      );

      getVswitch(3).cidr = "10.18.8.0/24";
      deepEqual((await joinStack("prod-agents")).missingCidrs, { nodes: [], api: [] });
    });

    it("writes the usual agents for a server stack", async () => {
      const { next } = await joinStack("acme/prod-servers");

      equal(readStackFile("prod-b", directory).config["consul:serversStack"], "acme/consul/prod-servers");
      match(JSON.stringify(readBlock("prod-b", "agents")), /"cache":\{"enabled":true\}.*"nodeSecurityGroupId"/);
      match(next.join("\n"), /mirror -- --stack prod-b --image/);
      deepEqual((await preview("prod-b", undefined, directory)).violations, []);
    });

    it("leaves the servers' settings in a stack that has both", async () => {
      useRegion("cn-hangzhou", ["j", "k", "i"]);
      addSecondCluster(account).kubeconfig = getCluster().kubeconfig;
      const { warnings } = await joinStack("prod");

      deepEqual(
        ["servers", "backups"].map((key) => readBlock("prod-b", key)),
        [null, null],
      );
      ok(readBlock("prod-b", "apps"));
      match(warnings.join("\n"), /Connect the two VPCs/);
      deepEqual((await preview("prod-b", undefined, directory)).violations, []);
    });

    it("rejects an unknown stack, servers in pods, another region, and a cluster that has agents", async () => {
      await expectError(2, /no stack file for missing/, "prod-b", "--join", "missing");
      await expectError(2, /dev has no servers on ECS/, "prod-b", "--join", "dev");
      await expectError(2, /Pass --region cn-hangzhou/, "prod-b", "--join", "prod");

      getCluster().id = "c1111111111111111111111111111111";
      await expectError(2, /prod-agents already has agents in platform/, "prod-b", "--join", "prod-servers");
    });
  });

  describe("the cluster", () => {
    it("may have any name, which stays text", async () => {
      getCluster().name = 'x"\n  consul:environment: prod\u2028\u0085\x1b[2J # 集群';
      const { stacks } = await init("1e3", "--cluster", ackClusterId, "--context", "no\n#: *a");

      doesNotMatch(stacks[0]?.content.replaceAll("\n", "") ?? "", /[\p{C}\p{Zl}]/u);
      deepEqual(readBlock("1e3", "cluster"), { context: "no\n#: *a" });
      const { config } = readStackFile("1e3", directory);
      deepEqual([config["consul:environment"], config["consul:datacenter"]], ["dev", "1e3"]);
      await expectError(2, /^no cluster has the name[^]*\\u001b\[2J/);
    });

    it("is rejected if the API returns an ID that is not one", async () => {
      getCluster().securityGroupId = "sg-1\n  protect: true";
      getCluster().nodePools = [];
      await expectError(1, /nodeSecurityGroupId: .* must be the security group ID/);
    });

    it("must be unambiguous, in the region and not serverless", async () => {
      account.clusters.push({ ...getCluster(), id: "c".repeat(33), profile: "Serverless" });
      await expectError(2, /several clusters are named "platform"/);
      await expectError(2, /is serverless/, "trial", "--cluster", "c".repeat(33));

      getCluster().region = "eu-central-1";
      await expectError(2, /Pass --region eu-central-1/, "trial", "--cluster", ackClusterId);
      account.clusters = [];
      await expectError(2, /there is no ACK cluster in ap-southeast-5/);
    });
  });

  it("names a missing permission, and continues without those that only verify a choice", async () => {
    account.denied = ["vpc:DescribeNatGateways", "vpc:CheckCanAllocateVpcPrivateIpAddress"];
    const { warnings, needsMirror } = await init();
    deepEqual([warnings.map((warning) => /permission (\S+)/.exec(warning)?.[1]), needsMirror], [account.denied, false]);

    account.denied = ["ecs:DescribeImages"];
    await expectError(1, /lack the permission ecs:DescribeImages.*ram-policy\.json/);
  });

  it("rejects invalid names and options before any API call", async () => {
    const callCount = getFake().calls.length;
    for (const name of ["", "../x", "a b", "-x", ".", "a/b/c", "试用", "a\n", "a".repeat(101)]) {
      await expectError(2, /^invalid stack name/, name);
    }
    await expectError(2, /^invalid stack name/, "a".repeat(95), "--two-stacks");
    await expectError(2, /is not a region ID/, "trial", "--region", "cn-hangzhou-h");
    await expectError(2, /is not a region ID/, "trial", "--region", "example.invalid/#");
    await expectError(2, /non-burstable/, "trial", "--instance-type", "ecs.t6-c1m1.large");
    await expectError(2, /DNS label/, "trial", "--datacenter", "A_B");

    equal(getFake().calls.length, callCount);
  });
});
