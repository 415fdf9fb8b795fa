import { deepEqual, match, rejects } from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { delimiter, join } from "path";
import { Deployment, openDeployment } from "../../../../../cli/deployment/deployment";
import { FakeCloud } from "../../../../../cli/offline/fake-cloud";
import { fakePulumi } from "../../../../support/fakes/pulumi";
import { serverNames, serverVersion } from "../../../../support/fixtures/quorum-samples";
import { readConfigWithoutAddOns } from "../../../../support/program/edit";
import { useTempDir } from "../../../../support/runner/temp-dir";

describe("the instances that a command reaches", () => {
  const { PATH } = process.env;
  const directory = useTempDir();
  let cloud: FakeCloud;

  const open = () => openDeployment("prod", { cloud });
  const listIds = async ({ servers }: Deployment) => (await servers.list()).map(({ id }) => id);

  function replaceInState(text: string, replacement: string): void {
    const file = join(directory, "export.json");
    writeFileSync(file, readFileSync(file, "utf8").replaceAll(text, replacement));
  }

  beforeEach(() => {
    process.env.PATH = `${directory}${delimiter}${PATH ?? ""}`;
    fakePulumi(directory, readConfigWithoutAddOns("prod"), { outputsVersion: 1, managementToken: "token" });
    cloud = new FakeCloud({ names: serverNames, version: serverVersion });
  });
  afterEach(() => (process.env.PATH = PATH));

  it("are not those of another state, although they have the same names and tag", async () => {
    replaceInState('"i-consul', '"i-deleted');
    const { servers, consul } = await open();

    await rejects(servers.stop("consul-1"));
    await rejects(consul.send([{ method: "PUT", path: "kv/key", body: "secret" }]));

    deepEqual(cloud.commands, []);
    match((await servers.list())[0]?.missingReason ?? "", /i-consul-1 has this name and tag, but is not in this stack/);
  });

  it("are the others if an interrupted update has orphaned one", async () => {
    replaceInState("i-consul-2", "i-deleted");

    deepEqual(await listIds(await open()), ["i-consul-1", "", "i-consul-3"]);
  });

  it("include one that an update stores while the command runs", async () => {
    replaceInState("i-consul-2", "i-deleted");
    const deployment = await open();
    await listIds(deployment);

    replaceInState("i-deleted", "i-consul-2");

    deepEqual(await listIds(deployment), ["i-consul-1", "i-consul-2", "i-consul-3"]);
  });
});
