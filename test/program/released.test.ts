import { deepEqual, ok } from "assert/strict";
import { readFileSync, symlinkSync } from "fs";
import { join } from "path";
import { programDir } from "../../cli/project/paths";
import { secretOutputs } from "../../stacks/outputs";
import { checkOutOrSkip } from "../support/engine/project";
import { previousRelease } from "../support/released/commits";
import { compareParsers, listSettings } from "../support/released/settings";
import { readSourceSurface, SourceSurface } from "../support/released/source";
import { useTempDir } from "../support/runner/temp-dir";

// This checkout offers what the previous release did, which comes from the git history.
//
// Not compared:
// - Limits between the sample values, changed defaults, the keys of `extraConfig`, settings that the stack files
//   leave unset, and rules that need several settings changed at once.
// - When a command returns each exit code. Only the codes that its help names are compared.
// - The values and types of JSON fields, fields whose type comes from a dependency, and JSON that is built outside a
//   command's own files, such as the report of an operation.
// - Positional arguments, npm tasks and exports.
// - Resource names and stored data, which test/engine/upgrade.test.ts covers.

/** Errors for settings that the previous release accepted. Each has an upgrade step in the changelog. */
const intendedErrors: readonly RegExp[] = [];

const secretNames: readonly string[] = secretOutputs;

function listKeyPaths(value: unknown, path: string): string[] {
  if (value === null || typeof value !== "object") return [path];
  if (Array.isArray(value)) return [path, `${path}[]`, ...value.flatMap((item) => listKeyPaths(item, `${path}[]`))];
  return [path, ...Object.entries(value).flatMap(([key, child]) => listKeyPaths(child, `${path}.${key}`))];
}

/** Lists the fields of each stack's outputs, with whether the output is secret. */
function listOutputs(directory: string): string[] {
  return ["prod", "prod-servers", "dev", "local"].flatMap((stack) => {
    const text = readFileSync(join(directory, `test/expected/${stack}.json`), "utf8");
    const { outputs } = JSON.parse(text) as { outputs: Record<string, { secret: boolean; value: unknown }> };

    // Only the local stack still exports its secrets.
    const exported = Object.entries(outputs).filter(([name]) => stack === "local" || !secretNames.includes(name));

    return exported.flatMap(([name, { secret, value }]) =>
      listKeyPaths(value, `${stack} ${secret ? "secret" : "plain"} ${name}`),
    );
  });
}

function assertKept(released: readonly string[], current: readonly string[]): void {
  ok(released.length > 0, "nothing was found in the release");

  const kept = new Set(current);
  const missing = [...new Set(released)].filter((item) => !kept.has(item));
  deepEqual(missing, []);
}

describe(`the public surface of ${previousRelease}`, () => {
  const parent = useTempDir();
  let directory: string;
  let released: SourceSurface;
  let current: SourceSurface;

  before(function () {
    symlinkSync(join(programDir, "node_modules"), join(parent, "node_modules"));
    directory = checkOutOrSkip(this, previousRelease, parent);
    released = readSourceSurface(directory);
    current = readSourceSurface(programDir);
  });

  it("keeps its settings", () => assertKept(listSettings(directory), listSettings(programDir)));

  it("keeps the limits of its settings", () => {
    const { acceptedCount, errors } = compareParsers(directory);
    const breaks = errors.filter((error) => !intendedErrors.some((pattern) => pattern.test(error)));

    ok(acceptedCount > 100, `the release accepts only ${acceptedCount} inputs`);
    deepEqual(breaks, []);
  });

  it("keeps its flags", () => assertKept(released.flags, current.flags));
  it("keeps its exit codes", () => assertKept(released.exitCodes, current.exitCodes));
  it("keeps its JSON fields", () => assertKept(released.jsonFields, current.jsonFields));
  it("keeps its outputs", () => assertKept(listOutputs(directory), listOutputs(programDir)));
});
