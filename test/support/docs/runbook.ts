import { ok } from "assert/strict";
import { readFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../../cli/project/paths";
import { slugifyHeading } from "../../../hack/site/links";
import { extractCommands } from "./documents";

/** A command from the docs, with the credentials that a reader has set up by that point. */
export interface RunbookCommand {
  readonly document: string;
  readonly heading: string;
  readonly command: string;
  /** Whether it is in a shell block rather than in a sentence. */
  readonly inBlock: boolean;
  /** The last line that sets a token earlier in the section, or in a linked section of the page. Empty if none. */
  readonly tokenSetup: string;
}

const setsToken = (command: string): boolean => command.includes("export CONSUL_HTTP_TOKEN");

/** Matches a fenced block, inline code, or a link to a heading of the same page. */
const element = /^ *```[\s\S]*?^ *```|`(?<code>[^`]+)`|\]\(#(?<anchor>[^)]+)\)/gm;

/** Lists a page's commands in order. Readers follow links to sections, so each section starts without a token. */
export function readRunbook(document: string): RunbookCommand[] {
  const sections = readFileSync(join(programDir, document), "utf8").split(/^##+ /m);
  const setupByAnchor = new Map<string, string>();
  const commands: RunbookCommand[] = [];

  for (const section of sections) {
    const [heading = ""] = section.split("\n");
    let tokenSetup = "";

    for (const match of section.matchAll(element)) {
      const { code, anchor } = match.groups ?? {};
      if (anchor !== undefined) {
        tokenSetup = setupByAnchor.get(anchor) ?? tokenSetup;
        continue;
      }

      const lines = code !== undefined && setsToken(code) ? [code] : extractCommands(match[0]);
      for (const command of lines) {
        if (setsToken(command)) {
          tokenSetup = command;
          setupByAnchor.set(slugifyHeading(heading), command);
        } else {
          commands.push({ document, heading, command, inBlock: code === undefined, tokenSetup });
        }
      }
    }
  }

  return commands;
}

/** Finds the first command in a section that contains `text`. */
export function findCommand(document: string, heading: string, text: string): RunbookCommand {
  const found = readRunbook(document).find((each) => each.heading === heading && each.command.includes(text));
  ok(found, `${document}, "${heading}" has no command with "${text}"`);
  return found;
}

/** Returns the script that a reader would paste into a new shell. */
export function toScript({ tokenSetup, command }: Pick<RunbookCommand, "tokenSetup" | "command">): string {
  return `${tokenSetup}\n${command}`;
}
