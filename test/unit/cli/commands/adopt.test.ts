import { deepEqual, equal, match, ok, throws } from "assert/strict";
import { mkdtempSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { parseApiUrl, readToken } from "../../../../cli/commands/adopt/connection";
import type { Cluster, Member } from "../../../../cli/commands/adopt/inspect";
import { planAdoption } from "../../../../cli/commands/adopt/plan";
import { renderStackFile } from "../../../../cli/commands/adopt/render-stack-file";
import { escapeLine, formatAdoptionReport, formatEscapedJson } from "../../../../cli/commands/adopt/report";
import { planUpgrade } from "../../../../cli/commands/adopt/upgrade-path";
import { parseGoYaml } from "../../../../cli/project/go-yaml";
import { mistakesIn } from "../../../support/settings-errors";

const member = (name: string, more: Partial<Member> = {}): Member => ({
  ...{ name, address: "10.16.190.28", server: true, alive: true, version: "1.14.11", enterprise: false, tls: false },
  ...more,
});

const cluster = (more: Partial<Cluster> = {}): Cluster => ({
  address: "http://10.16.190.28:8500",
  leader: "10.16.190.28:8300",
  datacenter: "aly-consul",
  datacenters: ["aly-consul"],
  members: [member("one"), member("two"), member("three"), member("host-1", { server: false, version: "1.10.0" })],
  acls: false,
  config: {
    ...{ encrypted: true, verifyIncoming: false, autoEncrypt: false, verifyServerHostname: false },
    defaultPolicy: "allow",
  },
  servers: ["10.16.190.28", "10.16.190.29", "10.16.190.30"],
  raftProtocols: ["3"],
  services: ["billing", "orders"],
  open: ["billing", "orders"],
  policies: [],
  unseen: [],
  ...more,
});

const [takeover, stay] = [0, 1].map((i) => (given: Cluster) => {
  const way = planAdoption(given, "prod")[i];
  ok(way);
  return way;
}) as [(given: Cluster) => ReturnType<typeof planAdoption>[0], (given: Cluster) => ReturnType<typeof planAdoption>[0]];

describe("the way of old servers to a later version", () => {
  const passed = (from: string, to: string) => planUpgrade(from, to).map((step) => step.to);
  it("passes the versions that HashiCorp names, then two lines at a time", () => {
    deepEqual(passed("0.7.5", "1.12"), ["1.2.4", "1.6.10", "1.8.19", "1.10.12", "1.12"]);
    deepEqual(passed("1.6.2", "1.14.11"), ["1.6.10", "1.8.19", "1.10.12", "1.12", "1.14.11"]);
    deepEqual(passed("1.13.9", "1.20.6"), ["1.15", "1.17", "1.19", "1.20.6"]);
    deepEqual(passed("1.21.5", "2.0.1"), ["2.0.1"]);
    for (const [from, to] of [
      ["1.14.11", "1.14.11"],
      ["1.14.0", "1.14.11"],
      ["1.20.6", "1.14.11"],
    ] as const) {
      deepEqual(passed(from, to), [], from);
    }
  });

  it("says what is lost where, and nothing where the version was passed before", () => {
    const lost = (from: string, to: string) =>
      planUpgrade(from, to).flatMap((step) => step.knownIssues.map(({ source }) => `${step.to}: ${source}`));
    deepEqual(lost("1.5.3", "1.6.10"), ["1.6.10: hashicorp/consul#9329"]);
    deepEqual(lost("1.6.0", "1.8.19"), []);
    deepEqual(lost("1.11.2", "1.13"), ["1.13: hashicorp/consul#14107"]);
    deepEqual(lost("1.12.9", "1.14.11"), []);
  });
});

describe("a cluster that somebody has", () => {
  it("comes by two ways, each with steps and with what is asked of applications", () => {
    for (const way of planAdoption(cluster(), "prod")) {
      deepEqual(way.obstacles, []);
      equal(way.version, "1.14.11");
      for (const { what, applications } of way.steps) ok(what !== "" && applications !== "");
    }
    ok(takeover(cluster()).steps.some(({ applications }) => applications.startsWith("2 services register")));
  });

  it("is brought to a version first that ours can join", () => {
    const old = cluster({ members: [member("one", { version: "1.5.1" }), member("two", { version: "1.5.1" })] });
    const text = takeover(old).steps.map(({ what }) => what);
    match(text[1] ?? "", /from 1\.5\.1 to 1\.6\.10, one after another.*hashicorp\/consul#9329/);
    equal(text.filter((what) => what.startsWith("Bring your servers")).length, 4);
    equal(stay(old).steps.filter(({ what }) => what.startsWith("Bring your servers")).length, 5);
    equal(takeover(old).version, "1.14.11");
  });

  const obstacles: Readonly<Record<string, readonly [Partial<Cluster>, RegExp, takeoverAlone?: boolean]>> = {
    "no leader": [{ leader: "" }, /^no server leads/],
    "a server that is down": [{ members: [member("one"), member("two", { alive: false })] }, /^1 of 2 servers do not/],
    "an upgrade that is half done": [
      { members: [member("one"), member("two", { version: "1.13.1" })] },
      /^the servers run different versions, 1\.14\.11 and 1\.13\.1/,
    ],
    "a datacenter that is no DNS label": [{ datacenter: "aly_consul" }, /^the datacenter's name is none that/],
    "IPv6 addresses": [{ servers: ["[fd00::1]"] }, /^servers have IPv6 addresses/],
    "raft protocol 2": [{ raftProtocols: ["2", "3"] }, /^servers speak raft protocol 2/],
    "several datacenters": [{ datacenters: ["aly-consul", "two"] }, /^there are 2 datacenters/, true],
    "Consul Enterprise": [
      { members: [member("one", { enterprise: true })] },
      /^the servers are Consul Enterprise/,
      true,
    ],
  };
  for (const [what, [more, said, takeoverAlone]] of Object.entries(obstacles)) {
    it(`is told what stands in the way: ${what}`, () => {
      match(takeover(cluster(more)).obstacles.join("\n"), said);
      equal(stay(cluster(more)).obstacles.length, takeoverAlone ? 0 : 1);
    });
  }
});

/** The settings of a stack file, as Pulumi would read them. */
function settingsOf(text: string): Record<string, unknown> {
  const plain = JSON.parse(
    JSON.stringify(parseGoYaml(Buffer.from(text)), (_, value: unknown) =>
      value instanceof Map ? (Object.fromEntries(value) as unknown) : value,
    ),
  ) as { config: Record<string, unknown> };
  return Object.fromEntries(
    Object.entries(plain.config).flatMap(([key, value]) => (key.startsWith("consul:") ? [[key.slice(7), value]] : [])),
  );
}

describe("the stack file to begin with", () => {
  const fileOf = (given: Cluster, way = stay, ca?: string) => settingsOf(renderStackFile(given, way(given), ca));

  it("is right as it stands for servers that stay and have nothing closed", () => {
    const open = cluster({ config: { ...cluster().config, encrypted: false } as Cluster["config"] });
    equal(mistakesIn(fileOf(open)), "");
  });

  it("is refused until every blank is filled in, with what belongs there", () => {
    const closed = cluster({ acls: true, members: [member("one", { tls: true })] });
    const said = mistakesIn(fileOf(closed)).split("\n");
    deepEqual(said.map((line) => line.split(":")[0]).sort(), [
      "servers.caCertificate",
      "servers.gossipKey",
      "servers.managementToken",
    ]);
    match(mistakesIn(fileOf(cluster(), takeover)), /^gossip\.existingKey: .*\n(.*\n)*servers\.vpcId: /);
  });

  it("says what the old servers refuse, so that the new ones refuse no more", () => {
    const aclOf = (more: Partial<Cluster>) => (fileOf(cluster(more), takeover).migration as { acl: string }).acl;
    const policy = (defaultPolicy: string) => ({ acls: true, config: { ...cluster().config, defaultPolicy } });
    equal(aclOf({ acls: false }), "none");
    for (const known of ["allow", "deny"]) equal(aclOf(policy(known) as Partial<Cluster>), known);
    match(aclOf({ acls: undefined, config: undefined }), /^<none without ACLs/);
  });

  it("takes nothing of a cluster's text for YAML", () => {
    for (const datacenter of ["no", "1e3", "2026-01-02", "0x10"]) {
      equal(fileOf(cluster({ datacenter })).datacenter, datacenter);
    }
    for (const datacenter of ['"\nconsul:environment: dev', "a_b", "x: {y"]) {
      equal(fileOf(cluster({ datacenter })).datacenter, "<name of the datacenter>");
    }
  });

  it("names no new server as an old one, and makes five where there are five", () => {
    const five = cluster({
      servers: [1, 2, 3, 4, 5].map((n) => `10.0.0.${n}`),
      members: [member("Consul-1"), member("consul-3")],
    });
    const { servers } = fileOf(five, takeover) as { servers: { nodes: { name: string }[] } };
    deepEqual(
      servers.nodes.map(({ name }) => name),
      ["consul-2", "consul-4", "consul-5", "consul-6", "consul-7"],
    );
  });
});

describe("text of somebody's cluster", () => {
  const hostile = "or\u001b[2Jders\u009b1m\u202egnp\u2028\u{e0001}\n";
  it("does nothing in a terminal, as text and as JSON", () => {
    const control = /(?!\n)[\p{C}\p{Zl}\p{Zp}]/u;
    equal(control.test(escapeLine(hostile)), false);
    const given = cluster({ services: [hostile], open: [hostile], unseen: [{ what: "x", why: hostile }] });
    equal(control.test(formatAdoptionReport(given, [])), false);
    const json = formatEscapedJson(given);
    equal(control.test(json), false);
    deepEqual((JSON.parse(json) as Cluster).services, [hostile]);
  });
});

describe("what adopt is given", () => {
  it("may be an address in any of the forms that people have", () => {
    const forms = {
      "http://10.0.0.1:8500": "http://10.0.0.1:8500",
      "10.0.0.1:8500": "http://10.0.0.1:8500",
      "consul.example": "http://consul.example:8500",
      "https://consul.example": "https://consul.example:8501",
      "https://consul.example:443/ui/dc1/services": "https://consul.example:443",
      "http://10.0.0.1:80": "http://10.0.0.1:80",
      "http://[fd00::1]:8500/": "http://[fd00::1]:8500",
    };
    for (const [given, url] of Object.entries(forms)) equal(parseApiUrl(given), url);
    for (const wrong of ["unix:///run/consul", "http://", "http://me:secret@10.0.0.1", ""]) {
      throws(() => parseApiUrl(wrong), /is wanted|no password/, wrong);
    }
  });

  it("has its token as the consul command finds it", () => {
    const file = join(mkdtempSync(join(tmpdir(), "adopt-")), "token");
    writeFileSync(file, "\ufefffrom-file\r\n");
    const environment = { CONSUL_HTTP_TOKEN: "from-variable", CONSUL_HTTP_TOKEN_FILE: file };
    equal(readToken(undefined, environment), "from-file");
    equal(readToken(undefined, { CONSUL_HTTP_TOKEN: "from-variable" }), "from-variable");
    equal(readToken(file, {}), "from-file");
    equal(readToken(undefined, {}), "");
    throws(() => readToken(`${file}.not`, {}), /cannot be read \(ENOENT\)/);
    writeFileSync(file, "one\ntwo\n");
    throws(() => readToken(file, {}), /a token alone is wanted/);
  });
});
