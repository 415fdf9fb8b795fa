import { symlinkSync } from "fs";
import { join } from "path";
import { programDir } from "../../../cli/project/paths";
import type { buildCacheFiles } from "../../../lib/node-cache/config";
import { checkOutCommit } from "../../../test/support/engine/project";

export type BuildFiles = typeof buildCacheFiles;

/** Returns the `buildCacheFiles` of an earlier commit. */
export function loadBuilder(commit: string, directory: string): BuildFiles {
  const source = checkOutCommit(commit, directory);
  symlinkSync(join(programDir, "node_modules"), join(source, "node_modules"));
  return (require(join(source, "lib/node-cache/config")) as { buildCacheFiles: BuildFiles }).buildCacheFiles;
}
