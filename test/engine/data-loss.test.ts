import { doesNotMatch, equal, match } from "assert/strict";
import { findClusterId } from "../../cli/deployment/state";
import { parseState } from "../../components/pulumi/decrypted-state";
import { Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import { updateRegion } from "../support/engine/region";
import { useCleanups } from "../support/runner/cleanup";

describe("servers that have lost all their disks", function () {
  this.timeout(900_000);
  let project: Project;
  const defer = useCleanups();

  before(async function () {
    await requirePulumi(this);
    project = new Project("prod-servers");
    defer(() => project.remove());
  });

  it("are reported by every update until the data is back", async () => {
    const region = project.useFakeServers();
    const setClusterId = (id: string) => updateRegion(region, (state) => void (state.clusterId = id));
    await project.expectSuccess(formatStackInit("prod-servers"));
    setClusterId("first");
    doesNotMatch(await project.expectSuccess(project.up), /data is gone/);

    setClusterId("empty");
    const warning = /warning: Consul's data is gone.*snapshot -- restore latest --stack prod-servers/;
    match(await project.expectSuccess(`${project.up} --refresh`), warning);
    const state = await project.expectSuccess("pulumi stack export -s prod-servers --show-secrets 2>/dev/null");
    equal(findClusterId(parseState(state), "consul"), "first");

    setClusterId("first");
    doesNotMatch(await project.expectSuccess(`${project.up} --expect-no-changes`), /data is gone/);
    await project.expectSuccess("pulumi preview -s prod-servers --expect-no-changes --non-interactive");
  });
});
