import { deepEqual, ok } from "assert/strict";
import { readdirSync, readFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../cli/project/paths";

describe("test files that run in parallel", () => {
  it("share no loopback network with each other or with npm start", () => {
    const filesByNetwork = new Map<string, string[]>();
    const tests = ["unit", "program", "local", "system", "engine", "e2e"].flatMap((suite) =>
      readdirSync(join(programDir, "test", suite), { recursive: true, encoding: "utf8" })
        .filter((name) => /\.[jt]s$/.test(name))
        .map((name) => join("test", suite, name)),
    );
    for (const file of [...tests, "Pulumi.local.yaml"]) {
      const text = readFileSync(join(programDir, file), "utf8");
      for (const network of new Set(text.match(/\b127\.\d+\.\d+\b/g))) {
        if (network !== "127.0.0") filesByNetwork.set(network, [...(filesByNetwork.get(network) ?? []), file]);
      }
    }

    ok(filesByNetwork.size > 15);
    deepEqual(
      [...filesByNetwork].filter(([, files]) => files.length > 1),
      [],
    );
  });
});
