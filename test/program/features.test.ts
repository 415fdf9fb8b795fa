import { deepEqual, equal, match, notDeepEqual, ok, rejects } from "assert/strict";
import { readFileSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { FixtureProviders, prodServersOutputs, runFixture } from "../../cli/offline/fixtures";
import { RegisteredResource } from "../../cli/offline/resource-recorder";
import { ProgramRun } from "../../cli/offline/run-program";
import { buildAppAccess } from "../../components/kubernetes/apps/app-environment";
import { resolveLink } from "../../hack/site/links";
import { deriveAccessorId } from "../../lib/consul/acl/objects";
import { getGrantOwner } from "../../lib/consul/acl/applications";
import { decompressUserData } from "../../lib/instance/boothook";
import { disableFeatures, editConfigBlock } from "../support/program/edit";
import {
  decodeBase64,
  findResource,
  getResource,
  listGrants,
  listResources,
  listValidAccessorIds,
  readSecretData,
} from "../support/program/resources";

type Tree = Readonly<Record<string, unknown>>;

const orders = { name: "orders", namespace: "shop", services: ["orders"], kv: { read: ["config/orders/"] } };
const billing = { name: "billing", namespace: "finance", services: ["billing"] };

/** Runs a stack with only the given features enabled. */
function runWith(settings: Record<string, unknown>, stack = "prod") {
  return runFixture(stack, (config) => {
    disableFeatures(config);
    for (const [key, value] of Object.entries(settings)) config[`consul:${key}`] = JSON.stringify(value);
  });
}

const getMetadata = ({ inputs }: RegisteredResource) => inputs.metadata as { name: string; namespace: string };

/** The CIDR blocks that may connect to the servers' HTTPS API. */
const listHttpsSources = ({ resources }: ProgramRun) =>
  resources.filter(({ name }) => name.startsWith("consul-https-")).map(({ inputs }) => inputs.cidrIp);

describe("applications", () => {
  it("create no resources and open no port if consul:apps is not set", async () => {
    const run = await runWith({});

    deepEqual(run.outputs.apps?.value, {});
    for (const { name } of run.resources) ok(!/access|consul-snapshot|monitoring/.test(name), name);
    deepEqual(listHttpsSources(run), ["10.16.250.0/24"]);
  });

  it("can all be removed in prod, which lifts protection but keeps the resource that revokes their access", async () => {
    const apiServer = "https://10.16.0.10:6443";
    const isProtected = (run: ProgramRun) => getResource(run, "consul-login-reviewer").options.protect;

    const populated = await runWith({ apps: [orders], logins: { apiServer, namespaces: [{ namespace: "web" }] } });
    equal(isProtected(populated), true);

    const empty = await runWith({ apps: [], logins: { apiServer, namespaces: [] } });
    deepEqual({ isProtected: isProtected(empty), grants: listGrants(empty) }, { isProtected: false, grants: [] });
    equal(findResource(empty, "consul-access-orders"), undefined);
  });

  it("each get a token in a Secret in their namespace", async () => {
    const run = await runWith({ apps: [orders, billing] });

    for (const { name, namespace } of [orders, billing]) {
      const secret = getResource(run, `consul-access-${name}`);
      deepEqual(getMetadata(secret).namespace, namespace);
      deepEqual(secret.secretInputs, ["data"]);

      const token = {
        namespace,
        secretName: `${name}-consul-token`,
        key: "token",
        accessorId: deriveAccessorId(readSecretData(run, secret.name).token ?? ""),
      };
      deepEqual((run.outputs.apps?.value as Tree)[name], buildAppAccess(token));
    }
    equal(run.outputs.apps?.secret, false);
  });

  it("are applied as exactly the desired ACL objects, which the state records without secrets", async () => {
    const logins = { apiServer: "https://10.16.0.10:6443", namespaces: [{ namespace: "web", services: ["web"] }] };
    const run = await runWith({ apps: [orders, billing], logins, exportSecrets: true });

    const id = getGrantOwner({ project: "consul", stack: "prod" }).replace("consul-alicloud:apps:", "");
    const tokens = ["orders", "billing"].map((name) => readSecretData(run, `consul-access-${name}`).token ?? "");
    deepEqual(listValidAccessorIds(run), tokens.map(deriveAccessorId));
    deepEqual(
      listGrants(run).flatMap(({ Name }) => Name ?? []),
      [`app_${id}_orders`, `app_${id}_billing`, `login_${id}_web`, `kubernetes-${id}`],
    );

    const text = JSON.stringify(getResource(run, "consul-access-grants").inputs);
    for (const secret of [...tokens, String(run.outputs.managementToken?.value)]) ok(!text.includes(secret));
    match(text, /"ServiceAccountJWT":"digest [0-9a-f]+"/);
  });

  it("open the ECS servers' HTTPS port to the node networks only for scraping or the catalog sync", async () => {
    const [operators, nodes] = ["10.16.250.0/24", "10.16.0.0/16"];
    const logins = { apiServer: "https://10.16.0.10:6443", namespaces: [{ namespace: "web" }] };
    const withGrpc = await runFixture("prod", (config) => {
      disableFeatures(config);
      config["consul:apps"] = JSON.stringify([orders]);
      editConfigBlock(config, "servers", (servers) => (servers.grpc = true));
    });

    deepEqual(listHttpsSources(await runWith({ apps: [orders], logins, monitoring: { scrape: false } })), [operators]);
    deepEqual(listHttpsSources(await runWith({ monitoring: {} })).sort(), [nodes, operators]);
    deepEqual(listHttpsSources(withGrpc).sort(), [nodes, operators]);
  });

  it("are applied again if and only if their settings change", async () => {
    const getInputs = async (apps: unknown[]) => getResource(await runWith({ apps }), "consul-access-grants").inputs;
    const first = await getInputs([orders]);
    deepEqual(await getInputs([orders]), first);

    const variants = [
      [orders, billing],
      [{ ...orders, services: ["orders*"] }],
      [{ ...orders, tokenGeneration: 2 }],
      [],
    ];
    for (const apps of variants) notDeepEqual(await getInputs(apps), first, JSON.stringify(apps));
  });

  it("have a different ACL owner in an agents-only stack than in the servers stack", async () => {
    const run = await runWith({ apps: [orders] }, "prod-agents");

    const { owner, servers } = getResource(run, "consul-access-grants").inputs;
    equal(owner, getGrantOwner({ project: "consul", stack: "prod-agents" }));
    ok(JSON.stringify(servers).includes("https://10.18.190.28:8501"));
  });
});

describe("backups", () => {
  const bucket = "ops-consul-backups";

  it("add only a timer on each server if there is no bucket", async () => {
    const run = await runWith({ backups: { everyHours: 4, keep: 10 } });

    const servers = listResources(run, "Instance");
    equal(servers.length, 3);
    for (const { inputs } of servers) {
      const text = decompressUserData(decodeBase64(inputs.userData));
      ok(text.includes("snapshot.sh /opt/consul/snapshots 10 4\n"));
      ok(text.includes("OnCalendar=*-*-* 00/4:17:00 UTC"));
      equal(inputs.roleName, undefined);
    }
    ok(!run.resources.some(({ type }) => /:oss|:ram/.test(type)));
  });

  it("delete expired snapshots after noncurrentDays, without expiring them earlier", async () => {
    const run = await runWith({ backups: { bucket, bucketDays: 30, noncurrentDays: 7 } });

    const [rule] = getResource(run, "consul-backups").inputs.lifecycleRules as Tree[];
    deepEqual([rule?.expirations, rule?.noncurrentVersionExpirations], [[{ days: 30 }], [{ days: 7 }]]);
  });

  it("use a private, encrypted, versioned bucket with a lifecycle rule, protected in prod", async () => {
    const run = await runWith({ backups: { bucket, prefix: "prod/", bucketDays: 30 } });

    const { inputs, options } = getResource(run, "consul-backups");
    equal(inputs.bucket, bucket);
    deepEqual(inputs.serverSideEncryptionRule, { sseAlgorithm: "AES256" });
    deepEqual(inputs.versioning, { status: "Enabled" });

    const rules = inputs.lifecycleRules as Tree[];
    deepEqual(
      rules.map(({ enabled, prefix, expirations }) => ({ enabled, prefix, expirations })),
      [{ enabled: true, prefix: "prod/", expirations: [{ days: 30 }] }],
    );
    deepEqual(rules[0]?.noncurrentVersionExpirations, [{ days: 30 }]);
    equal(inputs.forceDestroy, undefined);
    equal(options.protect, true);
    equal(getResource(run, "consul-backups-private").inputs.blockPublicAccess, true);
  });

  it("keep their public access block if a destroy cannot delete the bucket", async () => {
    const run = await runWith({ backups: { bucket } });
    equal(getResource(run, "consul-backups-private").options.retainOnDelete, true);
    equal(getResource(run, "consul-backups").options.retainOnDelete, false);
  });

  it("get their redundancy when the bucket is created, and never replace it for that", async () => {
    for (const redundancy of [undefined, "ZRS"]) {
      const { inputs, options } = getResource(await runWith({ backups: { bucket, redundancy } }), "consul-backups");
      equal(inputs.redundancyType, redundancy);
      deepEqual(options.ignoreChanges, ["redundancyType"]);
    }
  });

  it("are uploaded with a role that exists at first boot and can only put objects under the prefix", async () => {
    const run = await runWith({ backups: { bucket, prefix: "prod/" } });

    const policy = JSON.parse(String(getResource(run, "consul-backups-put").inputs.policyDocument)) as Tree;
    deepEqual(policy.Statement, [
      { Action: ["oss:PutObject"], Effect: "Allow", Resource: [`acs:oss:*:*:${bucket}/prod/*`] },
    ]);

    const role = getResource(run, "consul-backups-role");
    const trust = JSON.parse(String(role.inputs.assumeRolePolicyDocument)) as { Statement: Tree[] };
    deepEqual(trust.Statement, [
      { Action: "sts:AssumeRole", Effect: "Allow", Principal: { Service: ["ecs.aliyuncs.com"] } },
    ]);
    equal(getResource(run, "consul-backups-put-attachment").inputs.roleName, role.inputs.roleName);

    for (const { inputs } of listResources(run, "Instance")) {
      equal(inputs.roleName, role.inputs.roleName);
      ok(
        decompressUserData(decodeBase64(inputs.userData)).includes(
          `snapshot.sh /opt/consul/snapshots 28 6 ${bucket} prod/\n`,
        ),
      );
    }
  });

  it("use the instances' existing RAM role if one is set", async () => {
    const run = await runFixture("prod", (config) => {
      config["consul:backups"] = JSON.stringify({ bucket });
      editConfigBlock(config, "servers", (servers) => (servers.roleName = "ours"));
    });

    equal(findResource(run, "consul-backups-role"), undefined);
    equal(getResource(run, "consul-backups-put-attachment").inputs.roleName, "ours");
    equal(getResource(run, "consul-consul-1").inputs.roleName, "ours");
  });

  it("run as a CronJob with its own token and volume for servers on Kubernetes", async () => {
    const run = await runWith({ backups: { everyHours: 12, keep: 7, volumeSize: "30Gi" } }, "dev");

    const { spec } = getResource(run, "consul-snapshots").inputs as { spec: Tree };
    equal(spec.schedule, "17 */12 * * *");
    equal(spec.concurrencyPolicy, "Forbid");
    const text = JSON.stringify(spec);
    ok(text.includes('"command":["/bin/sh","/consul/config/snapshot.sh","/consul/snapshots","7","12"]'), text);
    ok(text.includes('"secretName":"consul-snapshots-token"'));
    ok(text.includes("https://consul-api.consul.svc:8501"));

    const id = getGrantOwner({ project: "consul", stack: "dev" }).replace("consul-alicloud:apps:", "");
    const policy = listGrants(run).find(({ Name }) => Name === `app_${id}_consul-snapshots`);
    ok(policy?.Rules?.includes('acl = "write"'));
    ok(JSON.stringify(getResource(run, "consul-snapshots-volume").inputs).includes("30Gi"));
  });
});

describe("monitoring", () => {
  const withAddOns = { agents: { cache: { enabled: true }, controller: { enabled: true } }, apps: [orders] };

  it("installs the bundled rules and dashboard, with the labels that Prometheus and Grafana select", async () => {
    const run = await runWith({
      ...withAddOns,
      monitoring: { namespace: "ops", labels: { release: "prometheus" } },
    });

    const folder = join(__dirname, "..", "..", "monitoring");
    const rules = getResource(run, "consul-monitoring-rules");
    const withLocations = readFileSync(join(folder, "rules.yaml"), "utf8").replace(
      /^( +)runbook_url: (.*)$/gm,
      '$&\n$1runbook: "node_modules/consul-alicloud/$2 (in a clone: $2)"',
    );
    const { groups } = parse(withLocations) as { groups: object[] };
    const marker = {
      name: "consul-controller-expected",
      rules: [{ record: "consul:controller_expected", expr: "vector(1)" }],
    };
    deepEqual(rules.inputs.spec, { groups: [...groups, marker] });
    equal(rules.inputs.kind, "PrometheusRule");

    const dashboard = getResource(run, "consul-monitoring-dashboard");
    equal((dashboard.inputs.data as Tree)["consul.json"], readFileSync(join(folder, "dashboard.json"), "utf8"));
    equal((dashboard.inputs.metadata as { labels: Tree }).labels.grafana_dashboard, "1");

    for (const resource of run.resources.filter(({ name }) => name.startsWith("consul-monitoring-"))) {
      equal(getMetadata(resource).namespace, "ops", resource.name);
      equal((resource.inputs.metadata as { labels: Tree }).labels.release, "prometheus", resource.name);
    }
  });

  it("scrapes and expects the controller only if it runs", async () => {
    const summarize = async (settings: object) => {
      const run = await runWith({ ...withAddOns, monitoring: {}, ...settings }, "prod-agents");
      const text = JSON.stringify(run.resources.map(({ inputs }) => inputs.spec));
      return {
        alerts: text.includes("ConsulControllerDown"),
        expected: text.includes('"record":"consul:controller_expected"'),
        scraped: text.includes('"replacement":"consul-controllers"'),
      };
    };

    deepEqual(await summarize({}), { alerts: true, expected: true, scraped: true });
    deepEqual(await summarize({ apps: [] }), { alerts: false, expected: false, scraped: false });
    deepEqual(await summarize({ monitoring: { scrape: false } }), { alerts: true, expected: false, scraped: false });
  });

  it("links each alert to the page that the site has for its runbook", async () => {
    const listLinks = (spec: unknown): string[] =>
      [...JSON.stringify(spec).matchAll(/"runbook_url":"([^"]*)"/g)].map(([, link = ""]) => link);
    const paths = listLinks(parse(readFileSync(join(__dirname, "../../monitoring/rules.yaml"), "utf8")));
    ok(paths.length > 10);

    const run = await runWith({
      ...withAddOns,
      monitoring: { manualUrl: "https://pages.example.com/consul/" },
    });
    deepEqual(
      listLinks(getResource(run, "consul-monitoring-rules").inputs.spec),
      paths.map((path) => `https://pages.example.com/consul${resolveLink("README.md", path, undefined)}`),
    );
  });

  it("lets Prometheus scrape agents and servers with a dedicated metrics token", async () => {
    const run = await runWith({ monitoring: { namespace: "ops" }, backups: {} });

    const token = getResource(run, "consul-access-consul-metrics");
    deepEqual([getMetadata(token).name, getMetadata(token).namespace], ["consul-metrics-token", "ops"]);

    const spec = (name: string) => getResource(run, name).inputs.spec as Record<string, Tree[]>;
    const agents = spec("consul-monitoring-agent-pods").podMetricsEndpoints ?? [];
    const servers = spec("consul-monitoring-server-monitor").endpoints ?? [];
    for (const endpoint of [...agents, ...servers]) {
      deepEqual(endpoint.authorization, { credentials: { name: "consul-metrics-token", key: "token" } });
    }
    deepEqual(
      [...agents, ...servers].map(({ path, relabelings }) => [path, relabelings]),
      [
        ["/v1/agent/metrics", "consul-agents"],
        ["/v1/agent/metrics", "consul-servers"],
        ["/v1/kv/consul-snapshot/metrics", "consul-snapshots"],
      ].map(([path, job]) => [
        path,
        [
          { targetLabel: "job", replacement: job },
          { targetLabel: "consul_datacenter", replacement: "aly-consul" },
        ],
      ]),
    );

    for (const { scheme, tlsConfig } of servers) {
      equal(scheme, "https");
      equal((tlsConfig as Tree).serverName, "server.aly-consul.consul");
    }

    const { subsets } = getResource(run, "consul-monitoring-servers-addresses").inputs as { subsets: Tree[] };
    deepEqual(subsets[0]?.addresses, [{ ip: "10.16.190.28" }, { ip: "10.16.190.40" }, { ip: "10.16.190.70" }]);
    deepEqual(listHttpsSources(run).sort(), ["10.16.0.0/16", "10.16.250.0/24"]);
  });

  it("explains the fix if the servers stack exports DNS names, as it does on Kubernetes", async () => {
    const outputs = { ...prodServersOutputs, retryJoin: ["consul-server-0.consul-server.consul.svc"] };
    await rejects(
      runFixture("prod-agents", undefined, new FixtureProviders(outputs)),
      /consul:monitoring\.scrape: .* Set consul:monitoring\.scrape to false/,
    );
  });

  it("scrapes servers on Kubernetes with a PodMonitor", async () => {
    const run = await runWith({ monitoring: {} }, "dev");

    equal(findResource(run, "consul-monitoring-servers-addresses"), undefined);
    const { kind, spec } = getResource(run, "consul-monitoring-server-pods").inputs;
    equal(kind, "PodMonitor");
    ok(JSON.stringify(spec).includes('"app.kubernetes.io/component":"server"'));
    ok(!JSON.stringify(spec).includes("consul-snapshots"), "snapshot metrics are not scraped without backups");
  });

  it("creates nothing if rules, dashboard and scraping are all disabled", async () => {
    const run = await runWith({ monitoring: { rules: false, dashboard: false, scrape: false } });

    deepEqual(
      run.resources.filter(({ name }) => /^consul-(monitoring|access)-/.test(name)),
      [],
    );
  });
});
