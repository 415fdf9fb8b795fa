import assert from "assert/strict";
import fc from "fast-check";
import { lstatSync, readFileSync, statSync, symlinkSync, writeFileSync } from "fs";
import { join } from "path";
import { parse, stringify } from "yaml";
import { Edit, editStackFile } from "../../../../cli/project/edit-stack-file";
import { useTempDirPerTest } from "../../../support/runner/temp-dir";

const lines = (...texts: string[]): string => `${texts.join("\n")}\n`;

const distribute: Edit = { path: ["gossip", "alsoAccepted"], value: [2] };
const promote: Edit = { path: ["gossip", "generation"], value: 2 };
const retire: Edit = { path: ["gossip", "alsoAccepted"], value: undefined };

describe("editing a stack file", () => {
  const directory = useTempDirPerTest();
  const file = join(directory, "Pulumi.test.yaml");

  beforeEach(() => {
    writeFileSync(join(directory, "Pulumi.yaml"), "name: consul\n");
  });

  function edit(text: string | Buffer, ...edits: Edit[]): string {
    writeFileSync(file, text);
    editStackFile("test", edits, directory);
    return readFileSync(file, "utf8");
  }

  const cases: Record<string, [before: string, edits: Edit[], after: string]> = {
    "adds a setting": [
      lines("# Production", "config:", "    consul:a: 010 # octal", "", "# The end"),
      [distribute],
      lines(
        "# Production",
        "config:",
        "    consul:a: 010 # octal",
        "    consul:gossip: { alsoAccepted: [2] }",
        "",
        "# The end",
      ),
    ],
    "changes a block map": [
      lines("config:", "  consul:gossip:", "    # Rotated yearly", "    generation: 1   # since May", "  other: x"),
      [promote, distribute],
      lines(
        "config:",
        "  consul:gossip:",
        "    # Rotated yearly",
        "    generation: 2   # since May",
        "    alsoAccepted: [2]",
        "  other: x",
      ),
    ],
    "changes a flow map, without the namespace": [
      lines("config:", "  gossip: {alsoAccepted: [1], lifetimeDays: 9} # note"),
      [promote, retire],
      lines("config:", "  gossip: {lifetimeDays: 9, generation: 2} # note"),
    ],
    "replaces a list as `pulumi config set` writes it": [
      lines("config:", "  consul:gossip:", "    alsoAccepted:", "    - 1", "    - 3", "    generation: 1"),
      [distribute],
      lines("config:", "  consul:gossip:", "    alsoAccepted: [2]", "    generation: 1"),
    ],
    "removes an encrypted value": [
      lines("config:", "  consul:gossip:", "    existingKey:", "      secure: v1:abc", "    generation: 2"),
      [{ path: ["gossip", "existingKey"], value: undefined }],
      lines("config:", "  consul:gossip:", "    generation: 2"),
    ],
    "fills an empty setting": [
      lines("config:", "  consul:gossip: # defaults", "  other: x"),
      [promote],
      lines("config:", "  consul:gossip: { generation: 2 } # defaults", "  other: x"),
    ],
    "changes a setting that is JSON text": [
      lines("config:", `  consul:gossip: '{"lifetimeDays":9}'`),
      [promote],
      lines("config:", String.raw`  consul:gossip: "{\"lifetimeDays\":9,\"generation\":2}"`),
    ],
    "changes a list item": [
      lines(
        "config:",
        "  consul:apps:",
        "    - revokeOldToken: true",
        "      name: a",
        "      policy: |",
        "        x",
        "    - name: b",
      ),
      [
        { path: ["apps", 0, "tokenGeneration"], value: 2 },
        { path: ["apps", 0, "revokeOldToken"], value: undefined },
        { path: ["apps", 1], value: undefined },
      ],
      lines("config:", "  consul:apps:", "    - name: a", "      policy: |", "        x", "      tokenGeneration: 2"),
    ],
    "quotes text that Pulumi would read as another type": [
      lines("config:", "  consul:gate: {}"),
      [{ path: ["gate", "skip"], value: ["010", "a, [ b ]", "consul-1"] }],
      lines("config:", '  consul:gate: { skip: ["010", "a, [ b ]", consul-1] }'),
    ],
  };

  for (const [name, [before, edits, after]] of Object.entries(cases)) {
    it(`${name}, with any line ending`, () => {
      for (const ending of ["\n", "\r\n", "\r"]) {
        const expected = ending === "\r\n" ? after.replaceAll("\n", ending) : after;
        assert.equal(edit(before.replaceAll("\n", ending), ...edits), expected);
      }
    });
  }

  it("edits a file with mixed line endings", () => {
    assert.equal(
      edit("# Production\rconfig:\n  consul:gossip:\r    generation: 1\r\n", promote),
      "# Production\nconfig:\n  consul:gossip:\n    generation: 2\r\n",
    );
  });

  it("reads UTF-16 and a byte order mark, and writes UTF-8", () => {
    const render = (generation: number) => `# 生产环境\nconfig:\n  consul:gossip: { generation: ${generation} }`;
    const encoders = [
      (text: string) => Buffer.from(text),
      (text: string) => Buffer.from(text, "utf16le"),
      (text: string) => Buffer.from(text, "utf16le").swap16(),
    ];

    for (const encode of encoders) {
      edit(encode(`\ufeff${render(1)}`), promote);
      assert.deepEqual(readFileSync(file, "utf8"), render(2));
    }
  });

  it("keeps a symbolic link and the file's mode", () => {
    const target = join(directory, "shared.yaml");
    writeFileSync(target, "config:\n  a: 1\n", { mode: 0o600 });
    symlinkSync(target, file);

    editStackFile("test", [promote], directory);

    assert.ok(lstatSync(file).isSymbolicLink());
    assert.equal(statSync(target).mode & 0o777, 0o600);
    assert.match(readFileSync(target, "utf8"), /generation: 2/);
  });

  it("changes nothing and names the edits if they would affect another setting", () => {
    const texts = [
      lines("config:", "  consul:gossip: &shared { generation: 1 }", "  other: *shared"),
      lines("base: &base { lifetimeDays: 9 }", "config:", "  consul:gossip: *base"),
    ];

    for (const text of texts) {
      assert.throws(() => edit(text, distribute, promote), /anchor.*set gossip.alsoAccepted to \[2\], set gossip.gen/);
      assert.equal(readFileSync(file, "utf8"), text);
    }
  });

  it("does not shadow a setting of Pulumi.yaml", () => {
    writeFileSync(join(directory, "Pulumi.yaml"), "name: consul\nconfig:\n  consul:gossip: { value: { a: 9 } }\n");

    assert.throws(() => edit("config:\n  a: 1\n", promote), /consul:gossip is set in Pulumi.yaml/);
  });

  it("edits a file in which 150 applications share an anchor", () => {
    const apps = Array.from({ length: 150 }, (_, i) => `    - { <<: *shared, name: app-${i} }`);
    const before = lines("shared: &shared { preset: spring }", "config:", "  consul:apps:", ...apps);

    const after = edit(before, { path: ["apps", 149, "tokenGeneration"], value: 2 });

    assert.equal(after, before.replace("app-149", "app-149, tokenGeneration: 2"));
  });

  it("sets and removes a key in any layout", async () => {
    const key = fc.constantFrom("a", "b", "c");
    const value = fc.oneof(fc.nat(), fc.string(), fc.array(fc.nat()), fc.dictionary(key, fc.array(fc.string())));
    const layout = fc.record({
      collectionStyle: fc.constantFrom("any" as const, "flow" as const),
      indent: fc.integer({ min: 2, max: 4 }),
      indentSeq: fc.boolean(),
      lineWidth: fc.constantFrom(0, 20, 80),
    });

    const edits = fc.property(
      fc.dictionary(key, value),
      key,
      fc.option(value),
      layout,
      (gossip, name, next, options) => {
        const before = stringify({ config: { "consul:gossip": gossip, last: 1 } }, options);
        const after = edit(before, { path: ["gossip", name], value: next ?? undefined });

        const expected = { config: { "consul:gossip": { ...gossip, [name]: next ?? undefined }, last: 1 } };
        assert.deepEqual(parse(after), JSON.parse(JSON.stringify(expected)));
      },
    );
    await fc.assert(edits, { seed: 1, numRuns: 100 });
  });
});
