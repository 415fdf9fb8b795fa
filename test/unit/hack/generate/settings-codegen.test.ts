import * as pulumi from "@pulumi/pulumi";
import Ajv from "ajv";
import { deepEqual, equal, match, ok, throws } from "assert/strict";
import { existsSync, readdirSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { programDir } from "../../../../cli/project/paths";
import { stackConfig } from "../../../../cli/project/stack-file";
import {
  generateArgTypes,
  generateSettingsDoc,
  generateStackFileSchema,
  replaceSettingsTables,
  schemaFile,
  tablesFile,
  typesFile,
} from "../../../../hack/generate/settings-codegen";
import { jsonSchema, loadSettings, parseSettings } from "../../../../settings";
import { JsonSchema, listSettings } from "../../../../settings/json-schema";
import { extractCodeSpans, parseTableRows } from "../../../support/docs/documents";
import { listTrackedFiles, readProjectFile as read } from "../../../support/project/project-files";
import { getSettingsErrors } from "../../../support/program/settings-errors";

type Block = Record<string, unknown>;
type Servers = Block & { nodes: Block[] };

interface StackFile extends Block {
  config: Block & Record<"consul:servers", Servers>;
}

const stackFiles = readdirSync(programDir).filter((name) => /^Pulumi\..+\.yaml$/.test(name));
const validate = new Ajv({ allErrors: true, allowUnionTypes: true }).compile(JSON.parse(read(schemaFile)) as object);

const readProdStackFile = () => parse(read("Pulumi.prod.yaml")) as StackFile;

/** Returns the `consul:` keys of a stack config without their namespace. */
function extractSettings(config: Block): Block {
  const entries = Object.entries(config).filter(([key]) => key.startsWith("consul:"));
  return Object.fromEntries(entries.map(([key, value]) => [key.replace("consul:", ""), value]));
}

describe("files generated from the settings schema", () => {
  /** Maps each setting in docs/reference/settings.md to the other cells of its row: default, type and description. */
  const readSettingsTables = () =>
    new Map(parseTableRows(read(tablesFile)).map(([key = "", ...cells]) => [extractCodeSpans(key)[0], cells]));

  it("are up to date (run `npm run expected` to regenerate them)", async () => {
    equal(read(schemaFile), await generateStackFileSchema());
    equal(read(tablesFile), await generateSettingsDoc());
    equal(read(typesFile), await generateArgTypes());
  });

  it("describe every setting and block", () => {
    const undocumented: string[] = [];
    const visit = (schema: JsonSchema, prefix: string) => {
      for (const variant of schema.oneOf ?? [schema]) {
        for (const [name, value] of Object.entries(variant.properties ?? {})) {
          const { description = "", ...setting } = value as JsonSchema;
          const path = `${prefix}${name}`;

          if (!/\w{3}/.test(description)) undocumented.push(path);
          if (setting.title === undefined) visit((setting.items as JsonSchema | undefined) ?? setting, `${path}.`);
        }
      }
    };

    visit(jsonSchema(), "");

    deepEqual(undocumented, [], "these need .describe(...) in settings/");
    ok(listSettings(jsonSchema()).length > 120);
  });

  it("accept the README's example", () => {
    const example = /```yaml\n(config:[\s\S]*?)```/.exec(read("README.md"))?.[1] ?? "";
    const { config } = parse(example) as { config: Block };

    ok(validate({ config }), JSON.stringify(validate.errors));
    equal(parseSettings(extractSettings(config)).environment, "prod");
  });

  it("link to documents and escape Markdown in descriptions", () => {
    const tables = readSettingsTables();

    match(tables.get("version")?.[2] ?? "", /\[settings\.md\]\(settings\.md#choose-a-consul-version\)/);
    match(tables.get("downloadMirror")?.[2] ?? "", /consul\\_\\<version>\\_linux\\_/);
  });

  it("show defaults, ranges, units and allowed values", () => {
    const tables = readSettingsTables();

    deepEqual(tables.get("gate.waitMinutes")?.slice(0, 2), ["`10`", "1 to 240 minutes"]);
    deepEqual(tables.get("servers.dataDisk.size")?.slice(0, 2), ["`100`", "20 to 65536 GiB"]);
    deepEqual(tables.get("servers.vpcId")?.slice(0, 2), ["required", "vpc-…"]);
    deepEqual(tables.get("migration.tls")?.slice(0, 2), ["`offer`", "`offer`, `use`"]);
  });

  it("require every setting to be in exactly one table, and every table to have settings", () => {
    const settings = listSettings(jsonSchema()).filter(({ key }) => /^(gate|dns)\./.test(key));
    const generateTables = (...markers: string[]) => {
      const document = markers.map((blocks) => `<!-- settings: ${blocks} -->\n<!-- /settings -->\n`).join("");
      return replaceSettingsTables(document, settings);
    };

    match(generateTables("gate, dns"), /`gate\.skip`.*\n(.*\n)*.*`dns\.port`/);
    throws(() => generateTables("gate"), /no table lists dns\.coredns, /);
    throws(() => generateTables("gate", "dns", "gate"), /block gate is unknown or already has a table/);
    throws(() => generateTables("gate, dns, dnss"), /block dnss is unknown or already has a table/);
  });
});

describe("the `pulumi new` template", () => {
  const project = parse(read("Pulumi.yaml")) as {
    name: string;
    description: string;
    template: { description: string; quickstart: string; config?: Record<string, { default?: string }> };
  };
  const { template } = project;

  // `pulumi new` writes the answers to its prompts into the stack file, replacing what is there.
  it("has no prompt whose default would overwrite a setting of a committed stack", () => {
    const overwritten = stackFiles.flatMap((file) => {
      const { config } = parse(read(file)) as { config: Block };
      return Object.entries(template.config ?? {})
        .filter(([key, { default: value = config[key] }]) => key in config && config[key] !== value)
        .map(([key, { default: value }]) => `${file}: ${key} becomes ${value}`);
    });

    deepEqual(overwritten, []);
  });

  it("is named after the config namespace, and tells the user to keep that name", () => {
    equal(project.name, "consul");
    match(template.quickstart, /Keep the project name "consul"/);
    equal(template.description, project.description);
  });

  it("contains no placeholder that `pulumi new` would substitute", () => {
    const placeholder = /\$\{(PROJECT|DESCRIPTION)\}/;
    const files = listTrackedFiles().filter((file) => existsSync(join(programDir, file)));

    deepEqual(
      files.filter((file) => placeholder.test(read(file))),
      [],
    );
  });

  it("works under another project name, but rejects settings in that project's namespace", async () => {
    await pulumi.runtime.setMocks({ newResource: ({ name }) => ({ id: name, state: {} }), call: () => ({}) }, "mine");

    try {
      pulumi.runtime.setAllConfig(stackConfig("dev"));
      equal(loadSettings().environment, "dev");

      pulumi.runtime.setAllConfig({ ...stackConfig("dev"), "mine:logLevel": "debug" });
      throws(
        () => loadSettings(),
        /^Error: mine:logLevel: .* Rename the key to consul:logLevel in the stack file, .* nothing was created/,
      );
    } finally {
      pulumi.runtime.setAllConfig({});
    }
  });
});

describe("the JSON Schema for stack files", () => {
  type Change = (file: StackFile) => void;

  /** Applies a change to the prod stack file and returns the schema errors with their paths. Empty if it is valid. */
  function getSchemaErrors(change: Change): string {
    const file = readProdStackFile();
    change(file);

    if (validate(file)) return "";
    return JSON.stringify(validate.errors?.map(({ instancePath, message }) => [instancePath, message]));
  }

  it("is referenced by every committed stack file", () => {
    ok(stackFiles.length >= 6);

    for (const file of stackFiles) {
      const [, reference = ""] = /^# yaml-language-server: \$schema=(\S+)\n/.exec(read(file)) ?? [];
      ok(existsSync(join(programDir, reference)), `${file} references "${reference}"`);
      equal(reference, schemaFile);
    }
  });

  for (const file of stackFiles) {
    it(`accepts ${file}`, () => {
      ok(validate(parse(read(file))), JSON.stringify(validate.errors));
    });
  }

  it("accepts what the Pulumi CLI writes: numbers as strings, encrypted values, provider keys and metadata", () => {
    const errors = getSchemaErrors((file) => {
      Object.assign(file, { encryptionsalt: "v1:x", secretsprovider: "passphrase", environment: ["base"] });
      Object.assign(file.config, {
        "alicloud:profile": "ops",
        "consul:raftMultiplier": "2",
        "consul:cluster": { kubeconfig: { secure: "v1:x" } },
        "consul:gossip": { existingKey: { secure: "v1:x" } },
        "consul:servers": { platform: "kubernetes", ui: true, count: 5 },
        "consul:agents": { updatePace: { maxUnavailable: "10%" } },
      });
    });

    equal(errors, "");
  });

  const invalidCases: [name: string, error: RegExp, change: Change][] = [
    ["an unknown setting", /consul:serverss.*false/, ({ config }) => (config["consul:serverss"] = {})],
    [
      "an unknown key in a block",
      /consul:servers.*additional/,
      ({ config }) => (config["consul:servers"].imageID = "x"),
    ],
    [
      "an unknown key in a list item",
      /nodes\/1.*additional/,
      ({ config }) => (config["consul:servers"].nodes[1] = { nam: "x" }),
    ],
    [
      "four servers",
      /nodes.*must NOT be valid/,
      ({ config: { "consul:servers": servers } }) => servers.nodes.push({ ...servers.nodes[0] }),
    ],
    ["a missing environment", /required.*consul:environment/, ({ config }) => delete config["consul:environment"]],
    ["a number out of range", /waitMinutes.*<= 240/, ({ config }) => (config["consul:gate"] = { waitMinutes: 241 })],
    ["a fractional number", /waitMinutes.*integer/, ({ config }) => (config["consul:gate"] = { waitMinutes: 1.5 })],
    ["a value outside an enum", /logLevel.*allowed values/, ({ config }) => (config["consul:logLevel"] = "loud")],
    ["a value of the wrong type", /agents.*must be string/, ({ config }) => (config["consul:agents"] = { image: 5 })],
    [
      "a malformed plaintext gossip key",
      /existingKey.*pattern/,
      ({ config }) => (config["consul:gossip"] = { existingKey: "x" }),
    ],
    ["an unknown platform", /platform.*constant/, ({ config }) => (config["consul:servers"].platform = "vm")],
    ["a file without config", /required.*config/, (file) => Reflect.deleteProperty(file, "config")],
    ["an unknown top-level key", /additional/, (file) => (file.configs = {})],
  ];

  for (const [name, error, change] of invalidCases) {
    it(`rejects ${name}`, () => match(getSchemaErrors(change), error));
  }
});

describe("the error for an unknown setting", () => {
  type Input = Block & { servers: Servers };
  type Change = (input: Input) => void;

  /** Applies a change to the prod settings and checks the resulting validation error. */
  function assertError(change: Change, expected: string): void {
    const input = extractSettings(readProdStackFile().config) as Input;
    change(input);
    equal(getSettingsErrors(input), expected);
  }

  it("suggests the closest key, at any depth", () => {
    const typos: [path: string, suggestion: string, change: Change][] = [
      ["serverStack", "serversStack", (s) => (s.serverStack = "a/b/c")],
      ["servers.imageID", "imageId", (s) => (s.servers.imageID = "x")],
      [
        "servers.nodes[1].adress",
        "address",
        (s) => (s.servers.nodes[1] = { ...s.servers.nodes[1], adress: "10.1.1.1" }),
      ],
      ["servers.dataDsk", "dataDisk", (s) => (s.servers.dataDsk = {})],
      ["servers.dataDisk.sise", "size", (s) => (s.servers.dataDisk = { sise: 100 })],
      [
        "agents.tolerations[0].efect",
        "effect",
        (s) => (s.agents = { tolerations: [{ operator: "Exists", efect: "NoSchedule" }] }),
      ],
      ["apps[0].kv.reads", "read", (s) => (s.apps = [{ name: "a", namespace: "b", kv: { reads: [] } }])],
    ];

    for (const [path, suggestion, change] of typos) {
      assertError(change, `${path}: unknown setting: did you mean \`${suggestion}\`?`);
    }
  });

  it("suggests the block that a misplaced setting belongs to", () => {
    assertError((s) => (s.vpcId = "vpc-1"), "vpcId: unknown setting: did you mean `servers.vpcId`?");
  });

  it("names the platform that supports the setting", () => {
    assertError((s) => (s.servers.count = 3), "servers.count: supported only if servers.platform is kubernetes");
    assertError((s) => (s.agents = { nodes: [] }), "agents.nodes: supported only if agents.platform is local");
    assertError((s) => (s.servers.storage = {}), "servers.storage: supported only if servers.platform is kubernetes");
  });

  it("refers to the docs if no setting is similar", () => {
    assertError((s) => (s.replicas = 3), "replicas: unknown setting; see docs/reference/settings.md");
  });
});
