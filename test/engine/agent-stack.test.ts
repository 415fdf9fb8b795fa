import { equal } from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { parse, stringify } from "yaml";
import { Project, requirePulumi } from "../support/engine/project";
import { useCleanups } from "../support/runner/cleanup";

describe("the security group rules of an agent stack, with the Pulumi CLI", function () {
  this.timeout("15m").bail(true);
  let project: Project;
  const defer = useCleanups();

  const pulumi = (args: string): Promise<string> => project.expectSuccess(`pulumi ${args} --non-interactive`);
  const countRules = (text: string): number => new Set(text.match(/consul-nodes-gossip-\w+-[\d.]+/g)).size;

  function editAgentStack(edit: (config: Record<string, unknown>) => void): void {
    const path = join(project.workDir, "Pulumi.prod-agents.yaml");
    const file = parse(readFileSync(path, "utf8")) as { config: Record<string, unknown> };
    edit(file.config);
    writeFileSync(path, stringify(file));
  }

  before(async function () {
    await requirePulumi(this);
    project = new Project("prod-servers");
    defer(() => project.remove());
    project.useFakeServers();

    editAgentStack((config) => {
      for (const key of ["apps", "logins", "monitoring", "dns"]) config[`consul:${key}`] = undefined;
      config["consul:cluster"] = { context: "fake" };
      config["consul:agents"] = { cache: { enabled: false }, nodeSecurityGroupId: "sg-1" };
    });
    await pulumi("stack init prod-servers");
    await pulumi("up --yes --skip-preview -s prod-servers");
    await pulumi("stack init prod-agents");
  });

  it("are in the first preview, and in the state after the update", async () => {
    equal(countRules(await pulumi("preview -s prod-agents")), 6);

    await pulumi("up --yes --skip-preview -s prod-agents");
    equal(countRules(await pulumi("stack export -s prod-agents")), 6);
    await pulumi("preview --expect-no-changes -s prod-agents");
  });

  it("survive an update that cannot read the server stack", async () => {
    editAgentStack((config) => (config["consul:serversStack"] = "organization/consul/missing"));
    await project.expectFailure("pulumi up --yes --skip-preview --non-interactive -s prod-agents");

    equal(countRules(await pulumi("stack export -s prod-agents")), 6);
  });
});
