import { deepEqual, match } from "assert/strict";
import { officialSources, pinnedVersion } from "../../../lib/consul/releases";
import { Settings } from "../../../settings";
import { collectWarnings } from "../../../settings/warnings";

describe("the warning of an image that is hardly reached from the mainland", () => {
  /** Servers on machines that fetch Consul from a mirror, with an application. */
  const warnings = (more: Partial<Settings>) => {
    const mirror = { downloadMirror: "https://mirror.example.com", downloadSha256: "0".repeat(64) };
    const settings = {
      version: pinnedVersion,
      imageRegistry: officialSources.imageRegistry,
      ...mirror,
      apps: [],
      ...more,
    };
    return collectWarnings({ ...settings, servers: { platform: "ecs" } } as unknown as Settings, "cn-hangzhou");
  };

  it("is for a stack with a cluster, where a Job makes the tokens", () => {
    match(warnings({ cluster: {} as Settings["cluster"] }).join(), /^consul:imageRegistry hashicorp is on Docker Hub/);
  });

  it("is not for a stack without one, which pulls no image", () => {
    deepEqual(warnings({}), []);
  });
});
