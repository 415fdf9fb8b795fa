import { deepEqual, match } from "assert/strict";
import { officialSources, pinnedVersion } from "../../../lib/consul/releases";
import { Settings } from "../../../settings";
import { collectWarnings } from "../../../settings/warnings";

describe("the Docker Hub warning for mainland China", () => {
  /** Returns the warnings for a stack with `apps` and with ECS servers that download Consul from a mirror. */
  function getWarnings(overrides: Partial<Settings>): string[] {
    const settings = {
      version: pinnedVersion,
      imageRegistry: officialSources.imageRegistry,
      downloadMirror: "https://mirror.example.com",
      downloadSha256: "0".repeat(64),
      apps: [],
      ...overrides,
      servers: { platform: "ecs", nodes: [] },
    };
    return collectWarnings(settings as unknown as Settings, "cn-hangzhou");
  }

  it("is shown if the stack has a Kubernetes cluster, because a Job creates the tokens", () => {
    const warnings = getWarnings({ cluster: {} as Settings["cluster"] });
    match(warnings.join(), /^consul:imageRegistry hashicorp is on Docker Hub/);
  });

  it("is not shown without a Kubernetes cluster, because no image is pulled", () => {
    deepEqual(getWarnings({}), []);
  });
});
