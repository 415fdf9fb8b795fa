import { spawnSync } from "child_process";
import { ignoreFile } from "./ignore";

export const gitIgnoredMessage =
  "ignored by git, so an update from a clean checkout would delete data. Run `git add --force` on it";

/**
 * Those of a folder's files, and its ignore file, that `git add` would leave out. None if the folder is outside a
 * repository or is ignored as a whole: a checkout without the folder fails instead of deleting.
 */
export function findGitIgnored(directory: string, files: readonly string[]): string[] {
  const git = (...args: string[]): string[] => {
    const { status, stdout } = spawnSync("git", args, { cwd: directory, encoding: "utf8", maxBuffer: 1 << 30 });
    return status === 0 ? stdout.split("\0").filter(Boolean) : [];
  };

  const relevant = new Set([...files, ignoreFile]);
  const ignored = git("ls-files", "-z", "--others", "--ignored", "--exclude-standard").filter((file) =>
    relevant.has(file),
  );
  if (ignored.length === 0) return [];

  const isFolderIgnored = git("check-ignore", directory).length > 0 && git("ls-files", "-z").length === 0;
  return isFolderIgnored ? [] : ignored;
}
