// To replace an object that has a fixed name, Pulumi deletes it first, and before it the objects that took an input from
// it. test/program/setting-classes.test.ts walks every setting.
import { deepEqual, match, notDeepEqual, ok } from "assert/strict";
import { copyFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../cli/project/paths";
import { initStack, initStackFile } from "../../hack/generate/init-stack";
import { Project, requirePulumi } from "../support/engine/project";
import { updateRegion } from "../support/engine/region";
import { exportResources } from "../support/engine/rejection";
import { formatStackInit } from "../support/engine/vault";
import { applyChange, Change } from "../support/program/setting-changes";
import { useCleanups } from "../support/runner/cleanup";

describe("changing a setting of the stack that `init` writes", function () {
  this.timeout(900_000);
  let project: Project;
  const defer = useCleanups();

  async function readOutputs(name: string, kind: string): Promise<unknown> {
    const resources = await exportResources(project);
    return resources.find(({ urn }) => urn.endsWith(`:${kind}::${name}`))?.outputs;
  }

  /** @returns the Kubernetes objects that the update has deleted or replaced */
  async function deploy(change: Change): Promise<string[]> {
    const before = await exportResources(project);
    project.editConfig((config) => applyChange(config, change));
    await project.expectSuccess(project.up);

    const remaining = new Set((await exportResources(project)).map(({ id }) => id));
    const deleted = before.filter(({ type, id }) => type.startsWith("kubernetes:") && !remaining.has(id));
    return deleted.map(({ urn }) => urn.replace(/.*:(\w+)::/, "$1 ")).sort();
  }

  before(async function () {
    await requirePulumi(this);
    project = new Project(initStack);
    defer(() => project.remove());
    copyFileSync(join(programDir, initStackFile), project.stackFile);
    project.useFakeServers();
    project.editConfig((config) => applyChange(config, { cluster: { context: "fake" } }));

    await project.expectSuccess(`${formatStackInit(initStack)} && ${project.up}`);
    project.saveDeployment();
  });

  afterEach(() => project.restoreDeployment());

  it("replaces only the DNS Service to pin its address", async () => {
    const { spec } = (await readOutputs("consul-dns-service", "Service")) as { spec: { clusterIP: string } };

    deepEqual(await deploy({ "dns.clusterIp": spec.clusterIP }), ["Service consul-dns-service"]);
  });

  it("keeps the caches if a DNS address is taken, even with --continue-on-error, and gives them the next one", async () => {
    const readCache = async () => ({
      configMap: await readOutputs("consul-cache-config", "ConfigMap"),
      daemonSet: await readOutputs("consul-cache", "DaemonSet"),
    });
    const before = await readCache();
    updateRegion(project.regionFile, (region) => (region.unavailable = ["172.21.10.54"]));
    project.editConfig((config) => applyChange(config, { "dns.clusterIp": "172.21.10.54" }));

    match(await project.expectFailure(`${project.up} --continue-on-error`), /already allocated/);

    deepEqual(await readCache(), before);
    deepEqual(await deploy({ "dns.clusterIp": "172.21.10.55" }), [
      "ConfigMap consul-cache-config",
      "Service consul-dns-service",
    ]);
    ok(JSON.stringify(await readOutputs("consul-cache-config", "ConfigMap")).includes("172.21.10.55"));
  });

  it("updates an application's ConfigMaps and its Secret in place", async () => {
    const readData = async () => ({
      configMap: await readOutputs("consul-app-access-orders", "ConfigMap"),
      secret: await readOutputs("consul-access-orders", "Secret"),
    });
    const before = await readData();

    const deleted = await deploy({ springDiscovery: "http-check", "apps.0.tokenGeneration": 2 });

    deepEqual(deleted, []);
    const after = await readData();
    notDeepEqual(after.configMap, before.configMap);
    notDeepEqual(after.secret, before.secret);
  });
});
