import { deepEqual, doesNotMatch, equal, match, ok, rejects } from "assert/strict";
import { FakeCloud } from "../../cli/offline/fake-cloud";
import { FixtureProviders, FixtureRun, runFixture } from "../../cli/offline/fixtures";
import { runProgram } from "../../cli/offline/run-program";
import { decompressUserData } from "../../lib/instance/boothook";
import { ConsulCluster, ConsulClusterArgs } from "../../stacks/component";
import { secretOutputs } from "../../stacks/outputs";
import { readReadmeConfig } from "../support/docs/readme-stack";
import { listResources } from "../support/program/resources";
import { applyChange, Change } from "../support/program/setting-changes";

const shapes: Readonly<Record<string, Change>> = {
  "without applications": {},
  "with an application": { apps: [{ name: "orders", namespace: "shop" }], springDiscovery: "heartbeat" },
};

const serverPods = { servers: { platform: "kubernetes" } };

function buildConfig(...changes: readonly Change[]): Record<string, unknown> {
  const config = readReadmeConfig();
  for (const change of changes) applyChange(config, change);
  return config;
}

function run(...changes: readonly Change[]): Promise<FixtureRun> {
  const entries = Object.entries(buildConfig(...changes));
  const encoded = entries.map(([key, value]) => [key, typeof value === "string" ? value : JSON.stringify(value)]);
  return runFixture("prod", undefined, undefined, Object.fromEntries(encoded) as Record<string, string>);
}

function readServerUserData(result: FixtureRun): string {
  const [instance] = listResources(result, "Instance");
  return decompressUserData(Buffer.from(String(instance?.inputs.userData), "base64").toString());
}

function readLifetimes(result: FixtureRun): { validDays: number; renewDays: number } {
  const inputs = listResources(result, "LocallySignedCert")[0]?.inputs;
  return { validDays: Number(inputs?.validityPeriodHours) / 24, renewDays: Number(inputs?.earlyRenewalHours) / 24 };
}

function readAgentConfig(result: FixtureRun): string {
  const configMap = listResources(result, "ConfigMap").find(({ name }) => name === "consul-agent-config");
  return (configMap?.inputs.data as Record<string, string>)["consul.json"] ?? "";
}

for (const [title, shape] of Object.entries(shapes)) {
  describe(`the README's stack file, ${title},`, () => {
    let result: FixtureRun;

    before(async () => (result = await run(shape)));

    it("exports no secret", () => {
      const exported = Object.entries(result.outputs).filter(([, { secret }]) => secret);

      deepEqual(Object.keys(Object.fromEntries(exported)), []);
      for (const secret of result.secrets) ok(!JSON.stringify(result.outputs).includes(secret));
    });

    it("exports no secret if a program exports its whole ConsulCluster", async () => {
      const settings = Object.entries(buildConfig(shape)).filter(([key]) => key.startsWith("consul:"));
      const args = Object.fromEntries(settings.map(([key, value]) => [key.replace("consul:", ""), value]));
      const cloud = new FakeCloud({ names: ["consul-1", "consul-2", "consul-3"], version: String(args.version) });
      let cluster: ConsulCluster | undefined;

      await runProgram("prod", {}, Object.assign(new FixtureProviders(), { cloud }), () => {
        cluster = new ConsulCluster("consul", args as unknown as ConsulClusterArgs, {}, { cloud });
        return {};
      });

      ok(cluster?.managementToken);
      ok(Object.keys(cluster).includes("retryJoin"));
      deepEqual(
        Object.keys(cluster).filter((name) => (secretOutputs as string[]).includes(name)),
        [],
      );
    });

    it("takes scheduled snapshots, unless it turns them off", async () => {
      match(readServerUserData(result), /OnCalendar=.* UTC/);
      doesNotMatch(readServerUserData(await run(shape, { backups: { enabled: false } })), /OnCalendar=.* UTC/);
    });

    it("has a year of certificate life left after every update", () => {
      deepEqual(readLifetimes(result), { validDays: 1095, renewDays: 365 });
    });

    it("keeps the API of the agents out of the catalog, also on VMs", async () => {
      const withVms = await run(shape, { machines: {}, exportSecrets: true });

      doesNotMatch(readAgentConfig(result), /consul-members/);
      doesNotMatch(decompressUserData(String(withVms.outputs.machineUserData?.value)), /"consul-members"/);
      match(readAgentConfig(await run(shape, { "agents.registerMember": true })), /consul-members/);
    });

    it("requires a Consul version", () =>
      rejects(run(shape, { version: undefined }), /version: not set - .*`consul:version: 1\.22\.7`.*Recommended: 2\./));

    it("requires a decision on the cache", () =>
      rejects(
        run(shape, { agents: {} }),
        /cache\.enabled: not set - .*`cache: \{ enabled: false \}`.*Recommended: true/,
      ));

    it("requires a decision on snapshots for server pods, but only in prod", async () => {
      await rejects(run(shape, serverPods), /backups: not set - .*`consul:backups: \{ enabled: false \}`/);

      equal(listResources(await run(shape, serverPods, { environment: "dev" }), "CronJob").length, 0);
      equal(listResources(await run(shape, serverPods, { backups: { enabled: false } }), "CronJob").length, 0);
      equal(listResources(await run(shape, serverPods, { backups: { enabled: true } }), "CronJob").length, 1);
    });
  });
}

describe("the README's stack file", () => {
  const logins = { apiServer: "https://10.18.0.10:6443", namespaces: [{ namespace: "web" }] };
  const apps = [{ name: "orders" }];

  it("requires springDiscovery once it has an application or a login", async () => {
    for (const change of [{ apps }, { logins }]) {
      await rejects(run(change), /springDiscovery: not set - .*`consul:springDiscovery: none`.*Recommended: heartbeat/);
    }
    await run({ apps: [], logins: { ...logins, namespaces: [] } });
  });

  it("names all missing settings in one run, also beside an invalid one", () =>
    rejects(run(serverPods, { apps, agents: {}, version: undefined, logLevel: "loud" }), ({ message }: Error) => {
      deepEqual(message.match(/(?<=^ {2}consul:)[\w.]+/gm), [
        "logLevel",
        "version",
        "agents.cache.enabled",
        "springDiscovery",
        "backups",
      ]);
      return true;
    }));

  for (const [certificates, expected] of [
    [{ serverDays: 90 }, { validDays: 90, renewDays: 60 }],
    [{ serverDays: 364 }, { validDays: 364, renewDays: 242 }],
    [{ renewDays: 30 }, { validDays: 1095, renewDays: 30 }],
    [{ caDays: 730 }, { validDays: 365, renewDays: 243 }],
    [{ caDays: 90 }, { validDays: 90, renewDays: 60 }],
  ] as const) {
    it(`fits the other lifetimes to ${JSON.stringify(certificates)}`, async () => {
      deepEqual(readLifetimes(await run({ certificates })), expected);
    });
  }
});
