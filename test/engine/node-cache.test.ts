import { doesNotMatch, match } from "assert/strict";
import { Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import { useCleanups } from "../support/runner/cleanup";

describe("removing the node-local cache", function () {
  const cacheUrn = /DaemonSet::consul-cache/;
  let project: Project;
  const defer = useCleanups();

  const readState = (): Promise<string> => project.expectSuccess("pulumi stack export");
  const setCache = (cache: object | undefined): void =>
    project.editConfig((config) => Object.assign(config["consul:agents"] as object, { cache }));

  before(async function () {
    await requirePulumi(this);
    project = new Project("dev");
    defer(() => project.remove());
    project.useFakeServers();
    setCache({ enabled: true });
    await project.expectSuccess(`${formatStackInit("dev")} && ${project.up}`);
  });

  it("fails the preview and the update while the cache is advertised", async () => {
    const error = /would remove the node-local cache .* advertise: false/;

    setCache(undefined);
    match(await project.expectFailure("pulumi preview --non-interactive"), error);

    setCache({ enabled: false, advertise: false });
    match(await project.expectFailure(project.up), error);
    match(await readState(), cacheUrn);
  });

  it("succeeds after an update that stops advertising it", async () => {
    setCache({ enabled: true, advertise: false });
    await project.expectSuccess(project.up);

    setCache(undefined);
    await project.expectSuccess(project.up);
    doesNotMatch(await readState(), cacheUrn);
  });
});
