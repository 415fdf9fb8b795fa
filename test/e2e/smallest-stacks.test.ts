import { deepEqual, equal, ok } from "assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { parse, stringify } from "yaml";
import { parseState } from "../../components/pulumi/decrypted-state";
import { readReadmeConfig } from "../support/docs/readme-stack";
import { region } from "../support/e2e/account";
import { Cluster, startCluster } from "../support/e2e/cluster";
import { publishToMirrors } from "../support/e2e/mirrors";
import { requireCluster } from "../support/e2e/prerequisites";
import { findJavaHome, installSpringJar } from "../support/e2e/spring-jar";
import { createStacks, Stacks } from "../support/e2e/stacks";
import { expectVerified } from "../support/e2e/verify";
import { appNamespace, createAppNamespace, deployStock } from "../support/e2e/workload";
import { listCredentials } from "../support/engine/credentials";
import { eventually } from "../support/harness/health";
import { useCleanups } from "../support/runner/cleanup";
import { skipFor } from "../support/runner/tools";

type Tree = Record<string, unknown>;

const stack = "prod";

/** An application on a VM, because only such a stack holds a token at all. */
const appProgram = `const pulumi = require("@pulumi/pulumi");
const { appAccess, consulOutputs } = require("consul-alicloud/outputs");
const consul = consulOutputs(new pulumi.StackReference("organization/consul/${stack}"));
exports.environment = appAccess(consul, "billing", new pulumi.Config().requireSecret("token")).environment;`;

/** Gives each of the README's settings, and no other, the test account's value where the README has an example. */
function fillIn(readme: unknown, account: unknown): unknown {
  if (Array.isArray(readme)) {
    return typeof readme[0] === "object" ? readme.map((item, i) => fillIn(item, (account as unknown[])[i])) : account;
  }
  if (typeof readme !== "object") return typeof readme === "string" ? account : readme;

  return Object.fromEntries(
    Object.entries(readme as Tree).map(([key, value]) => [key, fillIn(value, (account as Tree)[key])]),
  );
}

describe("the README's stack file, in an empty folder with the tarball", function () {
  this.timeout("20m").bail(true);
  let cluster: Cluster;
  let stacks: Stacks;
  const defer = useCleanups();

  async function run(command: string): Promise<string> {
    const { status, stdout, stderr } = await stacks.start(command).result;

    equal(status, 0, `${command}\n${stdout}${stderr}`);
    return stdout;
  }

  before(async function () {
    await requireCluster(this);
    cluster = await startCluster();
    defer(() => cluster.destroy());
    stacks = await createStacks(cluster, [], { withKubectl: false, fromTarball: true });
    defer(() => stacks.remove());
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed()) console.error(await cluster.describe());
  });

  it("deploys a cluster that passes `verify`", async () => {
    await run("npm init --yes && npm install ./consul-alicloud-*.tgz");
    await run(`npx consul-alicloud init ${stack} --region ${region} --cluster platform`);

    const path = join(stacks.workDir, `Pulumi.${stack}.yaml`);
    const file = parse(readFileSync(path, "utf8")) as { config: Tree };
    writeFileSync(path, stringify({ ...file, config: fillIn(readReadmeConfig(), file.config) }));

    stacks.configure(stack, await publishToMirrors(cluster.network));
    await stacks.up(stack);

    await expectVerified(stacks, stack);
  });

  it("leaves an application stack with the same passphrase no credential but its own", async () => {
    await createAppNamespace(cluster.kubectl);
    const apps = [
      { name: "stock", namespace: appNamespace, preset: "spring" },
      { name: "billing" },
      { name: "reports" },
    ];
    stacks.configure(stack, { "consul:apps": apps, "consul:springDiscovery": "heartbeat" });
    await stacks.up(stack);

    const app = join(stacks.workDir, "billing");
    mkdirSync(app);
    writeFileSync(join(app, "index.js"), appProgram);
    const runtime = { name: "nodejs", options: { typescript: false } };
    writeFileSync(join(app, "Pulumi.yaml"), stringify({ name: "billing", runtime, main: "index.js" }));
    await run("pulumi -C billing stack init app");
    await run(
      `npx consul-alicloud secret appTokens.billing --stack ${stack} | pulumi -C billing config set --secret token`,
    );
    await run("pulumi -C billing up --yes --skip-preview --non-interactive");

    const credentials = listCredentials(parseState(await run(`pulumi stack export -s ${stack} --show-secrets`)));
    const state = await run("pulumi -C billing stack export --show-secrets");
    const stored = credentials.filter(([, forms]) => forms.some((form) => state.includes(form)));

    ok(credentials.length > 8);
    deepEqual(
      stored.map(([name]) => name),
      ["consul-access-billing-1"],
    );
  });

  it("registers a real Spring service, which has its own token", async function () {
    if (findJavaHome() === undefined) skipFor(this, "Java is not installed");
    // Without the controller, nothing would open the manual's readiness gate.
    const { container } = await installSpringJar(cluster);

    await deployStock(cluster.kubectl, { cache: {}, springDiscovery: "heartbeat" }, { container, replicas: 1 });

    const [pod] = await cluster.kubectl.listPods(appNamespace, "app=stock");
    await eventually("the service does not pass in Consul", async () => {
      const json = await run(
        `npx consul-alicloud exec -s ${stack} -- consul watch -type=service -service=stock -passingonly=true`,
      );
      const addresses = (JSON.parse(json) as { Service: { Address: string } }[]).map(({ Service }) => Service.Address);
      deepEqual(addresses, [pod?.status?.podIP]);
    });
  });
});
