import { deepEqual, equal, match, ok } from "assert/strict";
import { readFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../../../../cli/project/paths";
import { listVersionWarnings } from "../../../../../lib/consul/versions/advisories";
import { recommendedVersion, validateRelease } from "../../../../../lib/consul/versions/releases";
import { validateVersionChange } from "../../../../../lib/consul/versions/upgrade";

describe("listVersionWarnings", () => {
  const versions = ["1.14.11", "1.22.3", "1.22.6", "2.0.1", "2.0.2", "2.0.3", "2.0.4", "2.1.0", "2.1.1"];
  const getText = (version: string) => listVersionWarnings(version).join("\n");

  it("counts each CVE until the release that fixes it, and names the worst", () => {
    deepEqual(
      versions.map((version) => Number(/(\d+) CVEs/.exec(getText(version))?.[1] ?? 0)),
      [10, 16, 15, 15, 15, 8, 7, 3, 0],
    );
    match(getText("1.22.6"), /such as CVE-2026-19113 \(.*token\)\. Upgrade to .*#choose-a-consul-version/);
  });

  it("gives the order if the stack does not upgrade all servers", () => {
    const [existing = ""] = listVersionWarnings("1.18.2", { servers: { platform: "existing" } });
    const [migrating = ""] = listVersionWarnings("1.18.2", { servers: { platform: "ecs" }, migration: {} });

    match(existing, /Upgrade your servers to \S+ first, and only then consul:version/);
    match(migrating, /Finish the migration first\. Then upgrade to/);
  });

  it("names the releases without Raft metrics", () => {
    deepEqual(
      versions.filter((version) => getText(version).includes("no Raft")),
      ["2.0.2", "2.0.3", "2.0.4"],
    );
  });
});

describe("the recommended version", () => {
  it("has no warning, and is one upgrade away from 1.22", () => {
    deepEqual(listVersionWarnings(recommendedVersion), []);
    equal(validateRelease(recommendedVersion), undefined);
    equal(validateVersionChange("1.22.6", recommendedVersion), undefined);
  });

  it("is the one in the starter template", () => {
    const read = (file: string) => readFileSync(join(programDir, "templates/typescript", file), "utf8");
    ok(read("index.ts").includes(`version: "${recommendedVersion}"`));
    ok(read("Pulumi.yaml").includes(`start --check --config version=${recommendedVersion}`));
  });
});
