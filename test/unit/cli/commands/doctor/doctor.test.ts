import { deepEqual, equal, match, ok } from "assert/strict";
import { once } from "events";
import { writeFileSync } from "fs";
import { createServer } from "http";
import { AddressInfo } from "net";
import { join } from "path";
import { checkIds, runDoctor } from "../../../../../cli/commands/doctor/doctor";
import { kubernetesCheckIds } from "../../../../../cli/commands/doctor/kubernetes";
import { readTarget } from "../../../../../cli/commands/doctor/read-target";
import { DoctorResult, toReport } from "../../../../../cli/commands/doctor/report";
import { getExitCode } from "../../../../../cli/report/define-report";
import { Action, getPermission } from "../../../../../lib/alicloud/actions";
import { recommendedVersion } from "../../../../../lib/consul/versions/releases";
import { Account, createAccount, nodeSecurityGroupId, vpcId } from "../../../../support/alicloud/account";
import { createRule, independentDefects, otherDefects } from "../../../../support/alicloud/defects";
import { useFakeAlicloud } from "../../../../support/alicloud/hooks";
import {
  createHealthyAccount,
  createStackSettings,
  deployServers,
  renderStackFile,
  StackSettings,
} from "../../../../support/alicloud/stack";
import { addMissingSettings } from "../../../../../settings/loading/required";
import { FakeBucket } from "../../../../support/fakes/bucket";
import { privateRegistry, usePublicSites } from "../../../../support/fakes/public-sites";
import { readProjectFile } from "../../../../support/project/project-files";
import { useTempDirPerTest } from "../../../../support/runner/temp-dir";

// The checks that use the API server are tested against a real one, in test/system.
describe("doctor", function () {
  this.timeout(120_000);
  const getFake = useFakeAlicloud();
  const sites = usePublicSites(getFake);
  const directory = useTempDirPerTest();
  let account: Account;
  let settings: StackSettings;

  function useAccount(newAccount: Account): void {
    getFake().account = account = newAccount;
    settings = createStackSettings(account);
  }

  beforeEach(() => {
    writeFileSync(join(directory, "Pulumi.yaml"), "name: consul\nruntime: nodejs\n");
    useAccount(createHealthyAccount());
    getFake().calls.length = 0;
  });

  async function doctor(stackSettings: Record<string, unknown> = settings): Promise<DoctorResult> {
    writeFileSync(
      join(directory, "Pulumi.trial.yaml"),
      renderStackFile(account.region, addMissingSettings(stackSettings)),
    );
    const report = await runDoctor("trial", await readTarget("trial", undefined, directory), {
      skip: kubernetesCheckIds,
    });

    for (const { id, status, fix } of report.checks) equal(fix === undefined, status === "ok", `the fix of ${id}`);
    return report;
  }

  const list = ({ checks }: DoctorResult, ...statuses: string[]) =>
    checks
      .filter(({ status }) => statuses.includes(status))
      .map(({ id, status, message }) => `${status} ${id}: ${message}`);
  const listProblems = (report: DoctorResult) => list(report, "fail", "warn");
  const listAllButOk = (report: DoctorResult) => list(report, "fail", "warn", "unknown");
  const getOutcome = (report: DoctorResult) => ({ exitCode: getExitCode(toReport(report)), ok: report.ok });
  const listIds = ({ checks }: DoctorResult, wanted?: string) => [
    ...new Set(checks.filter(({ status }) => status === (wanted ?? status)).map(({ id }) => id)),
  ];

  it("names the stack in the commands that it suggests", async () => {
    useAccount(createAccount("cn-hangzhou"));
    account.snatEntries = [];

    const { checks } = await doctor({ ...settings, environment: "prod" });
    const stackNames = checks.flatMap(({ id, fix = "" }) =>
      [...fix.matchAll(/ (?:-s|--stack) (\S+)/g)].map(([, name]) => `${id}: ${name}`),
    );

    deepEqual(new Set(stackNames), new Set(["settings: trial", "download: trial"]));
  });

  describe("on a standby with the datacenter name of a stack in another region", () => {
    const policy = JSON.stringify({ Statement: [{ Resource: ["acs:oss:*:*:primary-snapshots/consul/*"] }] });
    const check = async (backups: object) =>
      (await doctor({ ...settings, backups })).checks.filter(({ id }) => id === "backup-names");

    beforeEach(() => (account.ramPolicies["consul-trial-snapshots"] = policy));

    it("names the ramPrefix to set, and accepts it", async () => {
      const [conflict] = await check({ bucket: "standby-snapshots" });
      equal(conflict?.status, "fail");
      match(conflict.message, /consul-trial-snapshots already exists, for the bucket primary-snapshots$/);
      match(conflict.fix ?? "", /Set consul:backups\.ramPrefix to consul-trial-eu-central-1\./);

      const [fixed] = await check({ bucket: "standby-snapshots", ramPrefix: "consul-trial-eu-central-1" });
      equal(fixed?.status, "ok");
    });

    it("accepts the stack's own policy, but not a bucket of the other stack's file", async () => {
      const backups = { bucket: "primary-snapshots" };
      equal((await check(backups))[0]?.status, "ok");

      writeFileSync(join(directory, "Pulumi.primary.yaml"), renderStackFile("eu-west-1", { ...settings, backups }));
      match((await check(backups))[0]?.message ?? "", /^the stack primary in eu-west-1 also creates the bucket/);
    });

    it("says that it has not compared the buckets of a stack with settings in Pulumi ESC", async () => {
      writeFileSync(join(directory, "Pulumi.primary.yaml"), "environment: [consul/primary]\n");

      const [finding] = await check({ bucket: "primary-snapshots" });
      match(finding?.message ?? "", /Bucket names were not compared with the Pulumi ESC settings of primary$/);
    });

    it("names the permission that the check lacks", async () => {
      account.denied = ["ram:GetPolicy"];
      equal((await check({ bucket: "standby-snapshots" }))[0]?.permission, "ram:GetPolicy");
    });
  });

  describe("with a snapshot bucket", () => {
    const check = async (backups: object = { bucket: "snapshots" }) => {
      const report = await doctor({ ...settings, backups });
      return list(report, "ok", "warn", "fail", "unknown")
        .filter((line) => line.includes(" bucket: "))
        .join("\n");
    };

    it("accepts a free name", async () => {
      equal(await check(), "ok bucket: OSS is activated; the name snapshots is free");
    });

    for (const operation of ["ListBuckets", "GetBucketAcl"] as const) {
      it(`fails if ${operation} reports that OSS is not activated`, async () => {
        account.oss = { buckets: {}, foreignBuckets: [], errors: { [operation]: "UserDisable" } };
        match(await check(), /^fail bucket: OSS is not activated .*$/);
      });
    }

    it("does not report OSS as activated for an account without any bucket", async () => {
      account.oss.buckets = {};
      match(await check(), /^warn bucket: .* OSS may not be activated$/);
    });

    it("fails if another account or another region has the name of the bucket or its replica", async () => {
      account.oss.buckets.snapshots = "us-west-1";
      account.oss.foreignBuckets = ["replica"];

      equal(
        await check({ bucket: "snapshots", replica: { region: "eu-west-1", bucket: "replica" } }),
        "fail bucket: this account has the bucket snapshots in us-west-1\n" +
          "fail bucket: another account has the bucket replica",
      );
    });

    it("warns about an existing bucket, unless the stack's RAM policy names it", async () => {
      account.oss.buckets.snapshots = account.region;
      match(await check(), /^warn bucket: this account already has the bucket snapshots/);

      account.ramPolicies["consul-trial-snapshots"] = '{"Resource":["acs:oss:*:*:snapshots/consul/*"]}';
      match(await check(), /^ok bucket: .* the bucket snapshots exists$/);
    });

    it("is unknown without the permission to list buckets, and after any other error", async () => {
      account.oss.errors = { ListBuckets: "AccessDenied" };
      equal(await check(), "unknown bucket: not checked: the credentials lack oss:ListBuckets");

      account.oss.errors = { GetBucketAcl: "RequestTimeTooSkewed" };
      match(await check(), /^unknown bucket: .*RequestTimeTooSkewed/);
    });
  });

  describe("on a healthy account", () => {
    it("reports nothing, and estimates the cost", async () => {
      const report = await doctor();

      deepEqual(listAllButOk(report), []);
      equal(getExitCode(toReport(report)), 0);
      deepEqual(
        checkIds.filter((id) => !listIds(report).includes(id)),
        [
          "real-name",
          "backup-names",
          "bucket",
          "alert-route",
          "mirror",
          "other-clusters",
          ...kubernetesCheckIds,
          "image-pull",
        ],
      );
      // Three servers at 0.1 an hour, each with 140 GiB at 0.0002, for 730 hours.
      deepEqual(report.monthlyCost, { amount: 280.32, currency: "USD" });
    });

    it("only reads, repeats no request, and sends only filler as user data", async () => {
      await doctor({ ...settings, gossip: { existingKey: Buffer.alloc(32, 7).toString("base64") } });
      const { calls } = getFake();

      const writes = calls.filter(({ action }) => !/:(Describe|List|Get|Query|Check)/.test(action));
      deepEqual(
        new Set(writes.map(({ action, params }) => [action, params.DryRun, atob(params.UserData ?? "")].join())),
        new Set(["ecs:RunInstances,true,", `ecs:RunInstances,true,${"#".repeat(32768)}`]),
      );
      equal(new Set(calls.map((call) => JSON.stringify(call))).size, calls.length);
    });

    it("reports nothing with pages of one item and throttling of every action", async () => {
      await doctor();
      account.maxPageSize = 1;
      account.throttled = Object.fromEntries(getFake().calls.map(({ action }) => [action, 1]));

      deepEqual(listAllButOk(await doctor()), []);
      ok(Object.values(account.throttled).every((remaining) => remaining === 0));
    });

    const variants: Record<string, () => unknown> = {
      "one SNAT entry for the whole VPC": () => {
        account.snatEntries.splice(1);
        Object.assign(account.snatEntries[0] ?? {}, { vswitchId: undefined, cidr: "10.16.0.0/16" });
      },
      "exactly enough vCPUs": () => (account.maxVcpus = account.otherVcpus + 6),
      "an old image and optional metadata tokens": () =>
        Object.assign(settings.servers, { imageId: account.images[3]?.id, metadataTokens: "optional" }),
      "an advanced security group that admits the VPC": () => {
        delete settings.servers.nodeSecurityGroupId;
        const ingressRules = [createRule({ priority: 5 }), createRule({ policy: "Drop", priority: 6 })];
        Object.assign(account.securityGroups[0] ?? {}, { allowsMembers: false, ingressRules });
      },
      "allowed CIDR blocks that cover a vSwitch only together": () =>
        (settings.servers.allowedCidrs = { nodes: ["10.16.2.128/25", "10.16.0.0/23", "10.16.2.0/25"] }),
      "a cluster in a peered VPC": () => {
        account.securityGroups.push({ id: "sg-bp1servers", vpcId, allowsMembers: true, ingressRules: [] });
        for (const moved of [account.clusters[0], account.securityGroups[0]]) {
          Object.assign(moved ?? {}, { vpcId: "vpc-bp1peer" });
        }
        account.otherRoutes.push({ destination: "10.16.0.0/22", nextHop: { type: "VpcPeer", id: "pcc-1" } });
      },
      "a rule that drops IPv6": () =>
        account.securityGroups[0]?.ingressRules.push(createRule({ policy: "Drop", sourceCidr: "::/0" })),
      "an older cluster, whose networks are only in deprecated fields": () => {
        Object.assign(account.clusters[0] ?? {}, { hasOnlyDeprecatedFields: true, nodePools: [] });
        settings.agents = { controller: { enabled: true } };
      },
      "managed CoreDNS and a pinned address": () => {
        account.clusters[0]?.addons.push({ name: "managed-coredns", version: "v1.11.3.2" });
        settings.dns = { clusterIp: "172.21.0.53" };
      },
    };
    for (const [name, apply] of Object.entries(variants)) {
      it(`reports nothing with ${name}`, async () => {
        apply();
        deepEqual(listAllButOk(await doctor()), []);
      });
    }
  });

  describe("with a KMS key", () => {
    beforeEach(() => (settings.servers.dataDisk = { kmsKeyId: "key-1" }));

    it("needs the role through which ECS uses it", async () => {
      match(listProblems(await doctor()).join("\n"), /^fail disk-encryption: .*AliyunECSDiskEncryptDefaultRole.*$/);

      account.ramRoles.push("AliyunECSDiskEncryptDefaultRole");
      deepEqual(listAllButOk(await doctor()), []);
    });

    for (const code of ["NoPermission", "UnexpectedError"]) {
      it(`is unknown, but exits with 0, if reading that role fails with ${code}`, async () => {
        account.errors["ram:GetRole"] = { status: 403, code };
        const report = await doctor();

        match(listAllButOk(report).join("\n"), /^unknown disk-encryption: not checked: .*$/);
        deepEqual(getOutcome(report), { exitCode: 0, ok: true });
      });
    }
  });

  describe("for the version", () => {
    const findings = async () => listAllButOk(await doctor()).join("\n");

    it("looks up each file and image once, and downloads none", async () => {
      settings.version = "2.1.1";
      equal(await findings(), "");

      deepEqual(sites.requests.sort(), [
        "GET auth.docker.io/token",
        // Without the token, and with it.
        ...Array<string>(2).fill("HEAD registry-1.docker.io/v2/hashicorp/consul/manifests/2.1.1"),
        "HEAD releases.hashicorp.com/consul/2.1.1/consul_2.1.1_SHA256SUMS",
        "HEAD releases.hashicorp.com/consul/2.1.1/consul_2.1.1_linux_amd64.zip",
      ]);
    });

    it("fails for each missing download and image", async () => {
      settings.agents = { cache: { enabled: true, image: "nginx:9.9.9" }, controller: { enabled: true } };
      sites.statuses = { "amd64.zip": 404, "hashicorp/consul/manifests": 404, "library/nginx/manifests/9.9.9": 404 };

      match(await findings(), /^fail release: \S+zip .*\nfail image-tag: .*consul:.*\nfail image-tag: .*nginx:.*$/);
      deepEqual(getOutcome(await doctor()), { exitCode: 1, ok: false });
    });

    it("is unknown for any other response, and without a connection", async () => {
      for (const status of [403, 429, 503]) {
        sites.statuses = { consul: status };
        match(await findings(), new RegExp(`^unknown release: .*${status}\\nunknown image-tag: .*${status}$`));
      }

      sites.proxy.status = "502 Bad Gateway";
      match(await findings(), /^unknown release: .*\nunknown image-tag: .*$/);
    });

    it("exits with 0 if this machine reaches neither, but does not report a pass", async () => {
      sites.proxy.status = "502 Bad Gateway";
      const report = await doctor();

      deepEqual(getOutcome(report), { exitCode: 0, ok: true });
      deepEqual(
        report.checks.filter(({ advisory }) => advisory).map(({ id, status }) => `${status} ${id}`),
        ["unknown release", "unknown image-tag"],
      );
      match(toReport(report).formatText(false), /^unknown +release [^]* 2 unknown.* not everything could be checked/m);

      account.denied = ["bss:QueryAccountBalance"];
      deepEqual(getOutcome(await doctor()), { exitCode: 3, ok: false });
    });

    it("only warns about a missing download if the servers have that version", async () => {
      deployServers(account, settings);
      for (const { tags } of account.instances) Object.assign(tags, { "consul-version": settings.version });

      sites.statuses = { "amd64.zip": 404 };
      match(await findings(), /^warn release: .*$/);

      sites.statuses = { "amd64.zip": 503 };
      match(await findings(), /^unknown release: .*$/);
    });

    it("uses ACR's public endpoint, and sends the login to no other registry", async () => {
      const { host, username, password } = privateRegistry;
      settings.imageRegistry = `${host.replace(".", "-vpc.")}/team`;
      settings.agents = { cache: { enabled: true } };
      match(await findings(), /\nunknown image-tag: .*401$/);

      // A stack file would have to encrypt the password.
      const target = await readTarget("trial", undefined, directory);
      ok(target.settings);
      const withLogin = { ...target, settings: { ...target.settings, registryCredentials: { username, password } } };
      deepEqual(listAllButOk(await runDoctor("trial", withLogin, { skip: kubernetesCheckIds })), []);
    });

    it("does not look up an image that `mirror` has pinned", async () => {
      Object.assign(settings, { imageRegistry: "registry.internal/team", imageDigest: `sha256:${"a".repeat(64)}` });
      ok(!listIds(await doctor()).includes("image-tag"));
    });
  });

  describe("on an unusual account", () => {
    it("only warns if ECS accepts less user data than it documents, and still finishes the dry run", async () => {
      account.maxUserDataBytes = 16 * 1024;
      match(listAllButOk(await doctor()).join("\n"), /^warn dry-run: .*InvalidUserData\.SizeExceeded.*$/);

      settings.servers.roleName = "gone";
      deepEqual(listIds(await doctor(), "fail"), ["dry-run"]);
    });

    it("only warns whatever code ECS has for too much user data", async () => {
      Object.assign(account, { maxUserDataBytes: 16 * 1024, userDataErrorCode: "InvalidParameter" });
      const report = await doctor();

      match(listAllButOk(report).join("\n"), /^warn dry-run: .*InvalidParameter.*$/);
      deepEqual(getOutcome(report), { exitCode: 0, ok: true });
    });

    it("only warns about the security group of nodes without a pool, if the pools admit the servers", async () => {
      account.securityGroups[0]?.ingressRules.push(createRule());
      account.securityGroups.push({ id: "sg-karpenter", vpcId, allowsMembers: true, ingressRules: [] });
      settings.servers.nodeSecurityGroupId = "sg-karpenter";

      match(listAllButOk(await doctor()).join("\n"), /^warn node-security-group: no node pool .*$/);
    });

    for (const [destination, type] of [
      ["pl-nodes", "VpcPeer"],
      ["10.16.0.0/22", "NetworkInterface"],
    ] as const) {
      it(`cannot tell where the route from ${destination} to a ${type} leads`, async () => {
        Object.assign(account.clusters[0] ?? {}, { vpcId: "vpc-bp1peer" });
        account.otherRoutes.push({ destination, nextHop: { type, id: "hop-1" } });

        ok(listIds(await doctor(), "unknown").includes("cluster-vpc"));
      });
    }
  });

  describe("with defects", () => {
    const defects = Object.values(independentDefects);

    it(`reports all ${defects.length} in one run, and nothing else`, async () => {
      for (const { apply } of defects) apply(account, settings);
      const report = await doctor();
      const problems = listProblems(report);

      for (const { expected } of defects) {
        equal(problems.filter((line) => expected.test(line)).length, 1, `${expected} in:\n${problems.join("\n")}`);
      }
      equal(problems.length, defects.length, problems.join("\n"));
      deepEqual(listIds(report, "unknown"), ["backup-names", "bucket", "dry-run", "cost"]);
      equal(getExitCode(toReport(report)), 1);
    });

    for (const [name, { apply, expected }] of Object.entries({ ...independentDefects, ...otherDefects })) {
      it(`reports ${name}, and nothing else`, async () => {
        apply(account, settings);
        const problems = listProblems(await doctor());

        ok(problems.length > 0);
        for (const problem of problems) match(problem, expected);
      });
    }

    it("reports a security group that keeps the controller from the agents", async () => {
      const ingressRules = [createRule({ portRange: "8301/8301" })];
      Object.assign(account.securityGroups[0] ?? {}, { allowsMembers: false, ingressRules });
      deepEqual(listAllButOk(await doctor()), []);

      const withController = { ...settings, agents: { controller: { enabled: true } } };
      ingressRules.push(createRule({ protocol: "TCP", portRange: "8500/8500" }));
      match(listAllButOk(await doctor(withController)).join("\n"), /^warn node-security-group: .* TCP 8500 [^\n]*$/);

      ingressRules.push(createRule({ protocol: "TCP", portRange: "8500/8500", sourceCidr: "172.20.0.0/16" }));
      deepEqual(listAllButOk(await doctor(withController)), []);
    });

    it("reports a zone that cannot encrypt a system disk, unless the server opts out", async () => {
      useAccount(createAccount("ap-southeast-1"));
      match(listProblems(await doctor()).join("\n"), /^fail disk-encryption: ap-southeast-1a .*\(consul-1\)$/);

      settings.servers.nodes[0].systemDiskEncrypted = false;
      deepEqual(listAllButOk(await doctor()), []);
    });

    it("reports the real-name registration and the mirrors that mainland China needs", async () => {
      useAccount(createAccount("cn-hangzhou", ["h", "i", "j"]));
      account.realNameAuthentication = "none";

      const problems = listProblems(await doctor()).join("\n");
      match(
        problems,
        /^warn settings: consul:downloadMirror.*\nwarn settings: consul:imageRegistry.*\nfail real-name:.*$/,
      );
    });

    for (const [value, status] of Object.entries({ yes: "ok", unnecessary: "ok", undocumented: "unknown" })) {
      it(`reports the real-name value "${value}" as ${status}`, async () => {
        useAccount(createAccount("cn-hangzhou", ["h", "i", "j"]));
        account.realNameAuthentication = value;
        ok(listIds(await doctor(), status).includes("real-name"));
      });
    }

    for (const [status, code, fix] of [
      [400, "InvalidParameter.Conflict", /^Look up InvalidParameter\.Conflict/],
      [403, "Forbidden.RiskControl", /^The account needs verification/],
      [400, "InvalidParameter.KmsNotEnabled", /^Activate Key Management Service/],
      [400, "InvalidParameter.Encrypted.KmsNotEnable", /^Activate Key Management Service/],
      [403, "InvalidParameter.KMSKeyId.KMSUnauthorized", /AliyunECSDiskEncryptDefaultRole/],
      [403, "InvalidParameter.KMSKeyId.CMKNotEnabled", /consul:servers\.dataDisk\.kmsKeyId/],
      [403, "InvalidUser.PassRoleForbidden", /^Allow ram:PassRole on acs:ram:\*:\*:role\/servers /],
    ] as const) {
      it(`fails a dry run that returns ${code}, without a retry`, async () => {
        settings.servers.roleName = "servers";
        account.errors["ecs:RunInstances"] = { status, code };
        const report = await doctor();

        deepEqual(listIds(report, "fail"), ["dry-run"]);
        match(report.checks.find(({ id }) => id === "dry-run")?.fix ?? "", fix);
        equal(getFake().calls.filter(({ action }) => action === "ecs:RunInstances").length, 3);
      });
    }

    it("finds the placeholders of every example stack file, and looks up none of them", async () => {
      for (const name of ["dev", "staging", "prod", "prod-servers", "prod-agents"]) {
        const text = readProjectFile(`Pulumi.${name}.yaml`);
        account.region = /alicloud:region: (.*)/.exec(text)?.[1] ?? "";
        writeFileSync(join(directory, "Pulumi.trial.yaml"), text);

        const target = await readTarget("trial", undefined, directory);
        const { checks } = await runDoctor("trial", target, { skip: kubernetesCheckIds });
        const examples = text.split("\n").filter((line) => /^[^#]*(example|c(\d)\2{20}|0123456789abcdef)/.test(line));
        equal(checks.filter(({ id }) => id === "placeholders").length, examples.length, name);
      }
      ok(!/example|c0123|c1111/.test(JSON.stringify(getFake().calls)));
    });

    it("still checks the cluster if the servers block is invalid", async () => {
      settings.servers.nodes.pop();
      otherDefects["a failed cluster"]?.apply(account, settings);
      const report = await doctor();

      deepEqual(listIds(report, "fail"), ["settings", "cluster"]);
      deepEqual(listIds(report, "ok"), ["placeholders", "identity", "coredns", "image-tag"]);
    });
  });

  describe("with security groups that admit their own members", () => {
    const admit = (sourceGroupId: string) => createRule({ sourceCidr: "", sourceGroupId });

    async function listFixes(): Promise<string[]> {
      const { checks } = await doctor({ ...settings, agents: { controller: { enabled: true } } });
      return checks.filter(({ status }) => status !== "ok").map(({ status, fix }) => `${status}: ${fix}`);
    }

    it("needs a rule for Flannel's pod CIDR block", async () => {
      deepEqual(await listFixes(), []);

      Object.assign(account.securityGroups[0] ?? {}, { ingressRules: [admit(nodeSecurityGroupId)] });
      deepEqual(await listFixes(), [`warn: Allow TCP 8500 from 172.20.0.0/16 in ${nodeSecurityGroupId}.`]);
    });

    it("needs a rule for a node pool in another group", async () => {
      const ingressRules = [createRule({ sourceCidr: "0.0.0.0/0" })];
      const vswitchIds = account.vswitches.slice(0, 1).map(({ id }) => id);
      account.securityGroups.push({ id: "sg-gpu", vpcId, allowsMembers: true, ingressRules });
      account.clusters[0]?.nodePools.push({
        name: "gpu",
        vswitchIds,
        securityGroupIds: ["sg-gpu"],
        hasAutoScaling: false,
      });
      deepEqual(await listFixes(), [
        `warn: Allow TCP and UDP 8301 from 10.16.0.0/24 in ${nodeSecurityGroupId}.`,
        `warn: Allow TCP 8500 from 10.16.0.0/24 in ${nodeSecurityGroupId}.`,
      ]);

      account.securityGroups[0]?.ingressRules.push(admit("sg-gpu"));
      deepEqual(await listFixes(), []);
    });

    describe("and Terway", () => {
      const fix = `Allow TCP 8500 from 10.16.1.0/24 in ${nodeSecurityGroupId}.`;
      let eniConf: string | undefined;
      const apiServer = createServer(({ url }, response) => {
        const isReadable = url === "/api/v1/namespaces/kube-system/configmaps/eni-config" && eniConf !== undefined;
        response.writeHead(isReadable ? 200 : 403).end(JSON.stringify({ data: { eni_conf: eniConf } }));
      });

      before(() => once(apiServer.listen(0, "127.0.0.1"), "listening"));
      after(() => void apiServer.close());
      beforeEach(() => {
        const server = `http://127.0.0.1:${(apiServer.address() as AddressInfo).port}`;
        const kubeconfig = JSON.stringify({
          "current-context": "ack",
          contexts: [{ name: "ack", context: { cluster: "ack" } }],
          clusters: [{ name: "ack", cluster: { server, "insecure-skip-tls-verify": true } }],
        });
        Object.assign(account.clusters[0] ?? {}, { podCidr: undefined, kubeconfig });
      });

      // The keys are those of Terway's types/daemon/config.go.
      for (const [name, groups, expected] of [
        ["the nodes' group", { security_group: nodeSecurityGroupId }, []],
        ["several groups", { security_group: "sg-pods", security_groups: [nodeSecurityGroupId] }, []],
        ["another group", { security_group: "sg-pods" }, [`warn: ${fix}`]],
        ["no group", {}, [`unknown: ${fix}`]],
      ] as const) {
        it(`checks the pods if eni-config names ${name}`, async () => {
          eniConf = JSON.stringify({ vswitches: { "eu-central-1b": [account.vswitches[1]?.id] }, ...groups });
          deepEqual(await listFixes(), expected);
        });
      }

      it("reports unknown if eni-config is forbidden, invalid or empty", async () => {
        for (eniConf of [undefined, "{", '{"vswitches":{}}']) {
          match((await listFixes()).join("\n"), /^unknown: Run doctor with access to the ConfigMap .*$/);
        }
      });
    });
  });

  describe("without a permission", () => {
    /** The checks that need each action. */
    const dependents: Partial<Record<Action, string[]>> = {
      "bss:QueryAccountBalance": ["balance"],
      "ecs:DescribeAccountAttributes": ["vcpu-quota"],
      "ecs:DescribeAvailableResource": ["stock"],
      "ecs:DescribeCloudAssistantSettings": ["session-manager"],
      "ecs:DescribeImages": ["image", "instance-type"],
      "ecs:DescribeImageSupportInstanceTypes": ["instance-type"],
      "ecs:DescribeInstances": ["vcpu-quota", "billing", "stock", "dry-run"],
      "ecs:DescribeInstanceTypes": ["vcpu-quota", "instance-type"],
      "ecs:DescribeKeyPairs": ["key-pair"],
      "ecs:DescribePrice": ["cost"],
      "ecs:DescribeSecurityGroupAttribute": ["node-security-group"],
      "ecs:DescribeSecurityGroups": ["dry-run"],
      "ecs:RunInstances": ["dry-run"],
      "vpc:CheckCanAllocateVpcPrivateIpAddress": ["address"],
      "vpc:DescribeNatGateways": ["download"],
      "vpc:DescribeRouteEntryList": ["download"],
      "vpc:DescribeSnatTableEntries": ["download"],
      "vpc:DescribeVpcs": ["vpc"],
      "vpc:DescribeVSwitchAttributes": ["vswitch", "address", "download", "allowed-cidrs"],
      "cs:DescribeClusterDetail": ["cluster", "cluster-vpc", "allowed-cidrs", "coredns", "node-security-group"],
      "cs:DescribeClusterNodePools": ["allowed-cidrs", "node-security-group"],
      "cs:ListClusterAddonInstances": ["coredns"],
    };

    it("covers every action that a run calls", async () => {
      await doctor();
      const called = new Set(getFake().calls.map(({ action }) => action));
      deepEqual([...called].filter(getPermission).sort(), Object.keys(dependents).sort());
    });

    for (const [action, ids] of Object.entries(dependents) as [Action, string[]][]) {
      it(`reports ${ids.join(", ")} as unknown without ${action}`, async () => {
        account.denied = [action];
        const report = await doctor();

        deepEqual(
          report.checks
            .filter(({ status }) => status !== "ok")
            .map(({ id, status, permission }) => [id, status, permission]),
          ids.map((id) => [id, "unknown", getPermission(action)]),
        );
        ok(ids.every((id) => !listIds(report, "ok").includes(id)));
        equal(getExitCode(toReport(report)), 3);
      });
    }

    it("does not call a taken address a defect if it cannot see whose it is", async () => {
      deployServers(account, settings);
      account.denied = ["ecs:DescribeInstances"];
      const report = await doctor();

      deepEqual(listProblems(report), []);
      ok(listIds(report, "unknown").includes("address"));
    });

    it("stops after invalid credentials", async () => {
      account.errors["sts:GetCallerIdentity"] = { status: 400, code: "InvalidSecurityToken.Expired" };
      const report = await doctor();

      deepEqual(listIds(report, "fail"), ["identity"]);
      deepEqual(listIds(report, "ok"), ["settings", "placeholders", "image-tag"]);
      equal(getFake().calls.length, 1);
    });
  });

  describe("if the API leaves a question open", () => {
    it("names the error code instead of blaming the network", async () => {
      account.errors["ecs:DescribePrice"] = { status: 400, code: "InvalidParameter.Conflict" };
      match((await doctor()).checks.find(({ id }) => id === "cost")?.fix ?? "", /^Look up InvalidParameter\.Conflict/);
    });

    it("asks for verification if risk control rejects a query", async () => {
      account.errors["ecs:DescribePrice"] = { status: 403, code: "Forbidden.RiskControl" };
      match((await doctor()).checks.find(({ id }) => id === "cost")?.fix ?? "", /^The account needs verification/);
    });

    const cases: Record<string, () => unknown> = {
      "vcpu-quota": () => (account.maxVcpus = undefined),
      image: () => account.images.map((image) => (image.supportsMetadataTokens = undefined)),
      download: () => {
        for (const id of Object.keys(account.defaultRoutes)) {
          account.defaultRoutes[id] = { type: "Attachment", id: "tr" };
        }
      },
      "node-security-group": () => {
        delete settings.servers.nodeSecurityGroupId;
        account.securityGroups[0]?.ingressRules.push(createRule({ sourceCidr: "" }));
      },
      stock: () => (account.errors["ecs:DescribeAvailableResource"] = { status: 403, code: "Forbidden.RiskControl" }),
    };
    for (const [id, apply] of Object.entries(cases)) {
      it(`reports ${id} as unknown`, async () => {
        apply();
        const report = await doctor();
        deepEqual([listProblems(report), listIds(report, "unknown")], [[], [id]]);
      });
    }
  });

  describe("on a deployed stack", () => {
    beforeEach(() => {
      deployServers(account, settings);
      account.maxVcpus = account.otherVcpus + 6;
    });

    it("does not count its own addresses and vCPUs, and needs no dry run", async () => {
      account.denied = ["ecs:RunInstances"];
      deepEqual(listAllButOk(await doctor()), []);
    });

    it("only warns about what a running server no longer needs", async () => {
      account.images = [];
      account.stock = {};
      account.snatEntries = [];
      const report = await doctor();

      deepEqual([listIds(report, "fail"), listIds(report, "warn")], [[], ["image", "stock", "download"]]);
    });

    it("warns if alerts have no route out, without showing their URL", async () => {
      const check = async (host: string, proxyUrl?: string) => {
        const alerts = { webhookUrl: `https://${host}/bot-token`, ...(proxyUrl && { proxyUrl }) };
        const report = await doctor({ ...settings, alerts });
        ok(!JSON.stringify(report).includes("bot-token"));
        return list(report, "ok", "warn").find((line) => line.includes("alert-route")) ?? "";
      };
      match(await check("hooks.slack.com"), /^ok .* a NAT gateway/);

      account.snatEntries = [];
      match(await check("hooks.slack.com"), /^warn .* cannot send alerts to the internet: \S+ has no SNAT entry$/);

      const inVpc = account.vswitches[0]?.cidr.replace(/\/.*/, "") ?? "";
      match(await check(inVpc), /^ok .* is inside the VPC$/);
      match(await check("hooks.slack.com", `http://user:bot-token@${inVpc}:3128`), /^ok .*proxyUrl is inside the VPC$/);
      match(await check("hooks.slack.com", "http://proxy.internal:3128"), /^warn .*proxyUrl was not checked$/);
    });

    it("checks a lost server like a new one", async () => {
      account.instances.pop();
      account.images = [];
      deepEqual(listIds(await doctor(), "fail"), ["image"]);
    });

    it("counts only the additional vCPUs of a larger type", async () => {
      settings.servers.instanceType = "ecs.g7.xlarge";
      match(
        listProblems(await doctor()).join("\n"),
        /^fail vcpu-quota: the servers need 6 more vCPUs, and 0 of 18 .*$/,
      );
    });
  });

  describe("with a mirror in OSS and no NAT gateway", () => {
    const documentedPolicy = /```json\n([^`]*)/.exec(readProjectFile("docs/operations/mainland-china.md"))?.[1] ?? "";
    const findings = async () => listAllButOk(await doctor()).join("\n");
    let bucket: FakeBucket;

    function useMirror(region: string): void {
      useAccount(createAccount(region));
      account.snatEntries = [];
      settings.version = "2.1.1";
      settings.downloadMirror = `https://mirror.oss-${region}-internal.aliyuncs.com/consul`;
      settings.downloadSha256 = "a".repeat(64);
    }

    beforeEach(async () => {
      bucket = new FakeBucket();
      bucket.put("consul/2.1.1/consul_2.1.1_linux_amd64.zip", Buffer.from("zip"));
      bucket.policy = documentedPolicy.replace("example-consul-", "").replace(/vpc-\w+/, vpcId);
      process.env.ALIBABA_CLOUD_ENDPOINT_OSS = await bucket.listen();
      useMirror("eu-central-1");
    });
    afterEach(() => {
      Object.assign(process.env, getFake().env);
      bucket.stop();
    });

    it("accepts the manual's bucket policy only in a region with gateway endpoints", async () => {
      equal(await findings(), "");

      useMirror("ap-southeast-7");
      match(await findings(), /^fail mirror: .*acs:SourceVpc does not work in ap-southeast-7.*$/);
    });

    it("needs a policy or a public ACL", async () => {
      bucket.policy = undefined;
      match(await findings(), /^fail mirror: .*does not allow anonymous downloads from vpc-.*$/);

      bucket.acl = "public-read";
      equal(await findings(), "");
    });

    it("reports each missing file, and only warns if the servers have that version", async () => {
      bucket.objects.clear();
      delete settings.downloadSha256;
      match(
        await findings(),
        /^fail mirror: \S+amd64\.zip does not exist\nfail mirror: \S+SHA256SUMS does not exist$/m,
      );

      deployServers(account, settings);
      for (const { tags } of account.instances) Object.assign(tags, { "consul-version": "2.1.1" });
      deepEqual(listIds(await doctor(), "fail"), []);
    });

    it("does not pass a bucket that it cannot read", async () => {
      bucket.errorCode = "AccessDenied";
      match(await findings(), /^unknown mirror: .*oss:GetObjectAcl permission$/);
    });
  });

  it("rejects a type that is in stock but is no valid change, and cannot tell without the permission", async () => {
    deployServers(account, settings);
    Object.assign(account.instances[0] ?? {}, { instanceType: "ecs.g8y.large" });
    deepEqual(listProblems(await doctor()), [
      "fail stock: ECS cannot change consul-1 from ecs.g8y.large to ecs.g7.large",
    ]);

    account.denied = ["ecs:DescribeResourcesModification"];
    deepEqual(listIds(await doctor(), "unknown"), ["stock"]);
  });

  describe("with subscriptions", () => {
    // Three instances at 0.108 for 500 or 400 hours a month, and three data disks at 0.02 for 730.
    for (const [months, amount] of [
      [3, 205.8],
      [24, 173.4],
    ]) {
      it(`prices ${months} months, and needs no pay-as-you-go quota or stock`, async () => {
        settings.servers.subscription = { months };
        account.maxVcpus = 1;
        const report = await doctor();

        deepEqual([list(report, "fail", "unknown"), report.monthlyCost?.amount], [[], amount]);
        const stockQueries = getFake().calls.filter(({ params }) => params.DestinationResource === "InstanceType");
        deepEqual(
          stockQueries.map(({ params }) => params.InstanceChargeType),
          Array(3).fill("PrePaid"),
        );
      });
    }

    it("warns before a purchase that exceeds the documented refund quota", async () => {
      settings.servers.subscription = { months: 3 };
      deepEqual(listAllButOk(await doctor()), []);

      settings.servers.subscription = { months: 12 };
      match(listAllButOk(await doctor()).join("\n"), /^warn billing: .* 17520 vCPU-hours .* 5000 or none$/);
    });

    it("compares the balance with the whole term of the servers that are not paid for", async () => {
      const checkBalance = async () => list(await doctor(), "ok", "warn").find((line) => line.includes(" balance: "));
      settings.servers.subscription = { months: 12 };
      account.balance = "1,200.00";
      match((await checkBalance()) ?? "", /^warn .* 1200\.00 USD, but .* 1555\.20 USD at once/);

      deployServers(account, settings);
      Object.assign(account.instances[0] ?? {}, { paidUntil: "2099-01-01T16:00Z" });
      match((await checkBalance()) ?? "", /^ok .* 1036\.80 USD at once/);
    });

    it("rejects a purchase together with a new instance type", async () => {
      deployServers(account, settings);
      Object.assign(settings.servers, { subscription: {}, instanceType: "ecs.g7.xlarge" });

      match(list(await doctor(), "fail")[0] ?? "", /^fail billing: consul-1 cannot get a subscription and the type/);
    });

    it("warns about an instance that is billed differently from the settings, or is about to expire", async () => {
      const inDays = (days: number) => `${new Date(Date.now() + days * 86_400_000).toISOString().slice(0, 16)}Z`;
      const warnings = async () => listAllButOk(await doctor()).join("\n");
      deployServers(account, settings);

      Object.assign(account.instances[0] ?? {}, { paidUntil: inDays(10) });
      match(await warnings(), /^warn billing: consul-1 has a subscription .* is not set$/);

      Object.assign(account.instances[1] ?? {}, { paidUntil: inDays(20) });
      settings.servers.subscription = {};
      match(await warnings(), /^warn billing: consul-3 is pay-as-you-go.*$/);

      settings.servers.subscription = { autoRenew: false };
      match(await warnings(), /^warn billing: consul-1 is paid only until .*\nwarn billing: consul-3 .*$/);
    });
  });

  describe("on other kinds of stack", () => {
    const always = ["settings", "placeholders"];
    const ackAgents = [...always, "identity", "cluster", "coredns", "node-security-group", "image-tag"];

    async function expectChecks(stackSettings: Record<string, unknown>, ids: readonly string[]): Promise<void> {
      const report = await doctor({ environment: "staging", version: recommendedVersion, ...stackSettings });
      deepEqual([listAllButOk(report), listIds(report), report.monthlyCost], [[], ids, null]);
    }

    it("checks no cluster for a servers stack", async () => {
      account.securityGroups[0]?.ingressRules.push(createRule());
      const report = await doctor({ environment: "staging", version: recommendedVersion, servers: settings.servers });

      deepEqual(listAllButOk(report), []);
      ok(listIds(report).includes("dry-run") && !getFake().calls.some(({ action }) => action.startsWith("cs:")));
    });

    it("checks only the cluster for servers in pods", () =>
      expectChecks({ servers: { platform: "kubernetes" }, cluster: settings.cluster, agents: {} }, ackAgents));

    it("checks only the cluster for existing servers", () => {
      const servers = { platform: "existing", addresses: ["10.16.0.5"] };
      return expectChecks({ servers, cluster: settings.cluster, agents: {} }, ackAgents);
    });

    it("does not call Alibaba Cloud for a stack that does not use it", async () => {
      const inPods = { servers: { platform: "kubernetes" }, cluster: { context: "dev" }, agents: {} };
      await expectChecks(inPods, [...always, "image-tag"]);
      deepEqual(getFake().calls, []);
    });
  });

  it("warns about a vulnerable version and about extraConfig, without failing", async () => {
    const servers = { ...settings.servers, extraConfig: { verify_incoming_rpc: false } };
    const report = await doctor({ ...settings, version: "1.22.6", servers });

    match(listProblems(report).join("\n"), /^warn settings: .*CVE-2026-19113.*\nwarn settings: .*mutual TLS for RPC$/);
  });

  it("has a section in the manual for every check", () => {
    const manual = readProjectFile("docs/reference/checks.md");
    deepEqual(
      checkIds.filter((id) => !manual.includes(`\n### ${id}\n`)),
      [],
    );
  });
});
