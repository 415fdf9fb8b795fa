// A team on Pulumi Cloud, with the package from its tarball. Its stacks are in the organization acme, and take settings
// from ESC. The user's default organization has deployed stacks of the same names. The instances and Kubernetes are fakes.

import { deepEqual, doesNotMatch, equal, match, notEqual, ok } from "assert/strict";
import { once } from "events";
import { readFileSync, rmSync, writeFileSync } from "fs";
import { createServer } from "http";
import { AddressInfo } from "net";
import { join } from "path";
import { parse, stringify } from "yaml";
import { subcommands } from "../../cli/main";
import { createAccount } from "../support/alicloud/account";
import { renderKubeconfig } from "../support/alicloud/ack-identities";
import { startFakeAlicloud } from "../support/alicloud/server";
import { buildServers } from "../support/engine/ecs-project";
import { copyExampleApplication, installPackage } from "../support/engine/installed-package";
import { Project, requirePulumi } from "../support/engine/project";
import { FakePulumiCloud, startFakePulumiCloud } from "../support/engine/pulumi-cloud";
import { updateRegion } from "../support/engine/region";
import { useCleanups } from "../support/runner/cleanup";
import { resolveTestedConsul, testedVersion } from "../support/runner/consul-binary";

type Config = Record<string, unknown>;

const unattended = "--yes --skip-preview --non-interactive";
const cli = "node_modules/.bin/consul-alicloud";
const [servers, agents] = ["prod-servers", "prod-agents"];
const user = "alice";
const ownToken = "00000000-0000-0000-0000-0000000a11ce";

/** A suggested command that Pulumi would run on the stack in the user's own organization. */
const unqualifiedCommand = /(-s|--stack|consul-alicloud \w+|connect|pull|push) prod-(servers|agents)/;

/** The arguments to run each command with, and what it prints once it has read the stack. */
const invocations: Readonly<Record<string, readonly (readonly [args: string, result: RegExp])[]>> = {
  // These two checks would query the internet.
  doctor: [["--skip release --skip image-tag", /acme\/prod-servers: \d+ ok, 0 failed/]],
  verify: [["", /403|Forbidden/]],
  preview: [
    ["", /prod-servers: \d+ resources/],
    ["--live", /Preview of acme\/prod-servers/],
  ],
  mirror: [[`--stack acme/${agents} --image 127.0.0.1/mirror`, /from Pulumi ESC, which mirror does not open/]],
  status: [
    ["", /stack prod-agents: cannot check the controller[^]*stack prod-agents: cannot compare the catalog/],
    [`acme/${agents}`, /servers in prod-servers[^]*Voters +3 of 3/],
  ],
  // The fake instances print nothing for these commands.
  logs: [["consul-1", /consul-1: the command ended with status Failed/]],
  // The fake servers run the command on this host.
  exec: [["-- consul version", /acme\/prod-servers\n.*(bin\/consul: not found|Consul v\d)/]],
  debug: [["", /debug bundle of stack prod-servers/]],
  due: [
    ["", /acme\/prod-servers: nothing is due/],
    ["--open", /Pulumi\.prod-agents\.yaml imports a Pulumi ESC environment/],
  ],
  // With valid options, it would connect to the servers' addresses, which are not on this machine.
  ui: [["--component none", /acme\/prod-servers has no ConsulCluster resource/]],
  secret: [[`appTokens.billing --stack acme/${agents}`, /^[0-9a-f-]{36}$/m]],
  contents: [["diff", /contents\/prod-servers[^]*there is no such folder/]],
  rotate: [["management-token --dry-run", /deploy prod-servers, then prod-agents/]],
  server: [
    ["restart --dry-run", /Restart consul-1, consul-2, consul-3 in prod-servers/],
    ["replace consul-2 --dry-run", /Replace consul-2 in prod-servers/],
  ],
  peer: [[`connect acme/${servers} acme/${agents}`, /are the same Consul cluster/]],
  snapshot: [["list", /No snapshots/]],
  recover: [["--dry-run", /cannot force quorum in prod-servers/]],
  start: [[`--check --stack ${agents}`, /only the Pulumi CLI can read environment/]],
};

/** These read no existing stack of a cloud deployment. */
const commandsWithoutStack = ["init", "adopt", "compose", "completion"];

describe("two stacks on Pulumi Cloud, in another organization than the user's default", function () {
  this.timeout("30m");
  const defer = useCleanups();
  let project: Project;
  let service: FakePulumiCloud;
  /** The state that each test starts from: the stack files, and the environments of the same names. */
  const saved = new Map<string, { file: string; environment: object }>();

  const getFile = (stack: string): string => join(project.workDir, `Pulumi.${stack}.yaml`);
  const readFile = (stack: string): string => readFileSync(getFile(stack), "utf8");
  const up = (stack: string) => project.expectSuccess(`pulumi up -s acme/${stack} ${unattended}`);
  const readSecret = async (name: string, stack: string): Promise<string> =>
    (await project.expectSuccess(`${cli} secret ${name} --stack acme/${stack} 2>/dev/null`)).trim();
  const setClusterId = (id: string) => updateRegion(project.regionFile, (region) => void (region.clusterId = id));

  function addToEnvironment(stack: string, config: Config): void {
    const name = `acme/consul/${stack}`;
    service.environments.set(name, { ...service.environments.get(name), ...config });

    const file = parse(readFile(stack)) as object;
    writeFileSync(getFile(stack), stringify({ environment: [`consul/${stack}`], ...file }));
  }

  function moveToEnvironment(stack: string, ...keys: readonly string[]): void {
    // `editConfig` would add a required setting to the file again.
    const file = parse(readFile(stack)) as { config: Config };
    const moved = Object.fromEntries(keys.map((key) => [key, file.config[key]]));
    for (const key of keys) Reflect.deleteProperty(file.config, key);

    writeFileSync(getFile(stack), stringify(file));
    addToEnvironment(stack, moved);
  }

  /** Gives the user's own organization a deployed stack of that name, with another management token. */
  async function createNamesake(stack: string): Promise<void> {
    const state = await project.expectSuccess(`pulumi stack export --show-secrets -s acme/${stack} 2>/dev/null`);
    const token = await readSecret("managementToken", servers);
    writeFileSync(
      join(project.workDir, "state.json"),
      state.replaceAll(token, ownToken).replaceAll('"acme"', `"${user}"`),
    );

    service.environments.set(`${user}/consul/${stack}`, service.environments.get(`acme/consul/${stack}`) ?? {});
    await project.expectSuccess(
      `pulumi stack init ${stack} --no-select && pulumi stack import -s ${stack} --file state.json`,
    );
  }

  before(async function () {
    await requirePulumi(this);
    const cloud = await startFakeAlicloud(createAccount("ap-southeast-5"));
    defer(() => cloud.stop());
    service = await startFakePulumiCloud();
    defer(() => service.stop());

    const login = { PULUMI_BACKEND_URL: service.url, PULUMI_ACCESS_TOKEN: user };
    project = new Project(servers, { ...cloud.env, ...login, CONSUL_BIN: await resolveTestedConsul() });
    defer(() => project.remove());
    await installPackage(project);
    copyExampleApplication(project);
    project.envVars.ACK_KUBECONFIG_FILE = join(project.workDir, "kubeconfig");
    writeFileSync(project.envVars.ACK_KUBECONFIG_FILE, cloud.account.clusters[0]?.kubeconfig ?? "");

    // The commands get their kubeconfig from ACK. Its API server denies every request.
    const apiServer = createServer((_, response) => response.writeHead(403).end());
    await once(apiServer.listen(0, "127.0.0.1"), "listening");
    defer(() => void apiServer.close());
    const server = `http://127.0.0.1:${(apiServer.address() as AddressInfo).port}`;
    for (const cluster of cloud.account.clusters) {
      cluster.kubeconfig = renderKubeconfig(user, { server, "insecure-skip-tls-verify": true }, { token: user });
    }

    await project.expectSuccess(`${cli} init acme/prod --two-stacks --region ap-southeast-5 --cluster platform`);
    // The commands would look for a bucket on the internet.
    project.editConfig((config) => (config["consul:backups"] = { everyHours: 1 }), servers);
    const readme = readFileSync(join(project.workDir, "orders/README.md"), "utf8");
    const block = parse(/```yaml\n([^]*?)```/.exec(readme)?.[1] ?? "") as { config?: Record<string, object[]> };
    const exampleApps = (block.config ?? (block as Record<string, object[]>))["consul:apps"] ?? [];
    addToEnvironment(agents, { "consul:apps": [...exampleApps, { name: "billing" }] });
    moveToEnvironment(agents, "consul:agents");

    setClusterId("first");
    for (const stack of [servers, agents]) await up(stack);
    for (const stack of [servers, agents]) await createNamesake(stack);
    for (const stack of [servers, agents]) {
      saved.set(stack, { file: readFile(stack), environment: service.environments.get(`acme/consul/${stack}`) ?? {} });
    }
    await project.expectSuccess(`pulumi stack select acme/${servers}`);
  });

  beforeEach(() => {
    service.requests.length = 0;
    for (const [stack, { file, environment }] of saved) {
      writeFileSync(getFile(stack), file);
      service.environments.set(`acme/consul/${stack}`, environment);
    }
  });

  /** Like `it`, and checks that nothing has read or changed a stack or an environment of the user's own. */
  function itInAcme(title: string, test: () => Promise<void>): void {
    it(title, async () => {
      await test();
      deepEqual(
        service.requests.filter((request) => request.includes(`/${user}/`)),
        [],
      );
    });
  }

  itInAcme("prints the secret of the selected stack", async () => {
    const token = (await project.expectSuccess(`${cli} secret managementToken 2>/dev/null`)).trim();

    notEqual(token, ownToken);
    equal(token, await readSecret("managementToken", servers));
  });

  it("leaves a name without an organization to Pulumi, and suggests commands with it", async () => {
    match(await project.expectSuccess(`${cli} secret managementToken --stack ${servers}`), new RegExp(ownToken));

    const { text } = await project.run(`${cli} due --stack ${servers} --json`);
    equal((JSON.parse(text) as { stack: string }).stack, `${user}/${servers}`);
    match((await project.run(`${cli} due --stack ${servers}`)).text, new RegExp(`^${user}/${servers}: `, "m"));
  });

  itInAcme("names the organization in the commands of its outputs", async () => {
    const outputs = await project.expectSuccess("pulumi stack output readme && pulumi stack output verify");

    doesNotMatch(outputs, unqualifiedCommand);
    match(outputs, /Edit `Pulumi\.prod-servers\.yaml`, then `pulumi up -s acme\/prod-servers /);
    match(outputs, /consul-alicloud verify acme\/prod-servers/);
  });

  itInAcme("names the organization when it rejects an update", async () => {
    const { "consul:agents": block } = service.environments.get(`acme/consul/${agents}`) as Config;
    service.environments.set(`acme/consul/${agents}`, { "consul:agents": block });
    project.editConfig(
      (config) => (config["consul:gate"] = { allowDeletion: ["app-tokens", "agents", "controller"] }),
      agents,
    );

    const urn = `urn:pulumi:${agents}::consul::consul:index:AccessTokens$consul:index:Grants::consul-access-grants`;
    await project.expectSuccess(`pulumi state protect '${urn}' --yes -s acme/${agents}`);

    const text = await project.expectFailure(`pulumi up -s acme/${agents} ${unattended}`);
    await project.expectSuccess(`pulumi state unprotect '${urn}' --yes -s acme/${agents}`);

    match(text, /pulumi state unprotect .* -s acme\/prod-agents/);
    doesNotMatch(text, unqualifiedCommand);
  });

  itInAcme("deploys an application's stack that refers to the agents", async () => {
    await project.expectSuccess("pulumi -C orders stack init acme/prod");
    await project.expectSuccess(`pulumi -C orders config set consulStack acme/consul/${agents}`);

    match(await project.expectSuccess(`pulumi -C orders up ${unattended}`), /created/);
  });

  itInAcme("does not start a rotation that has to remove a setting from ESC", async () => {
    addToEnvironment(servers, { "consul:gossip": { existingKey: Buffer.alloc(32, 1).toString("base64") } });

    match(
      await expectNoChange(`rotate gossip --stack acme/${servers} --yes`),
      /cannot edit consul:gossip\.existingKey, because/,
    );
  });

  itInAcme("rotates the agent token in the stack of its own agents", async () => {
    const oldToken = await readSecret("agentToken", agents);

    const text = await project.expectSuccess(`${cli} rotate agent-token --stack acme/${servers} --yes`);
    saved.set(servers, { file: readFile(servers), environment: {} });

    match(text, /deploy prod-servers, then prod-agents/);
    const token = await readSecret("agentToken", agents);
    notEqual(token, oldToken);
    equal(token, await readSecret("agentToken", servers));
  });

  itInAcme("finds an agents' stack whose consul:serversStack is in ESC", async () => {
    moveToEnvironment(agents, "consul:serversStack");

    match(
      await project.expectSuccess(`${cli} rotate ca --stack acme/${servers} --dry-run`),
      /deploy prod-servers, then prod-agents/,
    );
    match(await project.expectFailure(`${cli} verify acme/${servers}`), /403|Forbidden/);
  });

  it("does not deploy an agents' stack whose servers are those of another organization", async () => {
    const { text } = await project.run(`${cli} rotate agent-token --stack ${user}/${servers} --dry-run`);

    doesNotMatch(text, /prod-agents/);
    deepEqual(
      service.requests.filter((request) => request.includes(agents)),
      [],
    );
  });

  itInAcme("stops a rotation if it cannot tell whose agents a stack has", async () => {
    moveToEnvironment(agents, "consul:serversStack");
    service.environments.delete(`acme/consul/${agents}`);

    const text = await project.expectFailure(`${cli} rotate ca --stack acme/${servers} --dry-run`);

    match(text, /cannot read the settings of acme\/prod-agents, which may have agents of prod-servers/);
  });

  for (const keys of [["consul:serversStack"], []]) {
    const stack = keys.length > 0 ? "a stack that may have its agents" : "its agents' stack";

    itInAcme(`moves a server although it cannot open the environment of ${stack}, and says so`, async () => {
      moveToEnvironment(agents, ...keys);
      service.environments.delete(`acme/consul/${agents}`);
      const { config } = parse(readFile(servers)) as {
        config: { "consul:servers": { nodes: Record<string, string>[] } };
      };
      const { address = "", zone, vswitchId } = config["consul:servers"].nodes[0] ?? {};
      const placement = `--address ${address.replace(/\d+$/, "77")} --zone ${zone} --vswitch ${vswitchId}`;

      const text = await project.expectSuccess(
        `${cli} server replace consul-2 ${placement} --stack acme/${servers} --dry-run`,
      );

      match(text, /deploy prod-servers\n +warning: acme\/prod-agents is neither checked nor deployed/);
    });
  }

  /** Runs a command that must exit with 2, and leave the stack files and the stacks as they are. */
  async function expectNoChange(args: string): Promise<string> {
    const files = [servers, agents].map(readFile);
    const { status, text } = await project.run(`${cli} ${args}`);

    equal(status, 2, text);
    deepEqual([servers, agents].map(readFile), files);
    ok(!service.requests.some((request) => request.endsWith("/checkpoint")), "a stack was updated");
    return text;
  }

  for (const flags of [`--stack acme/${servers}`, `--stack acme/${agents} --step`]) {
    itInAcme(`does not edit a list from ESC in \`rotate app-token ${flags}\`, and lists the edits`, async () => {
      const text = await expectNoChange(`rotate app-token billing ${flags} --yes`);

      match(
        text,
        /cannot edit consul:apps, because it comes from Pulumi ESC\. .* Move it to Pulumi\.prod-agents\.yaml/,
      );
      match(text, /set apps\[\w+\]\.tokenGeneration to 2\n[^]*set apps\[\w+\]\.revokedGeneration to 1\n/);
    });
  }

  itInAcme("rotates an application's token once its list is in the stack file", async () => {
    const { "consul:apps": apps } = service.environments.get(`acme/consul/${agents}`) as Config;
    project.editConfig((config) => (config["consul:apps"] = apps), agents);

    const text = await project.expectSuccess(`${cli} rotate app-token billing --stack acme/${agents} --step --yes`);

    match(text, /secret appTokens\.billing --stack acme\/prod-agents/);
    match(await project.expectSuccess(`pulumi config get consul:apps -s acme/${agents}`), /"tokenGeneration":2/);
  });

  itInAcme("does not start a rotation in a block that is encrypted as a whole", async () => {
    await project.expectSuccess(`pulumi config set --secret consul:gossip '{}'`);

    match(
      await expectNoChange(`rotate gossip --stack acme/${servers} --yes`),
      /cannot edit consul:gossip, because it is encrypted/,
    );
  });

  itInAcme("does not start to move a server that ESC lists", async () => {
    const { config } = parse(readFile(servers)) as {
      config: { "consul:servers": { nodes: Record<string, string>[] } };
    };
    const { address = "", zone, vswitchId } = config["consul:servers"].nodes[0] ?? {};
    const placement = `--address ${address.replace(/\d+$/, "77")} --zone ${zone} --vswitch ${vswitchId}`;
    moveToEnvironment(servers, "consul:servers");

    const text = await expectNoChange(`server replace consul-2 ${placement} --stack acme/${servers} --yes`);

    match(text, /cannot edit consul:servers\.nodes, because it comes from Pulumi ESC/);
  });

  itInAcme("verifies the backups that ESC declares", async () => {
    moveToEnvironment(servers, "consul:version");
    addToEnvironment(servers, { "consul:version": testedVersion, "consul:backups": { bucket: "from-esc" } });

    const { text } = await project.run(`${cli} snapshot verify --backups --oss-endpoint "$ALIBABA_CLOUD_ENDPOINT_OSS"`);

    match(text, /FAILED oss:\/\/from-esc\//);
  });

  itInAcme("warns in `init` that it cannot see the servers that ESC lists", async () => {
    moveToEnvironment(servers, "consul:servers");

    const text = await project.expectSuccess(
      `${cli} init acme/second --region ap-southeast-5 --cluster platform --dry-run`,
    );

    match(text, /the stack prod-servers imports an ESC environment, which init does not open/);
  });

  itInAcme("says that `compose` cannot open an environment", async () => {
    writeFileSync(getFile("local"), "environment: [consul/local]\n");

    const text = await expectNoChange("compose").finally(() => rmSync(getFile("local")));

    match(text, /Pulumi\.local\.yaml imports a Pulumi ESC environment/);
  });

  it("has an invocation of every command that takes a stack", () => {
    const names = subcommands.map(({ create }) => create().name());

    deepEqual(names.sort(), [...Object.keys(invocations), ...commandsWithoutStack].sort());
  });

  for (const [command, runs] of Object.entries(invocations)) {
    for (const [args, result] of runs) {
      itInAcme(`runs \`${command} ${args}\` on the team's stack, or says why it cannot`, async () => {
        const { text } = await project.run(`${cli} ${command} ${args}`);

        match(text, result);
        doesNotMatch(text, unqualifiedCommand);
      });
    }
  }

  itInAcme("names the organization when the servers have lost their data", async () => {
    setClusterId("empty");
    const text = await up(servers).finally(() => setClusterId("first"));

    match(text, /snapshot restore latest --stack acme\/prod-servers/);
  });
});

describe("a user's own program on Pulumi Cloud", function () {
  this.timeout("10m");
  const defer = useCleanups();

  it("plans a rotation although the ESC environment of another stack cannot be opened", async function () {
    await requirePulumi(this);
    const service = await startFakePulumiCloud();
    defer(() => service.stop());
    const project = new Project("acme/mine", { PULUMI_BACKEND_URL: service.url, PULUMI_ACCESS_TOKEN: user });
    defer(() => project.remove());

    const args = { environment: "dev", version: "2.1.1", servers: buildServers("hij") };
    project.writeProgram(`new ConsulCluster("consul", ${JSON.stringify(args)}, {}, transports);`);
    project.useFakeServersInRotate();
    for (const stack of ["mine", "other"]) {
      writeFileSync(join(project.workDir, `Pulumi.${stack}.yaml`), `environment: [credentials/${stack}]\n`);
      await project.expectSuccess(`pulumi stack init acme/${stack}`);
    }
    service.environments.set("acme/credentials/mine", { "alicloud:region": "cn-hangzhou" });
    await project.expectSuccess(project.up);

    const main = `node --require ./lib/typescript-loader.js --eval 'require("./cli/main").main()' -- cli`;
    match(await project.expectSuccess(`${main} rotate gossip --stack acme/mine`), /Edit your program/);
  });
});
