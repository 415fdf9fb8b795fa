import { deepEqual } from "assert/strict";
import { readFileSync } from "fs";
import { dirname, join, sep } from "path";
import { programDir } from "../../local/program";
import { listTrackedFiles } from "../project-files";

/** The folders of the program. Each may import from those before it, and from no other. */
const floors = ["consul", "lib", "settings", "components", "stacks"];

/** Files that each of these imports from, by its path. @param sources by path */
function importsOf(sources: ReadonlyMap<string, string>): Map<string, readonly string[]> {
  return new Map(
    Array.from(sources, ([path, source]) => {
      const names = source.matchAll(/\b(?:from|import|require)\b[\s(]*"(\.[^"]*)"/g);
      return [path, Array.from(names, ([, name = ""]) => join(dirname(path), name))];
    }),
  );
}

/** Files that import each other in a circle, types too, and files between two circles. @param sources by path */
function circles(sources: ReadonlyMap<string, string>): string[] {
  const imports = new Map(
    Array.from(importsOf(sources), ([path, files]) => [
      path,
      files.flatMap((file) => [`${file}.ts`, `${file}/index.ts`]),
    ]),
  );
  // A file of a circle imports one that is left, and is imported by one that is left.
  let left = new Set(sources.keys());
  for (;;) {
    const imported = new Set([...left].flatMap((path) => imports.get(path) ?? []));
    const both = [...left].filter((path) => imported.has(path) && imports.get(path)?.some((file) => left.has(file)));
    if (both.length === left.size) return both;
    left = new Set(both);
  }
}

describe("imports", () => {
  it("are found to go in a circle, however a file names another", () => {
    const sources = {
      "index.ts": 'import "./a/b";',
      "a/b.ts": 'import type {\n  C,\n} from "../c";',
      "c.ts": 'export * from "./d";',
      "d/index.ts": 'type B = import("../a/b").B; import { e } from "../e";',
      "e.ts": 'import { join } from "path";',
    };
    deepEqual(circles(new Map(Object.entries(sources))), ["a/b.ts", "c.ts", "d/index.ts"]);
  });

  const paths = listTrackedFiles().filter((path) => path.endsWith(".ts"));
  const sources = new Map(paths.map((path) => [path, readFileSync(join(programDir, path), "utf8")]));

  it("go in no circle: what two files need, a type too, stands in the one that needs nothing of the other", () => {
    deepEqual(circles(sources), []);
  });

  it("go from a folder of the program to those below it", () => {
    const floor = (path: string) => floors.indexOf(path.split(sep)[0] ?? "");
    const upwards = [...importsOf(sources)].flatMap(([path, files]) =>
      floor(path) < 0 ? [] : files.filter((file) => floor(file) > floor(path)).map((file) => `${path}: ${file}`),
    );
    deepEqual(upwards, []);
  });
});
