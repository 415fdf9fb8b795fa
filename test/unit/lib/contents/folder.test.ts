import { deepEqual, equal, match, ok, throws } from "assert/strict";
import { execFileSync } from "child_process";
import fc from "fast-check";
import { chownSync, existsSync, readdirSync, rmSync, symlinkSync } from "fs";
import { devNull } from "os";
import { join } from "path";
import { lintItem } from "../../../../lib/contents/folder/lint";
import { readFolder } from "../../../../lib/contents/folder/read";
import { writeFolder } from "../../../../lib/contents/folder/write";
import { checkDeletions } from "../../../../lib/contents/guards";
import { Item, Json, toKeyValue, Value } from "../../../../lib/consul/kinds/model";
import { loadStack } from "../../../support/project/contents-project";
import { Files, writeFiles } from "../../../support/project/files";
import { useTempDirPerTest } from "../../../support/runner/temp-dir";

function withEnvironment(variables: NodeJS.ProcessEnv, run: () => void): void {
  const original = process.env;
  process.env = { ...original, ...variables };
  try {
    run();
  } finally {
    process.env = original;
  }
}

describe("the contents folder", () => {
  const folder = useTempDirPerTest();

  const addFiles = (files: Files): void => writeFiles(folder, files);
  const readValues = (): Record<string, Value> => {
    const { items, errors } = readFolder(folder);
    deepEqual(errors, []);
    return Object.fromEntries(items.map(({ name, value }) => [name, value]));
  };
  const readKeys = (files: Files): Record<string, Value> => {
    writeFiles(join(folder, "kv"), files);
    return readValues();
  };

  it("maps each file to a key, and ignores the files that editors, git and operating systems create", () => {
    const junkFiles = [
      ".DS_Store",
      "._x",
      "Thumbs.db",
      "desktop.ini",
      "x~",
      ".x.swp",
      ".gitkeep",
      "#x#",
      ".#x",
      "~$x.doc",
    ];
    deepEqual(
      readKeys({
        "config/orders/application.yml": "a: 1\nb: 2\n",
        "config/orders/limit": "5\n",
        "config/.env": "A=1",
        empty: "",
        ...Object.fromEntries(junkFiles.map((name) => [`config/${name}`, "?"])),
      }),
      { "config/.env": "A=1", "config/orders/application.yml": "a: 1\nb: 2\n", "config/orders/limit": "5", empty: "" },
    );
  });

  it("reads the same text regardless of encoding and line endings", () => {
    const text = "greeting: Grüße\nlimit: 5\n";
    const utf16 = Buffer.from(`\ufeff${text}`, "utf16le");
    const windows = text.replaceAll("\n", "\r\n");
    const saved = {
      plain: text,
      bom: `\ufeff${text}`,
      crlf: windows,
      mac: text.replaceAll("\n", "\r"),
      notepad: `\ufeff${windows}`,
      utf16,
      utf16be: Buffer.from(utf16).swap16(),
    };
    deepEqual(readKeys(saved), Object.fromEntries(Object.keys(saved).map((name) => [name, text])));
    deepEqual(readKeys({ "a b/Grüße": "x" })["a b/Grüße"], "x");
    deepEqual(readKeys({ [`decomposed/Gru\u0308ße`]: "x" })["decomposed/Grüße"], "x");
  });

  it("strips the trailing newline only from single-line values", () => {
    deepEqual(readKeys({ a: "5432", b: "5432\n", c: "5432\r\n", d: "1\n2\n", e: "1\n2", f: "\n", g: "5432\n\n" }), {
      ...{ a: "5432", b: "5432", c: "5432", d: "1\n2\n", e: "1\n2", f: "" },
      g: "5432\n",
    });
  });

  it("preserves binary files byte for byte, and text files whose name ends with %bytes", () => {
    const binary = Buffer.from([0, 13, 10, 255, 10]);
    const withBom = Buffer.from("\ufeffa\r\nb\r\n");
    deepEqual(readKeys({ logo: binary, "script%bytes": withBom, "old%bytes": Buffer.from("Grüße\n", "latin1") }), {
      logo: { base64: binary.toString("base64") },
      old: { base64: Buffer.from("Grüße\n", "latin1").toString("base64") },
      script: "\ufeffa\r\nb\r\n",
    });
  });

  it("supports a key that is also a prefix, and characters that file systems reject", () => {
    deepEqual(
      readKeys({ "orders%value": "1", "orders/x": "2", "dir/%value": "", "a%3Ab": "3", "100%": "4", "50%25": "5" }),
      { "100%": "4", "50%": "5", "a:b": "3", "dir/": "", orders: "1", "orders/x": "2" },
    );
  });

  it("reports all validation errors at once, each with its file and a fix", () => {
    addFiles({
      "kv/big": Buffer.alloc(512 * 1024 + 1, "x"),
      "kv/most": Buffer.alloc(512 * 1024, "x"),
      "kv/latin": Buffer.from("a: 1\nb: Grüße\n", "latin1"),
      "kv/utf16": Buffer.from("\ufeffa: 1\n", "utf16le").subarray(0, -1),
      "kv/a%FF": "",
      "kv/twice": "1",
      "kv/twice%bytes": "1",
      "keys/x": "1",
      "orders.yml": "1",
      "README.md": "what this is",
      "entries/broken.hcl": 'Kind = "mesh"\nx = {',
      "entries/broken.json": '{\n "Kind": "mesh",\n}',
      "entries/broken.yaml": "Kind: mesh\na: [",
      "entries/web.hcl": 'Kind = "service-default"\nName = "web"',
      "entries/api.hcl": 'Kind = "service-defaults"\nProtocl = "http"\nMaxInboundConnections = "many"',
      "entries/notes.txt": "",
      "queries/near.json": '{"Service": {"Service": "orders"}, "Token": "x", "remarks": ""}',
      "services/db.json": '{"Node": "rds", "Service": {"Port": 3306}}',
    });
    symlinkSync("/etc/hostname", join(folder, "kv/link"));

    const { errors } = readFolder(folder);
    const expected = [
      /^keys: only kv\/, entries\/, queries\/, services\/ are read\. Keys belong in kv\/$/,
      /^orders\.yml: only/,
      /^kv\/a%FF: %FF in the file name is not valid percent-encoded UTF-8; write a literal percent sign as %25$/,
      /^kv\/big: the value has 524289 bytes, and Consul accepts 524288 \(512 KB\)$/,
      /^kv\/latin: line 2 is not valid UTF-8: save the file as UTF-8, or .* %bytes/,
      /^kv\/link: it is a symbolic link/,
      /^kv\/twice%bytes: kv\/twice also declares twice\. Keep one of the two$/,
      /^kv\/utf16: line 1 is not valid UTF-8/,
      /^entries\/api\.hcl: MaxInboundConnections: "many" is no number$/,
      /^entries\/api\.hcl: Protocl: Consul has no such field: did you mean Protocol\?$/,
      /^entries\/api\.hcl: Name: required$/,
      /^entries\/broken\.hcl: line 2: /,
      /^entries\/broken\.json: line 3: /,
      /^entries\/broken\.yaml: line 2: /,
      /^entries\/notes\.txt: the file name must end with \.hcl, /,
      /^entries\/web\.hcl: Kind: there is no kind service-default: did you mean service-defaults\?$/,
      /^queries\/near\.json: remarks: Consul has no such field: leave it out$/,
      /^queries\/near\.json: Name: /,
      /^queries\/near\.json: Token: a token is a secret/,
      /^services\/db\.json: Address: /,
      /^services\/db\.json: Service\.Service: /,
    ];
    for (const [i, pattern] of expected.entries()) match(errors[i] ?? "nothing", pattern);
    equal(errors.length, expected.length, errors.join("\n"));
    throws(
      () => loadStack(folder, "prod", { contents: "nowhere" }),
      /nowhere\): 1 error:\n {2}there is no such folder/,
    );
  });

  it("round-trips arbitrary keys, with file names that do not collide on any file system", async () => {
    const namePieces =
      "a|A|b|config|Config|ü|u\u0308|Ü|%|%41|%value|%bytes|:|\\|..|.| |~|#|.DS_Store|CON|nul.txt|配置|😀|\n|*|.git|/.consulignore|x.yml|/|/|/|/|\u0001";
    const textPieces = ["a", "\n", "\r\n", "\r", "ü", "\ufeff", "\t", "\0", "😀", "\u001b", " ", "Сʱ", "<<<<<<< "];
    const name = fc.string({ unit: fc.constantFrom(...namePieces.split("|")), maxLength: 4 }).map((rest) => `k${rest}`);
    const value = fc.oneof(
      fc.string({ unit: fc.constantFrom(...textPieces), maxLength: 5 }),
      fc.uint8Array().map((bytes) => toKeyValue(Buffer.from(bytes))),
    );
    const keys = fc.dictionary(name, value, { noNullPrototype: true });
    const write = (values: Record<string, Value>, overwrite: boolean): Record<string, Value> => {
      const items = Object.entries(values).map(([name, value]): Item => ({ kind: "keys", name, value }));
      writeFolder(folder, readFolder(folder).items, items, overwrite);
      return readValues();
    };

    const property = fc.property(keys, keys, (first, second) => {
      rmSync(folder, { recursive: true });
      deepEqual(write(first, false), first);
      deepEqual(write(second, false), { ...second, ...first });
      deepEqual(write(second, true), { ...first, ...second });

      const spellings = readdirSync(folder, { recursive: true }).map((path) => String(path).toLowerCase().normalize());
      equal(new Set(spellings).size, spellings.length);
    });
    await fc.assert(property, { seed: 1 });
  });

  it("keeps the spelling of any number in a string field, in YAML, JSON and HCL", async () => {
    const property = fc.property(fc.stringMatching(/^-?[1-9]\d{0,3}(\.\d{1,20}0?)?$/), (number) => {
      addFiles({
        "entries/a.yml": `Kind: service-defaults\nName: a\nMeta: {v: ${number}, t: "x 1.10"}\nMaxInboundConnections: 1.0`,
        "entries/b.json": `{"Kind": "service-defaults", "Name": "b", "Meta": {"v": ${number}, "t": "x 1.10"}, "MaxInboundConnections": 1.0}`,
        "entries/c.hcl": `Kind = "service-defaults" # "1.0\nName = "c"\nMeta { v = ${number} t = "x 1.10" }\nMaxInboundConnections = 1.0`,
      });
      const fields = (Object.values(readValues()) as Json[]).map((entry) => [entry.Meta, entry.MaxInboundConnections]);
      deepEqual(fields, Array(3).fill([{ v: number, t: "x 1.10" }, 1]));
    });
    await fc.assert(property, { seed: 1, numRuns: 30, examples: [["1.10"], ["12345678901234567890"], ["1e3"]] });
  });

  it("keeps YAML's other unquoted scalars as text", () => {
    addFiles({ "entries/a.yml": "Kind: mesh\nMeta: {a: 007, b: 0x1F, c: True, 1.10: &d 2.50, e: *d}" });
    deepEqual((readValues()["mesh/mesh"] as Json).Meta, { a: "007", b: "0x1F", c: "True", "1.10": "2.50", e: "2.50" });
  });

  it("reads a file in which 150 entries share an anchor", () => {
    const meta = (i: number) => (i === 0 ? "&meta { team: a }" : "*meta");
    const entries = Array.from(
      { length: 150 },
      (_, i) => `- { Kind: service-defaults, Name: s${i}, Meta: ${meta(i)} }`,
    );
    addFiles({ "entries/a.yml": entries.join("\n") });

    deepEqual((readValues()["service-defaults/s149"] as Json).Meta, { team: "a" });
  });

  it("expands YAML's merge keys", () => {
    addFiles({ "entries/all.yaml": "- &a { Kind: service-defaults, Name: a, Protocol: http }\n- { <<: *a, Name: b }" });
    deepEqual(readValues()["service-defaults/b"], { Kind: "service-defaults", Name: "b", Protocol: "http" });
  });

  it("rejects an ignore pattern with Windows' separator, which would match nothing", () => {
    addFiles({ ".consulignore": "kv/a\\[0]\nkv\\config\\last-run\n" });
    deepEqual(readFolder(folder).errors, [".consulignore: line 2 matches nothing: separate directories with /"]);
  });

  it("rejects a field that is set twice, such as a second entry in an HCL file", () => {
    const intention = (name: string): string =>
      `Kind = "service-intentions"\nName = "${name}"\nSources = [{ Name = "a", Action = "allow" }]\n`;
    addFiles({
      "entries/two.hcl": intention("db") + intention("cache"),
      "services/db.json": '{"Node": "a", "Address": "a",\n"Service": {"Service": "a", "Port": 1, "Port": 2}}',
    });
    deepEqual(readFolder(folder).errors, [
      "entries/two.hcl: line 4: Kind is set twice. An HCL file holds one entry",
      "services/db.json: line 2: Port is set twice. Keep one",
    ]);
  });

  it("accepts a field's name again in other blocks, comments and strings", () => {
    addFiles({
      "entries/db.hcl": `
        Kind = "service-intentions" # Kind = "mesh" }
        Name = "db"
        /* Name = "cache" */
        Sources = [{ Name = "a", Action = "allow", Description = "} Name = \\"b\\"" }]
        Sources = [{ Name = "b", Action = "allow" }]
        Sources { Name = "c" Action = "deny" }`,
    });
    equal(((readValues()["service-intentions/db"] as Json).Sources as Json[]).length, 3);
  });

  it("rejects a Git LFS pointer and a nested ignore file", () => {
    addFiles({
      "kv/app/.consulignore": "last-run\n",
      "kv/logo": `version https://git-lfs.github.com/spec/v1\r\noid sha256:${"0".repeat(64)}\r\nsize 5\r\n`,
    });
    match(readFolder(folder).errors.join(), /app\/\.consulignore: .* only at the top.*kv\/logo: .*LFS pointer/);
  });

  describe("in a git repository", () => {
    const git = (directory: string, ...args: string[]): void => {
      const identity = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgSign=false"];
      execFileSync("git", [...identity, ...args], { cwd: join(folder, directory), stdio: "pipe" });
    };
    const commitAll = (directory: string): void => {
      git(directory, "init");
      git(directory, "add", ".");
      git(directory, "commit", "--message=Add keys");
    };
    const listKeys = (checkout: string): string[] =>
      loadStack(join(folder, checkout), "prod", { contents: "prod" }).items.map(({ name }) => name);

    beforeEach(() => addFiles({ "origin/prod/kv/a/limit": "1", "origin/prod/kv/b/limit": "2" }));

    it("rejects a submodule that is not checked out, unless it is ignored", () => {
      commitAll("origin/prod/kv/b");
      commitAll("origin");
      git(".", "clone", "origin", "clone");

      deepEqual(listKeys("origin"), ["a/limit", "b/limit"]);
      throws(() => listKeys("clone"), /kv\/b: a git submodule that is not checked out/);
      addFiles({ "clone/prod/.consulignore": "kv/b/" });
      deepEqual(listKeys("clone"), ["a/limit"]);
    });

    it("rejects a folder that is itself such a submodule", () => {
      commitAll("origin/prod");
      commitAll("origin");
      git(".", "clone", "origin", "clone");
      throws(() => listKeys("clone"), /a git submodule that is not checked out/);
    });

    it("rejects a sparse checkout, but not a deleted file", () => {
      commitAll("origin");
      addFiles({ "origin/prod/kv/b": null });
      deepEqual(listKeys("origin"), ["a/limit"]);

      git("origin", "checkout", ".");
      git("origin", "sparse-checkout", "set", "prod/kv/a");
      throws(() => listKeys("origin"), /kv\/b\/limit: missing from this sparse checkout/);
    });

    function assertDeletesNothing(cause: RegExp): void {
      const desired = loadStack(join(folder, "origin"), "prod", { contents: "prod", contentsAllowDeletions: 9 });

      throws(() => checkDeletions(desired, desired.items, desired.items.slice(1)), cause);
      match(desired.warnings.join(), cause);
      checkDeletions(desired, desired.items, []);
    }

    it("deletes nothing if git does not trust the repository's owner", function () {
      if (process.getuid?.() !== 0) this.skip();

      commitAll("origin");
      chownSync(join(folder, "origin"), 12345, 12345);
      withEnvironment({ GIT_CONFIG_GLOBAL: devNull, GIT_CONFIG_SYSTEM: devNull }, () =>
        assertDeletesNothing(/safe\.directory/),
      );
    });

    it("deletes nothing if the repository is damaged", () => {
      commitAll("origin");
      addFiles({ "origin/.git/index": "damaged" });
      assertDeletesNothing(/cannot check that the checkout is complete.*index/);

      addFiles({ "origin/.git/HEAD": null });
      assertDeletesNothing(/cannot check that the checkout is complete/);
    });

    it("needs git only inside a repository", () => {
      withEnvironment({ PATH: folder }, () =>
        deepEqual(loadStack(join(folder, "origin"), "prod", { contents: "prod" }).warnings, []),
      );

      commitAll("origin");
      withEnvironment({ PATH: folder }, () => assertDeletesNothing(/git is not on PATH/));
    });
  });

  it("warns about whitespace after a single word, and keeps it", () => {
    const padded = { blank: "30s\n\n\n", space: "30s \n" };
    const values = readKeys({ ...padded, echoed: "30s\n\n", "exact%bytes": "30s ", prompt: "Your name: \n" });

    equal(values.space, "30s ");
    deepEqual(
      readFolder(folder).items.flatMap(lintItem),
      Object.keys(padded).map((name) => `kv/${name}: ends with spaces or blank lines, which become part of the value`),
    );
  });

  it("names the line of a comment or a code fence in JSON", () => {
    addFiles({ "queries/a.json": "// orders\n{}\n", "queries/b.json": "\n```json\n{}\n```\n" });

    deepEqual(readFolder(folder).errors, [
      "queries/a.json: line 1: invalid JSON (remove the comment or code fence)",
      "queries/b.json: line 2: invalid JSON (remove the comment or code fence)",
    ]);
  });

  it("rejects services that disagree about their node", () => {
    addFiles({
      "services/db.json": ["a", "b"].map((name) => ({ Node: "db", Address: name, Service: { Service: name } })),
    });
    match(readFolder(folder).errors.join(), /Address: differs from/);
  });

  it("does not overwrite a file that declares other items, and reports names that are too long", () => {
    addFiles({ "entries/all.yaml": "Kind: mesh\n---\nKind: proxy-defaults\n", "queries/near.json": '{"Name": "far"}' });
    const long = `a/${"x".repeat(300)}`;
    const items: Item[] = [
      { kind: "keys", name: long, value: "1" },
      { kind: "keys", name: "a/b", value: "2" },
      { kind: "entries", name: "mesh/mesh", value: { Kind: "mesh", Meta: { a: "1" } } },
      { kind: "queries", name: "near", value: { Name: "near" } },
    ];
    deepEqual(writeFolder(folder, readFolder(folder).items, items, true), {
      added: ["kv/a/b"],
      changed: [],
      different: ["entries/all.yaml", "queries/near.json"],
      unnamed: [long],
    });
    ok(existsSync(join(folder, ".gitattributes")));
  });
});
