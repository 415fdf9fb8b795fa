// Finds files of a contents folder that git ignores or has not checked out. A sync from a checkout that lacks them
// would delete their data from Consul.

import { spawnSync } from "child_process";
import { existsSync } from "fs";
import { join } from "path";
import { ignoreFile } from "./ignore";

export const gitIgnoredMessage =
  "ignored by git, so an update from a clean checkout would delete data. Run `git add --force` on it";

/**
 * Those of a folder's files, and its ignore file, that `git add` would leave out. None if the folder is outside a
 * repository or is ignored as a whole: a checkout without the folder fails instead of deleting.
 */
export function findGitIgnored(directory: string, files: readonly string[]): string[] {
  const relevant = new Set([...files, ignoreFile]);
  const ignored = git(directory, "ls-files", "-z", "--others", "--ignored", "--exclude-standard").filter((file) =>
    relevant.has(file),
  );
  if (ignored.length === 0) return [];

  const isFolderIgnored =
    git(directory, "check-ignore", directory).length > 0 && git(directory, "ls-files", "-z").length === 0;
  return isFolderIgnored ? [] : ignored;
}

/** The paths of a folder that are in git but not in this checkout. Their items would look as if they were removed. */
export function findNotCheckedOut(directory: string): { path: string; message: string }[] {
  return git(directory, "ls-files", "-z", "-t", "--stage").flatMap((entry) => {
    const [, status, mode, path = ""] = /^(\S) (\d+) [^\t]+\t(.*)$/s.exec(entry) ?? [];

    const isSubmodule = mode === "160000";
    if (isSubmodule && !existsSync(join(directory, path, ".git"))) {
      return [{ path, message: "a git submodule that is not checked out. Run `git submodule update --init`" }];
    }

    const skipsWorktree = status === "S";
    if (skipsWorktree && !existsSync(join(directory, path))) {
      return [{ path, message: "missing from this sparse checkout. Add the folder with `git sparse-checkout add`" }];
    }
    return [];
  });
}

/** Splits the output at zero bytes. It is empty outside a repository, or if git is not installed. */
function git(directory: string, ...args: string[]): string[] {
  const { status, stdout } = spawnSync("git", args, { cwd: directory, encoding: "utf8", maxBuffer: 1 << 30 });
  return status === 0 ? stdout.split("\0").filter(Boolean) : [];
}
