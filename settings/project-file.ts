import { existsSync } from "fs";
import { join } from "path";

/** In the order in which Pulumi tries them. A project's stack files have the same extension. */
const projectFileNames = ["Pulumi.json", "Pulumi.yaml", "Pulumi.yml"];

/** Returns the name of the project file in a directory. */
export function findProjectFile(directory: string): string | undefined {
  return projectFileNames.find((name) => existsSync(join(directory, name)));
}
