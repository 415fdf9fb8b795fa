import { equal } from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { delimiter, join } from "path";
import { findDisk, findStorage } from "../../../../../cli/commands/recover/storage";
import type { Deployment } from "../../../../../cli/deployment/deployment";
import { readDeployedCluster } from "../../../../../cli/deployment/stack";
import { CloudApi, createCloudApi } from "../../../../../lib/alicloud/api";
import { outputsVersion } from "../../../../../stacks/outputs";
import { useFakeAlicloud } from "../../../../support/alicloud/hooks";
import { readReadmeConfig } from "../../../../support/docs/readme-stack";
import { fakePulumi } from "../../../../support/fakes/pulumi";
import { useTempDir } from "../../../../support/runner/temp-dir";

describe("recover: a lost server's data disk", () => {
  const getFake = useFakeAlicloud();

  function createApi(...disks: (readonly [id: string, name: string, datacenter?: string])[]): CloudApi {
    const { account, config } = getFake();
    account.disks = disks.map(([id, name, datacenter]) => {
      const tags: Record<string, string> = datacenter === undefined ? {} : { "consul-datacenter": datacenter };
      return { id, name, tags };
    });
    return createCloudApi(config);
  }

  const others = [
    ["d-staging", "consul-2-data", "staging"],
    ["d-similar", "old-consul-2-data", "prod"],
  ] as const;

  it("ignores disks of other datacenters and with similar names", async () => {
    equal(await findDisk(createApi(...others), "prod", "consul-2"), undefined);
  });

  it("finds the disk on a later page, even if it has lost its tag", async () => {
    const firstPage = Array.from({ length: 100 }, (_, i) => [`d-other-${i}`, "consul-2-data", "staging"] as const);

    equal(await findDisk(createApi(...firstPage, ["d-2", "consul-2-data", "prod"]), "prod", "consul-2"), "disk d-2");
    equal(await findDisk(createApi(["d-2", "consul-2-data"]), "prod", "consul-2"), "disk d-2");
  });

  describe("that the stack's state has as d-2", () => {
    const directory = useTempDir();
    const originalPath = process.env.PATH ?? "";
    let deployment: Deployment;

    before(async () => {
      process.env.PATH = directory + delimiter + originalPath;
      const config = Object.entries(readReadmeConfig()).map(([key, value]) => [
        key,
        typeof value === "string" ? value : JSON.stringify(value),
      ]);
      fakePulumi(directory, Object.fromEntries(config) as Record<string, string>, { outputsVersion });

      const parentType = "consul:index:EcsServers";
      const parent = `urn:pulumi:prod::consul::${parentType}::consul`;
      const type = "alicloud:ecs/ecsDisk:EcsDisk";
      const urn = `urn:pulumi:prod::consul::${parentType}$${type}::consul-consul-2-data`;
      const file = join(directory, "export.json");
      const state = JSON.parse(readFileSync(file, "utf8")) as { deployment: { resources: object[] } };
      state.deployment.resources.push({ urn: parent, type: parentType }, { urn, type, parent, id: "d-2" });
      writeFileSync(file, JSON.stringify(state));

      deployment = { ...(await readDeployedCluster("prod")), servers: { platform: "ecs" } } as unknown as Deployment;
    });
    after(() => (process.env.PATH = originalPath));

    function findAmong(...disks: Parameters<typeof createApi>): Promise<string | undefined> {
      createApi(...disks);
      return findStorage({ ...deployment, cloud: getFake().config }, "consul-2");
    }

    it("is found after it was renamed", async () => equal(await findAmong(["d-2", "do-not-delete"]), "disk d-2"));

    it("is found after its tag was changed", async () =>
      equal(await findAmong(["d-2", "consul-2-data", "other"]), "disk d-2"));

    it("is gone after it was deleted", async () => equal(await findAmong(["d-1", "consul-1-data"]), undefined));

    it("is found by name if an interrupted update has created another", async () =>
      equal(await findAmong(["d-new", "consul-2-data"]), "disk d-new"));
  });
});
