import { deepEqual, equal, match, ok } from "assert/strict";
import { mkdirSync, writeFileSync } from "fs";
import { dirname, join } from "path";
import { stringify } from "yaml";
import { prodServersOutputs } from "../../cli/offline/fixtures";
import { parseState } from "../../components/pulumi/decrypted-state";
import { deriveAccessorId } from "../../lib/consul/acl/objects";
import { formatTokenUuid } from "../../lib/consul/config/secrets";
import { operationLockKey } from "../../lib/consul/lock/operation-lock";
import { useCleanups } from "../support/runner/cleanup";
import { testedVersion } from "../support/runner/consul-binary";
import { Project, requirePulumi } from "../support/engine/project";
import { forgetKubernetesObjects } from "../support/engine/alicloud/resources";
import { formatStackInit } from "../support/engine/vault";
import { useAgentPod } from "../support/fakes/agent-pod";
import { fakeAgentKubectl } from "../support/fakes/kubectl";
import { useCluster } from "../support/local/cluster";

// A stack of agents for existing servers, or for those of another stack: `up` writes to Consul through an agent pod.
// A fake API server runs the pod's commands against a local agent, and a fake kubectl does that for the CLI.

describe("contents in a stack without servers", function () {
  this.timeout(300_000);
  let project: Project;
  const defer = useCleanups();

  before(function () {
    return requirePulumi(this);
  });
  const cluster = useCluster();
  const { tempDir: directory } = cluster;
  const pod = useAgentPod();
  const formatCommand = (subcommand: string) => `pulumi ${subcommand} -s existing --non-interactive`;
  const up = formatCommand("up --yes --skip-preview");

  const writeFile = (path: string, text: string) => {
    const full = join(project.workDir, path);
    mkdirSync(dirname(full), { recursive: true });
    writeFileSync(full, text);
  };
  const readKey = (key: string) => cluster.api("server-1").get<string>(`kv/${key}?raw&consistent`);

  /** An update applies no tokens under the fake provider, so Consul denies an application's writes until this is called. */
  async function createAppToken(stack: string, app: string): Promise<void> {
    const state = parseState(await project.expectSuccess(`pulumi stack export --show-secrets -s ${stack}`));
    const password = state.find(({ urn }) => urn.endsWith(`::consul-access-${app}-1`));
    const secret = formatTokenUuid(String(password?.outputs?.result));
    const Rules = `key_prefix "config/${app}/" { policy = "write" }`;
    await cluster.api("server-1").put("acl/policy", { Name: app, Rules });
    const token = { AccessorID: deriveAccessorId(secret), SecretID: secret, Policies: [{ Name: app }] };
    await cluster.api("server-1").put("acl/token", token);
  }

  before(async function () {
    const { managementToken, runningNodes } = cluster;
    project = new Project("existing");
    defer(() => project.remove());
    writeFileSync(project.envVars.KUBECONFIG ?? "", pod.kubeconfig);
    const addresses = runningNodes.filter(({ role }) => role === "server").map(({ address }) => address);
    const settings = {
      "consul:environment": "prod",
      "consul:version": testedVersion,
      "consul:cluster": { context: "fake" },
      "consul:servers": { platform: "existing", addresses, managementToken },
      "consul:agents": {},
      "consul:contents": "contents/existing",
      "consul:apps": [
        { name: "orders", namespace: "shop", kv: { write: ["config/orders/"] }, contents: "contents/orders" },
      ],
    };
    writeFileSync(project.stackFile, stringify({ config: project.withRequiredSettings(settings) }));
    writeFile("contents/existing/kv/config/limit", "5");
    writeFile("contents/existing/entries/web.json", '{"Kind":"service-defaults","Name":"web","Protocol":"http"}');
    writeFile("contents/orders/kv/config/orders/currency", "EUR");
    await project.expectSuccess(formatStackInit("existing"));
  });

  it("fail the update if no agent pod is ready", async () => {
    pod.address = undefined;

    const text = await project.expectFailure(up);

    match(text, /no Consul agent pod in namespace consul is ready\. Requests to the servers go through an agent/);
  });

  it("are written through an agent, using an application's own token for its folder", async () => {
    pod.address = cluster.api("agent-1").address;

    const text = await project.expectFailure(up);
    equal(await readKey("config/limit"), "5");
    match(text, /kv\/config\/orders\/currency: 403/);

    await createAppToken("existing", "orders");

    match(await project.expectSuccess(up), /consul-contents: 1 added/);
    equal(await readKey("config/orders/currency"), "EUR");
  });

  it("are diffed, pulled and pushed through an agent", async () => {
    fakeAgentKubectl(directory, cluster.api("agent-1").address);
    // Equivalent to cli/bin.js, without installing packages.
    const cli = `node --require ./lib/typescript-loader.js --eval 'require("./cli/main").main()' consul-alicloud`;
    const contents = `PATH='${directory}':"$PATH" ${cli} contents`;
    match(
      await project.expectSuccess(`${contents} diff existing`),
      /Consul matches .*existing\n.*Consul matches .*orders/s,
    );

    await cluster.api("server-1").put("kv/config/orders/currency", "CNY");
    const { status, text } = await project.run(`${contents} diff existing --names`);
    equal(status, 1, text);
    match(text, /Consul matches .*existing\n.*: 1 differ from .*orders\n {2}kv\/config\/orders\/currency\n/);

    await project.expectSuccess(`${contents} pull existing kv/config/orders/currency --overwrite`);
    match(await project.expectSuccess("cat contents/orders/kv/config/orders/currency"), /^CNY$/m);

    writeFile("contents/orders/kv/config/orders/currency", "JPY");
    await project.expectSuccess(`${contents} push existing kv/config/orders/currency --yes`);
    equal(await readKey("config/orders/currency"), "JPY");
  });

  it("stay in Consul when the last folder is removed, and leave no record in the ledger", async () => {
    const listLedger = async () => {
      const keys = await cluster.api("server-1").get<string[]>("kv/?keys&consistent");
      return keys.filter((key) => key.startsWith("consul-contents/"));
    };
    ok((await listLedger()).length > 0);
    const currency = await readKey("config/orders/currency");
    project.editConfig((config) => {
      delete config["consul:contents"];
      config["consul:apps"] = [];
      // The API server does not list the pods that use the token.
      config["consul:gate"] = { allowDeletion: ["app-tokens"] };
    });
    project.saveDeployment();

    // The removal of an application must not depend on the ledger.
    pod.address = undefined;
    match(await project.expectSuccess(up), /warning: .*cannot remove this stack's records .*no Consul agent pod/);

    project.restoreDeployment();
    pod.address = cluster.api("agent-1").address;
    await project.expectSuccess(formatCommand("preview"));
    ok((await listLedger()).length > 0);

    await project.expectSuccess(up);
    deepEqual(await listLedger(), []);
    deepEqual([await readKey("config/limit"), await readKey("config/orders/currency")], ["5", currency]);
  });

  it("are repaired under the lock in an agent stack, whose agents are ready before the sync starts", async () => {
    const servers = new Project("servers", { PULUMI_BACKEND_URL: `file://${project.backend}` });
    defer(() => servers.remove());
    const outputs = { ...prodServersOutputs, consulVersion: testedVersion, managementToken: cluster.managementToken };
    writeFileSync(join(servers.workDir, "index.ts"), `export = ${JSON.stringify(outputs)};`);
    await servers.expectSuccess(`${formatStackInit("servers")} && ${servers.up}`);

    const settings = {
      "consul:environment": "prod",
      "consul:version": testedVersion,
      "consul:cluster": { context: "fake" },
      "consul:serversStack": "organization/consul/servers",
      "consul:agents": {},
      "consul:apps": [
        { name: "stock", namespace: "shop", kv: { write: ["config/stock/"] }, contents: "contents/stock" },
      ],
    };
    writeFile("Pulumi.agents.yaml", stringify({ config: project.withRequiredSettings(settings) }));
    writeFile("contents/stock/kv/config/stock/timeout", "30");
    // The first stack's objects have the same names.
    forgetKubernetesObjects(project.regionFile);
    const upAgents = "pulumi up -s agents --yes --skip-preview --non-interactive";
    pod.address = cluster.api("agent-1").address;
    match(await project.expectFailure(`${formatStackInit("agents")} && ${upAgents}`), /config\/stock\/timeout: 403/);
    await createAppToken("agents", "stock");
    await project.expectSuccess(upAgents);
    equal(await readKey("config/stock/timeout"), "30");

    // As after a restore: the files are unchanged, so no hook runs, and the sync is the last step.
    await cluster.api("server-1").delete("kv/config/stock/timeout");
    await cluster.api("server-1").delete("kv/consul-contents/?recurse");
    await project.expectSuccess(upAgents);

    equal(await readKey("config/stock/timeout"), "30");
    const keys = await cluster.api("server-1").get<string[]>("kv/?keys&consistent");
    ok(!keys.includes(operationLockKey), "the lock was not released");
  });
});
