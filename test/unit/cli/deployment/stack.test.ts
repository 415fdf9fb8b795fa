import { deepEqual } from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { delimiter, join } from "path";
import { readDeployedCluster } from "../../../../cli/deployment/stack";
import { outputsVersion } from "../../../../stacks/outputs";
import { readReadmeConfig } from "../../../support/docs/readme-stack";
import { fakePulumi } from "../../../support/fakes/pulumi";
import { useTempDir } from "../../../support/runner/temp-dir";

describe("a deployed stack whose file has an application, but no consul:springDiscovery", () => {
  const directory = useTempDir();
  const originalPath = process.env.PATH ?? "";

  before(() => (process.env.PATH = directory + delimiter + originalPath));
  after(() => (process.env.PATH = originalPath));

  async function readDefaults(stashes: readonly string[]) {
    const entries = Object.entries({ ...readReadmeConfig(), "consul:apps": [{ name: "orders" }] });
    const config = entries.map(([key, value]) => [key, typeof value === "string" ? value : JSON.stringify(value)]);
    fakePulumi(directory, Object.fromEntries(config) as Record<string, string>, { outputsVersion });

    const file = join(directory, "export.json");
    const state = JSON.parse(readFileSync(file, "utf8")) as { deployment: { resources: object[] } };
    const type = "pulumi:index:Stash";
    state.deployment.resources.push(
      ...stashes.map((name) => ({ urn: `urn:pulumi:prod::consul::${type}::${name}`, type })),
    );
    writeFileSync(file, JSON.stringify(state));

    const { backups, exportSecrets } = (await readDeployedCluster("prod")).settings;
    return { takesSnapshots: backups !== undefined, exportSecrets };
  }

  it("has today's defaults if its state has the deletion protection", async () => {
    deepEqual(await readDefaults(["consul-deletion-protection"]), { takesSnapshots: true, exportSecrets: false });
  });

  it("has the defaults of 0.9.0 otherwise", async () => {
    deepEqual(await readDefaults([]), { takesSnapshots: false, exportSecrets: true });
  });
});
