import { deepEqual, equal, ok } from "assert/strict";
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

/** Returns the syntax tree without the annotations of functions, their imports, and repeated statements at the top. */
function parsePython(source: string): string {
  const program = `import ast, sys
tree = ast.parse(sys.stdin.buffer.read())
for node in ast.walk(tree):
    if isinstance(node, ast.arg): node.annotation = None
    if isinstance(node, ast.FunctionDef): node.returns = None
print(*dict.fromkeys(ast.dump(node) for node in tree.body if getattr(node, "module", "") != "typing"))`;
  return execFileSync("python3", ["-Ic", program], { input: source, encoding: "utf8" });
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
    equal(parsePython(content), parsePython(script.content));
    ok(!/^ *def .*->/m.test(content));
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
