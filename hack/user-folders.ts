import { posix, relative, resolve, sep } from "path";
import { programDir } from "../cli/project/paths";
import { listStackNames, parseConfigValue, readStackFile } from "../cli/project/stack-file";

// Folders with a user's Consul data. Formatting, linting, builds and tests must neither read nor change them.

/**
 * Lists contents/ and every folder that a stack names in `consul:contents` or `consul:apps[].contents`.
 * @returns normalized paths, relative to the project
 * @throws if a stack file cannot be parsed, since its folders would be left unprotected
 */
export function findUserFolders(project: string = programDir): string[] {
  const configured = listStackNames(project).flatMap((stack): unknown[] => {
    const { config } = readStackFile(stack, project);
    const block = parseConfigValue(config, "consul:apps");
    const apps = (Array.isArray(block) ? block : []) as ({ contents?: unknown } | null)[];

    return [config["consul:contents"], ...apps.map((app) => app?.contents)];
  });

  const folders = configured
    .filter((path) => typeof path === "string")
    .map((path) => relativePath(project, path))
    .filter((path) => path !== "" && !path.split("/").includes(".."));

  return [...new Set(["contents", ...folders])];
}

/** Glob patterns that match everything in the user's folders. */
export function userFolderGlobs(): string[] {
  return findUserFolders().map((folder) => `${folder.replace(/[*?[\]{}()!+@|#]/g, "\\$&")}/**`);
}

let cachedFolders: readonly string[] | undefined;

/** Whether a path, absolute or relative to the program, is a user's folder or is inside one. */
export function isUserPath(path: string): boolean {
  cachedFolders ??= findUserFolders();
  const normalized = `${relativePath(programDir, path)}/`;

  return cachedFolders.some((folder) => normalized.startsWith(`${folder}/`));
}

function relativePath(project: string, path: string): string {
  return relative(project, resolve(project, path)).replaceAll(sep, posix.sep);
}
