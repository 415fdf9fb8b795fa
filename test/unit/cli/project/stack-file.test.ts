import * as pulumi from "@pulumi/pulumi";
import { deepEqual, match, throws } from "assert/strict";
import fc from "fast-check";
import { writeFileSync } from "fs";
import { join } from "path";
import { listStackNames, parseConfigValue, readStackFile, stackConfig } from "../../../../cli/project/stack-file";
import { loadSettings } from "../../../../settings";
import { invalidStackFiles, spellings } from "../../../support/fixtures/yaml-spellings";
import { useTempDirPerTest } from "../../../support/runner/temp-dir";

type Value = string | number | boolean | null | Value[] | { [key: string]: Value };

/** Strings that mean something else in YAML if they are not quoted. */
const ambiguousString = fc.constantFrom(
  ...["010", "yes", "null", "2026-12-01", "a: b", "x #y", "<<", "-", "", " é\n", "'", '"', "\\", "{", "1_0"],
);

const yamlScalar = fc.oneof(
  ambiguousString,
  fc.integer({ min: -(2 ** 30), max: 2 ** 30 }),
  fc.nat(999).map((eighths) => eighths / 8),
  fc.constantFrom(true, false, null),
);
const yamlKey = ambiguousString.map((text) => `${text}k`);

const { value: yamlValue } = fc.letrec<{ value: Value }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    yamlScalar,
    fc.array(tie("value"), { maxLength: 4 }),
    fc.dictionary(yamlKey, tie("value"), { maxKeys: 4, noNullPrototype: true }),
  ),
}));

const yamlStyle = fc.record({ flow: fc.boolean(), anchor: fc.boolean(), comment: fc.boolean() });
type YamlStyle = Readonly<Record<"flow" | "anchor" | "comment", boolean>>;

/** Renders a value with quoted strings. Each node takes the next style. */
function renderYaml(value: Value, indent: string, styles: Iterator<YamlStyle>): string {
  const { flow, anchor, comment } = styles.next().value as YamlStyle;
  if (value === null || typeof value !== "object") return `${JSON.stringify(value)}${comment ? " # c" : ""}`;

  const entries = Object.entries(value);
  if (flow || entries.length === 0) return `${anchor ? "&a " : ""}${JSON.stringify(value)}`;

  const renderKey = (key: string) => (Array.isArray(value) ? "-" : `${JSON.stringify(key)}:`);
  return entries
    .map(([key, entry]) => `\n${indent}${renderKey(key)} ${renderYaml(entry, `${indent}  `, styles)}`)
    .join("");
}

describe("reading a stack file", () => {
  const directory = useTempDirPerTest();
  const writeProject = (extra = "") =>
    writeFileSync(join(directory, "Pulumi.yaml"), `name: consul\nruntime: nodejs\n${extra}`);
  const read = (file: string | Buffer) => {
    writeFileSync(join(directory, "Pulumi.mine.yaml"), file);
    return readStackFile("mine", directory);
  };
  beforeEach(() => {
    writeProject();
  });

  for (const [yaml, expected] of spellings) {
    it(`passes ${JSON.stringify(yaml)} to the program as ${JSON.stringify(expected)}`, () => {
      deepEqual(read(`config:\n  consul:key: ${yaml}\n`).config, { "consul:key": expected });
    });
  }

  for (const [file, expectedError] of invalidStackFiles) {
    it(`rejects a file that Pulumi rejects: ${expectedError.source}`, () => {
      throws(
        () => read(file),
        ({ message }: Error) => {
          match(message, expectedError);
          match(message, /^Pulumi\.mine\.yaml: .*$/, "one line that names the file");
          return true;
        },
      );
    });
  }

  it("accepts keys without a namespace, and the legacy NAMESPACE:config:KEY form", () => {
    const { config } = read("config:\n  logLevel: debug\n  consul:config:version: 1.20.3\n  Consul:x: y\n");
    deepEqual(config, { "consul:logLevel": "debug", "consul:version": "1.20.3", "Consul:x": "y" });
  });

  it("rejects a key that is set with and without the namespace, since Pulumi could pick either", () => {
    throws(() => read("config:\n  logLevel: debug\n  consul:logLevel: info\n"), /duplicate key consul:logLevel/);
  });

  it("resolves anchors outside `config`, and ignores a second document", () => {
    const { config } = read("x: &x { keep: 3 }\nconfig:\n  a: { <<: *x }\n---\nconfig:\n  a: 1\n");
    deepEqual(config, { "consul:a": '{"keep":3}' });
  });

  it("accepts any line ending, a byte order mark and UTF-16", () => {
    const text = "config:\n  a: é\n  b: |\n    x\n    y\n";
    const { config } = read(text);
    deepEqual(config, { "consul:a": "é", "consul:b": "x\ny\n" });
    const utf16 = Buffer.from(`\ufeff${text}`, "utf16le");
    for (const variant of [text.replaceAll("\n", "\r\n"), text.replaceAll("\n", "\r"), `\ufeff${text}`, utf16]) {
      deepEqual(read(variant).config, config);
    }
    deepEqual(read(utf16.swap16()).config, config);
  });

  it("accepts a file without settings", () => {
    for (const empty of ["", "# later\n", "---\n", "config:\n", "config: {}\n", "encryptionsalt: v1:x\n"]) {
      deepEqual(read(empty), { config: {}, unresolved: [] }, empty);
    }
  });

  it("overrides Pulumi.yaml, which can set defaults, values and other packages' config", () => {
    writeProject(`config:
  logLevel: info
  raftMultiplier: { type: integer, default: 1 }
  environment: { type: string }
  alicloud:region: { value: cn-hangzhou }
  alicloud:profile: ops
`);
    deepEqual(read("config:\n  logLevel:\n  raftMultiplier: 3\n").config, {
      "alicloud:profile": "ops",
      "alicloud:region": "cn-hangzhou",
      "consul:logLevel": "",
      "consul:raftMultiplier": "3",
    });
  });

  it("treats an encrypted setting as unset, and replaces a nested one with a placeholder", () => {
    const { config, unresolved } = read(`encryptionsalt: v1:x
environment: [shared]
config:
  alicloud:accessKey: { secure: v1:a }
  consul:gossip: { existingKey: { secure: v1:b }, generation: 1 }
  consul:list: [{ secure: v1:c }, { secure: 8 }, { secure: v1:d, more: 1 }]
`);
    deepEqual(unresolved, ["environment", "alicloud:accessKey", "consul:gossip.existingKey", "consul:list[0]"]);
    deepEqual(Object.keys(config), ["consul:gossip", "consul:list"]);
    match((parseConfigValue(config, "consul:gossip") as { existingKey: string }).existingKey, /^[A-Za-z0-9+/]{43}=$/);
    deepEqual(parseConfigValue(config, "consul:list"), ["[secret]", { secure: 8 }, { secure: "v1:d", more: 1 }]);
  });

  it("lists the available stacks if the file does not exist", () => {
    writeFileSync(join(directory, "Pulumi.dev.yaml"), "");
    deepEqual(listStackNames(directory), ["dev"]);
    throws(
      () => readStackFile("prod", directory),
      /^Error: stack file Pulumi\.prod\.yaml not found; available stacks: dev$/,
    );
  });

  it("rejects an unquoted date, which Pulumi converts to a timestamp", () => {
    const load = (annotations: string) => {
      writeProject("config: { datacenter: dc1 }\n");
      const { config } = read(`config:\n  consul:cluster: { context: c, podAnnotations: ${annotations} }\n`);
      pulumi.runtime.setAllConfig({ ...stackConfig("prod"), ...config });
      return loadSettings();
    };
    deepEqual(load('{ reviewed: "2026-12-01" }').cluster?.podAnnotations, { reviewed: "2026-12-01" });
    throws(
      () => load("{ reviewed: 2026-12-01 }"),
      /consul:cluster\.podAnnotations\.reviewed: "2026-12-01 00:00:00 \+0000 UTC" - Pulumi converts an unquoted date to a timestamp\. Quote it in the stack file: "2026-12-01"/,
    );
    throws(() => load("{ 2026-12-01: reviewed }"), /Quote it in the stack file: "2026-12-01"/);
  });

  it("round-trips any value, in flow or block style", async () => {
    await fc.assert(
      fc.property(yamlValue, fc.iterator(yamlStyle, { minLength: Infinity }), (value, styles) => {
        const file = `config:\n  consul:key: ${renderYaml({ v: value }, "    ", styles)}\n`;

        deepEqual(parseConfigValue(read(file).config, "consul:key"), { v: value }, file);
      }),
      { seed: 20, numRuns: 300 },
    );
  });
});
