import { deepEqual, equal, ok } from "assert/strict";
import { execFile } from "child_process";
import { readFileSync, symlinkSync } from "fs";
import { join } from "path";
import { promisify } from "util";
import { programDir } from "../../cli/project/paths";
import { buildControllerFields } from "../../components/kubernetes/app-environment";
import { region } from "../support/e2e/account";
import { Cluster, startCluster } from "../support/e2e/cluster";
import { imageRegistry } from "../support/e2e/images";
import { isPodReady } from "../support/e2e/kubectl";
import { requireCluster } from "../support/e2e/prerequisites";
import { createStacks, Stacks } from "../support/e2e/stacks";
import { expectVerified } from "../support/e2e/verify";
import { appNamespace, apps, createAppNamespace, deployStock } from "../support/e2e/workload";
import { checkOutOrSkip } from "../support/engine/project";
import { eventually } from "../support/harness/health";
import { readStatefulResources } from "../support/released/stateful";
import { useCleanups } from "../support/runner/cleanup";
import { resolveTestedConsul, testedVersion } from "../support/runner/consul-binary";
import { useTempDir } from "../support/runner/temp-dir";

const release = "502ee5d0";
const stack = "prod";

describe(`the stack that \`init\` of ${release} writes, for a team that has only the package`, function () {
  this.timeout("40m");
  let cluster: Cluster;
  let stacks: Stacks;
  const directory = useTempDir();
  const defer = useCleanups();

  async function run(command: string): Promise<string> {
    const { status, stdout, stderr } = await stacks.start(command).result;

    equal(status, 0, `${command}\n${stdout}${stderr}`);
    return stdout;
  }

  /** @returns the names of the application's pods, once Consul returns exactly those */
  function waitUntilDiscovered(): Promise<unknown[]> {
    const check = async () => {
      const pods = await cluster.kubectl.listPods(appNamespace, "app=stock");
      const json = await run(
        `npx consul-alicloud exec -s ${stack} -- consul watch -type=service -service=stock -passingonly=true`,
      );
      const addresses = (JSON.parse(json) as { Service: { Address: string } }[]).map(({ Service }) => Service.Address);

      ok(pods.length > 0 && pods.every(isPodReady));
      deepEqual(addresses.sort(), pods.map(({ status }) => status?.podIP).sort());
      return pods.map(({ metadata }) => metadata?.name);
    };
    return eventually("the application is not discovered", check, 300);
  }

  before(async function () {
    await requireCluster(this);
    const source = checkOutOrSkip(this, release, directory);
    symlinkSync(join(programDir, "node_modules"), join(source, "node_modules"));
    await promisify(execFile)("npm", ["pack", "--silent", "--pack-destination", directory], { cwd: source });

    cluster = await startCluster();
    defer(() => cluster.destroy());
    stacks = await createStacks(cluster, [], { withKubectl: false, fromTarball: true });
    defer(() => stacks.remove());
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed()) console.error(await cluster.describe());
  });

  it("deploys with an application", async () => {
    await run(`npm init --yes && npm install '${directory}'/consul-alicloud-*.tgz`);
    await run(`npx consul-alicloud init ${stack} --environment prod --region ${region} --cluster platform`);

    // The test network has no route to the internet, so it needs mirrors.
    const { mirror } = cluster.network;
    stacks.configure(stack, {
      "consul:version": testedVersion,
      "consul:downloadMirror": mirror.url,
      "consul:downloadSha256": mirror.publish(testedVersion, readFileSync(await resolveTestedConsul())),
      "consul:imageRegistry": imageRegistry,
      "consul:apps": apps,
    });
    await createAppNamespace(cluster.kubectl);
    await stacks.up(stack);

    await deployStock(cluster.kubectl, {
      cache: {},
      springDiscovery: "heartbeat",
      controller: buildControllerFields(10),
    });
    await waitUntilDiscovered();
  });

  it("upgrades with nothing stateful replaced, and keeps the application's pods", async () => {
    const inspect = async () => ({
      resources: await readStatefulResources((args) => stacks.pulumi(args), stack),
      pods: await waitUntilDiscovered(),
    });
    const before = await inspect();

    // Both packages can have the same version.
    await run("rm -r node_modules/consul-alicloud package-lock.json && npm install ./consul-alicloud-*.tgz");
    await stacks.up(stack);

    ok(Object.keys(before.resources).length > 10);
    deepEqual(await inspect(), before);
    await stacks.pulumi(`preview -s ${stack} --expect-no-changes`);
  });

  it("passes `verify`", async () => {
    await expectVerified(stacks, stack);
  });
});
