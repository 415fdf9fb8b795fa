import { deepEqual, doesNotMatch, match, throws } from "assert/strict";
import fc from "fast-check";
import { checkDefects } from "../../../../lib/contents/guards";
import {
  ambiguousDocuments,
  brokenDocuments,
  documentsWithoutSpace,
  documentsWithProfiles,
  workingDocuments,
} from "../../../support/fixtures/spring-documents";
import { loadStack, StackSettings } from "../../../support/project/contents-project";
import { Files, writeFiles } from "../../../support/project/files";
import { useTempDirPerTest } from "../../../support/runner/temp-dir";

const data = "kv/config/orders/data";
const yamlFile = "kv/config/orders.yml";
const orders = { name: "orders", preset: "spring", kv: { write: [] } } as const;
const contentsSecrets = {
  db: "hunter2",
  comment: "hunter #2",
  octal: "0123",
  quote: 'hunter"2',
  pin: "1234",
  id: "1234567890123456781",
  object: '{"a":1}',
};

const service = (fields: object): object => ({
  Node: "db",
  Address: "db.example",
  Service: { Service: "pg" },
  ...fields,
});
const defaults = (fields: object): object => ({ Kind: "service-defaults", Name: "web", ...fields });
const withMeta = (Meta: object, fields = {}): object => service({ Service: { Service: "pg", Meta, ...fields } });
const numberedKeys = (length: number): object => Object.fromEntries(Array.from({ length }, (_, i) => [`k${i}`, ""]));
const template = { Type: "name_prefix_match" };

type Case = readonly [path: string, content: Files[string]];

// The YAML and the properties were compared with Spring Cloud Consul 5.0.4.
const rejected: readonly (readonly [...Case, RegExp])[] = [
  [data, "a:\n\tb: hunter2\n", /line 2: YAML needs spaces/],
  [yamlFile, "a: 1\nb:\thunter2\n", /line 2: YAML needs spaces/],
  [yamlFile, "a: 1\n\t\nb: 2\n", /line 2: YAML needs spaces/],
  [data, "a: |\n  x\nb:\n  -\tc\n", /line 4: YAML needs spaces/],
  [`${data}%bytes`, "a:\r\n\tb: 1\r\n", /line 2: YAML needs spaces/],
  ["kv/config/application,prod/data", "x:\n  a: 1\n  a: 2\n", /line 3: invalid YAML \(duplicated/],
  ["kv/config/orders.yml", 'a: "hunter2\n', /invalid YAML/],
  [data, "a:\n    b: 1\n  c: 2\n", /line 3: invalid YAML/],
  [yamlFile, "password: *hunter2\n", /invalid YAML \(unidentified alias\)/],
  [yamlFile, "on-profile: !hunter2\n", /invalid YAML \(unknown tag\)/],
  [data, "a:\n\u3000b: 1\n", /line 2: YAML needs plain spaces/],
  [yamlFile, "version: @project.version@\n", /invalid YAML/],
  [data, "greeting=你好\n", /ISO-8859-1/],
  [data, Buffer.from("a: 1\n", "utf16le"), /UTF-16 without a byte-order mark/],
  ["kv/config/orders/application.yml", "a: 1\n", /Spring ignores this key.* kv\/config\/orders\/data/],
  ["kv/config/orders,prod/application-prod.properties", "a=1\n", /kv\/config\/orders,prod\/data/],
  ["kv/config/orders/application-prod.yml", "a: 1\n", /to kv\/config\/orders,prod\/data/],
  ["kv/config/application/bootstrap-eu-1.yml", "a: 1\n", /to kv\/config\/application,eu-1\/data/],
  ["kv/config/orders,dev/application-prod.yml", "a: 1\n", /to kv\/config\/orders,prod\/data/],
  ["kv/config/orders,prod/application.yml", "a: 1\n", /to kv\/config\/orders,prod\/data/],
  ...brokenDocuments.map(({ text }) => [data, text, /YAML|ISO-8859-1/] as const),
  ["kv/config/application/data.yaml", "a: 1\n", /kv\/config\/application\/data/],
  ["kv/a%bytes", "${pulumi-secret:db}", /reference to a secret stays text/],
  ["kv/a%bytes", "a: ${pulumi-secret-json:unset}\r\n", /reference to a secret stays text/],
  ["kv/a", "${pulumi_secret:db}", /misspelled reference/],
  [data, "password=${pulumi-secret-json:db}\n", /quotes that pulumi-secret-json adds/],
  [data, "password: '${pulumi-secret-json:db}'\n", /quotes that pulumi-secret-json adds/],
  [data, "header: Bearer ${pulumi-secret-json:db}\n", /quotes that pulumi-secret-json adds/],
  [data, "url: mysql://app:${pulumi-secret-json:db}@db\n", /quotes that pulumi-secret-json adds/],
  ["entries/a.json", defaults({ Meta: { a: "${pulumi-secret-json:db}" } }), /quotes that pulumi-secret-json adds/],
  [data, "a:\n  password: ${pulumi-secret:comment}\n", /line 2: the secret comment needs quoting/],
  [data, "password: ${pulumi-secret:octal}\n", /the secret octal needs quoting/],
  ["kv/a.json", '{\n"password": "${pulumi-secret:quote}",\n"a": 1\n}', /the secret quote needs quoting/],
  ["kv/a.json", '{\n"a": "${pulumi-secret:object}"\n}', /the secret object needs quoting/],
  [data, "a: x &y ${pulumi-secret-json:db}\n", /quotes that pulumi-secret-json adds/],
  ["services/a.json", service({ Checks: [{ Name: "tcp" }] }), /check tcp: .* Status must be/],
  ["services/a.json", service({ Check: { Status: "passing" } }), /needs a Name or CheckID/],
  ["services/a.json", service({ Check: { Name: "a", Status: "passing", ServiceID: "db" } }), /service's ID, pg/],
  ["services/a.json", service({ Address: "db.example:5432" }), /Address: must be only a host/],
  ["services/a.json", service({ Service: { Service: "pg", Address: "https://db" } }), /Address: must be only a host/],
  ["services/a.json", withMeta({ "prometheus.io/scrape": "true" }), /Service\.Meta: .*"prometheus.io\/scrape"/],
  ["services/a.json", withMeta({ ["k".repeat(129)]: "" }), /Service\.Meta: .*128/],
  ["services/a.json", withMeta({ "consul-version": "1" }), /Service\.Meta: .*reserves/],
  ["services/a.json", withMeta({ note: `hunter${"好".repeat(170)}` }), /Service\.Meta: .*512 bytes/],
  ["services/a.json", withMeta(numberedKeys(65)), /Service\.Meta: .*64/],
  ["queries/a.json", { Name: "a", Service: { Service: "a", NodeMeta: { "a.b": "c" } } }, /Service\.NodeMeta: /],
  ["queries/a.json", { Name: "a" }, /Service\.Service: required/],
  ["queries/a.json", { Name: "a", Template: { Regexp: "a" }, Service: { Service: "a" } }, /Template\.Type/],
  ["queries/a.json", { Name: "a", Template: template, Service: { Service: "${match(1)}" } }, /Template\.Regexp/],
  ["entries/a.json", defaults({ Name: "web-*" }), /Name: Consul matches no prefix/],
  ["entries/a.json", defaults({ Protocol: "https" }), /Protocol: must be one of/],
  ["entries/a.hcl", 'Kind = "service-resolver"\nName = "a"\nConnectTimeout = "15"', /ConnectTimeout: add a unit/],
];

const accepted: readonly Case[] = [
  ...workingDocuments.map(({ text }) => [data, text] as const),
  ["kv/config/billing.yml", "1234567890123456781: a\n1234567890123456782: b\n"],
  [data, "id: ${pulumi-secret:id}\n"],
  [data, "password: ${pulumi-secret-json:db}\nquery: where\n  a=1\n"],
  ["kv/config/orders/data-source.yml", "a: 1\n"],
  [data, "a=1\n\tb\t=\t2\nc: x: y\n! 注释\nd=é\n"],
  [data, 'a: b\t# c\td\nscript: |\n  x=你\n  \ty\nc: "x\ty"\n'],
  [data, 'x:\n  a: [\n  1\n]\n  b: "c\nd"#e\n---\nx: ${Y:1}\n'],
  [data, '{\n\t"a": 1\n}'],
  [data, "a: ${pulumi-secret-json:quote}\nb: [${pulumi-secret-json:db}]\nc:\n  - ${pulumi-secret-json:octal}\n"],
  [data, 'a: ${pulumi-secret:db}\nb: ${pulumi-secret:pin}\nc: "${pulumi-secret:comment}"\n'],
  [data, "a=${pulumi-secret:comment}\n"],
  ["kv/a.json", '{"a":${pulumi-secret-json:quote}}'],
  ["kv/a.json", '{\n\t"a":\t${pulumi-secret-json:db},\n\t"b": [\n\t\t${pulumi-secret-json:db}\n\t]\n}'],
  ["kv/a.json", '{\n"a": ${pulumi-secret:object},\n"b": ${pulumi-secret:object}\n}'],
  [data, "a: &db ${pulumi-secret-json:db}\nb: *db\nc: !!str ${pulumi-secret-json:db}\n"],
  ["kv/config/orders/routes.yml", "a: 1\n"],
  ["kv/other/data", "a:\n\tb: 1\n"],
  ["services/a.json", service({ Address: "fd00::1", Check: { Name: "a", Status: "critical", ServiceID: "pg" } })],
  ["services/a.json", service({ Address: "${pulumi-secret:db}" })],
  ["services/a.json", withMeta({ ...numberedKeys(63), ["k".repeat(128)]: "v".repeat(512) })],
  ["services/a.json", withMeta({ "consul-wan-federation": "1" }, { Kind: "mesh-gateway" })],
  ["services/a.json", service({ NodeMeta: { "prometheus.io/scrape": "true" } })],
  ["queries/a.json", { Name: "a", Service: { Service: "a", NodeMeta: { "consul-network-segment": "" } } }],
  ["queries/a.json", { Name: "a", Template: template, Service: { Service: "${name.suffix}" } }],
  ["entries/a.json", { Kind: "service-intentions", Name: "*", Sources: [{ Name: "a", Action: "deny" }] }],
  ["entries/a.json", { Kind: "service-resolver", Name: "a", ConnectTimeout: 5e9, RequestTimeout: "0" }],
];

describe("files that Consul stores, but that would not work", () => {
  const folder = useTempDirPerTest();

  /** Throws as a sync to an empty cluster would. @returns the warnings, except those about plaintext secrets */
  function check(files: Files, settings: StackSettings = { apps: [orders] }): string[] {
    writeFiles(folder, files);
    const desired = loadStack(folder, "prod", { contents: ".", contentsSecrets, ...settings });

    checkDefects(desired, desired.items);
    return desired.warnings.filter((warning) => !warning.includes("plaintext secret"));
  }

  const formatCase = (path: string, content: unknown): string =>
    `${path} with ${JSON.stringify(content).slice(0, 110)}`;

  for (const [path, content, message] of rejected) {
    it(`rejects ${formatCase(path, content)}`, () => {
      throws(
        () => check({ [path]: content }),
        (error: Error) => {
          match(error.message, message);
          doesNotMatch(error.message, /hunter/);
          return error.message.includes(`${path}: `);
        },
      );
    });
  }

  for (const [path, content] of accepted) {
    it(`accepts ${formatCase(path, content)}`, () => deepEqual(check({ [path]: content }), []));
  }

  for (const { text } of ambiguousDocuments) {
    it(`only warns about ${JSON.stringify(text)}, which works as properties`, () => {
      const warnings = check({ [data]: text }).join();

      match(warnings, /line \d: .*, so Spring would not start, unless its format is properties/);
      doesNotMatch(warnings, /hunter/);
    });
  }

  for (const { text } of documentsWithoutSpace) {
    it(`only warns about the field in ${JSON.stringify(text)}`, () => {
      const warnings = check({ [data]: text }).join();

      match(warnings, /line \d: a field needs a plain colon and a space/);
      doesNotMatch(warnings, /hunter/);
    });
  }

  for (const { text } of documentsWithProfiles) {
    it(`rejects ${JSON.stringify(text)} only if Spring would run prod with it`, () => {
      const message = /merges all documents.* kv\/config\/orders,PROFILE\/data/;
      const files = { [data]: text };

      throws(() => check(files, { environment: "prod", apps: [orders] }), message);
      match(check(files, { environment: "staging", apps: [orders] }).join(), message);
      match(check(files, { environment: "prod" }).join(), message);
      doesNotMatch(check(files, {}).join(), /hunter/);
    });
  }

  it("only warns about documents for profiles if none overrides that of the stack's environment", () => {
    const forProfile = (name: string, field: string): string =>
      `spring.config.activate.on-profile: ${name}\n${field}\n`;

    for (const documents of [
      [forProfile("test", "db: a"), forProfile("prod", "db: b")],
      [forProfile("prod", "db: a"), forProfile("eu", "zone: b")],
      ["db: a\n", forProfile("prod", "db: b")],
    ]) {
      const warnings = check({ [yamlFile]: documents.join("---\n") }, { environment: "prod", apps: [orders] });
      match(warnings.join(), /merges all documents.* kv\/config\/orders-PROFILE\.yml/);
    }
  });

  it("rejects documents for profiles exactly if merging them gives prod another profile's value", async () => {
    const section = fc.record({ profile: fc.constantFrom("prod", "test", "dev"), value: fc.constantFrom("a", "b") });
    const sections = fc.uniqueArray(section, { minLength: 2, selector: ({ profile }) => profile });

    const property = fc.property(sections, fc.boolean(), (all, isYaml) => {
      const documents = all.map(({ profile, value }) => `spring.profiles=${profile}\ndb=${value}\n`);
      const text = isYaml ? documents.join("---\n").replaceAll("=", ": ") : documents.join("#---\n");
      const run = () => check({ [data]: text }, { environment: "prod", apps: [orders] }).join();

      const own = all.find(({ profile }) => profile === "prod");
      if (own !== undefined && own.value !== all.at(-1)?.value) throws(run, /merges all documents/);
      else match(run(), /merges all documents/);
    });
    await fc.assert(property, { seed: 1, numRuns: 30 });
  });

  describe("for the file of a profile", () => {
    const files = { "kv/config/orders-prod.yml": "a: 1\n", "kv/config/application-prod.properties": "a=1\n" };
    const reading = (...read: string[]): StackSettings => ({ apps: [{ ...orders, kv: { read, write: [] } }] });

    it("warns until the application can read its own and the shared one, with every extension", () => {
      const advice = /orders-prod.yml: .*Add config\/application-prod\. and config\/orders-prod\. to kv\.read/;

      for (const read of [[], ["config/orders-prod."], ["config/orders-prod.yml", "config/application-prod."]]) {
        match(check(files, reading(...read)).join(), advice);
      }
      match(check(files).join(), /application-prod.properties: .*Add config\/application-prod\. to kv\.read/);
      deepEqual(check(files, reading("config/application-prod.", "config/orders-prod.")), []);
    });

    it("warns about a profile that has no file, until the application can read the files of some profile", () => {
      const own = { "kv/config/orders.yml": "a: 1\n" };

      match(
        check(own).join(),
        /even if they do not exist\. Add config\/application-PROFILE\. and config\/orders-PROFILE\./,
      );
      match(check({ "kv/config/application.yml": "a: 1\n" }).join(), /Add config\/application-PROFILE\. to kv\.read/);
      match(check(own, reading("config/billing/")).join(), /even if they do not exist/);
      deepEqual(check(own, reading("config/application-live.", "config/orders-live.")), []);
      deepEqual(check(own, reading("config/")), []);
    });

    it("does not warn about the file of another application", () => {
      const apps = [orders, { ...orders, name: "orders-api", kv: { read: ["config/application-"], write: [] } }];

      deepEqual(check({ "kv/config/orders-api.yml": "a: 1\n", "kv/config/billing-prod.yml": "a: 1\n" }, { apps }), []);
    });
  });

  it("warns about a service's Datacenter only if it is not the stack's", () => {
    const files = { "services/a.json": service({ Datacenter: "dc1" }) };

    match(check(files, { datacenter: "prod" }).join(), /Datacenter: ignored.* prod/);
    deepEqual(check(files, { datacenter: "dc1" }), []);
  });

  it("only warns about a key that Spring ignores, if no application of the stack has the preset", () => {
    match(check({ "kv/config/orders/application.yml": "a: 1\n" }, {}).join(), /Spring ignores this key/);
  });

  it("only warns about a reference that pull has kept as text, if the stack has no such secret", () => {
    match(check({ "kv/a%bytes": "${pulumi-secret:unset}" }).join(), /stays text/);
  });

  it("accepts a file that the ignore file includes, without a warning", () => {
    const files = { "kv/config/orders/application.yml": "a: ${pulumi-secret:comment}\n" };

    deepEqual(check({ ...files, ".consulignore": "!kv/config/*/application.yml" }), []);
  });
});
