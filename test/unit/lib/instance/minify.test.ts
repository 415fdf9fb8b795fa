import { deepEqual, equal, match, ok } from "assert/strict";
import { execFileSync } from "child_process";
import { readdirSync } from "fs";
import { join } from "path";
import { programDir } from "../../../../cli/project/paths";
import { buildAlertFiles } from "../../../../lib/alerts/alerts";
import { minifyFile } from "../../../../lib/instance/minify";
import { publicFile, stableJson } from "../../../../lib/consul/node";
import { readScript, ScriptPath, stripComments } from "../../../../lib/consul/scripts";

const minify = (path: string, content: string): string => minifyFile(publicFile(path, "0644", content)).content;

/** Returns the script as bash parses it. Bash indents the code, and keeps strings as they are. */
function parseShell(script: string): string {
  return execFileSync("bash", [], { input: `parsed() {\n${script}\n}\ndeclare -f parsed`, encoding: "utf8" });
}

/**
 * Fails unless the scripts have the same syntax tree, apart from the annotations of functions, their imports, repeated
 * statements at the top, and a one-to-one renaming that no library can notice.
 */
function assertEquivalentPython(source: string, minified: string): void {
  const program = `import ast, builtins, importlib, json, sys
def parse(text):
    tree = ast.parse(text)
    for node in ast.walk(tree):
        if isinstance(node, ast.arg): node.annotation = None
        if isinstance(node, ast.FunctionDef): node.returns = None
    tree.body = list({ast.dump(node): node for node in tree.body if getattr(node, "module", "") != "typing"}.values())
    return tree

before, after = map(parse, json.load(sys.stdin))
pairs, attributes, library_attributes = set(), set(), set()
public = set(dir(builtins) + dir(importlib.import_module("typing")))
for old, new in zip(ast.walk(before), ast.walk(after)):
    for field in {"id", "arg", "name", "attr"} & set(old._fields):
        pairs.add((getattr(old, field), getattr(new, field)))
        setattr(new, field, getattr(old, field))
    if isinstance(old, ast.Attribute): attributes.add(old.attr)
    if isinstance(old, ast.keyword): public.add(old.arg)
    if isinstance(old, ast.Import):
        module = importlib.import_module(old.names[0].name)
        library_attributes.update(name for value in [module, *vars(module).values()] for name in dir(value))

assert ast.dump(before) == ast.dump(after), "the trees differ"
assert len(pairs) == len(dict(pairs)) == len({new for _, new in pairs}), "the renaming is not one-to-one"
renamed = {old for old, new in pairs if old != new}
visible = renamed & (public | attributes & library_attributes)
assert not visible, visible`;
  execFileSync("python3", ["-Ic", program], { input: JSON.stringify([source, minified]), stdio: "pipe" });
}

describe("minifyFile", () => {
  it("changes only the indentation of shell scripts, and nothing in their Python programs", () => {
    const paths = readdirSync(join(programDir, "lib"), { recursive: true, encoding: "utf8" }).filter((path) =>
      /^(instance|scripts|snapshots)\/.*\.sh$/.test(path),
    );
    const script = stripComments(paths.map((path) => readScript(path as ScriptPath)).join(""));
    const minified = minify("/all.sh", script);

    const unindent = (text: string) => text.replace(/^ +/gm, "");
    equal(unindent(parseShell(minified)), unindent(parseShell(script)));
    ok(minified.length < script.length);

    const listPrograms = (text: string) => text.match(/(?<=')\s*import [^']*/g) ?? [];
    ok(listPrograms(script).length > 0);
    deepEqual(listPrograms(minified), listPrograms(script));

    // This finds a block of Python however the script passes it. The functions of jq have a `$`.
    const listBlocks = (text: string): string[] => text.match(/^[^$\n]*\S:\n( .*\n)+/gm) ?? [];
    ok(listBlocks(script).some((block) => block.includes("disk.seek")));
    deepEqual(listBlocks(minified), listBlocks(script));
  });

  it("keeps the text of here-documents", () => {
    for (const redirection of ["<<END", "<<'END' | cat", '<< "END"', "<<-END", "<<\\END"]) {
      const script = `{\n  cat ${redirection}\n  one\nENDLESS\n    two\nEND\n  echo $((1 << 2))\n}\n`;
      const minified = minify("/a.sh", script);

      equal(parseShell(minified), parseShell(script));
      match(minified, /^cat [^]*^echo /m);
    }
  });

  it("keeps the syntax tree of the alert script", () => {
    const [script] = buildAlertFiles(
      {
        webhookUrl: "https://alerts.example",
        environment: "prod",
        datacenter: "dc1",
        servers: [],
        certificates: { warnDays: 30, renewDays: 30 },
        snapshotEveryHours: undefined,
      },
      "consul-1",
    ).filter(({ path }) => path.endsWith(".py"));
    ok(script);

    const { content } = minifyFile(script);
    assertEquivalentPython(script.content, content);
    ok(!/^ *def .*->/m.test(content));
  });

  it("abbreviates names in Python, except in strings and those of fields and keyword arguments", () => {
    const source = [
      "def count_items(items, limit):",
      "    total = len(items)",
      '    print(f"total: {total}", "total", dict(limit=limit), items.limit)',
      "",
    ].join("\n");

    equal(
      minify("/a.py", source),
      'def ci(i,limit):\n t=len(i)\n print(f"total: {t}","total",dict(limit=limit),i.limit)\n',
    );
  });

  it("keeps the values of JSON", () => {
    const value = { node_meta: { text: "two\n  lines", " key": ["  ", "\u2028  "] } };
    deepEqual(JSON.parse(minify("/consul.json", stableJson(value))), value);
  });

  it("removes the comments of a unit, except one on the first line", () => {
    const unit = "# Management token 2\n[Service]\n# A comment.\nExecStart=/bin/echo #1\n";
    equal(minify("/consul-watchdog.service", unit), "# Management token 2\n[Service]\nExecStart=/bin/echo #1\n");
  });
});
