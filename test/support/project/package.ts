import { execFile } from "child_process";
import { cpSync, existsSync, mkdtempSync, rmSync, symlinkSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { promisify } from "util";
import { programDir } from "../../../cli/project/paths";
import { listTrackedFiles } from "./project-files";

/** Creates what a fresh clone has, with this checkout's uncommitted changes. */
export function copyTrackedFiles(destination: string): void {
  const files = listTrackedFiles().filter((file) => existsSync(join(programDir, file)));
  for (const file of files) cpSync(join(programDir, file), join(destination, file));
}

/** Writes the package's tarball to a directory. It is built in a copy, because another test may be building dist/. */
export async function packTrackedFiles(destination: string): Promise<void> {
  const copy = mkdtempSync(join(tmpdir(), "consul-pack-"));
  try {
    copyTrackedFiles(copy);
    symlinkSync(join(programDir, "node_modules"), join(copy, "node_modules"));

    await promisify(execFile)("npm", ["pack", "--silent", "--pack-destination", destination], { cwd: copy });
  } finally {
    rmSync(copy, { recursive: true });
  }
}
