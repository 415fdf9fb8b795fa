import { deepEqual, equal, match, ok, throws } from "assert/strict";
import { writeFileSync } from "fs";
import { join } from "path";
import type { Cluster } from "../../../../cli/commands/adopt/cluster";
import { findConfigDifferences } from "../../../../cli/commands/adopt/config-differences";
import { parseApiUrl, readToken } from "../../../../cli/http-api/connection";
import { AdoptionPlan, planAdoption } from "../../../../cli/commands/adopt/plan";
import { renderStackFile } from "../../../../cli/commands/adopt/render-stack-file";
import { escapeLine, formatAdoptionReport } from "../../../../cli/commands/adopt/report";
import { planUpgrade } from "../../../../cli/commands/adopt/upgrade-path";
import { parseGoYaml } from "../../../../cli/project/go-yaml";
import { formatEscapedJson } from "../../../../cli/report/define-report";
import { cluster, member, nodeConfig } from "../../../support/fixtures/adopt-fixtures";
import { getStackFileErrors } from "../../../support/program/settings-errors";
import { createTempDir } from "../../../support/runner/temp-dir";

function findPlan(existing: Cluster, way: AdoptionPlan["way"]): AdoptionPlan {
  const plan = planAdoption(existing, "prod").find((candidate) => candidate.way === way);
  ok(plan);
  return plan;
}

const planTakeover = (existing: Cluster) => findPlan(existing, "takeover");
const planAgentsOnly = (existing: Cluster) => findPlan(existing, "stay");

describe("planUpgrade", () => {
  const listVersions = (from: string, to: string) => planUpgrade(from, to).map((step) => step.to);
  it("stops at the versions that HashiCorp requires, then at every second minor version", () => {
    deepEqual(listVersions("0.7.5", "1.12"), ["1.2.4", "1.6.10", "1.8.19", "1.10.12", "1.12"]);
    deepEqual(listVersions("1.6.2", "1.14.11"), ["1.6.10", "1.8.19", "1.10.12", "1.12", "1.14.11"]);
    deepEqual(listVersions("1.13.9", "1.20.6"), ["1.15", "1.17", "1.19", "1.20.6"]);
    deepEqual(listVersions("1.21.5", "2.0.1"), ["2.0.1"]);
    for (const [from, to] of [
      ["1.14.11", "1.14.11"],
      ["1.14.0", "1.14.11"],
      ["1.20.6", "1.14.11"],
    ] as const) {
      deepEqual(listVersions(from, to), [], from);
    }
  });

  it("lists the known issues of each step, except for versions already passed", () => {
    const listIssues = (from: string, to: string) =>
      planUpgrade(from, to).flatMap((step) => step.knownIssues.map(({ source }) => `${step.to}: ${source}`));
    deepEqual(listIssues("1.5.3", "1.6.10"), ["1.6.10: hashicorp/consul#9329"]);
    deepEqual(listIssues("1.6.0", "1.8.19"), []);
    deepEqual(listIssues("1.11.2", "1.13"), ["1.13: hashicorp/consul#14107"]);
    deepEqual(listIssues("1.12.9", "1.14.11"), []);
    deepEqual(listIssues("1.19.2", "2.0.1"), ["1.21: hashicorp/consul#22835"]);
    deepEqual(listIssues("1.20.6", "2.0.1"), []);
  });
});

describe("planAdoption", () => {
  it("offers two plans, with the application impact of each step", () => {
    for (const plan of planAdoption(cluster(), "prod")) {
      deepEqual(plan.obstacles, []);
      equal(plan.version, "1.14.11");
      for (const { what, applications } of plan.steps) ok(what !== "" && applications !== "");
    }
    ok(planTakeover(cluster()).steps.some(({ applications }) => applications.startsWith("2 services must register")));
  });

  it("first upgrades legacy servers to a version that the new ones can join", () => {
    const old = cluster({ members: [member("one", { version: "1.5.1" }), member("two", { version: "1.5.1" })] });
    const steps = planTakeover(old).steps.map(({ what }) => what);
    match(steps[1] ?? "", /from 1\.5\.1 to 1\.6\.10 one at a time.*hashicorp\/consul#9329/);
    equal(steps.filter((what) => what.startsWith("Upgrade your servers")).length, 4);
    equal(planAgentsOnly(old).steps.filter(({ what }) => what.startsWith("Upgrade your servers")).length, 5);
    equal(planTakeover(old).version, "1.14.11");
  });

  it("offers a restore into a new cluster if new servers cannot join", () => {
    const old = cluster({ members: [member("one", { version: "1.1.0" })], raftProtocols: ["2"] });
    const plan = findPlan(old, "restore");
    const settings = parseStackSettings(renderStackFile(old, plan, undefined));

    deepEqual(plan.obstacles, []);
    deepEqual(Object.keys(settings), ["environment", "datacenter", "version", "servers"]);
    equal(planAdoption(cluster({ members: [member("one", { version: "1.12.0" })] }), "prod").length, 2);
  });

  it("advises a leadership transfer only if the servers support it", () => {
    const advisesTransfer = (version: string) =>
      planTakeover(cluster({ members: [member("one", { version })] })).steps.some(({ what }) =>
        what.includes("transfer leadership"),
      );
    deepEqual(["1.7.3", "1.14.11", "1.15.0"].map(advisesTransfer), [false, false, true]);
  });

  it("lists a limit only if it becomes stricter", () => {
    const isListed = (config: Record<string, unknown>) =>
      findConfigDifferences(config, false).some(({ from }) => from !== undefined);

    deepEqual(
      [200, 1000, 0].map((limit) => isListed({ HTTPMaxConnsPerClient: limit })),
      [false, true, true],
    );
    deepEqual(
      ["30s", "2m0s"].map((limit) => isListed({ RPCClientTimeout: limit })),
      [false, true],
    );
  });

  it("reports each loss once, before one table of settings", () => {
    const config = nodeConfig({ watches: 1, differences: findConfigDifferences({ DNSOnlyPassing: false }, false) });
    const existing = cluster({ agents: ["a", "b"].map((name) => ({ name, config, defaultToken: false })) });
    const plans = planAdoption(existing, "prod").map((plan) => ({ ...plan, file: "", content: "", written: true }));
    const report = formatAdoptionReport(existing, plans);

    deepEqual(report.match(/Watches|only_passing|Steps for/g), ["Watches", "only_passing", "Steps for", "Steps for"]);
    match(report, /^dns_config\.only_passing +all +false +true +DNS omits/m);
  });

  const blockers: Readonly<Record<string, readonly [Partial<Cluster>, RegExp, takeoverOnly?: boolean]>> = {
    "no leader": [{ leader: "" }, /^no cluster leader/],
    "a server that is down": [
      { members: [member("one"), member("two", { alive: false })] },
      /^1 of 2 servers are not alive/,
    ],
    "an unfinished upgrade": [
      { members: [member("one"), member("two", { version: "1.13.1" })] },
      /^the servers run different versions \(1\.14\.11 and 1\.13\.1\)/,
    ],
    "a datacenter that is not a DNS label": [{ datacenter: "aly_consul" }, /^the datacenter name is not supported/],
    "TLS on only some servers": [
      { members: [member("one"), member("two", { tls: true })] },
      /^only some servers have TLS/,
    ],
    "IPv6 addresses": [{ servers: ["[fd00::1]"] }, /^the servers have IPv6 addresses/],
    "Raft protocol 2": [{ raftProtocols: ["2", "3"] }, /^the servers use Raft protocol 2/],
    "several datacenters": [{ datacenters: ["aly-consul", "two"] }, /^there are 2 datacenters/, true],
    "Vault as the Connect CA": [{ connectCaProvider: "vault" }, /^the Connect CA provider is vault/, true],
    auto_config: [{ config: nodeConfig({ autoConfig: true }) }, /do not support auto_config/, true],
    "a secondary datacenter whose primary is unreachable": [
      { config: nodeConfig({ primaryDatacenter: "east" }) },
      /^this is a secondary datacenter of east/,
      true,
    ],
    "servers on different ports": [{ rpcPorts: [8300, 9300] }, /^the servers use port 9300/],
    "Consul Enterprise": [
      { members: [member("one", { enterprise: true })] },
      /^the servers run Consul Enterprise/,
      true,
    ],
  };
  for (const [description, [overrides, expected, takeoverOnly]] of Object.entries(blockers)) {
    it(`reports a blocker for ${description}`, () => {
      match(planTakeover(cluster(overrides)).obstacles.join("\n"), expected);
      equal(planAgentsOnly(cluster(overrides)).obstacles.length, takeoverOnly ? 0 : 1);
    });
  }

  it("blocks Community Edition agents if Enterprise namespaces or segments are in use", () => {
    const enterprise = cluster({ tenants: ["namespace team"], config: nodeConfig({ segments: ["dmz"] }) });
    match(
      planAgentsOnly(enterprise).obstacles.join("\n"),
      /^Community Edition agents cannot use namespace team, segment dmz/,
    );
  });

  it("does not rely on an API that only listens on loopback, or that restricts writes", () => {
    for (const overrides of [{ http: { port: 8500, exposed: false } }, { restrictsAclApi: true }]) {
      const { limits, steps } = planAgentsOnly(cluster({ acls: true, config: nodeConfig(overrides) }));
      match(
        limits.join("\n"),
        /^consul:monitoring\.scrape cannot be used.*\nconsul:apps and logins need .*managementToken/,
      );
      ok(steps.some(({ what }) => what.includes("consul:servers.agentToken")));
    }
  });

  it("names the setting that opens a closed API port", () => {
    const config = nodeConfig({ http: { port: undefined, exposed: false } });
    const { limits } = planAgentsOnly(cluster({ acls: true, config }));

    match(limits.join("\n"), /the servers' HTTP port is closed\. Set `ports \{ http = 8500 \}` on every server/);
  });

  it("offers no tokens in a secondary datacenter, whether or not its API is usable", () => {
    for (const exposed of [true, false]) {
      const config = nodeConfig({ primaryDatacenter: "east", http: { port: 8500, exposed } });
      const { limits } = planAgentsOnly(cluster({ acls: true, config }));
      match(limits.join("\n"), /^consul:apps, logins and monitoring\.scrape cannot be used, because tokens belong/);
    }
  });

  it("warns against deploying a plan with blockers, in its stack file and in the report", () => {
    const existing = cluster();
    const plan = { ...planTakeover(existing), obstacles: ["node a\nconfig: is too old"] };
    const content = renderStackFile(existing, plan, undefined);

    match(content, /^# Do not deploy this file\..*\n# - node a\\u000aconfig: is too old\nconfig:$/m);
    const report = formatAdoptionReport(existing, [{ ...plan, file: "Pulumi.prod.yaml", content, written: true }]);
    match(report, /Pulumi\.prod\.yaml: created, but do not deploy it/);
  });

  it("reports losses as unknown if their source could not be read", () => {
    const blind = cluster({ unseen: [{ what: "sessions", why: "403" }] });
    const plans = [{ ...planAgentsOnly(blind), file: "", content: "", written: true }];
    match(formatAdoptionReport(blind, plans), /^- Sessions usually end .*: unknown \[stay\]$/m);
    deepEqual(planAgentsOnly(cluster()).losses, []);
  });
});

/** Parses the `consul:` settings of a stack file as Pulumi would. */
function parseStackSettings(text: string): Record<string, unknown> {
  const plain = JSON.parse(
    JSON.stringify(parseGoYaml(Buffer.from(text)), (_, value: unknown) =>
      value instanceof Map ? (Object.fromEntries(value) as unknown) : value,
    ),
  ) as { config: Record<string, unknown> };
  return Object.fromEntries(
    Object.entries(plain.config).flatMap(([key, value]) => (key.startsWith("consul:") ? [[key.slice(7), value]] : [])),
  );
}

describe("renderStackFile", () => {
  const renderSettings = (existing: Cluster, plan = planAgentsOnly, ca?: string) =>
    parseStackSettings(renderStackFile(existing, plan(existing), ca));

  it("is valid as generated for existing servers without encryption or ACLs", () => {
    const insecure = cluster({ config: nodeConfig({ encrypted: false }) });
    equal(getStackFileErrors(renderSettings(insecure)), "");
  });

  it("fails validation until every placeholder is replaced", () => {
    const secured = cluster({
      acls: true,
      config: nodeConfig({ rpcTls: true, https: { port: 8501, exposed: true, verifyIncoming: false } }),
    });
    const errors = getStackFileErrors(renderSettings(secured)).split("\n");
    deepEqual(errors.map((line) => line.split(":")[0]).sort(), [
      "servers.caCertificate",
      "servers.gossipKey",
      "servers.managementToken",
    ]);
    match(
      getStackFileErrors(renderSettings(cluster(), planTakeover)),
      /^gossip\.existingKey: .*\n(.*\n)*servers\.vpcId: /,
    );
  });

  it("asks only for the CA and its key to take over servers with TLS", () => {
    const tls = cluster({ config: nodeConfig({ rpcTls: true, verifyIncoming: true }) });
    const settings = renderSettings(tls, planTakeover);
    const { legacyTls } = settings.migration as { legacyTls: Record<string, unknown> };

    deepEqual(getStackFileErrors(settings).match(/^migration[\w.]*/gm), ["migration.legacyTls.caBundle"]);
    match(String(legacyTls.caKey), /^<the CA's private key/);
    deepEqual([legacyTls.verifyIncoming, legacyTls.verifyServerHostname], [true, false]);
  });

  it("ignores the CA of a proxy in front of servers without TLS", () => {
    equal("caCertificate" in (renderSettings(cluster(), planAgentsOnly, "a CA").servers as object), false);
  });

  it("leaves a placeholder for a TLS setting that it could not read", () => {
    const blind = cluster({ config: undefined, members: [member("one", { tls: true })] });
    match(getStackFileErrors(renderSettings(blind)), /^servers\.autoEncrypt: /m);
    match(getStackFileErrors(renderSettings(blind, planTakeover)), /^migration\.legacyTls\.verifyIncoming: /m);
  });

  it("copies the legacy servers' ACL policy, so that the new ones are not stricter", () => {
    const renderAcl = (overrides: Partial<Cluster>) =>
      (renderSettings(cluster(overrides), planTakeover).migration as { acl: string }).acl;
    const policy = (defaultPolicy: string) => ({ acls: true, config: nodeConfig({ defaultPolicy }) });
    equal(renderAcl({ acls: false }), "none");
    for (const known of ["allow", "deny"]) equal(renderAcl(policy(known)), known);
    match(renderAcl({ acls: undefined, config: undefined }), /^<default_policy of the legacy servers, or none/);
  });

  it("never interprets values from the cluster as YAML", () => {
    for (const datacenter of ["no", "1e3", "2026-01-02", "0x10"]) {
      equal(renderSettings(cluster({ datacenter })).datacenter, datacenter);
    }
    for (const datacenter of ['"\nconsul:environment: dev', "a_b", "x: {y"]) {
      equal(renderSettings(cluster({ datacenter })).datacenter, "<name of the datacenter>");
    }
  });

  it("keeps the number of servers, and does not reuse their names", () => {
    const five = cluster({
      servers: [1, 2, 3, 4, 5].map((n) => `10.0.0.${n}`),
      members: [member("Consul-1"), member("consul-3")],
    });
    const { servers } = renderSettings(five, planTakeover) as { servers: { nodes: { name: string }[] } };
    deepEqual(
      servers.nodes.map(({ name }) => name),
      ["consul-2", "consul-4", "consul-5", "consul-6", "consul-7"],
    );
  });
});

describe("untrusted text from a cluster", () => {
  const hostile = "or\u001b[2Jders\u009b1m\u202egnp\u2028\u{e0001}\n";
  it("has its control characters escaped in the report and in JSON", () => {
    const control = /(?!\n)[\p{C}\p{Zl}\p{Zp}]/u;
    equal(control.test(escapeLine(hostile)), false);
    const existing = cluster({ services: [hostile], open: [hostile], unseen: [{ what: "x", why: hostile }] });
    equal(control.test(formatAdoptionReport(existing, [])), false);
    const json = formatEscapedJson(existing);
    equal(control.test(json), false);
    deepEqual((JSON.parse(json) as Cluster).services, [hostile]);
  });
});

describe("the connection options of adopt", () => {
  it("accept an address in any common form", () => {
    const forms = {
      "http://10.0.0.1:8500": "http://10.0.0.1:8500",
      "10.0.0.1:8500": "http://10.0.0.1:8500",
      "consul.example": "http://consul.example:8500",
      "https://consul.example": "https://consul.example:8501",
      "https://consul.example:443/ui/dc1/services": "https://consul.example:443",
      "http://10.0.0.1:80": "http://10.0.0.1:80",
      "http://[fd00::1]:8500/": "http://[fd00::1]:8500",
    };
    for (const [address, url] of Object.entries(forms)) equal(parseApiUrl(address), url);
    for (const invalid of ["unix:///run/consul", "http://", "http://me:secret@10.0.0.1", ""]) {
      throws(
        () => parseApiUrl(invalid),
        /expected the address of a server's HTTP API|must not contain credentials/,
        invalid,
      );
    }
  });

  it("find the token as the consul CLI does", () => {
    const file = join(createTempDir(), "token");
    writeFileSync(file, "\ufefffrom-file\r\n");
    const environment = { CONSUL_HTTP_TOKEN: "from-variable", CONSUL_HTTP_TOKEN_FILE: file };
    equal(readToken(undefined, environment), "from-file");
    equal(readToken(undefined, { CONSUL_HTTP_TOKEN: "from-variable" }), "from-variable");
    equal(readToken(file, {}), "from-file");
    equal(readToken(undefined, {}), "");
    throws(() => readToken(`${file}.not`, {}), /cannot read the token file .* \(ENOENT\)/);
    writeFileSync(file, "one\ntwo\n");
    throws(() => readToken(file, {}), /expected only a token/);
  });
});
