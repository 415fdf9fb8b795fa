import { deepEqual, equal, ok, throws } from "assert/strict";
import { existsSync, readdirSync, readFileSync } from "fs";
import { basename, join } from "path";
import { parse } from "yaml";
import { runCli } from "../../../cli/framework/command";
import { createProgram, subcommands } from "../../../cli/main";
import { programDir } from "../../../cli/project/paths";
import { slugifyHeading } from "../../../hack/site/links";
import { runbooks as webhookRunbooks } from "../../../lib/alerts/alerts";
import { findMissingLine, openPage, parseBlocks } from "../../support/docs/page";
import {
  extractCodeSpans,
  extractSection,
  listDocumentedCommands,
  parseTableRows,
  splitWords,
} from "../../support/docs/documents";
import { listTrackedFiles } from "../../support/project/project-files";

const read = (path: string): string => readFileSync(join(programDir, path), "utf8");
const listFiles = (pattern: RegExp): string[] =>
  listTrackedFiles().filter((path) => pattern.test(path) && existsSync(join(programDir, path)));

const index = "docs/runbooks/README.md";
const pages = readdirSync(join(programDir, "docs/runbooks")).map((name) => `docs/runbooks/${name}`);
const runbooks = pages.filter((page) => ![index, "docs/runbooks/troubleshooting.md"].includes(page));

/** Whether a path such as docs/runbooks/drift.md#verify names a page and one of its headings. */
function isValidTarget(target: string): boolean {
  const [path = "", anchor] = target.split("#");
  if (!existsSync(join(programDir, path))) return false;

  const headings = [...read(path).matchAll(/^#+ (.*)$/gm)].map(([, heading = ""]) => slugifyHeading(heading));
  return anchor === undefined || headings.includes(anchor);
}

describe("runbooks", () => {
  it("are all in the index", () => {
    const symptoms = extractSection(read(index), "## By symptom");

    ok(runbooks.length > 0);
    deepEqual(
      runbooks.filter((runbook) => !symptoms.includes(`](${basename(runbook)})`)),
      [],
    );
  });

  it("are linked from every alert, as the index says", () => {
    type Rule = { alert?: string; annotations?: { runbook_url?: string } };
    const { groups } = parse(read("monitoring/rules.yaml")) as { groups: { rules: Rule[] }[] };
    const fromRules = groups
      .flatMap(({ rules }) => rules.filter(({ alert }) => alert !== undefined))
      .map(
        ({ alert, annotations }) =>
          `${alert} ${/^docs\/runbooks\/([\w-]+\.md)/.exec(annotations?.runbook_url ?? "")?.[1]}`,
      );

    const fromWebhook = Object.entries(webhookRunbooks)
      .filter(([alert]) => alert !== "ConsulTest")
      .map(([alert, page]) => `${alert} ${basename(page)}.md`);

    const listDocumented = (document: string, heading: string): string[] =>
      parseTableRows(extractSection(read(document), heading)).flatMap((row) => {
        const page = /([\w-]+\.md)[^)]*\)$/.exec(row.at(-1) ?? "")?.[1] ?? "no runbook";
        return extractCodeSpans(row[0]).map((alert) => `${alert} ${page}`);
      });
    deepEqual(listDocumented(index, "## By alert").sort(), [...new Set([...fromRules, ...fromWebhook])].sort());
  });

  describe("have shell blocks that can be pasted:", () => {
    const blocks = pages.flatMap((page) => parseBlocks(read(page)).map(({ script }) => ({ page, script })));

    it("each placeholder is explained above its block", () => {
      /** A word in capitals that is not a variable, an HTTP method or a name in git. */
      const placeholder = /(?<![\w$%])(?!(PUT|HEAD)\b)[A-Z][A-Z_]{2,}(?![\w=])/g;

      const unexplained = blocks.flatMap(({ page, script }) => {
        const words = script.match(placeholder) ?? [];
        return words
          .filter((word) => {
            const [above = ""] = read(page).split(new RegExp(`\`\`\`sh\n[^\`]*\\b${word}\\b`));
            return !above.includes(`\`${word}\``);
          })
          .map((word) => `${page}: ${word}`);
      });

      ok(blocks.length > 0);
      deepEqual(unexplained, []);
    });

    // An interactive zsh passes a comment to the command as arguments. A condition belongs above the block anyway.
    it("none has a comment", () => {
      ok(blocks.length > 0);
      deepEqual(
        blocks.filter(({ script }) => /(^|\s)#/.test(script)),
        [],
      );
    });
  });
});

describe("references to the manual in messages, alerts and comments", () => {
  it("name existing pages and headings", () => {
    const sources = listFiles(/^(\.ci|cli|components|lib|monitoring|plugin|policy|settings|stacks|templates)\//);
    const reference = /(?:(?<![\w/.])docs\/|DocsPath\(")([\w/-]+\.md(?:#[\w-]+)?)/g;
    const references = sources.flatMap((file) =>
      [...read(file).matchAll(reference)].map(([, page = ""]) => ({ file, target: `docs/${page}` })),
    );

    ok(references.length > 100);
    deepEqual(
      references.filter(({ target }) => !isValidTarget(target)).map(({ file, target }) => `${file}: ${target}`),
      [],
    );
  });
});

/** Returns the arguments that the CLI receives from a documented command, or undefined if it is not run. */
function toCliArguments(command: string, names: readonly string[]): string[] | undefined {
  const direct = /(?:^|\| |&& )(?:npx )?consul-alicloud (.*)/.exec(command)?.[1];
  if (direct !== undefined) return splitWords(direct);

  const [, name = "", rest = ""] =
    /(?:^|\| |&& )npm (?:run |(?=start))(?:--silent )?([a-z]+)(?: (.*))?$/.exec(command) ?? [];
  if (!names.includes(name)) return undefined;

  // npm keeps the options before the first `--` for itself.
  const words = splitWords(rest).filter((word) => word !== "--silent");
  const separator = words.includes("--") ? words.indexOf("--") : words.length;
  const consumed = words.slice(0, separator).filter((word) => word.startsWith("-"));
  equal(consumed.join(" "), "", `npm would consume options in: ${command}`);

  return [name, ...words.filter((_, i) => i !== separator)];
}

describe("the CLI commands in the manual", () => {
  /** The real definitions, with handlers that do nothing. */
  const parsers = subcommands.map(({ create }) => ({ create, run: () => Promise.resolve(0) }));
  const names = parsers.map(({ create }) => create().name());

  async function findUsageError(args: readonly string[]): Promise<string | undefined> {
    let error = "";
    const streams = { write: () => undefined, writeError: (text: string) => void (error += text) };

    return (await runCli(createProgram(), parsers, args, streams)) === 0 ? undefined : error.split("\n")[0];
  }

  it("are checked against the commands' definitions", async () => {
    const args = toCliArguments("echo x | npm run --silent logs -- consul-1 --sinse '1 h' > out", names);

    deepEqual(args, ["logs", "consul-1", "--sinse", "1 h"]);
    equal(await findUsageError(args), "logs: unknown option '--sinse'");
  });

  it("all parse", async () => {
    const errors: string[] = [];
    let count = 0;

    for (const { document, command } of listDocumentedCommands()) {
      const args = toCliArguments(command, names);
      // Prose names a command without its arguments, or with a pattern for them.
      const isMention = args?.length === 1 || /…|COMMAND/.test(command);
      if (args === undefined || isMention) continue;

      count += 1;
      const error = await findUsageError(args);
      if (error !== undefined) errors.push(`${document}: ${command}: ${error}`);
    }

    ok(count > 50);
    deepEqual(errors, []);
  });
});

describe("reading a page's commands", () => {
  it("pairs each shell block with the output that follows it in the same section", () => {
    const markdown = [
      "## One\n\n1. Step\n\n   ```sh\n   # not a heading\n   a |\n     b\n   ```\n\n   ```text\n   x\n   ```",
      "```sh\nc\n```\n\n### Two\n\n```text\nnot output\n```\n\n```yaml\nd: 1\n```\n",
    ].join("\n\n");

    deepEqual(parseBlocks(markdown), [
      { heading: "One", script: "# not a heading\na |\n  b", output: ["x"] },
      { heading: "One", script: "c", output: [] },
    ]);
  });

  it("runs blocks only in the order of the page", async () => {
    const scripts: string[] = [];
    const stdout = read("docs/runbooks/drift.md");
    const start = (script: string) => {
      scripts.push(script.split("\n").at(-1) ?? "");
      return { result: Promise.resolve({ status: 0, stdout, stderr: "" }) };
    };
    const page = openPage("docs/runbooks/drift.md", { start });

    await page.run("pulumi up");
    throws(() => page.run("--diff"), /out of order/);
    await page.run("pulumi preview");
    throws(() => page.assertComplete(), /--diff/);

    page.startOver();
    await page.run("pulumi preview");
    page.assertComplete();
    deepEqual(scripts, [
      "pulumi up -s prod --refresh",
      "pulumi preview -s prod --refresh --expect-no-changes",
      "pulumi preview -s prod --refresh --diff --expect-no-changes",
    ]);
  });

  it("matches output with wildcards and columns of any width, within one line", () => {
    const printed = "Voters      3 of 3\nprod (datacenter dc1): healthy\n";

    equal(findMissingLine(["prod (datacenter …): healthy", "", "Voters 3 of 3"], printed), undefined);
    equal(findMissingLine(["Voters 2 of 3"], printed), "Voters 2 of 3");
    equal(findMissingLine(["Voters … healthy"], printed), "Voters … healthy");
  });
});

describe("docs/operations/replace-cluster.md", () => {
  const readSection = (heading: string): string => extractSection(read("docs/operations/replace-cluster.md"), heading);

  it("moves back everything that it has given a token of the new stack, before it revokes those", () => {
    const [beforeRevocation = ""] = readSection("## Rollback").split("steps 6 to 8");

    for (const link of ["outputs.md#from-a-pulumi-program", "vm-agents.md#tokens"]) {
      ok(readSection("## 5. Deploy the applications in the new cluster").includes(link));
      ok(beforeRevocation.includes(link), link);
    }
  });

  it("keeps the check for running pods on for a reader with one stack", () => {
    const steps = readSection("## If the first cluster is in the server stack");
    ok(!/app-tokens|split-a-stack-in-two/.test(steps));
  });
});
