import { deepEqual, ok } from "assert/strict";
import { existsSync, readFileSync, symlinkSync } from "fs";
import { join } from "path";
import { programDir } from "../../cli/project/paths";
import { checkOutOrSkip } from "../support/engine/project";
import { previousRelease, releases } from "../support/released/commits";
import { compareParsers, listSettings } from "../support/released/settings";
import { readSourceSurface, SourceSurface } from "../support/released/source";
import { useTempDir } from "../support/runner/temp-dir";
import { describeInFullRun } from "../support/runner/scope";

// Whatever a release offered, this checkout still offers. The releases come from the git history.
//
// Not compared:
// - Limits between the sample values, changed defaults, the keys of `extraConfig`, settings that the stack files
//   leave unset, and rules that need several settings changed at once.
// - When a command returns each exit code. Only the codes that its help names are compared.
// - The values and types of JSON fields, fields whose type comes from a dependency, and JSON that is built outside a
//   command's own files, such as the report of an operation.
// - Positional arguments, the flags of development tasks, and the signatures of exports.
// - Resource names and stored data, which test/engine/upgrade.test.ts covers.

/** Errors for values that early releases accepted, but that cannot be deployed. */
const corrections: readonly RegExp[] = [
  // Alibaba Cloud rejects these.
  /^datacenter: .* the RAM role name \S+ exceeds 64 characters/,
  /^servers\.nodes\[0\]\.name: must be a valid ECS hostname/,
  /^servers\.nodes\[0\]\.vswitchCidr: .* from \/16 to \/29/,
  /^servers\.imageId: must be (the ID of a specific Linux image|an arm64 image)/,
  /^servers\.tags\.\w+: tag value must be at most 128 characters/,
  // Kubernetes rejects these, or cannot run the pod.
  /: must be (a CPU quantity|a size with a unit|at least requests\.memory)/,
  // The application's Secret would have the resource name of the stack's own.
  /^apps\[0\]\.name: must not be "secrets"/,
  // HashiCorp withdrew the release.
  /^version: Consul 1\.22\.4 was withdrawn/,
];

interface Manifest {
  readonly scripts: Readonly<Record<string, string>>;
  readonly bin?: Readonly<Record<string, string>>;
  readonly exports?: Readonly<Record<string, unknown>>;
  readonly files?: readonly string[];
}

function readManifest(directory: string): Manifest {
  return JSON.parse(readFileSync(join(directory, "package.json"), "utf8")) as Manifest;
}

/** Lists npm tasks and executables. npm runs `prepack` by itself, so it is not a task. */
function listTasks(directory: string): string[] {
  const { scripts, bin = {} } = readManifest(directory);
  return [...Object.keys(scripts).filter((name) => name !== "prepack"), ...Object.keys(bin)];
}

function listKeyPaths(value: unknown, path: string): string[] {
  if (value === null || typeof value !== "object") return [path];
  if (Array.isArray(value)) return [path, ...value.flatMap((item) => listKeyPaths(item, `${path}[]`))];
  return [path, ...Object.entries(value).flatMap(([key, child]) => listKeyPaths(child, `${path}.${key}`))];
}

/** Lists the fields of each stack's outputs, with whether the output is secret. */
function listOutputs(directory: string): string[] {
  return ["prod", "prod-servers", "dev", "local"].flatMap((stack) => {
    const text = readFileSync(join(directory, `test/expected/${stack}.json`), "utf8");
    const { outputs } = JSON.parse(text) as { outputs: Record<string, { secret: boolean; value: unknown }> };

    return Object.entries(outputs).flatMap(([name, { secret, value }]) =>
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

describe("the public surface", () => {
  const parent = useTempDir();
  let current: SourceSurface;

  before(() => {
    symlinkSync(join(programDir, "node_modules"), join(parent, "node_modules"));
    current = readSourceSurface(programDir);
  });

  for (const { commit } of releases) {
    // The newest release has passed this test against those before it.
    const defineSuite = commit === releases[0].commit || commit === previousRelease ? describe : describeInFullRun;

    defineSuite(`of ${commit}`, () => {
      let directory: string;
      let released: SourceSurface;

      before(function () {
        directory = checkOutOrSkip(this, commit, parent);
        released = readSourceSurface(directory);
      });

      it("keeps its settings", () => assertKept(listSettings(directory), listSettings(programDir)));

      it("keeps the limits of its settings", () => {
        const { acceptedCount, errors } = compareParsers(directory);
        const breaks = errors.filter((error) => !corrections.some((pattern) => pattern.test(error)));

        ok(acceptedCount > 100, `the release accepts only ${acceptedCount} inputs`);
        deepEqual(breaks, []);
      });

      it("keeps its flags", () => assertKept(released.flags, current.flags));
      it("keeps its exit codes", () => assertKept(released.exitCodes, current.exitCodes));
      it("keeps its JSON fields", () => assertKept(released.jsonFields, current.jsonFields));
      it("keeps its outputs", () => assertKept(listOutputs(directory), listOutputs(programDir)));
      it("keeps its tasks", () => assertKept(listTasks(directory), listTasks(programDir)));

      it("keeps its exports", () => {
        assertKept(released.exports, current.exports);

        const { exports: mapped = {}, files = [] } = readManifest(programDir);
        const shipped = ["package.json", ...files];
        for (const path of Object.keys(readManifest(directory).exports ?? {})) {
          const isShipped = shipped.includes(join(path)) && existsSync(join(programDir, path));
          ok(path in mapped || isShipped, path);
        }
      });
    });
  }
});
