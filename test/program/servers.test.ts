import * as pulumi from "@pulumi/pulumi";
import { deepEqual, equal, match, ok, rejects, throws } from "assert/strict";
import { validateCloudInputs } from "../../cli/offline/cloud-validation";
import { FakeCloud, summarizeCommand } from "../../cli/offline/fake-cloud";
import { createFixtureProviders, FixtureProviders, prodOutputs, runFixture } from "../../cli/offline/fixtures";
import { RegisteredResource } from "../../cli/offline/resource-recorder";
import { Cloud } from "../../lib/alicloud/cloud";
import { anonymousAccessor } from "../../lib/consul/acl/objects";
import { listVersionWarnings } from "../../lib/consul/versions/advisories";
import { renderInstanceCommand } from "../../lib/consul/commands";
import { recommendedVersion } from "../../lib/consul/versions/releases";
import { digest } from "../../lib/consul/config/secrets";
import { editConfigBlock } from "../support/program/edit";
import { readSecretData } from "../support/program/resources";

const filterByType = (resources: readonly RegisteredResource[], type: string) =>
  resources.filter((resource) => resource.type.endsWith(type));

/** The instances of the prod stack. They are healthy unless a test passes another status. */
class ProdCloud extends FakeCloud {
  constructor(private readonly status = "Running") {
    super({ names: ["consul-1", "consul-2", "consul-3"], version: recommendedVersion });
  }

  override async machines(vpcId?: string, tag?: { key: string; value: string }) {
    deepEqual([vpcId, tag], ["vpc-bp1example0000000000", { key: "consul-datacenter", value: "aly-consul" }]);
    return (await super.machines()).map((instance) => ({ ...instance, status: this.status }));
  }
}

class ProvidersWithCloud extends FixtureProviders {
  constructor(
    readonly cloud: Cloud,
    stackOutputs = prodOutputs,
  ) {
    super(stackOutputs);
  }
}

describe("servers in the whole program", () => {
  it("are checked for health at the end of an update, before any agent is updated", async () => {
    const cloud = new ProdCloud();
    const { resources, outputs } = await runFixture("prod", undefined, new ProvidersWithCloud(cloud));

    // The first probe decides the order of the servers. stale-credentials.sh reports whether an interrupted rotation
    // left old credentials behind.
    deepEqual(
      cloud.commands.map(([call]) => call?.script),
      [
        "remote/instance/certificate.sh",
        "remote/consul/quorum.sh",
        "remote/consul/stale-credentials.sh",
        "remote/consul/quorum.sh",
        "snapshots/cluster.sh",
      ],
    );
    equal(outputs.consulVersion?.value, recommendedVersion);

    const instances = filterByType(resources, ":Instance").map(({ urn }) => urn);
    for (const urn of instances) ok(filterByType(resources, ":DaemonSet")[0]?.options.dependsOn.includes(urn), urn);

    const stopped = new ProvidersWithCloud(new ProdCloud("Stopped"));
    await rejects(
      runFixture("prod", undefined, stopped),
      /not all servers are healthy:\n {2}consul-1 \(i-consul-1\) is Stopped/,
    );
  });

  it("each have their own quorum gate hook, and tags that record the desired state", async () => {
    const { resources } = await runFixture("prod");
    for (const { inputs, options } of filterByType(resources, ":Instance")) {
      deepEqual(options.hooks, { BeforeUpdate: [`consul-${String(inputs.instanceName)}-quorum-gate`] });
      const tags = inputs.tags as Record<string, string>;
      deepEqual([tags["consul-version"], tags["consul-gossip"], tags["consul-ca"]], [recommendedVersion, "1", "1"]);
    }

    const { resources: changed } = await runFixture("prod", (config) => {
      config["consul:exportSecrets"] = "true";
      editConfigBlock(config, "gossip", (gossip) => Object.assign(gossip, { generation: 3, alsoAccepted: [2] }));
      editConfigBlock(config, "certificates", (certificates) =>
        Object.assign(certificates, { caGeneration: 2, caAlsoTrusted: [1] }),
      );
    });
    for (const { inputs } of filterByType(changed, ":Instance")) {
      const tags = inputs.tags as Record<string, string>;
      deepEqual([tags["consul-gossip"], tags["consul-ca"]], ["3+2", "2+1"]);
    }
  });

  it("stay within Alibaba Cloud's limits with the longest names and the most tags that validation allows", async () => {
    const pad = (prefix: string, length: number) => prefix.padEnd(length, "x");
    for (const overrides of [{}, { roleName: pad("role", 64) }]) {
      const { resources } = await runFixture("prod", (config) => {
        config["consul:datacenter"] = pad("dc", "roleName" in overrides ? 63 : 49);
        editConfigBlock(config, "backups", (backups) => {
          backups.bucket = pad("bucket", 63);
          // Its role has a longer name, which lowers the limit.
          delete backups.replica;
        });
        editConfigBlock(config, "servers", (servers) => {
          const tags = Array.from({ length: 12 }, (_, i) => [pad(`t${i}-`, 64), pad("v", 128)]);
          Object.assign(servers, { tags: Object.fromEntries(tags) as object, ...overrides });
          for (const [i, node] of (servers.nodes as { name: string }[]).entries()) node.name = pad(`s${i}-`, 63);
        });
      });
      for (const { inputs } of filterByType(resources, ":Instance")) {
        equal(Object.keys(inputs.tags as object).length, 20);
      }
    }

    for (const inputs of [{ hostName: "a--b" }, { roleName: pad("r", 65) }, { tags: { "": "x" } }, { diskName: "1" }]) {
      throws(() => validateCloudInputs("this", inputs), /^Error: Alibaba Cloud would reject this: invalid \w+$/);
    }
  });

  it("revoke old keys and tokens after a rotation under the lock, without sending a secret to the cloud API", async () => {
    const cloud = new ProdCloud();
    const providers = new ProvidersWithCloud(cloud);
    const { secrets } = await runFixture(
      "prod",
      (config) => {
        editConfigBlock(config, "tokens", (tokens) => (tokens.agentGeneration = 2));
        config["consul:exportSecrets"] = "true";
        editConfigBlock(config, "gossip", (gossip) => Object.assign(gossip, { generation: 2, alsoAccepted: [1] }));
      },
      providers,
    );

    // The check for data loss runs concurrently with the cleanup.
    const commands = cloud.commands.filter(([call]) => call?.script !== "snapshots/cluster.sh");
    equal(commands.length, 9);
    const [lock = [], findOutdated = [], revoke = [], unlock = []] = commands.slice(5);
    match(summarizeCommand(lock), /"Verb":"cas".*consul-operation\/lock/);
    match(summarizeCommand(unlock), /"Verb":"delete-cas".*consul-operation\/lock/);
    match(
      summarizeCommand(findOutdated),
      /^remote\/consul\/outdated-nodes.sh [0-9a-f]{8}\[\+\][0-9a-f]{8}\[\.\][0-9a-f]{8}\[\.\][0-9a-f]{8}$/,
    );
    match(
      summarizeCommand(revoke),
      /^host\/shared\/acl.sh \/etc\/consul.acl; remote\/consul\/keyring.sh only [0-9a-f]{64},[0-9a-f]{64}$/,
    );
    deepEqual(revoke[0]?.environment, { ACL_OWNER: "consul-alicloud:agents" });

    for (const text of cloud.commands.map(renderInstanceCommand)) {
      for (const secret of secrets) ok(!text.includes(secret));
    }
  });

  it("trust both CAs during a CA rotation, and protect only the key that signs", async () => {
    for (const [signer, other] of [
      [1, 2],
      [2, 1],
    ] as const) {
      const { resources, outputs } = await runFixture("prod", (config) => {
        editConfigBlock(config, "certificates", (block) =>
          Object.assign(block, { caGeneration: signer, caAlsoTrusted: [other] }),
        );
      });

      const bundle = String(outputs.caCertificate?.value);
      match(bundle, /consul-trust-ca-1\n[^]*consul-trust-ca-2\n/);
      for (const { inputs } of filterByType(resources, ":LocallySignedCert")) {
        match(String(inputs.caCertPem), new RegExp(`consul-trust-ca-${signer}\n`));
      }

      const protectedResources = resources.filter(({ type, options }) => type.startsWith("tls:") && options.protect);
      deepEqual(
        protectedResources.map(({ name }) => name),
        [`consul-trust-ca-key-${signer}`],
      );

      equal(readSecretData({ resources, outputs }, "consul-agent-secrets")["ca.pem"], bundle);
    }
  });

  it("can identify each agent's credentials by fingerprints in its node metadata", async () => {
    const getFingerprints = async (change?: (config: Record<string, string>) => void) => {
      const { resources } = await runFixture("prod", change);
      const secret = filterByType(resources, ":Secret").find(({ name }) => name === "consul-agent-secrets")?.inputs;
      const text = (secret?.data as Record<string, string>)["secrets.json"] ?? "";
      const { node_meta } = JSON.parse(Buffer.from(text, "base64").toString()) as { node_meta: { trust: string } };
      return node_meta.trust.split(".");
    };

    const [gossip, token, ca] = await getFingerprints();

    const next = await getFingerprints((config) =>
      editConfigBlock(config, "gossip", (block) => (block.alsoAccepted = [2])),
    );
    const [key, other] = (next[0] ?? "").split("+");
    deepEqual([key, next[1], next[2]], [gossip, token, ca]);

    const changed = await getFingerprints((config) =>
      editConfigBlock(config, "gossip", (block) => Object.assign(block, { generation: 2, alsoAccepted: [1] })),
    );
    deepEqual(changed, [`${other}+${gossip}`, token, ca]);

    const twoCas = await getFingerprints((config) =>
      editConfigBlock(config, "certificates", (block) => (block.caAlsoTrusted = [2])),
    );
    deepEqual([twoCas[0], twoCas[1], twoCas[2] === ca], [gossip, token, false]);
  });

  it("get one gossip key per generation, and share the whole keyring with the agents as a secret", async () => {
    const { resources, outputs } = await runFixture("prod", (config) => {
      config["consul:exportSecrets"] = "true";
      editConfigBlock(config, "gossip", (gossip) => Object.assign(gossip, { generation: 2, alsoAccepted: [1] }));
    });

    const created = resources.map(({ name }) => name).filter((name) => name.startsWith("consul-trust-gossip-"));
    const names = ["key-1", "key-2", "since-1", "since-2"].map((name) => `consul-trust-gossip-${name}`);
    deepEqual(created.sort(), names);

    const keys = outputs.gossipKeys?.value as string[];
    deepEqual([keys.length, keys[0] === keys[1], keys[0]], [2, false, outputs.gossipKey?.value]);

    const keyring = `${JSON.stringify(keys)}\n`;
    const agent = filterByType(resources, ":Secret").find(({ name }) => name === "consul-agent-secrets");
    const data = agent?.inputs.data as Record<string, string>;
    equal(Buffer.from(data["gossip.keyring"] ?? "", "base64").toString(), keyring);
    ok(agent?.secretInputs.includes("data"));
    for (const { inputs } of filterByType(resources, ":Instance")) {
      const text = Buffer.from(String(inputs.userData), "base64").toString();
      ok(text.includes(`put /etc/consul.d/gossip.keyring 0640 consul <<'END_OF_FILE'\n${keyring}`));
    }
    for (const key of keys) ok(!JSON.stringify(filterByType(resources, ":DaemonSet")).includes(key));
  });

  it("tag an existing gossip key by its digest, and treat it as generation 1 throughout a rotation", async () => {
    const existingKey = `${"A".repeat(43)}=`;
    const getTagAndKeyIndex = async (gossip: object) => {
      const { resources, outputs } = await runFixture("prod", (config) => {
        config["consul:exportSecrets"] = "true";
        editConfigBlock(config, "gossip", (block) => Object.assign(block, gossip, { existingKey }));
      });
      const tags = filterByType(resources, ":Instance").map(
        ({ inputs }) => (inputs.tags as Record<string, string>)["consul-gossip"],
      );
      equal(new Set(tags).size, 1);
      const keys = outputs.gossipKeys?.value as string[];
      return [tags[0] ?? "", keys.indexOf(existingKey)];
    };

    const existingTag = `existing-${digest(existingKey).slice(0, 8)}`;
    deepEqual(await getTagAndKeyIndex({}), [existingTag, 0]);
    deepEqual(await getTagAndKeyIndex({ alsoAccepted: [2] }), [`${existingTag}+2`, 0]);
    deepEqual(await getTagAndKeyIndex({ generation: 2, alsoAccepted: [1] }), [`2+${existingTag}`, 1]);
  });

  it("leave the anonymous token unchanged during a migration, and limit it to discovery afterwards", async () => {
    const managesAnonymousToken = async (change: (config: Record<string, string>) => void) => {
      const { resources } = await runFixture("prod", change);
      return filterByType(resources, ":Instance").map(({ inputs }) =>
        Buffer.from(String(inputs.userData), "base64").toString().includes(`/token.${anonymousAccessor}.json`),
      );
    };

    for (const migration of ['{"servers":["10.16.190.99"]}', "{}", '{"tls":"use"}']) {
      deepEqual(
        await managesAnonymousToken((config) => (config["consul:migration"] = migration)),
        [false, false, false],
        migration,
      );
    }
    deepEqual(await managesAnonymousToken(() => undefined), [true, true, true]);
  });

  it("allow agents in another stack to run an older version, but not a newer one", async () => {
    const runVersion = (version: string) =>
      runFixture("prod-agents", (config) => void (config["consul:version"] = version), createFixtureProviders());
    await runVersion("1.22.3");

    // Newer Pulumi SDKs prefix the message with the inputs that depend on the failed output.
    await rejects(runVersion("2.9.0"), ({ message }: Error) =>
      message.endsWith(
        `consul:version is 2.9.0, but the servers of organization/consul/prod-servers run ${recommendedVersion}: update that stack first`,
      ),
    );
  });

  describe("warnings", () => {
    const warnings: string[] = [];
    const { warn } = pulumi.log;

    const versionWarnings: string[] = [];
    const record = (line: string) => (line.startsWith("consul:version ") ? versionWarnings : warnings).push(line);

    before(() => Object.assign(pulumi.log, { warn: (line: string) => Promise.resolve(void record(line)) }));
    after(() => Object.assign(pulumi.log, { warn }));

    beforeEach(() => void warnings.splice(0));

    it("are logged only for a version with a known vulnerability", async () => {
      const runVersion = (version: string) =>
        runFixture("prod-servers", (config) => void (config["consul:version"] = version));
      versionWarnings.length = 0;
      await runVersion(recommendedVersion);
      deepEqual(versionWarnings, []);

      await runFixture("prod-servers");
      deepEqual(versionWarnings, listVersionWarnings(recommendedVersion));
    });

    it("are logged for the default sources in mainland China, and for a mirror without a checksum", async () => {
      const runWithDefaultSources = (stack: string, region: string) =>
        runFixture(stack, (config) => {
          config["alicloud:region"] = region;
          // Zones are named after their region: cn-hongkong-h, ap-southeast-1h.
          const zonePrefix = `${region}${/\d$/.test(region) ? "" : "-"}`;
          const servers = config["consul:servers"];
          if (servers) config["consul:servers"] = servers.replace(/"zone":"[a-z-]+-(\w)"/g, `"zone":"${zonePrefix}$1"`);
          config["consul:downloadMirror"] = "https://releases.hashicorp.com/consul";
          config["consul:downloadSha256"] = "";
          config["consul:imageRegistry"] = "hashicorp";
        });

      await runWithDefaultSources("prod", "cn-hongkong");
      await runWithDefaultSources("prod", "ap-southeast-1");
      await runFixture("prod");
      await runFixture("prod-agents");
      deepEqual(warnings, []);

      const takeWarnedSettings = (): string[] =>
        (warnings as string[]).splice(0).map((line) => line.split(" is ")[0] ?? "");
      const [mirror, registry] = [
        "consul:downloadMirror https://releases.hashicorp.com/consul",
        "consul:imageRegistry hashicorp",
      ];
      await runWithDefaultSources("prod", "cn-beijing");
      deepEqual(takeWarnedSettings(), [mirror, registry]);
      await runWithDefaultSources("prod-servers", "cn-beijing");
      deepEqual(takeWarnedSettings(), [mirror, "consul:alerts"]);
      await runWithDefaultSources("prod-agents", "cn-beijing");
      deepEqual(takeWarnedSettings(), [registry]);

      await runFixture("prod-servers", (config) => void (config["consul:downloadSha256"] = ""));
      match(
        warnings.splice(0).join(),
        /verified only against its own SHA256SUMS\. Set consul:downloadSha256 to the checksum that `npm run mirror`/,
      );
    });

    it("are logged for credentials that expire soon, whose remaining days are also an output", async () => {
      const { outputs } = await runFixture("prod");
      deepEqual(warnings, []);
      ok((outputs.daysLeft?.value as { ca: number }).ca > 365);

      const soon = new Date(Date.now() + 10.5 * 86_400_000).toISOString();
      const providers = new (class extends FixtureProviders {
        override resource(args: Parameters<FixtureProviders["resource"]>[0]) {
          const result = super.resource(args);
          return args.type.endsWith("edCert")
            ? { ...result, state: { ...result.state, validityEndTime: soon } }
            : result;
        }
      })();

      const { outputs: expiring } = await runFixture("prod", undefined, providers);
      const { ca, serverCertificate } = expiring.daysLeft?.value as { ca: number; serverCertificate: number };
      deepEqual([ca, serverCertificate], [10, 10]);
      deepEqual(warnings, [
        `10 days left until the CA certificate expires (${soon}). Rotate the CA (docs/runbooks/certificate-expired.md)`,
        `10 days left until a server certificate expires (${soon}). Run \`pulumi up\` to renew it`,
      ]);
    });
  });
});
