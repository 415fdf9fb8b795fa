import * as pulumi from "@pulumi/pulumi";
import { deepEqual, match, throws } from "assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { listStackNames, parseConfigValue, readStackFile, stackConfig } from "../../../../cli/project/stack-file";
import { loadSettings } from "../../../../settings";
import { refusedFiles, spellings } from "../../../support/yaml-spellings";

describe("a stack file", () => {
  let directory: string;
  const project = (more = "") =>
    writeFileSync(join(directory, "Pulumi.yaml"), `name: consul\nruntime: nodejs\n${more}`);
  const read = (file: string | Buffer) => {
    writeFileSync(join(directory, "Pulumi.mine.yaml"), file);
    return readStackFile("mine", directory);
  };
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "consul-stack-"));
    project();
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  for (const [typed, handed] of spellings) {
    it(`with ${JSON.stringify(typed)} gives the program ${JSON.stringify(handed)}`, () => {
      deepEqual(read(`config:\n  consul:key: ${typed}\n`).config, { "consul:key": handed });
    });
  }

  for (const [file, said] of refusedFiles) {
    it(`is refused where Pulumi refuses it: ${said.source}`, () => {
      throws(
        () => read(file),
        ({ message }: Error) => {
          match(message, said);
          match(message, /^Pulumi\.mine\.yaml: .*$/, "one line that names the file");
          return true;
        },
      );
    });
  }

  it("needs no project's name in front of a key, and takes the form that had `config` in the middle", () => {
    const { config } = read("config:\n  logLevel: debug\n  consul:config:version: 1.20.3\n  Consul:x: y\n");
    deepEqual(config, { "consul:logLevel": "debug", "consul:version": "1.20.3", "Consul:x": "y" });
  });

  it("is refused with a key both with and without the project's name: Pulumi takes any of the two", () => {
    throws(() => read("config:\n  logLevel: debug\n  consul:logLevel: info\n"), /consul:logLevel is there twice/);
  });

  it("has anchors beside `config`, and a second document that nobody reads", () => {
    const { config } = read("x: &x { keep: 3 }\nconfig:\n  a: { <<: *x }\n---\nconfig:\n  a: 1\n");
    deepEqual(config, { "consul:a": '{"keep":3}' });
  });

  it("is the same with every line end, with a byte-order mark and in UTF-16", () => {
    const text = "config:\n  a: é\n  b: |\n    x\n    y\n";
    const { config } = read(text);
    deepEqual(config, { "consul:a": "é", "consul:b": "x\ny\n" });
    const marked = Buffer.from(`\ufeff${text}`, "utf16le");
    for (const same of [text.replaceAll("\n", "\r\n"), text.replaceAll("\n", "\r"), `\ufeff${text}`, marked]) {
      deepEqual(read(same).config, config);
    }
    deepEqual(read(marked.swap16()).config, config);
  });

  it("may have no settings", () => {
    for (const none of ["", "# later\n", "---\n", "config:\n", "config: {}\n", "encryptionsalt: v1:x\n"]) {
      deepEqual(read(none), { config: {}, unread: [] }, none);
    }
  });

  it("goes before Pulumi.yaml, which has defaults, values and settings of other packages", () => {
    project(`config:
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

  it("has encrypted values, which count as not set, or as text of the right form within a block", () => {
    const { config, unresolved: unread } = read(`encryptionsalt: v1:x
environment: [shared]
config:
  alicloud:accessKey: { secure: v1:a }
  consul:gossip: { existingKey: { secure: v1:b }, generation: 1 }
  consul:list: [{ secure: v1:c }, { secure: 8 }, { secure: v1:d, more: 1 }]
`);
    deepEqual(unread, ["environment", "alicloud:accessKey", "consul:gossip.existingKey", "consul:list[0]"]);
    deepEqual(Object.keys(config), ["consul:gossip", "consul:list"]);
    match((parseConfigValue(config, "consul:gossip") as { existingKey: string }).existingKey, /^[A-Za-z0-9+/]{43}=$/);
    deepEqual(parseConfigValue(config, "consul:list"), ["[secret]", { secure: 8 }, { secure: "v1:d", more: 1 }]);
  });

  it("is named where there is none of that name, with those that are there", () => {
    writeFileSync(join(directory, "Pulumi.dev.yaml"), "");
    deepEqual(listStackNames(directory), ["dev"]);
    throws(
      () => readStackFile("prod", directory),
      /^Error: there is no Pulumi\.prod\.yaml; stacks with a file are dev$/,
    );
  });

  it("has quotes around dates: the program refuses what Pulumi makes of a date without", () => {
    const load = (annotations: string) => {
      project("config: { datacenter: dc1 }\n");
      const { config } = read(`config:\n  consul:cluster: { context: c, podAnnotations: ${annotations} }\n`);
      pulumi.runtime.setAllConfig({ ...stackConfig("prod"), ...config });
      return loadSettings();
    };
    deepEqual(load('{ reviewed: "2026-12-01" }').cluster?.podAnnotations, { reviewed: "2026-12-01" });
    throws(
      () => load("{ reviewed: 2026-12-01 }"),
      /consul:cluster\.podAnnotations\.reviewed: "2026-12-01 00:00:00 \+0000 UTC" - put quotes around the date in the stack file, "2026-12-01"/,
    );
    throws(() => load("{ 2026-12-01: reviewed }"), /put quotes around the date in the stack file, "2026-12-01"/);
  });

  it("gives back every value that was written, in whatever style", () => {
    let state = 20;
    const below = (count: number) => {
      state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
      return Math.floor((state / 2 ** 32) * count);
    };
    const texts = [
      "010",
      "yes",
      "null",
      "2026-12-01",
      "a: b",
      "x #y",
      "<<",
      "-",
      "",
      " é\n",
      "'",
      '"',
      "\\",
      "{",
      "1_0",
    ];
    type Tree = string | number | boolean | null | Tree[] | { [key: string]: Tree };
    const tree = (depth: number): Tree => {
      const kind = below(depth > 3 ? 4 : 6);
      if (kind === 0) return texts[below(texts.length)] ?? "";
      if (kind === 1) return below(2 ** 31) - 2 ** 30;
      if (kind === 2) return below(1000) / 8;
      if (kind === 3) return [true, false, null][below(3)] ?? null;
      const values = Array.from({ length: below(5) }, () => tree(depth + 1));
      if (kind === 4) return values;
      return Object.fromEntries(values.map((value) => [`${texts[below(texts.length)] ?? ""}k`, value]));
    };
    /** YAML in flow or block style, with text in quotes, and now and then an anchor or a comment. */
    const written = (value: Tree, indent: string): string => {
      if (value === null || typeof value !== "object") return `${JSON.stringify(value)}${below(4) === 0 ? " # c" : ""}`;
      const entries = Object.entries(value);
      if (entries.length === 0 || below(3) === 0) return JSON.stringify(value).replaceAll(/^/g, below(2) ? "&a " : "");
      const head = (key: string) => (Array.isArray(value) ? "-" : `${JSON.stringify(key)}:`);
      return entries.map(([key, entry]) => `\n${indent}${head(key)} ${written(entry, `${indent}  `)}`).join("");
    };
    for (let i = 0; i < 300; i++) {
      const value = { v: tree(0) };
      const file = `config:\n  consul:key: ${written(value, "    ")}\n`;
      deepEqual(parseConfigValue(read(file).config, "consul:key"), value, file);
    }
  });
});
