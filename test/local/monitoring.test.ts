import { deepEqual, equal, match, ok } from "assert/strict";
import { execFile, spawnSync } from "child_process";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { promisify } from "util";
import { parse } from "yaml";
import { logToStderr } from "../../cli/tools/progress";
import { buildTool } from "../../hack/tools/build";
import { snapshotMetricsKey } from "../../lib/consul/acl/applications";
import { ports } from "../../lib/consul/config/node-config";
import { supportsConfigKey } from "../../lib/consul/config/versioned-keys";
import { findOnPath } from "../../lib/util/executable";
import { stableJson } from "../../lib/util/stable-json";
import { extractSection } from "../support/docs/documents";
import { queryDns } from "../support/local/dns-client";
import { takeSnapshot } from "../support/local/snapshots";
import { useCluster } from "../support/local/cluster";
import { useTempDir } from "../support/runner/temp-dir";

const monitoring = join(__dirname, "..", "..", "monitoring");
const readMonitoringFile = (name: string) => readFileSync(join(monitoring, name), "utf8");
const rules = (
  parse(readMonitoringFile("rules.yaml")) as {
    groups: { rules: { alert?: string; record?: string; expr: string }[] }[];
  }
).groups.flatMap((group) => group.rules);

interface Panel {
  readonly title: string;
  readonly targets?: { readonly expr: string }[];
}

const panels = (JSON.parse(readMonitoringFile("dashboard.json")) as { panels: Panel[] }).panels;
const queries = [
  ...rules.map(({ alert, record = "", expr }) => ({ source: `rule ${alert ?? record}`, expr })),
  ...panels.flatMap(({ title, targets = [] }) => targets.map(({ expr }) => ({ source: `panel ${title}`, expr }))),
];

/** Consul 2 adds labels to these gauges, and keeps one without labels as NaN. */
function readExpiry(series: ReadonlyMap<string, number>, name: string): number {
  return [...series].find(([key, value]) => key.split("{")[0] === name && !Number.isNaN(value))?.[1] ?? 0;
}

describe("alerting rules and dashboard", function () {
  this.timeout(600_000);
  const directory = useTempDir();
  let promtool: string;

  before(async function () {
    this.timeout(3_600_000); // promtool may have to be built
    promtool = findOnPath("promtool") ?? (await buildTool("promtool", logToStderr));
  });

  const runPromtool = (...args: string[]) => promisify(execFile)(promtool, args, { cwd: monitoring });

  it("the rules pass promtool's lint", async () => {
    await runPromtool("check", "rules", "--lint=all", "--lint-fatal", "rules.yaml");
  });

  it("the rules pass their unit tests", async () => {
    await runPromtool("test", "rules", "rules.test.yaml");
  });

  it("every rule has a firing and a silent test case", () => {
    type Case = { alertname: string; exp_alerts: unknown[] };
    const { tests } = parse(readMonitoringFile("rules.test.yaml")) as { tests: { alert_rule_test: Case[] }[] };
    const cases = tests.flatMap((test) => test.alert_rule_test);
    const names = rules.flatMap(({ alert }) => alert ?? []).sort();

    for (const fires of [true, false]) {
      const tested = cases.filter(({ exp_alerts }) => exp_alerts.length > 0 === fires);
      deepEqual([...new Set(tested.map(({ alertname }) => alertname))].sort(), names, fires ? "firing" : "silent");
    }
  });

  it("every query is valid PromQL", async () => {
    ok(panels.length > 15);
    const recordingRules = queries.map(({ expr }, i) => ({
      record: `query:${i}`,
      expr: expr.replaceAll("$datacenter", "dc1"),
    }));
    const file = join(directory, "queries.yaml");
    writeFileSync(file, stableJson({ groups: [{ name: "queries", rules: recordingRules }] }));
    await runPromtool("check", "rules", file);
  });
});

describe("metrics of a real cluster", function () {
  this.timeout(600_000);
  // Local servers do not get the file from lib/consul/config/host-metrics.ts. Versions without the key omit it.
  const extraConfig = { telemetry: { enable_host_metrics: true } };
  const cluster = useCluster({ agents: 2, serverSettings: { extraConfig } });
  const directory = cluster.tempDir;

  /** Returns the value of each series, keyed by its name and labels. */
  async function scrape(node: string, path = "agent/metrics?format=prometheus"): Promise<Map<string, number>> {
    const body = await cluster.api(node).get<string>(path);
    const lines = body.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
    return new Map(lines.map((line) => [line.replace(/ \S+$/, ""), Number(/\S+$/.exec(line)?.[0])]));
  }

  const scrapeAll = async (role: "server" | "agent") => {
    const nodes = cluster.runningNodes.filter((node) => node.role === role);
    return Promise.all(nodes.map(async ({ name }) => ({ name, series: await scrape(name) })));
  };

  it("include every series that the rules and the dashboard query, on the expected role", async () => {
    const leader = await cluster.waitForLeader();
    await takeSnapshot(cluster, leader, join(directory, "snapshots"));
    for (const { address } of cluster.runningNodes) {
      await queryDns({ address, port: ports.dns }, "consul.service.consul");
    }
    await cluster.api("agent-1").put("kv/x", "1");
    await cluster.kill("agent-2"); // creates the series that counts failed members
    await cluster.waitFor("the agent was not marked as failed", async () => {
      const names = (await scrapeAll("server")).flatMap(({ series }) => [...series.keys()]);
      ok(names.some((series) => series.startsWith("consul_serf_member_failed")));
    });
    cluster.start("agent-2");
    await cluster.waitUntilReady();

    const snapshots = await scrape(leader, `kv/${snapshotMetricsKey}?raw`);
    const listSeries = async (role: "server" | "agent") =>
      (await scrapeAll(role)).flatMap(({ series }) => [...series.keys()]);
    const servers = [...(await listSeries("server")), ...snapshots.keys()];
    const agents = await listSeries("agent");

    const hasHostMetrics = supportsConfigKey(cluster.version, "telemetry.enable_host_metrics");
    // These nodes have no node-local cache and no controller.
    const nodeQueries = queries.filter(({ source }) => !/^rule Consul(Cache|Controller)/.test(source));
    let checkedCount = 0;
    for (const { source, expr } of nodeQueries) {
      for (const [, name = "", selector = ""] of expr.matchAll(/\b(consul_\w+)\b(?:\{([^}]*)\})?/g)) {
        if (name === "consul_datacenter") continue; // a label that the monitors add
        if (name.startsWith("consul_host_") && !hasHostMetrics) continue;
        const available = selector.includes('job="consul-agents"') ? agents : servers;
        const quantile = /quantile="[^"]*"/.exec(selector)?.[0] ?? "";
        const exists = available.some((series) => series.split("{")[0] === name && series.includes(quantile));
        ok(exists, `${source} queries ${name} ${quantile}, which no node exports`);
        checkedCount += 1;
      }
    }
    ok(
      checkedCount >= nodeQueries.length - 4,
      `checked only ${checkedCount} metric names in ${nodeQueries.length} queries`,
    );
  });

  it("have healthy values on the leader, and none that would fire an alert on other nodes", async () => {
    const leader = await cluster.waitForLeader();
    // A server updates its isLeader gauge every 10 s.
    await cluster.waitFor("the metrics do not agree with the leader", async () => {
      for (const { name, series } of await scrapeAll("server")) {
        equal(series.get("consul_server_isLeader"), name === leader ? 1 : 0, name);
        ok(readExpiry(series, "consul_agent_tls_cert_expiry") > 30 * 86400, name);
        if (name !== leader) continue;
        ok(readExpiry(series, "consul_mesh_active_root_ca_expiry") > 60 * 86400);
        deepEqual([series.get("consul_autopilot_healthy"), series.get("consul_autopilot_failure_tolerance")], [1, 1]);
      }
    });

    for (const { name, series } of await scrapeAll("agent")) {
      const secondsLeft = readExpiry(series, "consul_agent_tls_cert_expiry");
      ok(secondsLeft > 12 * 3600 && secondsLeft <= 72 * 3600, `${name}: ${secondsLeft} s`);
    }
  });

  it("show a failed server and a lost leader within seconds", async () => {
    const follower = cluster.runningNodes.find(({ name }) => name === "server-1" || name === "server-2")?.name ?? "";
    const leader = await cluster.waitForLeader();
    const down = follower === leader ? "server-3" : follower;

    await cluster.kill(down);
    await cluster.waitFor("the autopilot metrics do not show the failure", async () => {
      const now = await scrape(leader);
      deepEqual([now.get("consul_autopilot_healthy"), now.get("consul_autopilot_failure_tolerance")], [0, 0]);
    });

    await cluster.kill(leader);
    await cluster.waitFor("the last server still reports leadership", async () => {
      const survivors = await scrapeAll("server");
      equal(survivors.length, 1);
      equal(survivors[0]?.series.get("consul_server_isLeader"), 0);
    });

    cluster.start(down);
    cluster.start(leader);
    await cluster.waitUntilReady();
  });

  it("are discovered on every node by the scrape jobs in docs/operations/monitoring.md, without the operator", async () => {
    const promtool = await buildTool("promtool");
    const document = readFileSync(join(monitoring, "../docs/operations/monitoring.md"), "utf8");
    let config =
      /^```yaml\n(scrape_configs:[\s\S]*?)^```/m.exec(extractSection(document, "## Without the operator"))?.[1] ?? "";
    const servers = ["10.16.190.28", "10.16.190.40", "10.16.190.70"];
    servers.forEach((address, i) => (config = config.replaceAll(address, cluster.node(`server-${i + 1}`).address)));
    const tokenFile = join(directory, "metrics-token");
    writeFileSync(tokenFile, cluster.managementToken, { mode: 0o600 });
    config = config
      .replaceAll("/etc/prometheus/consul-token", tokenFile)
      .replaceAll("/etc/prometheus/consul-ca.pem", cluster.caFile)
      .replaceAll("server.dc1.consul", `server.${cluster.datacenter}.consul`)
      .replaceAll("datacenter: dc1", `datacenter: ${cluster.datacenter}`);
    ok(config.startsWith("scrape_configs:") && !/10\.16|\/etc\/|dc1/.test(config), config);

    const file = join(directory, "prometheus.yaml");
    writeFileSync(file, config);
    const runPromtool = async (...args: string[]) => (await promisify(execFile)(promtool, args)).stdout;
    match(await runPromtool("check", "config", file), /is valid prometheus config file syntax/);

    type Target = { labels: Record<string, string> };
    const discoverTargets = async (job: string) => {
      const targets = JSON.parse(
        await runPromtool("check", "service-discovery", "--timeout=5s", file, job),
      ) as Target[];
      const endpoints = targets.map(({ labels }) => `${labels.__address__ ?? ""} ${labels.consul_datacenter ?? ""}`);
      deepEqual([...new Set(targets.map(({ labels }) => labels.job))], [job]);
      return [...new Set(endpoints)].sort();
    };
    const listExpectedTargets = (role: string, port: number) =>
      cluster.nodes
        .filter((node) => node.role === role)
        .map(({ address }) => `${address}:${port} ${cluster.datacenter}`);
    deepEqual(await discoverTargets("consul-agents"), listExpectedTargets("agent", ports.http));
    for (const job of ["consul-servers", "consul-snapshots"]) {
      deepEqual(await discoverTargets(job), listExpectedTargets("server", ports.https));
    }
  });

  it("include snapshot metrics in valid exposition format, served over TLS as Prometheus scrapes them", async () => {
    const promtool = await buildTool("promtool");
    const { address } = cluster.node("server-1");
    const { stdout } = await promisify(execFile)("curl", [
      "-sSi",
      ...["--cacert", cluster.caFile, "-H", `Authorization: Bearer ${cluster.managementToken}`],
      ...["--connect-to", `server.${cluster.datacenter}.consul:${ports.https}:${address}:${ports.https}`],
      `https://server.${cluster.datacenter}.consul:${ports.https}/v1/kv/${snapshotMetricsKey}?raw=&stale=`,
    ]);

    const [head = "", body = ""] = stdout.split("\r\n\r\n");
    match(head, /^content-type: text\/plain/im, "Prometheus 3 rejects a target without a valid content type");
    const checked = spawnSync(promtool, ["check", "metrics"], { input: body, encoding: "utf8" });
    equal(checked.status, 0, checked.stdout + checked.stderr);

    const interval = /^consul_snapshot_interval_seconds (.*)$/m.exec(body)?.[1];
    equal(interval, "21600");
    const lastSuccess = Number(/^consul_snapshot_last_success_timestamp_seconds (.*)$/m.exec(body)?.[1]);
    ok(Math.abs(Date.now() / 1000 - lastSuccess) < 600);
  });
});
