import { deepEqual, doesNotMatch, equal, match, ok, rejects } from "assert/strict";
import { writeFileSync } from "fs";
import { join } from "path";
import { runDoctor } from "../../../../../cli/commands/doctor/doctor";
import { kubernetesCheckIds } from "../../../../../cli/commands/doctor/kubernetes";
import { readProgramTarget } from "../../../../../cli/commands/doctor/program-target";
import { DoctorResult } from "../../../../../cli/commands/doctor/report";
import { readStackConfig } from "../../../../../cli/commands/doctor/stack-config";
import { readTarget } from "../../../../../cli/commands/doctor/read-target";
import { PlannedStack } from "../../../../../cli/commands/doctor/target";
import { programDir } from "../../../../../cli/project/paths";
import { outputsVersion } from "../../../../../stacks/outputs";
import { useFakeTransports } from "../../../../../stacks/component/transports";
import { vpcId } from "../../../../support/alicloud/account";
import { useFakeAlicloud } from "../../../../support/alicloud/hooks";
import { usePublicSites } from "../../../../support/fakes/public-sites";
import {
  createHealthyAccount,
  createStackSettings,
  renderStackFile,
  StackSettings,
} from "../../../../support/alicloud/stack";
import { fakePulumi } from "../../../../support/fakes/pulumi";
import { createTempDir } from "../../../../support/runner/temp-dir";

describe("the settings that doctor checks", function () {
  this.timeout(180_000);
  const getFake = useFakeAlicloud();
  usePublicSites(getFake);
  const region = "eu-central-1";
  const encrypted = { secure: "v1:abc:def" };
  const originalPath = process.env.PATH;
  let directory: string;
  let settings: StackSettings;

  const write = (name: string, text: string) => writeFileSync(join(directory, name), text);
  const failPulumi = () => fakePulumi(directory, {}, {}, "echo 'error: passphrase must be set' >&2; exit 255");
  const check = (target: PlannedStack, skip = kubernetesCheckIds) => runDoctor("trial", target, { skip });
  const checkStackFile = async (skip?: string[]) => check(await readTarget("trial", undefined, directory), skip);
  const listNotOk = ({ checks }: DoctorResult) => [
    ...new Set(checks.filter(({ status }) => status !== "ok").map(({ id, status }) => `${status} ${id}`)),
  ];

  beforeEach(() => {
    // Each test needs a new path, because `require` caches the program.
    directory = createTempDir();
    write("Pulumi.yaml", "name: consul\nruntime: nodejs\n");
    // Hides the user's kubeconfig.
    writeFileSync(join(directory, "kubectl"), "#!/bin/sh\n", { mode: 0o755 });
    process.env.PATH = `${directory}:${originalPath}`;
    failPulumi();

    getFake().account = createHealthyAccount();
    getFake().calls.length = 0;
    settings = createStackSettings(getFake().account);
  });
  afterEach(() => {
    process.env.PATH = originalPath;
  });

  describe("in a stack file", () => {
    it("need no Pulumi stack unless they are encrypted", async () => {
      write("Pulumi.trial.yaml", renderStackFile(region, settings));
      deepEqual(listNotOk(await checkStackFile()), []);
    });

    it("fail if Pulumi would ignore one", async () => {
      const { config } = JSON.parse(renderStackFile(region, settings)) as { config: object };
      const file = { config: { ...config, "consul-alicloud:dns": {} }, "consul:apps": [] };
      write("Pulumi.trial.yaml", JSON.stringify(file));

      const report = await checkStackFile();
      deepEqual(listNotOk(report), ["fail settings"]);
      match(
        JSON.stringify(report.checks),
        /consul:apps is ignored.*under the first `config:`.*Rename it to consul:dns/,
      );
      doesNotMatch(JSON.stringify(report.checks), /is valid/);
    });

    it("are decrypted by the Pulumi CLI, and masked in the report", async () => {
      write(
        "Pulumi.trial.yaml",
        renderStackFile(region, { ...settings, servers: { ...settings.servers, vpcId: encrypted } }),
      );
      const entries = Object.entries(settings).map(([key, value]) => {
        const entry = { value: typeof value === "string" ? value : JSON.stringify(value), secret: key === "servers" };
        return [`consul:${key}`, entry] as const;
      });
      fakePulumi(directory, {}, {});
      write("config.json", JSON.stringify({ ...Object.fromEntries(entries), "alicloud:region": { value: region } }));

      const report = await checkStackFile();
      deepEqual(listNotOk(report), []);
      equal(report.checks.find(({ id }) => id === "vpc")?.message, "[secret] (10.16.0.0/16)");
      doesNotMatch(JSON.stringify(report), new RegExp(vpcId));
    });

    it("make only their own checks unknown if they cannot be decrypted", async () => {
      settings.servers.keyName = encrypted;
      write("Pulumi.trial.yaml", renderStackFile(region, settings));

      const report = await checkStackFile();
      deepEqual(listNotOk(report), ["unknown settings", "unknown key-pair", "unknown dry-run"]);
      match(report.checks[0]?.message ?? "", /consul:servers\.keyName: .*passphrase must be set/);
    });

    it("are not checked with other credentials if the stack's own cannot be decrypted", async () => {
      const { config } = JSON.parse(renderStackFile(region, settings)) as { config: object };
      write("Pulumi.trial.yaml", JSON.stringify({ config: { ...config, "alicloud:secretKey": encrypted } }));

      const report = await checkStackFile(["image-tag"]);
      deepEqual([report.summary.ok, report.summary.fail, getFake().calls], [1, 0, []]);
    });

    it("lead to the cluster through ACK's kubeconfig", async () => {
      write("Pulumi.trial.yaml", renderStackFile(region, settings));

      // The fake's kubeconfig has no context.
      const report = await checkStackFile([]);
      deepEqual(
        listNotOk(report).filter((result) => result.startsWith("fail")),
        ["fail kubernetes-api"],
      );
      match(report.checks.find(({ status }) => status === "fail")?.message ?? "", /kubeconfig has no context/);

      getFake().account.denied = ["cs:DescribeClusterUserKubeconfig"];
      const { checks } = await checkStackFile([]);
      const blocked = checks.filter(({ permission }) => permission === "cs:DescribeClusterUserKubeconfig");
      deepEqual(
        blocked.map(({ id }) => id),
        kubernetesCheckIds,
      );
    });
  });

  describe("in a user's program", () => {
    after(() => useFakeTransports(() => ({})));

    /** @param body can use `args` and `ConsulCluster` */
    async function readProgram(body: string, component?: string): Promise<PlannedStack> {
      const requireFromRepository = (path: string) => `require(${JSON.stringify(join(programDir, path))})`;
      write("Pulumi.trial.yaml", renderStackFile(region, {}));
      write(
        "index.js",
        `const { ConsulCluster } = ${requireFromRepository("stacks/component")};
         const pulumi = ${requireFromRepository("node_modules/@pulumi/pulumi")};
         const args = ${JSON.stringify(settings)};
         ${body}`,
      );
      return readProgramTarget(join(directory, "index.js"), await readStackConfig("trial", directory), component);
    }

    function deploy(): void {
      const type = "consul:index:ConsulCluster";
      const component = { urn: `urn:pulumi:trial::app::${type}::consul`, type, outputs: { outputsVersion, settings } };
      fakePulumi(directory, { "alicloud:region": region }, {});
      write("export.json", JSON.stringify({ deployment: { resources: [component] } }));
    }

    const withOutput = 'args.servers.vpcId = pulumi.output("vpc-mock"); new ConsulCluster("consul", args);';

    it("are the arguments of the component", async () => {
      getFake().account.keyPairs = [];
      const report = await check(await readProgram('new ConsulCluster("consul", args);'));
      deepEqual(listNotOk(report), ["fail key-pair", "unknown dry-run"]);
    });

    it("take an output from the state, and are otherwise unknown", async () => {
      const report = await check(await readProgram(withOutput));
      deepEqual(listNotOk(report), ["unknown vpc", "unknown vswitch", "unknown cluster-vpc", "unknown dry-run"]);
      ok(!/vpc-mock|"output"/.test(JSON.stringify(getFake().calls)));

      deploy();
      Reflect.deleteProperty(require.cache, join(directory, "index.js"));
      deepEqual(listNotOk(await check(await readProgram(withOutput))), []);
    });

    it("take the registry's password from a secret of the configuration", async () => {
      const login = '{ username: "user", password: pulumi.secret("real password") }';
      const program = `new ConsulCluster("consul", { ...args, registryCredentials: ${login} });`;
      deepEqual([...(await readProgram(program)).unusable.keys()], ["registryCredentials.password"]);

      Reflect.deleteProperty(require.cache, join(directory, "index.js"));
      const config = { ...(await readStackConfig("trial", directory)), secrets: ["real password"] };
      const target = await readProgramTarget(join(directory, "index.js"), config);
      deepEqual(target.settings?.registryCredentials, { username: "user", password: "real password" });
    });

    it("are reported if they are invalid", async () => {
      const { checks } = await check(await readProgram('new ConsulCluster("consul", { ...args, logLevel: "loud" });'));
      match(`${checks[0]?.status} ${checks[0]?.message}`, /^fail consul:logLevel: "loud"/);
    });

    it("are those of the last update if the program cannot run offline", async () => {
      deploy();
      const report = await check(await readProgram('throw new Error("no network");'));
      deepEqual(listNotOk(report), ["unknown settings"]);
    });

    it("are rejected for a component that does not exist", () =>
      rejects(readProgram('new ConsulCluster("consul", args);', "other"), /no ConsulCluster named other/));
  });
});
