import { deepEqual, doesNotMatch, equal, match } from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { stringify } from "yaml";
import { parseState } from "../../components/pulumi/decrypted-state";
import { programDir } from "../../cli/project/paths";
import { formatTokenUuid } from "../../lib/consul/config/secrets";
import { extractContentsDiff } from "../../policy/contents";
import { listWarnings } from "../../policy/diagnostics";
import { formatReport } from "../../policy/report";
import { testedVersion } from "../support/runner/consul-binary";
import { useContentsCluster } from "../support/local/contents-cluster";
import { checkOutOrSkip, Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import { useAgentPod } from "../support/fakes/agent-pod";
import { fakeAgentKubectl } from "../support/fakes/kubectl";
import { formatOrders, ordersKey } from "../support/fixtures/orders-document";
import { startCli } from "../support/local/local-project";
import { Files, writeFiles } from "../support/project/files";

describe("contents with the real engine", function () {
  this.timeout(900_000);
  before(async function () {
    await requirePulumi(this);
  });

  describe("and real Consul", () => {
    const test = useContentsCluster({ servers: 1 });
    const pod = useAgentPod();
    const orders = { name: "orders", namespace: "shop", kv: { write: ["config/"] } };
    const withOrders = { "consul:apps": [{ ...orders, contents: "data/orders" }] };
    let project: Project;

    const edit = (files: Files): void => writeFiles(join(project.workDir, "data"), files);
    const configure = (config: object): void => project.editConfig((current) => Object.assign(current, config));
    const assertKeys = async (keys: Record<string, string>): Promise<void> => deepEqual(await test.consul.keys(), keys);
    const up = (options = "", stack = "one"): Promise<string> =>
      project.expectSuccess(`pulumi up -s ${stack} --yes --skip-preview --non-interactive ${options}`);

    async function createStack(name: string, settings: object): Promise<void> {
      const { managementToken } = test.cluster;
      const config = {
        "consul:environment": "dev",
        "consul:version": testedVersion,
        "consul:cluster": { context: "fake" },
        "consul:servers": { platform: "existing", addresses: [test.cluster.node("server-1").address], managementToken },
        "consul:agents": {},
        ...settings,
      };
      writeFiles(project.workDir, {
        [`Pulumi.${name}.yaml`]: stringify({ config: project.withRequiredSettings(config) }),
      });
      await project.expectSuccess(formatStackInit(name));
    }

    /** An update applies no tokens under the fake Kubernetes provider. */
    async function createAppToken(stack = "one"): Promise<void> {
      const state = parseState(await project.expectSuccess(`pulumi stack export --show-secrets -s ${stack}`));
      const password = state.find(({ urn }) => urn.endsWith("::consul-access-orders-1"))?.outputs?.result;
      await test.consul.put("acl/policy", { Name: "orders", Rules: 'key_prefix "config/" { policy = "write" }' });
      await test.consul.put("acl/token", {
        SecretID: formatTokenUuid(String(password)),
        Policies: [{ Name: "orders" }],
      });
    }

    async function previewComment(): Promise<string> {
      await project.run("pulumi preview -s one --json --non-interactive >preview.json");
      const json = readFileSync(join(project.workDir, "preview.json"), "utf8");
      const digest: unknown = JSON.parse(json);
      const { status, text } = await project.run("pulumi stack output warnings --json -s one");

      return formatReport({
        stack: "one",
        changes: [],
        contentsDiff: extractContentsDiff(digest),
        warnings: listWarnings(digest),
        deployedWarnings: status === 0 ? (JSON.parse(text) as string[]) : [],
      });
    }

    beforeEach(async () => {
      project = new Project("one");
      project.envVars.PATH = `${test.directory}:${project.envVars.PATH}`;
      fakeAgentKubectl(test.directory, test.cluster.api("agent-1").address);
      writeFileSync(project.envVars.KUBECONFIG ?? "", pod.kubeconfig);
      pod.address = test.cluster.api("agent-1").address;
      await createStack("one", { "consul:contents": "data/main" });
      edit({ "main/kv/config/limit": "5", "orders/.gitkeep": "" });
    });
    afterEach(() => project.remove());

    it("keeps a key that moves to a stack that is deployed later", async () => {
      await createStack("two", { ...withOrders, "consul:cluster": { context: "fake", namespace: "two" } });
      await up();
      const before = await test.consul.get("kv/config/limit");

      edit({ "main/kv": null, "orders/kv/config/limit": "5" });
      for (const stack of ["one", "two"]) {
        await up("", stack);
        deepEqual(await test.consul.get("kv/config/limit"), before);
      }
    });

    it("writes nothing in a refresh or a destroy that runs the program", async () => {
      await up();
      edit({ "main/kv/config/limit": "6", "orders/kv/config/new": "1" });
      configure(withOrders);

      await project.expectSuccess("pulumi refresh --run-program -s one --yes --skip-preview");
      await assertKeys({ "config/limit": "5" });
      match(await previewComment(), /config\/limit/);

      // The stack has created the agents' token, so it is protected.
      const refusal = await project.expectFailure(`${project.destroy} --run-program`);
      doesNotMatch(refusal, /integrity failure| deleted /);

      await project.expectSuccess(`${project.destroy} --run-program --ignore-protect`);
      await assertKeys({ "config/limit": "5" });
      deepEqual(parseState(await project.expectSuccess("pulumi stack export -s one")), []);
    });

    it("applies a saved plan", async () => {
      await up();
      edit({ "main/kv/config/limit": "6" });

      await project.expectSuccess("pulumi preview -s one --save-plan plan.json");
      await up("--plan plan.json");
      await assertKeys({ "config/limit": "6" });
    });

    it("checks Consul even if the folders are unchanged", async () => {
      const restore = await test.consul.snapshot();
      await up();
      await restore();
      await up("--refresh");
      await assertKeys({ "config/limit": "5" });

      edit({ "main/kv/config/limit": "999", "main/entries/bad.json": { Kind: "service-splitter", Name: "web" } });
      match(await project.expectFailure(project.up), /Consul rejected:\s+entries\/bad\.json/);
      edit({ "main/kv/config/limit": "5", "main/entries": null });
      await up();
      await assertKeys({ "config/limit": "5" });
      await project.expectSuccess("pulumi preview -s one --expect-no-changes");

      await test.consul.putKeys({ "config/limit": "6" });
      match(await up(), /warning: consul-contents: .* have not changed:\s+kv\/config\/limit: changed in Consul/);
      edit({ "main/kv/config/limit": "7" });
      match(await project.expectFailure(project.up), /kv\/config\/limit \(changed in Consul\)\s+-6\s+\+7/);
      await project.expectSuccess(`${project.destroy} --ignore-protect`);
      await assertKeys({ "config/limit": "6" });
    });

    it("lets a rotation keep a hotfix, and stops it at a conflict before its first edit", async () => {
      const rotate = (app: string) => startCli(project, "rotate", "app-token", app, "--stack", "one", "--yes").result;
      const readStackFile = (): string => readFileSync(join(project.workDir, "Pulumi.one.yaml"), "utf8");
      const hotfix = { [ordersKey]: formatOrders({ poolSize: "50" }) };
      configure({ "consul:apps": [{ name: "orders" }, { name: "cart" }] });
      edit({ "main/kv/config/limit": null, [`main/kv/${ordersKey}`]: formatOrders() });
      await up();
      await test.consul.putKeys(hotfix);

      const rotated = await rotate("orders");
      equal(rotated.status, 0, rotated.stderr);
      match(rotated.stderr, /kv\/config\/orders\/data: changed in Consul/);
      await assertKeys(hotfix);

      // As after a restore from before the first sync.
      await test.consul.request("DELETE", "kv/consul-contents/?recurse");
      const before = readStackFile();
      match((await rotate("cart")).stderr, /already exists with a different value/);
      equal(readStackFile(), before);
    });

    it("previews masked changes and counts deletions, without access to Consul", async () => {
      edit({ "main/kv/a.yml": "client-secret: hunter2\nlimit: 5\n", "main/kv/dbPassword": "hunter2" });
      configure({ "consul:secretKeys": { pin: "hunter2" } });
      await up();
      pod.address = undefined;

      edit({ "main/kv/a.yml": "client-secret: hunter2\nlimit: 7\n", "main/kv/dbPassword": "hunter3" });
      configure({ "consul:secretKeys": { pin: "hunter3" } });
      const comment = await previewComment();
      const output = await project.expectSuccess("pulumi preview -s one --diff && pulumi stack export -s one");
      doesNotMatch(comment + output, /hunter/);
      match(output, /3 changed.*-limit: 5\s+\+limit: 7/s);
      match(comment, /3 changed\n~ kv\/a\.yml\n~ kv\/dbPassword\n~ kv\/pin\n```/);
      match(comment, /<summary>Warnings that the deployed[^]*dbPassword: may contain a plaintext secret/);

      configure({ "consul:apps": [{ name: "orders", namespace: "shop", preset: "spring" }] });
      edit({ "main/kv/config/ordrs/data": formatOrders({ password: "" }) });
      const [visible = ""] = (await previewComment()).split("<details>");
      match(visible, /ordrs\/data: may contain a plaintext secret[^]*can read config\/ordrs\//);
      doesNotMatch(visible, /dbPassword: may/);

      edit({ "main/kv/config/orders/data": "a:\n\tb: 1\n" });
      match(await project.expectFailure("pulumi preview -s one"), /data: line 2: YAML needs spaces[^]*\.consulignore/);

      edit({ "main/kv": null });
      match(await previewComment(), /\*\*This deletes 3 keys/);
      match((await project.run("pulumi preview -s one")).text, /refusing to delete 3 of the 4/);
    });

    it("warns before a deletion that it cannot see the folders of a stack with Pulumi ESC", async () => {
      edit({ "main/kv/moved": "1" });
      await up();
      writeFiles(project.workDir, { "Pulumi.shared.yaml": "environment: [consul/shared]\n" });
      edit({ "main/kv/moved": null });

      match(
        await project.expectSuccess("pulumi preview -s one"),
        /Pulumi ESC declares for shared\. If a deleted item has moved/,
      );
    });

    it("writes nothing if the update targets other resources, and follows a stack rename", async () => {
      await up();
      edit({ "main/kv/config/limit": "6" });
      await up("--target '**DaemonSet**'");
      await assertKeys({ "config/limit": "5" });

      await project.expectSuccess("pulumi stack rename renamed -s one");
      await up("", "renamed");
      await assertKeys({ "config/limit": "6" });
    });

    it("inserts a secret that another resource creates", async () => {
      edit({ "main/kv/config/limit": "${pulumi-secret:generated}" });
      writeFiles(project.workDir, {
        "index.ts": `
          import { Config } from "@pulumi/pulumi";
          import { RandomPassword } from "@pulumi/random/randomPassword";
          import { ConsulCluster } from "./stacks/component";
          const generated = new RandomPassword("generated", { length: 32 }).result;
          new ConsulCluster("own", {
            environment: "dev", version: "${testedVersion}", cluster: { context: "fake" },
            agents: { cache: { enabled: false } }, servers: new Config().requireObject("servers"),
            contents: "data/main", contentsSecrets: { generated }, secretKeys: { generated },
          });`,
      });
      match(await previewComment(), /own-contents: 2 added/);
      await up();

      const keys = await test.consul.keys();
      match(keys.generated ?? "", /^\S{32}$/);
      equal(keys["config/limit"], keys.generated);
    });

    it("upgrades a stack of 59dd39f in one update, and deletes nothing", async function () {
      const files = {
        "main/kv/config/limit": "5",
        "main/kv/config/limit.bak": "4",
        "main/kv/dbPassword": "hunter2",
        "main/kv/vault/core/keyring": "k",
        "main/entries/web.json": { Kind: "service-defaults", Name: "web", Protocol: "HTTP" },
        "orders/kv/config/currency": "EUR",
      };
      project.loadProgram(checkOutOrSkip(this, "59dd39f", test.directory));
      edit({ ...files, "main/kv/bin/path": "ignored by git" });
      // That release has no agents.cache.
      configure({ "consul:apps": [orders], "consul:agents": {} });
      await up();
      await createAppToken();
      configure(withOrders);
      await up();
      const before = await test.consul.keys();

      project.loadProgram(programDir);
      edit({ ...files, "main/kv/config/limit": "6", "orders/kv/config/currency": "CNY" });
      const preview = await project.expectSuccess("pulumi preview -s one --diff");
      match(preview, /consul-contents: 2 changed\n/);
      doesNotMatch(preview, /hunter/);
      match(await up(), /kv\/bin\/path: no longer managed/);
      await assertKeys({ ...before, "config/limit": "6", "config/currency": "CNY" });
      await project.expectSuccess("pulumi preview -s one --expect-no-changes");

      edit({ "orders/kv": null, "main/kv/vault": null });
      match(await up(), /consul-contents: 1 removed\s+Deleted:\s+kv\/config\/currency/);
    });
  });
});
