import { existsSync, readFileSync } from "fs";
import { join } from "path";
import { parseDocument } from "yaml";
import { decodeText } from "../lib/contents/folder/text";

/** In the order in which Pulumi tries them. A project's stack files have the same extension. */
const projectFileNames = ["Pulumi.json", "Pulumi.yaml", "Pulumi.yml"];

/** Returns the name of the project file in a directory. */
export function findProjectFile(directory: string): string | undefined {
  return projectFileNames.find((name) => existsSync(join(directory, name)));
}

/** Whether the project in a directory makes `--refresh` the default. */
export function alwaysRefreshes(directory: string): boolean {
  const file = findProjectFile(directory);
  return file !== undefined && readPulumiFile(join(directory, file)).options?.refresh === "always";
}

export function readPulumiFile(file: string): {
  stackConfigDir?: unknown;
  config?: unknown;
  options?: { refresh?: unknown };
} {
  // Pulumi reads a lone CR as a line break, and the YAML library does not.
  const text = decodeText(readFileSync(file))?.replace(/\r\n?/g, "\n");
  return (parseDocument(text ?? "", { merge: true }).toJS() as object | null) ?? {};
}
