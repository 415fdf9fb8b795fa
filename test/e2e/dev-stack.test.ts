import assert from "assert/strict";
import { DevStack, useDevStack } from "../support/e2e/dev-stack";
import { eventually } from "../support/harness/health";
import { Cluster, waitForNode } from "../support/e2e/cluster";
import { combine, formatChanges, readSamples, summarize } from "../support/e2e/samples";
import { Stacks } from "../support/e2e/stacks";
import { consulNamespace, waitUntilCorrect } from "../support/e2e/testbed";
import { expectVerified, listChecks } from "../support/e2e/verify";
import { appNamespace, deployExample, deployWorkload, ordersConfig } from "../support/e2e/workload";
import { defineAgentPodTests } from "./dev-stack/agent-pods";
import { defineHookTests } from "./dev-stack/hooks";

const [server, agent] = ["consul-server-0", "daemonset/consul-agent"];

describe("the dev stack, with servers and agents in one Kubernetes cluster", function () {
  let dev: DevStack;
  let cluster: Cluster;
  let stacks: Stacks;
  useDevStack((created) => {
    dev = created;
    ({ cluster, stacks } = dev);
  });

  const listFiles = async (pod: string, pattern: string): Promise<string[]> =>
    (await dev.exec(pod, "sh", "-c", `cd /consul && stat -L -c '%n %a %g' ${pattern}`)).trim().split("\n");

  const removeWorkload = () =>
    cluster.kubectl.run(["delete", "daemonsets,deployments", "--all", "-n", appNamespace, "--cascade=foreground"]);

  it("deploys in one update, after which pods on every node find each other", async () => {
    await dev.up({ "consul:logLevel": "info" });

    await dev.consul("kv", "put", ordersConfig.key, ordersConfig.value);
    await cluster.kubectl.restart("kube-system", "deployment/coredns");
    await Promise.all([deployWorkload(cluster.kubectl), deployExample(cluster.kubectl)]);
    await waitUntilCorrect(cluster);
  });

  it("passes verify", async () => {
    assert.deepEqual(listChecks(await expectVerified(stacks, "dev"), "warning"), []);
  });

  for (const pod of [server, agent]) {
    it(`runs Consul in ${pod} as PID 1, unprivileged and on a read-only file system`, async () => {
      const status = await dev.exec(pod, "cat", "/proc/1/status");

      assert.match(status, /^Name:\sconsul$/m);
      assert.match(status, /^Uid:\s100\s/m);
      assert.match(status, /^CapBnd:\s0+\nCapAmb:\s0+\nNoNewPrivs:\s1\nSeccomp:\s2$/m);
      for (const path of ["/x", "/etc/x", "/consul/config/x", "/consul/secrets/x"]) {
        await assert.rejects(dev.exec(pod, "touch", path), /Read-only file system/);
      }
    });

    it(`exposes no secret in the arguments, environment or log of ${pod}`, async () => {
      const log = await cluster.kubectl.run(["logs", "-n", consulNamespace, pod, "-c", "consul"]);
      const visible = log + (await dev.exec(pod, "cat", "/proc/1/cmdline", "/proc/1/environ"));

      assert.match(visible, /-config-dir=\/consul\/secrets/);
      for (const name of ["gossipKey", "agentToken", "managementToken"]) {
        assert.ok(!visible.includes(await dev.readOutput(name)), name);
      }
    });
  }

  it("gives agents no secret of the servers, and makes secrets readable only by Consul's group", async () => {
    const withMode = (names: string[]) => names.map((name) => `secrets/${name} 440 1000`);
    const agentFiles = ["ca.pem", "gossip.keyring", "revision", "secrets.json", "settings"];
    const serverFiles = ["secrets.json", "server-key.pem", "server.pem", "tls.json"].map((name) => `${server}/${name}`);

    assert.deepEqual(await listFiles(agent, "secrets/*"), withMode(agentFiles));
    assert.deepEqual(await listFiles(server, `secrets/${server}/*`), withMode(serverFiles));
  });

  /** Each server's name is only in its own certificate. */
  async function expectHttpsAtOutputs(): Promise<void> {
    const ca = "/consul/secrets/ca.pem";
    assert.equal((await dev.exec(agent, "cat", ca)).trim(), await dev.readOutput("caCertificate"));

    const urls = JSON.parse(await dev.readOutput("serverUrls")) as string[];
    assert.equal(urls.length, 3);
    for (const url of [...urls, `https://consul-api.${consulNamespace}.svc:8501`]) {
      await eventually(`${url} fails`, () => dev.exec(agent, "curl", "-sSf", "--cacert", ca, `${url}/v1/status/peers`));
    }
  }

  it("serves HTTPS at the addresses in the outputs", expectHttpsAtOutputs);

  it("names each agent after its node, and saves a snapshot in a server pod", async () => {
    await eventually("the server does not list every agent", async () => {
      const members = await dev.consul("members");
      for (const { name, address } of cluster.nodes) {
        assert.match(members, new RegExp(`^${name} +${address}:8301 +alive`, "m"));
      }
    });

    const saved = await dev.consul("snapshot", "save", "/tmp/test.snap");
    assert.match(saved, /Saved and verified snapshot/);
  });

  it("names the nodes that reject a reload, and restarts no agent", async () => {
    const containers = await dev.listContainerIds("agent");

    stacks.configure("dev", { "consul:agents": { extraConfig: { dns_config: { unknown_key: true } } } });
    const [, rejected = ""] = /rejected the new settings(.*)/.exec(await stacks.upAndExpectFailure("dev")) ?? [];

    assert.ok(cluster.nodes.some(({ name }) => rejected.includes(name)));
    assert.deepEqual(await dev.listContainerIds("agent"), containers);
  });

  it("reloads a corrected setting, and rotates the agent token, gossip key and CA, without any restart", async () => {
    const containers = await dev.listContainerIds("server", "agent");
    const [oldKey, oldCa] = [await dev.readOutput("gossipKey"), await dev.readOutput("caCertificate")];

    for (const [generation, ...others] of [[1, 2], [2, 1], [2]]) {
      const output = await dev.up({
        "consul:gossip": { generation, alsoAccepted: others },
        "consul:certificates": { caGeneration: generation, caAlsoTrusted: others },
        "consul:tokens": { agentGeneration: 2 },
        "consul:agents": { extraConfig: { node_meta: { rack: "a" } } },
      });
      assert.doesNotMatch(output, /cannot confirm|still use an old/);
    }

    const nodes = await dev.consul("catalog", "nodes", "-node-meta=rack=a");
    for (const { name } of cluster.nodes) assert.ok(nodes.includes(name), nodes);
    assert.equal((await dev.consul("acl", "token", "list")).match(/^Description: +Agents/gm)?.length, 1);

    const keys = await dev.consul("keyring", "-list");
    assert.deepEqual([keys.includes(oldKey), keys.includes(await dev.readOutput("gossipKey"))], [false, true]);
    assert.ok(!(await dev.readOutput("caCertificate")).includes(oldCa));
    await expectHttpsAtOutputs();
    assert.deepEqual(await dev.listContainerIds("server", "agent"), containers);
  });

  it("restarts all servers and agents without a failed DNS lookup", async () => {
    const start = Date.now();

    stacks.configure("dev", { "consul:telemetryRetention": "600s" });
    await stacks.up("dev");
    await waitUntilCorrect(cluster);

    const probes = cluster.nodes.map((node) => readSamples(node, start));
    const { failedDns } = combine(probes.map(summarize));
    const timeline = probes.flatMap(formatChanges).join("\n");
    assert.equal(failedDns, 0, timeline);
  });

  it("recovers with its data after every node has lost power, which leaves two node IDs empty", async () => {
    await dev.consul("kv", "put", "before-power-loss", "kept");
    await cluster.nodes[2].run("truncate --no-create --size=0 /var/lib/volume/node-id /var/lib/consul-agent/node-id");

    for (const node of cluster.nodes) await node.powerOff();
    for (const node of cluster.nodes) await node.powerOn();
    for (const node of cluster.nodes) await waitForNode(cluster, node, "Ready");

    await waitUntilCorrect(cluster, { seconds: 600 });
    await dev.waitUntilReady("server");
    const value = await dev.consul("kv", "get", "before-power-loss");
    assert.equal(value, "kept\n");
  });

  describe("a pod with the hooks from the `apps` output", () => {
    before(removeWorkload);
    defineHookTests(() => dev);
  });

  // Last, because it leaves two nodes without their agent.
  describe("an agent's pod", () => {
    defineAgentPodTests(() => dev);
  });
});
