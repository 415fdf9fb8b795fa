import which from "which";

/** Returns the first executable with this name on PATH. */
export function findOnPath(name: string, path = process.env.PATH ?? ""): string | undefined {
  return which.sync(name, { path, nothrow: true }) ?? undefined;
}
