import { deepEqual, equal, match } from "assert/strict";
import { describeSharedRules, hidesSettings, sharesServers } from "../../../../cli/project/related-stacks";

describe("related stacks", () => {
  const servers = "acme/consul/core";

  it("have the same servers if only the case of the organization differs", () => {
    const references = [servers, "ACME/consul/core", "acme/consul/Core", "acme/other/core", "bob/consul/core"];

    deepEqual(
      references.filter((reference) => sharesServers("team", { "consul:serversStack": reference }, servers)),
      [servers, "ACME/consul/core"],
    );
  });

  it("include the server stack, but not its namesake in another project", () => {
    equal(sharesServers("core", {}, servers), true);
    equal(sharesServers("core", {}, "acme/other/core"), false);
  });

  it("need Pulumi for an ESC environment or a wholly encrypted setting", () => {
    const paths = ["environment", "consul:agents", "consul:agents.image", "consul:alerts"];

    deepEqual(
      paths.filter((path) => hidesSettings({ config: {}, unresolved: [path] }, ["consul:agents"])),
      ["environment", "consul:agents"],
    );
  });

  it("must not share a security group, unless the server stack has rules in it", async () => {
    const others = [{ stack: "team", ackClusterId: "c1", nodeSecurityGroupId: "sg-1" }];

    match((await describeSharedRules("sg-1", others, () => "sg-2")) ?? "", /team adds the same rules to sg-1/);
    equal(await describeSharedRules("sg-1", others, () => "sg-1"), undefined);
    equal(await describeSharedRules("sg-2", others, () => undefined), undefined);
  });
});
