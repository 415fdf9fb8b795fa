import { existsSync, readFileSync } from "fs";
import { resolve } from "path";

/** The module of the npm package that deploys what the stack file says, as index.ts does in a clone. */
const bundledProgram = "consul-alicloud/dist/index";

/** The whole program of a project that `init` creates. */
export const bundledProgramEntry = `// Deploys the settings in Pulumi.<stack>.yaml.\nmodule.exports = require("${bundledProgram}");\n`;

/** @param main the `main` of the project's Pulumi.yaml */
export function runsBundledProgram(directory: string, main: string | undefined): boolean {
  const entry = resolve(directory, main ?? "");
  return /\.c?js$/.test(entry) && existsSync(entry) && readFileSync(entry, "utf8").includes(bundledProgram);
}
