import { deepEqual, doesNotMatch, match, ok } from "assert/strict";
import type { Change } from "../../../policy/change";
import { parseChanges } from "../../../policy/parse-changes";
import { formatFailureReport, formatReport, Review } from "../../../policy/report";

const update: Change = { urn: "", type: "a:b/c:D", name: "a", op: "update", changedProperties: [] };
const diskDeletion: Change = { ...update, op: "delete", destroys: "disk" };

const format = (review: Partial<Review>): string => formatReport({ stack: "prod", changes: [update], ...review });

/** What is left of a comment without its code, by CommonMark's rules: a run of backticks ends at one of the same length. */
function removeCode(comment: string): string {
  return comment.replace(/^(`{3,})\w*\n[^]*?\n\1$/gm, "").replace(/(?<!`)(`+)(?!`).*?(?<!`)\1(?!`)/g, "");
}

describe("the report of a preview", () => {
  const markup = [
    ...["@evil", "` @evil `", "`` ` @evil", "\\` @evil", "[evil](a)", "![evil](a)", "<evil>", "</details> evil"],
    ...["**evil**", "_evil_", "~evil", "#1 evil", "&#64;evil", "https://evil.example", "www.evil.example", ":evil:"],
    ...["a\n\n# evil", "a\r/merge evil", "a\n```\n@evil", "a | @evil", "a \\| @evil", "a\u2028@evil"],
  ];

  for (const text of markup) {
    it(`shows ${JSON.stringify(text)} only as code`, () => {
      const review: Review = {
        stack: "prod",
        changes: [{ ...update, name: text, type: text, changedProperties: [text], replacesSystemDisk: true }],
        effects: [{ subject: text, effect: text }],
        warnings: [text, `consul:gate.skip ${text}`, `standing ${text}`],
        deployedWarnings: [`standing ${text}`],
        risks: [{ kind: "data", setting: text, change: text, consequence: "Data is lost" }],
        contentsDiff: text,
      };

      for (const comment of [
        formatReport(review),
        formatFailureReport(review, { errors: [text], violatedPolicies: [] }),
      ]) {
        match(comment, /evil/);
        doesNotMatch(removeCode(comment), /evil/);

        const rows = comment.split("\n").filter((line) => line.startsWith("| "));
        deepEqual(
          rows.map((row) => row.split(/(?<!\\)\||\\\\\|/).length),
          [6, 6, 6],
        );
      }
    });
  }

  it("is cut to GitHub's limit between two lines, and keeps the destructive changes and the contents diff", () => {
    const many = Array.from({ length: 2000 }, () => ({ ...update, name: `@evil ${"a".repeat(50)}` }));
    const comment = format({ changes: [...many, { ...diskDeletion, name: "z" }], contentsDiff: "+ key" });

    ok(comment.length < 65_536);
    match(comment, /destroys a disk[^]*\+ key[^]*\|\n\n\.\.\. truncated/);
  });

  it("folds a long table, except for the destructive changes", () => {
    const created = Array.from({ length: 100 }, (): Change => ({ ...update, op: "create" }));
    const [visible = "", folded = ""] = format({ changes: [...created, update, diskDeletion] }).split("<details>");

    deepEqual(visible.match(/^\| \**(create|update|delete)/gm), ["| **delete"]);
    match(folded, /^<summary>Resources: 1 to update, 100 to create<\/summary>/);
    doesNotMatch(format({ changes: [update, diskDeletion] }), /<details>/);
  });

  it("names the versions of an upgrade", () => {
    match(format({ upgrade: { from: "1.22.5", to: "2.0.1" } }), /\*\*Consul:\*\* .* from 1\.22\.5 to 2\.0\.1/);
  });

  it("does not call a namespace a server", () => {
    const steps = [{ op: "replace", urn: "urn:pulumi:prod-agents::consul::kubernetes:core/v1:Namespace::consul" }];
    const comment = format({ changes: parseChanges({ steps }) });

    match(comment, /would replace or delete a namespace\.\*\* .*`allow-replacement`[^]*destroys a namespace/);
    doesNotMatch(comment, /server/);
  });

  it("puts new warnings first, and folds standing ones away, even if they count down", () => {
    const comment = format({
      warnings: ["old", "new", "9 days left until it expires"],
      deployedWarnings: ["old", "20 days left until it expires"],
    });

    match(comment, /prod\n\n#### Warnings\n\n- `new`\n\n[^]*<details>.*\n\n- `old`\n- `9 days .*\n\n<\/details>\n$/);
  });

  it("never folds away a protection that is turned off", () => {
    const warnings = ["consul:gate.skip consul-1 turns off a check"];
    const comment = format({ warnings, deployedWarnings: warnings });

    match(comment, /#### Protections that are turned off\n\n- `consul:gate.skip/);
    doesNotMatch(comment, /<details>/);
  });

  it("says if the settings were not compared, unless the stack is new", () => {
    const newStack: Change = { ...update, type: "pulumi:pulumi:Stack", op: "create" };

    match(format({ risks: "unknown" }), /settings were not compared/);
    doesNotMatch(format({ risks: "unknown", changes: [newStack] }), /settings were not compared/);
  });

  it("names the label for a branch that may be behind, but not for one that is", () => {
    const formatBehind = (isCertain: boolean) =>
      format({ changes: [diskDeletion], missingCommit: { hash: "a", isCertain } });

    match(formatBehind(false), /may be behind[^]*Do not approve this before[^]*allow-replacement/);
    doesNotMatch(formatBehind(true), /allow-replacement/);
  });
});
