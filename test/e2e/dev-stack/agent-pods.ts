import type { V1DaemonSet, V1Pod } from "@kubernetes/client-node";
import { doesNotMatch, equal, match, ok, rejects } from "assert/strict";
import { execFileSync } from "child_process";
import { deriveAgentNodeId } from "../../../lib/consul/config/node-config";
import { formatKeyring } from "../../../lib/consul/config/gossip";
import { withTimeout } from "../../../lib/util/poll";
import { DevStack } from "../../support/e2e/dev-stack";
import { isPodReady } from "../../support/e2e/kubectl";
import { KubeNode } from "../../support/e2e/node";
import { consulNamespace } from "../../support/e2e/testbed";
import { eventually } from "../../support/harness/health";

// A part of dev-stack.test.ts: an agent's probes and its data directory. Each test continues from the state that the
// previous one left.

const dataDir = "/var/lib/consul-agent";

const countRestarts = ({ status }: V1Pod): number => status?.containerStatuses?.[0]?.restartCount ?? 0;

export function defineAgentPodTests(getStack: () => DevStack): void {
  let dev: DevStack;
  let node: KubeNode;
  let otherNode: KubeNode;
  let token: string;

  before(async () => {
    dev = getStack();
    [, otherNode, node] = dev.cluster.nodes;
    token = await dev.readOutput("managementToken");
  });

  afterEach(() => dev.waitUntilReady("server"));

  async function findPod({ name } = node): Promise<V1Pod> {
    const pod = (await dev.listPods("agent")).find(({ spec }) => spec?.nodeName === name);
    ok(pod, `${name} has no agent`);
    return pod;
  }

  const findPodName = async (on = node) => (await findPod(on)).metadata?.name ?? "";
  const sh = async (script: string, on = node) => (await dev.exec(await findPodName(on), "sh", "-c", script)).trim();
  const readLog = async () => dev.kubectl("logs", await findPodName(), "-c", "consul");

  const curl = (path: string) => `curl -sSf -m 30 -H 'X-Consul-Token: ${token}' "$CONSUL_HTTP_ADDR/v1/${path}"`;
  const get = (path: string, on = node) => eventually(`GET ${path} fails`, () => sh(curl(path), on));
  const put = (path: string, body = {}) =>
    eventually(`PUT ${path} fails`, () => sh(`${curl(path)} -X PUT -d '${JSON.stringify(body)}'`));

  /** @throws if the probe fails */
  async function runProbe(kind: "startup" | "readiness" | "liveness", on = node): Promise<void> {
    const { metadata, spec } = await findPod(on);
    await dev.exec(metadata?.name ?? "", ...(spec?.containers[0]?.[`${kind}Probe`]?.exec?.command ?? []));
  }

  const waitForReadiness = (expected: boolean, on = node) =>
    eventually(`readiness is not ${expected}`, async () => equal(isPodReady(await findPod(on)), expected), 300);

  const waitForMember = (status: string, { address } = node) =>
    eventually(
      `the member is not ${status}`,
      async () => match(await dev.consul("members"), new RegExp(`^${node.name} +${address}:8301 +${status}`, "m")),
      600,
    );

  const waitForCatalog = (hasLedger: boolean) =>
    eventually("the catalog is outdated", async () =>
      equal(/^ledger$/m.test(await dev.consul("catalog", "services")), hasLedger),
    );

  /** The DaemonSet avoids virtual nodes. */
  async function stopAgent(on = node): Promise<void> {
    await dev.kubectl("label", "node", on.name, "type=virtual-kubelet");
    await eventually("the pod still exists", () => rejects(findPod(on), /has no agent/));
  }

  async function restartAgent(whileStopped?: () => unknown, on = node): Promise<void> {
    await stopAgent(on);
    try {
      await whileStopped?.();
    } finally {
      await dev.kubectl("label", "node", on.name, "type-");
    }
    await waitForReadiness(true, on);
  }

  async function whileCutOffFromServers(nodes: readonly KubeNode[], work: () => Promise<void>): Promise<void> {
    const rule = "OUTPUT -p tcp --dport 8300 -j REJECT --reject-with tcp-reset";
    for (const each of nodes) await each.run(`iptables -I ${rule}`);
    try {
      await work();
    } finally {
      for (const each of nodes) await each.run(`iptables -D ${rule}`);
    }
  }

  it("stops without leaving, and restarts as the same node with its services", async () => {
    await put("agent/service/register", { Name: "ledger" });
    await waitForCatalog(true);

    await restartAgent(async () => {
      await waitForMember("(alive|failed)");
      await waitForCatalog(true);
    });

    equal(await sh("cat /consul/data/node-id"), deriveAgentNodeId(node.name));
    match(await get("agent/services"), /"ledger"/);
    await waitForMember("alive");
  });

  it("is not ready after a restart until its health checks have run", async () => {
    // Neither a TTL check without a heartbeat nor maintenance mode may delay the pod, although both have no output.
    const checks = [{ CheckID: "http", HTTP: `http://${node.address}:8500`, Interval: "20s" }, { TTL: "1h" }];
    await put("agent/service/register", { Name: "billing", Checks: checks });
    await put("agent/service/maintenance/billing?enable=true");

    await restartAgent();

    const restored = JSON.parse(await get("agent/checks")) as Record<string, { Status: string }>;
    equal(restored.http?.Status, "passing");
    // On its own, the probe gives up waiting only after 120 s.
    const isFinished = runProbe("startup").then(() => true);
    ok(await withTimeout(isFinished, 100_000, false));
    await put("agent/service/deregister/billing");
  });

  it("resets its state if a disk image copied another node's data", async () => {
    const copyData = () => execFileSync("cp", ["-a", `${node.varLib}/consul-agent`, otherNode.varLib]);
    await restartAgent(copyData, otherNode);

    equal(await sh("cat /consul/data/node-id", otherNode), deriveAgentNodeId(otherNode.name));
    doesNotMatch(await get("agent/services", otherNode), /ledger/);
  });

  it("keeps its node ID and is not locked out after a restart without its data", async () => {
    await restartAgent(() => node.run(`rm -r ${dataDir}`));

    equal(await sh("cat /consul/data/node-id"), deriveAgentNodeId(node.name));
    await waitForCatalog(false);
    doesNotMatch(await readLog(), /is reserved by node/);
  });

  it("restarts if it has missed a new gossip key", async () => {
    const keys = [await dev.readOutput("gossipKey"), Buffer.alloc(32).toString("base64")];
    const pod = await findPod();
    const restarts = countRestarts(pod);
    // The kubelet may remove an exited container at any time, and its log with it. A hard link keeps the log.
    const keptLog = "/var/log/agent-before-restart.log";
    await node.run(`ln /var/log/pods/*_${pod.metadata?.uid}/consul/${restarts}.log ${keptLog}`);

    await eventually("the agent has not restarted", async () => {
      await dev.overwriteSecretFiles(pod, { "gossip.keyring": formatKeyring(keys), revision: "missed\n" });
      match(await node.run(`cat ${keptLog}`), /has missed a change of the gossip keys/);
      ok(countRestarts(await findPod()) > restarts);
    });
    await restartAgent();
  });

  it("is not ready while it hangs, and its startup probe lets the liveness probe take over", async () => {
    await dev.whilePaused("agent", [node], async () => {
      await Promise.all([runProbe("startup"), rejects(runProbe("readiness"), /exit code 1/)]);
    });
    await waitForReadiness(true);
  });

  it("is not ready if it reaches no server while another agent does, and is ready if none does", async () => {
    await whileCutOffFromServers([node], async () => {
      await waitForReadiness(false);

      await whileCutOffFromServers(dev.cluster.nodes, () => dev.waitUntilReady("agent"));
    });
  });

  it("waits without an open HTTP port until it reaches a server", async () => {
    await whileCutOffFromServers([node], async () => {
      await dev.kubectl("delete", "pod", await findPodName());
      await eventually("the agent is not waiting", async () => match(await readLog(), /auto-encrypt|auto_config/i));

      await rejects(sh('curl -s "$CONSUL_HTTP_ADDR"'), /exit code 7/);
      await waitForReadiness(false);
    });

    await waitForReadiness(true);
  });

  const expectDns = (address: string) =>
    eventually("DNS fails", async () =>
      match(await sh(`nslookup -type=a consul.service.consul ${address}:8600`), /Address: 10\.244\./),
    );

  it("stays ready and serves DNS without a leader", async () => {
    await dev.whilePaused("server", [otherNode, node], async () => {
      await eventually("there is a leader", async () => equal(await get("status/leader"), '""'), 300);

      await eventually("the probe fails", () => runProbe("readiness"));
      await expectDns(node.address);
    });
  });

  describe("with `listen`, `leaveOnStop` and a low connection limit", () => {
    before(async () => {
      const extraConfig = { limits: { http_max_conns_per_client: 10 } };
      await dev.waitUntilReady("agent");
      await dev.up({ "consul:agents": { listen: ["127.0.0.1"], leaveOnStop: true, extraConfig } });
    });

    it("also listens on the node's loopback address", async () => {
      match(await sh("curl -s http://127.0.0.1:8500/v1/status/peers"), /:8300/);
      await expectDns("127.0.0.1");
    });

    it("stays ready and alive while its host's address is at the connection limit", async () => {
      const blockingQuery = 'curl -s "$CONSUL_HTTP_ADDR/v1/catalog/nodes?index=999999999" >/dev/null 2>&1 &';
      await eventually("the limit is not reached", () =>
        sh(`${blockingQuery.repeat(12)} sleep 1; curl -si "$CONSUL_HTTP_ADDR/v1/status/leader" | grep -w 429`),
      );

      await eventually("the probes fail", () => Promise.all([runProbe("readiness"), runProbe("liveness")]), 20);
    });

    it("leaves the cluster when it stops, and takes over a root-owned directory with its node ID", async () => {
      const id = "c0ffee00-0000-4000-8000-000000000001";

      await restartAgent(async () => {
        await waitForMember("left");
        await node.run(`echo ${id} >${dataDir}/node-id && chown -R 0:0 ${dataDir}`);
      });

      equal(await sh("cat /consul/data/node-id && stat -c %u:%g /consul/data/node-id"), `${id}\n100:1000`);
    });

    it("is restarted by the kubelet after losing a name conflict, and then joins", async () => {
      // After a leave, a peer can list the name as leaving for good (docs/contributing/assumptions/consul.md).
      const rejoined = "(alive|leaving)";
      await waitForMember(rejoined);
      await stopAgent(otherNode);

      // The same node name on a host with another address.
      const daemonSet = JSON.parse(
        await dev.kubectl("get", "daemonset/consul-agent", "-o", "json"),
        (_, value: { name?: string } | null) =>
          value?.name === "NODE_NAME" ? { name: "NODE_NAME", value: node.name } : value,
      ) as V1DaemonSet;
      const spec = Object.assign({}, daemonSet.spec?.template.spec, { nodeName: otherNode.name, affinity: undefined });
      const metadata = { name: "namesake", namespace: consulNamespace };
      await dev.cluster.kubectl.apply({ apiVersion: "v1", kind: "Pod", metadata, spec });

      await eventually("it has not lost the conflict", async () =>
        match(await dev.kubectl("logs", "namesake", "-c", "consul"), /minority in name conflict/),
      );
      await stopAgent(node);

      await waitForMember(rejoined, otherNode);
      await eventually("it has not restarted", async () => {
        const pod = await dev.cluster.kubectl.json<V1Pod>(["get", "pod/namesake", "-n", consulNamespace]);
        ok(countRestarts(pod) > 0);
      });
    });
  });
}
