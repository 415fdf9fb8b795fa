import { deepEqual, doesNotMatch, equal, rejects } from "assert/strict";
import { execFile } from "child_process";
import { once } from "events";
import { rmSync, symlinkSync, writeFileSync } from "fs";
import { connect } from "net";
import { join } from "path";
import { promisify } from "util";
import { findConfigDifferences } from "../../cli/commands/adopt/config-differences";
import { createStatusCommand } from "../../cli/commands/status/command";
import { Status } from "../../cli/health/evaluate";
import { loopbackConfig } from "../../cli/local-cluster/supervisor";
import { buildValidationJob } from "../../lib/update/agents/validation-job";
import { ports } from "../../lib/consul/config/node-config";
import { oldestReleaseKeys } from "../../lib/consul/config/keys";
import { omitUnsupportedKeys } from "../../lib/consul/config/versioned-keys";
import { stableJson } from "../../lib/util/stable-json";
import { reservePrefix } from "../support/local/addresses";
import { queryDns } from "../support/local/dns-client";
import { runCommand } from "../support/cli/run-command";
import { useCluster } from "../support/local/cluster";
import { testedVersion } from "../support/runner/consul-binary";

type Tree = Record<string, unknown>;

/** Runs a real cluster whose servers and agents set `extraConfig`. */
describe("extraConfig on a real cluster", function () {
  this.timeout(600_000);
  const nodes = loopbackConfig(reservePrefix(), 3, 1);
  const config = (key: "consul:servers" | "consul:agents", extraConfig: Tree) => ({
    [key]: JSON.stringify({ ...(JSON.parse(nodes[key] ?? "") as Tree), extraConfig }),
  });
  const ttl = (seconds: number) => ({ dns_config: { service_ttl: { orders: `${seconds}s` } } });

  const cluster = useCluster({
    config: {
      ...config("consul:servers", {
        ...ttl(30),
        Verify_Incoming_RPC: false,
        limits: { kv_max_value_size: 1_048_576 },
        node_meta: { rack: "a" },
        raft_snapshot_threshold: 4096,
        gossip_lan: { gossip_nodes: 4 },
      }),
      ...config("consul:agents", { ...ttl(30), http_config: { response_headers: { "X-Rack": "a" } } }),
    },
  });
  const directory = cluster.tempDir;

  before(async () => {
    for (const name of ["orders", "billing"]) {
      await cluster.api("agent-1").put("agent/service/register", { name, port: 8080 });
    }
  });

  /** Returns the TTL in seconds of a node's DNS answer for a service. */
  const getDnsTtl = (node: string, service: string) =>
    cluster.waitFor(`${service} does not resolve`, async () => {
      const { answers } = await queryDns(
        { address: cluster.node(node).address, port: ports.dns },
        `${service}.service.consul`,
      );
      const [answer] = answers;
      if (answer?.type !== "A") throw new Error("no A record");
      return answer.ttl;
    });
  const getRuntimeConfig = async (node: string) =>
    (await cluster.api(node).get<{ DebugConfig: Record<string, unknown> }>("agent/self")).DebugConfig;
  const reload = async (node: string) => {
    cluster.writeNodeFiles(node);
    await cluster.api(node).put("agent/reload");
  };
  const validate = (content: Tree) => {
    const file = join(directory, "validated.json");
    writeFileSync(file, JSON.stringify(content));
    return promisify(execFile)(cluster.consul, ["validate", file]);
  };

  it("is merged with the configuration that the stack generates", async () => {
    deepEqual([await getDnsTtl("agent-1", "orders"), await getDnsTtl("agent-1", "billing")], [30, 5]);
    deepEqual([await getDnsTtl("server-1", "orders"), await getDnsTtl("server-1", "billing")], [30, 5]);

    const server = await getRuntimeConfig("server-1");
    deepEqual([server.RaftSnapshotThreshold, server.GossipLANGossipNodes, server.DNSMaxStale], [4096, 4, "24h0m0s"]);

    const { headers } = await fetch(`http://${cluster.node("agent-1").address}:${ports.http}/v1/status/leader`);
    equal(headers.get("X-Rack"), "a");
  });

  it("makes `status` fail if it turns off mutual TLS", async () => {
    // These settings have no extraConfig, so only the servers can reveal it.
    const settings = Object.entries(nodes).flatMap(([key, value]) => ["--config", `${key}=${value}`]);
    let output = "";
    const args = ["local", "--dir", cluster.dir, "--json", ...settings];
    const exitCode = await runCommand(
      createStatusCommand(),
      args,
      (text) => void (output += text),
      () => undefined,
    );

    const { problems, toDo } = JSON.parse(output) as Status;
    equal(exitCode, 1);
    equal(problems.filter((problem) => /^server-\d accepts RPC without mutual TLS: /.test(problem)).length, 3, output);
    doesNotMatch(toDo.join(), /does not report/);
  });

  it("is all that `adopt` finds different from this project's nodes", async () => {
    const listDifferences = async (node: string) =>
      findConfigDifferences(await getRuntimeConfig(node), node.startsWith("server")).map(({ key }) => key);

    deepEqual(await listDifferences("server-1"), ["dns_config.service_ttl", "node_meta", "limits.kv_max_value_size"]);
    // An agent's metadata records its credentials.
    deepEqual(await listDifferences("agent-1"), [
      "dns_config.service_ttl",
      "node_meta",
      "http_config.response_headers",
    ]);
  });

  it("takes effect on reload for keys that Consul can reload", async () => {
    const limits = { http_max_conns_per_client: 1 };
    await cluster.update({ ...config("consul:servers", ttl(40)), ...config("consul:agents", { ...ttl(40), limits }) });

    const before = cluster.pid("server-1");
    for (const node of ["server-1", "agent-1"]) {
      await reload(node);
      deepEqual([await getDnsTtl(node, "orders"), await getDnsTtl(node, "billing")], [40, 5], node);
    }
    equal(cluster.pid("server-1"), before);

    const { address } = cluster.node("agent-1");
    const first = connect(ports.http, address);
    await once(first, "connect");
    const second = connect(ports.http, address);
    await once(second.resume(), "close");
    first.destroy();
  });

  it("knows only keys that Consul accepts", async () => {
    for (const [block, keys] of Object.entries(oldestReleaseKeys)) {
      const path = block.split(".").filter((name) => name !== "");
      const values = Object.fromEntries([...keys.split(/\s+/), "misspelt"].map((key) => [key, null]));
      const content = path.reduceRight<Tree>(
        (inner, name) => ({ [name]: name === "checks" ? [inner] : inner }),
        values,
      );

      const output = await validate(content).then(() => "", String);
      deepEqual(
        output.match(/invalid config key \S+/g)?.map((line) => line.split(/[ .]/).at(-1)),
        ["misspelt"],
        output,
      );
    }
  });

  it("is checked by the Job that precedes an agent rollout, while the agent runs", async () => {
    const template = { spec: { containers: [{ name: "consul" }] } };
    const job = buildValidationJob(template, { name: "job", node: "agent-1", labels: {}, deadlineSeconds: 1 });
    const [shell = "", ...args] = (job.spec?.template.spec?.containers[0]?.command ?? []).map((arg) =>
      arg.replace(/^\/consul\//, "agent-1/").replace("$(HOST_IP)", cluster.node("agent-1").address),
    );
    const runJob = () =>
      promisify(execFile)(shell, args, { cwd: cluster.dir, env: { PATH: `${directory}:${process.env.PATH}` } });
    symlinkSync(cluster.consul, join(directory, "consul"));
    const settings = join(cluster.dir, "agent-1/secrets/settings");
    writeFileSync(settings, JSON.stringify({ dns_config: { node_ttl: "soon" } }));
    await rejects(runJob(), /node_ttl/);

    writeFileSync(settings, "{}");
    await runJob();

    const file = join(cluster.dir, "agent-1/config/invalid.json");
    writeFileSync(file, JSON.stringify({ limits: { rpc_rate: "many" } }));
    await rejects(runJob(), /rpc_rate/).finally(() => rmSync(file));
  });

  it("is checked by `consul validate`, as on an instance, which names the invalid key", async () => {
    await validate({ data_dir: directory, server: false, gossip_lan: { gossip_nodes: 4 } });
    await rejects(validate({ data_dir: directory, limits: { rpc_rate: "many" } }), /rpc_rate/);
    await rejects(validate({ data_dir: directory, dns_confg: {} }), /invalid config key dns_confg/);
    await rejects(validate({ data_dir: directory, limits: {}, Limits: {} }), /invalid config key Limits/);
  });

  it("keeps its limits beside the workaround for idle RPC streams, with which a server starts", async () => {
    const extraConfig = { limits: { rpc_max_burst: 2000 } };
    await cluster.update({ "consul:version": "2.0.4", ...config("consul:servers", extraConfig) });

    // The tested binary may be older than the version that the configuration is for.
    const node = cluster.node("server-1");
    const files = node.files.map((file) => {
      if (!file.path.endsWith("/consul.json")) return file;
      return { ...file, content: stableJson(omitUnsupportedKeys(testedVersion, JSON.parse(file.content) as Tree)) };
    });
    await cluster.stopNode("server-1");
    cluster.start("server-1", { ...node, files });

    await cluster.waitFor("server-1 accepts no write", () => cluster.api("server-1").put("kv/idle-streams", "written"));
    // The leader has accepted that write, but server-1 knows the token only after it has replayed its log.
    await cluster.waitFor("server-1 rejects the token", () => getRuntimeConfig("server-1"));
    const { RPCHandshakeTimeout, RPCMaxBurst } = await getRuntimeConfig("server-1");
    deepEqual({ RPCHandshakeTimeout, RPCMaxBurst }, { RPCHandshakeTimeout: "0s", RPCMaxBurst: 2000 });
  });
});
