import { equal, match, ok } from "assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { dirname, join } from "path";
import { stringify } from "yaml";
import { parseState } from "../../cli/deployment/state";
import { Cluster, loopbackConfig, startCluster } from "../../cli/local-cluster/supervisor";
import { deriveAccessorId } from "../../lib/consul/acl";
import { formatTokenUuid } from "../../lib/consul/secrets";
import { testedConsul, testedVersion } from "../support/consul-binary";
import { needPrograms, Project } from "../support/engine/project";
import { fakeAgentKubectl } from "../support/fake-agent-kubectl";

// A stack of agents at servers that it has not made: `up` writes through an agent's pod. The pod is played by a kubectl that
// runs commands beside an agent of this machine.

describe("contents of Consul at servers of somebody else, by the real engine", function () {
  this.timeout(300_000);
  const directory = mkdtempSync(join(tmpdir(), "consul-contents-agents-"));
  let project: Project;
  let cluster: Cluster;
  const command = (what: string) => `PATH='${directory}':"$PATH" pulumi ${what} -s existing --non-interactive`;
  const up = command("up --yes --skip-preview");

  const file = (path: string, text: string) => {
    const full = join(project.workDir, path);
    mkdirSync(dirname(full), { recursive: true });
    writeFileSync(full, text);
  };
  const read = (key: string) => cluster.api("server-1").get<string>(`kv/${key}?raw&consistent`);

  before(async function () {
    needPrograms(this, "pulumi");
    const config = loopbackConfig("127.63.0", 3, 1);
    cluster = await startCluster({ dir: join(directory, "run"), config, binary: await testedConsul() });
    const { managementToken, runningNodes } = cluster;
    project = new Project("existing");
    const addresses = runningNodes.filter(({ role }) => role === "server").map(({ address }) => address);
    const settings = {
      "consul:environment": "prod",
      "consul:version": testedVersion,
      "consul:cluster": { context: "played" },
      "consul:servers": { platform: "existing", addresses, managementToken },
      "consul:agents": {},
      "consul:contents": "contents/existing",
      "consul:apps": [
        { name: "orders", namespace: "shop", kv: { write: ["config/orders/"] }, contents: "contents/orders" },
      ],
    };
    writeFileSync(project.stackFile, stringify({ config: settings }));
    file("contents/existing/kv/config/limit", "5");
    file("contents/existing/entries/web.json", '{"Kind":"service-defaults","Name":"web","Protocol":"http"}');
    file("contents/orders/kv/config/orders/currency", "EUR");
    await project.done("pulumi stack init existing");
  });
  after(async () => {
    await (cluster as Cluster | undefined)?.stop();
    (project as Project | undefined)?.remove();
    rmSync(directory, { recursive: true, force: true });
  });

  it("wait for an agent that is ready", async () => {
    fakeAgentKubectl(directory, cluster.api("agent-1").address, false);
    const { status, text } = await project.run(up);
    ok(status !== 0, text);
    match(text, /no agent of namespace consul is ready, and requests go through one of them/);
  });

  it("are written through an agent, those of an application with its own token", async () => {
    fakeAgentKubectl(directory, cluster.api("agent-1").address);
    const early = await project.run(up);
    equal(await read("config/limit"), "5");
    // The Job that makes the token is played: until the token is there, Consul refuses.
    ok(early.status !== 0, early.text);
    match(early.text, /kv\/config\/orders\/currency: 403/);
    const state = parseState(await project.done("pulumi stack export --show-secrets -s existing"));
    const made = state.find(({ urn }) => urn.endsWith("::consul-access-orders-1"));
    const secret = formatTokenUuid(String(made?.outputs?.result));
    const Rules = 'key_prefix "config/orders/" { policy = "write" }';
    await cluster.api("server-1").put("acl/policy", { Name: "orders", Rules });
    const token = { AccessorID: deriveAccessorId(secret), SecretID: secret, Policies: [{ Name: "orders" }] };
    await cluster.api("server-1").put("acl/token", token);
    match(await project.done(up), /consul-contents: 1 added/);
    equal(await read("config/orders/currency"), "EUR");
  });

  it("are compared and taken over through an agent", async () => {
    // What local/task.js does, but for the packages, which are there.
    const script = `require("./local/command").runAlone(require("./operate/contents").task, process.argv.slice(1))`;
    const node = `node --require ./lib/typescript-loader.js --eval '${script}'`;
    const contents = `PATH='${directory}':"$PATH" ${node}`;
    match(await project.done(`${contents} diff existing`), /Consul matches .*existing\n.*Consul matches .*orders/s);
    await cluster.api("server-1").put("kv/config/orders/currency", "CNY");
    const { status, text } = await project.run(`${contents} diff existing --names`);
    equal(status, 1, text);
    match(text, /Consul matches .*existing\n.*: 1 differ from .*orders\n {2}kv\/config\/orders\/currency\n/);
    await project.done(`${contents} pull existing kv/config/orders/currency --overwrite`);
    match(await project.done("cat contents/orders/kv/config/orders/currency"), /^CNY$/m);
    file("contents/orders/kv/config/orders/currency", "JPY");
    await project.done(`${contents} push existing kv/config/orders/currency`);
    equal(await read("config/orders/currency"), "JPY");
  });
});
