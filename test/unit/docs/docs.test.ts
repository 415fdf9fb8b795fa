import { deepEqual, equal, ok } from "assert/strict";
import { existsSync, readdirSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { programDir } from "../../../cli/project/paths";
import { stackConfig } from "../../../cli/project/stack-file";
import { findEnglishSource } from "../../../hack/site/translated-pages";
import { isUserPath } from "../../../hack/user-folders";
import { ports } from "../../../lib/consul/config/node-config";
import { pinnedVersion } from "../../../lib/consul/versions/releases";
import { version } from "../../../package.json";
import { parseSettings } from "../../../settings";
import { secretOutputs } from "../../../stacks/outputs";
import { findDeadLinks } from "../../support/docs/links";
import {
  documents,
  extractCodeSpans,
  extractCommands,
  extractSection,
  listDocumentedCommands,
  parseTableRows,
} from "../../support/documents";
import { listTrackedFiles, readProjectFile as read } from "../../support/project-files";

/** Every English document and source file. */
function listProseFiles(): string[] {
  const skippedFolders = /^(node_modules|dist|bin|expected|\..*)$/;
  const walk = (directory: string): string[] =>
    readdirSync(join(programDir, directory), { withFileTypes: true }).flatMap((entry) => {
      const path = join(directory, entry.name);
      if (isUserPath(path) || findEnglishSource(path) !== undefined) return [];
      if (entry.isDirectory()) return skippedFolders.test(entry.name) ? [] : walk(path);
      return /\.(md|ts|js|sh|py|ya?ml)$/.test(entry.name) ? [path] : [];
    });
  // This file contains the patterns that it searches for.
  return [...walk(""), ...walk(".github"), ".ci/run"].filter((path) => path !== "test/unit/docs/docs.test.ts").sort();
}

/** Returns the matching lines as file:line: text. */
function grep(pattern: RegExp, files: readonly string[]): string[] {
  return files.flatMap((file) =>
    read(file)
      .split("\n")
      .flatMap((line, i) => (pattern.test(line) ? [`${file}:${i + 1}: ${line.trim()}`] : [])),
  );
}

describe("the manual", () => {
  it("yields commands from shell blocks, continued lines and inline code", () => {
    const text = "Do `npm run x`, or `x`:\n\n  ```sh\n  a \\\n    -b\n  c |\n  d\n  ```\n\n```yaml\n`npm start`\n```\n";
    deepEqual(extractCommands(text), ["a -b", "c | d", "npm run x"]);
  });

  it("lists exactly the stack outputs in docs/reference/outputs.md, and marks the secret ones", () => {
    const fields = [...read("stacks/outputs.ts").matchAll(/^ {2}(\w+): pulumi\.Output</gm)].map(
      ([, name = ""]) => name,
    );
    ok(fields.length > 10);
    const table = parseTableRows(read("docs/reference/outputs.md").split("\n## All outputs")[1] ?? "");
    deepEqual(
      table.map(([name]) => extractCodeSpans(name)[0]),
      fields,
    );
    const secret = table.filter(([, marked]) => marked === "yes").map(([name]) => extractCodeSpans(name)[0] ?? "");
    deepEqual(secret.sort(), [...secretOutputs].sort());
  });

  it("lists exactly the npm scripts in docs/contributing/development.md, and names no unknown one", () => {
    const { scripts } = JSON.parse(read("package.json")) as { scripts: Record<string, string> };
    const tasks = parseTableRows(extractSection(read("docs/contributing/development.md"), "## Tasks")).map(([task]) =>
      (extractCodeSpans(task)[0] ?? "").replace(/^npm (run )?/, ""),
    );
    // Only npm runs `prepare`.
    const own = Object.keys(scripts).filter((task) => task !== "prepare");
    deepEqual(tasks.sort(), own.sort());
    const unknown = listDocumentedCommands().filter(({ command }) => {
      // A placeholder such as COMMAND does not match.
      const [, task] = /^npm run (?:--?\S+ )*([a-z][a-z\d:]*)/.exec(command) ?? [];
      return task !== undefined && !(task in scripts);
    });
    deepEqual(unknown, []);
  });

  for (const readme of ["README.md", "README.zh-CN.md"]) {
    it(`has a diagram in ${readme} with the addresses of Pulumi.prod.yaml and Consul's ports`, () => {
      const file = /!\[[^\]]+\]\((docs\/pictures\/architecture[^)]*)\)/.exec(read(readme))?.[1] ?? "";
      const labels = [...read(file).matchAll(/<text[^>]*>([^<]*)</g)].map(([, text]) => text);
      const { nodes } = JSON.parse(stackConfig("prod")["consul:servers"] ?? "") as {
        nodes: { name: string; address: string }[];
      };
      for (const { name, address } of nodes) ok(labels.includes(name) && labels.includes(address), name);
      for (const [text, port] of [
        ["RPC", ports.rpc],
        ["gossip", ports.gossip],
      ]) {
        ok(
          labels.some((line) => line?.startsWith(`${port} ${text}`)),
          `${port} ${text}`,
        );
      }
      ok(labels.some((line) => line?.startsWith(`HOST_IP:${ports.http}`)));
    });
  }

  it("shows a valid stack file and the current package in README.md", () => {
    const { config } = parse(/```yaml\n([^]*?)```/.exec(read("README.md"))?.[1] ?? "") as { config: object };
    const settings = Object.entries(config).flatMap(([key, value]: [string, unknown]) =>
      key.startsWith("consul:") ? [[key.replace("consul:", ""), value] as const] : [],
    );

    equal(parseSettings(Object.fromEntries(settings)).servers?.platform, "ecs");
    ok(read("README.md").includes(`consul-alicloud-${version}.tgz`));
  });

  it("lists exactly the existing source folders in README.md", () => {
    const table =
      read("README.md")
        .split(/\n## /)
        .find((part) => part.includes("`index.ts`")) ?? "";
    const paths = parseTableRows(table).flatMap(([path]) => extractCodeSpans(path));
    deepEqual(
      paths.filter((path) => !existsSync(join(programDir, path))),
      [],
    );
    const tracked = listTrackedFiles();
    const folders = readdirSync(programDir, { withFileTypes: true })
      .filter((entry) => entry.isDirectory() && !/^(node_modules|dist|bin|docs|monitoring|\..*)$/.test(entry.name))
      .map(({ name }) => name)
      .filter((name) => tracked.some((path) => path.startsWith(`${name}/`)));
    deepEqual(
      folders.filter((name) => !paths.some((path) => path.startsWith(`${name}/`))),
      [],
    );
  });

  it("links only to existing files and headings", () => {
    deepEqual(findDeadLinks(programDir, [...documents, "CHANGELOG.md"]), []);
  });
});

describe("documents and comments", () => {
  it("mention the pinned Consul version only where it is pinned or was measured", () => {
    const allowed = [
      // Generated from the code.
      "docs/reference/cli.md",
      "stacks/component/args.ts",
      "docs/reference/settings.md",
      // The README says that CI tests another version.
      "README.md",
      // Records of what was tested with a version remain true after an upgrade.
      "docs/reference/test-coverage.md",
      "docs/reference/measurements.md",
      "docs/contributing/assumptions/consul.md",

      "hack/bench/results.md",
      "lib/consul/versions/releases.ts",
      "test/unit/settings/parse.test.ts",
      // A manifest that users apply unchanged.
      "examples/login/orders.yaml",
    ];
    ok(read("examples/login/orders.yaml").includes(`hashicorp/consul:${pinnedVersion}`));
    const found = listProseFiles().filter((file) => read(file).includes(pinnedVersion));
    deepEqual(
      found.filter((file) => !allowed.includes(file)),
      [],
    );
  });

  it("cite nothing outside the repository", () => {
    deepEqual(grep(/shared\/reference\/|\.md §/, listProseFiles()), []);
  });

  it("mention only files that exist", () => {
    const top = "cli|components|docs|examples|hack|lib|local|monitoring|plugin|policy|settings|stacks|test";
    const path = new RegExp(`(?<![\\w./@-])(?:${top})/[\\w./-]+\\.(?:ts|js|sh|py|md|yaml|json)\\b`, "g");
    const comment = /^\s*(?:\/\/|\*|\/\*|#)|\s\/\/ /;
    const missing = listProseFiles().flatMap((file) =>
      read(file)
        .split("\n")
        .filter((line) => file.endsWith(".md") || comment.test(line))
        .flatMap((line) => line.match(path) ?? [])
        .filter((named) => !existsSync(join(programDir, named)))
        .map((named) => `${file}: ${named}`),
    );
    deepEqual(missing, []);
  });
});
