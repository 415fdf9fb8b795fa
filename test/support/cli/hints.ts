// Collects the commands and pages that the shipped code can name in a message.

import { readFileSync } from "fs";
import { join } from "path";
import ts from "typescript";
import { programDir } from "../../../cli/project/paths";
import { listTrackedFiles } from "../project/project-files";

/** Stands for a part of a string that is known only at run time. */
export const unknownText = "…";

interface Hints {
  /** The arguments of each call of formatCommand. */
  readonly commands: { readonly file: string; readonly name: string; readonly args: string }[];
  /** The argument of each call that formats a path of the manual. */
  readonly pages: { readonly file: string; readonly page: string }[];
  /** Every other string, except for the descriptions of settings, which are documentation. */
  readonly strings: { readonly file: string; readonly text: string }[];
}

export function collectHints(): Hints {
  const hints: Hints = { commands: [], pages: [], strings: [] };
  const files = listTrackedFiles().filter((path) => /^(cli|components|lib|settings|stacks)\/.*\.ts$/.test(path));

  for (const file of files.filter((path) => path !== "lib/util/hints.ts")) {
    const visit = (node: ts.Node): void => {
      if (ts.isCallExpression(node)) {
        const [first = "", second = ""] = node.arguments.map(toText);
        const callee = ts.isIdentifier(node.expression) ? node.expression.text : "";

        if (callee === "formatCommand") hints.commands.push({ file, name: first, args: second });
        if (/^format\w*DocsPath$/.test(callee)) hints.pages.push({ file, page: first });
        if (ts.isPropertyAccessExpression(node.expression) && node.expression.name.text === "describe") {
          visit(node.expression);
          return;
        }
      }

      if (ts.isStringLiteralLike(node) || ts.isTemplateExpression(node)) {
        hints.strings.push({ file, text: toText(node) });
      }
      ts.forEachChild(node, visit);
    };
    visit(ts.createSourceFile(file, readFileSync(join(programDir, file), "utf8"), ts.ScriptTarget.Latest));
  }
  return hints;
}

function toText(node: ts.Node): string {
  if (ts.isStringLiteralLike(node)) return node.text;
  if (!ts.isTemplateExpression(node)) return unknownText;

  return [node.head, ...node.templateSpans.map(({ literal }) => literal)].map(({ text }) => text).join(unknownText);
}
