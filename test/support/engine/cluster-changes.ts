// Changes to a deployed stack that must not disturb its agents. They run with the fake provider and with the real one.
import { deepEqual, doesNotMatch, equal, match, ok } from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { dirname, join } from "path";
import { stringify } from "yaml";
import { programDir } from "../../../cli/project/paths";
import { elementAt } from "../harness/health";
import { ackClusterId } from "../alicloud/account";
import { AckIdentities, createAckIdentities, renderKubeconfig } from "../alicloud/ack-identities";
import { FakeAlicloud, startFakeAlicloud } from "../alicloud/server";
import { checkOutOrSkip, Project } from "./project";
import { formatStackInit } from "./vault";
import { previewOperations } from "./steps";
import { useCleanups } from "../runner/cleanup";

export interface TestCluster {
  readonly realPlugins: Readonly<Record<string, string>>;
  /** Two `cluster` entries of a kubeconfig, with the same CA. */
  readonly endpoints: Readonly<Record<"public" | "private", object>>;
  createToken(user: string): Promise<string>;
  revokeToken?(user: string): Promise<void>;
  /** Throws unless the namespace exists, and the agents' DaemonSet does or does not. */
  assertAgents?(exist: boolean): Promise<void>;
}

interface Resource {
  readonly urn: string;
  readonly type: string;
  readonly created: string;
  readonly external?: boolean;
  readonly inputs?: object;
}

/** The last release that had no cluster identifier, and stored the deployer's kubeconfig. */
const earlierRelease = "0c71f1e";

const agents = { cache: { enabled: true } };
const settings = {
  "consul:environment": "dev",
  "consul:version": "1.22.7",
  "consul:cluster": { ackClusterId },
  "consul:servers": { platform: "existing", addresses: ["127.0.0.2"] },
  "consul:agents": agents,
};

/** Defines the tests. Each continues from the one before. */
export function testClusterChanges(getCluster: () => TestCluster): void {
  const defer = useCleanups();
  let fake: FakeAlicloud;
  let project: Project;
  let team: AckIdentities;
  let token: string;

  const configure = (key: string, value: object): void => project.editConfig((config) => (config[key] = value));
  const selectCluster = (access: object): void => configure("consul:cluster", { ...access, createNamespace: false });
  const exportState = (): Promise<string> => project.expectSuccess("pulumi stack export --show-secrets 2>/dev/null");

  async function signIn(user: string, endpoint: "public" | "private"): Promise<void> {
    elementAt(fake.account.clusters).kubeconfig = renderKubeconfig(user, getCluster().endpoints[endpoint], {});
    token = await getCluster().createToken(user);
    Object.assign(project.envVars, team.getEnv(user, token));
  }

  async function revoke(user: string): Promise<void> {
    team.revoke(user);
    await getCluster().revokeToken?.(user);
  }

  async function listResources(type: RegExp): Promise<Resource[]> {
    const { deployment } = JSON.parse(await exportState()) as { deployment: { resources: Resource[] } };
    return deployment.resources.filter((resource) => type.test(resource.type));
  }

  async function readField(type: RegExp, field: keyof Resource): Promise<object> {
    return Object.fromEntries((await listResources(type)).map((resource) => [resource.urn, resource[field]]));
  }

  /** What `rotate` and `server` check before they start. */
  async function hasChanges(): Promise<string> {
    const deployer = 'require("./cli/operation/pulumi-deployer").createPulumiDeployer("team", () => {})';
    const script = `${deployer}.then((deployer) => deployer.hasChanges()).then(String).then(console.log)`;
    return (await project.expectSuccess(`node -r ./lib/typescript-loader.js -e '${script}'`)).trim();
  }

  before(async function () {
    fake = await startFakeAlicloud();
    defer(() => fake.stop());
    project = new Project("team", fake.env, { realPlugins: getCluster().realPlugins });
    defer(() => project.remove());
    team = createAckIdentities(fake, dirname(project.workDir));

    writeFileSync(project.stackFile, stringify({ config: { "alicloud:region": fake.account.region, ...settings } }));
    project.loadProgram(checkOutOrSkip(this, earlierRelease, dirname(project.workDir)));
    await signIn("alice", "public");
    await project.expectSuccess(`${formatStackInit("team")} && ${project.up}`);
  });

  it("rejects a move to another cluster in the update that upgrades", async () => {
    project.loadProgram(programDir);
    const kubeconfig = renderKubeconfig("other", { server: `https://${fake.config.endpoint}` }, { token });
    configure("consul:cluster", { kubeconfig });

    match(await project.expectFailure("pulumi preview"), /selects another Kubernetes cluster/);
  });

  it("keeps the agents if one update upgrades, changes the API address and hands over the namespace", async () => {
    const longLived = /:(Namespace|DaemonSet|Service|ServiceAccount)$/;
    const before = await readField(longLived, "created");

    project.loadProgram(programDir);
    await signIn("bob", "private");
    selectCluster({ ackClusterId });
    await project.expectSuccess(project.up);

    const after = await readField(longLived, "created");
    deepEqual(after, { ...after, ...before });
    equal((await listResources(/:Namespace$/))[0]?.external, true);
    await getCluster().assertAgents?.(true);
  });

  it("keeps the deployer's credentials out of the state", async () => {
    ok(!(await exportState()).includes(token));
  });

  it("shows a second person no drift, after the last deployer's kubeconfig is revoked", async () => {
    await signIn("carol", "private");
    await revoke("bob");

    await project.expectSuccess("pulumi preview --refresh --expect-no-changes");
  });

  it("gives each person their own credentials for the private endpoint too", async () => {
    const start = fake.calls.length;
    selectCluster({ ackClusterId, privateEndpoint: true });
    await signIn("erin", "private");

    doesNotMatch(await project.expectSuccess(project.up), /replace/);
    ok(!(await exportState()).includes(token));
    ok(fake.calls.slice(start).some(({ params }) => params.PrivateIpAddress === "true"));

    const deployed = fake.calls.length;
    await signIn("carol", "private");
    await revoke("erin");
    await project.expectSuccess("pulumi preview --refresh --expect-no-changes");
    deepEqual(new Set(fake.calls.slice(deployed).map(({ params }) => params.PrivateIpAddress)), new Set(["true"]));
  });

  it("lets an operation start after a switch to a kubeconfig with another address of the cluster", async () => {
    await signIn("carol", "public");
    selectCluster({ kubeconfig: readFileSync(project.envVars.ACK_KUBECONFIG_FILE ?? "", "utf8"), context: "carol" });

    equal(await hasChanges(), "false");
  });

  it("replaces nothing for a context in the user's kubeconfig, wherever that file is", async () => {
    selectCluster({ context: "carol" });
    const copy = join(project.workDir, "kubeconfig");

    doesNotMatch(await project.expectSuccess(`KUBECONFIG="$ACK_KUBECONFIG_FILE" ${project.up}`), /replace/);
    await project.expectSuccess(
      `cp "$ACK_KUBECONFIG_FILE" ${copy}; KUBECONFIG=${copy} pulumi preview --expect-no-changes`,
    );
  });

  it("still replaces the objects for another cluster", async () => {
    const id = "c".padEnd(33, "0");
    fake.account.clusters.push({ ...elementAt(fake.account.clusters), id });
    selectCluster({ ackClusterId: id });

    ok((await previewOperations(project))["consul-agent"]?.includes("replace"));
  });

  it("restarts no agent when a configuration that never reached them is reverted", async () => {
    const mounted = /:(DaemonSet|ConfigMap|Secret)$/;
    const before = await readField(mounted, "inputs");
    selectCluster({ ackClusterId });

    // No pod runs here. Without the first guard, removing the cache fails the update where Consul's validation would.
    configure("consul:agents", { extraConfig: { gossip_lan: { probe_interval: "2s" } } });
    const program = join(project.workDir, "components/guards/list.ts");
    writeFileSync(program, readFileSync(program, "utf8").replace("createCachePreflight(cluster)", "undefined"));
    match(await project.expectFailure(project.up), /would remove the node-local cache/);
    project.loadProgram(programDir);
    match(await exportState(), /probe_interval/);

    configure("consul:agents", agents);
    await project.expectSuccess(project.up);
    deepEqual(await readField(mounted, "inputs"), before);
  });

  it("explains a failed refresh to someone without access", async () => {
    await revoke("carol");
    // The engine hides a provider's standard error by default.
    const output = await project.expectFailure("pulumi refresh --preview-only --debug");
    match(output, /cannot get your credentials for ACK cluster/);
  });

  it("lets the next person refresh and destroy the stack, which leaves the namespace", async () => {
    await signIn("dave", "public");
    await project.expectSuccess(`${project.destroy} --refresh`);
    await getCluster().assertAgents?.(false);
  });
}
