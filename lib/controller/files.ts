// The controller's program and configuration, as the files of its ConfigMap.

import { readdirSync } from "fs";
import { basename, join } from "path";
import { readProgramFile } from "../util/program-file";
import { stableJson } from "../util/stable-json";
import type { ControllerConfig } from "./runtime/config";

/** The name of the Deployment, of its service account and of its Roles. */
export const controllerName = "consul-controller";
/** Node's long-term support line. */
export const defaultControllerImage = "docker.io/library/node:26.15.1-alpine";

/** The one file outside runtime/ that the controller imports, relative to that folder. */
const sharedModule = "../../consul/service-patterns";

let program: Readonly<Record<string, string>> | undefined;

/** Returns the files by name. The package ships the TypeScript sources, so a clone produces the same bytes. */
export function buildControllerFiles(config: ControllerConfig): Record<string, string> {
  program ??= compileProgram();
  return { ...program, "config.json": stableJson(config) };
}

function compileProgram(): Record<string, string> {
  const { transform } = require("sucrase") as typeof import("sucrase");
  const directory = join(__dirname, "runtime");

  const compile = (name: string): [string, string] => {
    const source = readProgramFile(directory, name);
    const { code } = transform(source, { transforms: ["typescript", "imports"], disableESTransforms: true });
    // A ConfigMap has no folders.
    return [`${basename(name, ".ts")}.js`, code.replaceAll(sharedModule, `./${basename(sharedModule)}`)];
  };
  const sources = readdirSync(directory).filter((name) => name.endsWith(".ts") && !name.endsWith(".d.ts"));

  return Object.fromEntries([...sources.sort(), `${sharedModule}.ts`].map(compile));
}

/** By default, V8 lets garbage grow to several times the size of the controller's data. */
export function buildControllerCommand(configDir: string, accountDir: string): string[] {
  return ["node", "--optimize-for-size", `${configDir}/main.js`, `${configDir}/config.json`, accountDir];
}
