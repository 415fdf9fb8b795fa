import { readFileSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { programDir } from "../../../cli/project/paths";

/** The smallest stack file, as the README of a checkout shows it. */
export function readReadmeStackFile(source = programDir): string {
  return /```yaml\n(config:[^]*?)```/.exec(readFileSync(join(source, "README.md"), "utf8"))?.[1] ?? "";
}

export function readReadmeConfig(source = programDir): Record<string, unknown> {
  return (parse(readReadmeStackFile(source)) as { config: Record<string, unknown> }).config;
}
