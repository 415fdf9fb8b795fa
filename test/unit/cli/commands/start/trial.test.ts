import { deepEqual, equal, ok, throws } from "assert/strict";
import { writeFileSync } from "fs";
import { join } from "path";
import { buildTrialConfig } from "../../../../../cli/commands/start/trial";
import { parseLocalSettings } from "../../../../../cli/local-cluster/stack-settings";
import { loadPlaintextConfig } from "../../../../../cli/project/stack-file";
import { useTempDir } from "../../../../support/runner/temp-dir";

describe("buildTrialConfig", () => {
  const directory = useTempDir();
  before(() => {
    writeFileSync(join(directory, "Pulumi.yaml"), "name: consul\nruntime: nodejs\n");
  });

  function build(config: object, overrides = {}) {
    writeFileSync(join(directory, "Pulumi.mine.yaml"), JSON.stringify({ config }));
    return buildTrialConfig("mine", overrides, directory);
  }

  it("moves a cloud stack's Consul settings to local nodes, without those that contact other systems", () => {
    const limits = { rpc_rate: 5 };
    const config = {
      "consul:version": "2.1.0",
      "consul:logLevel": "warn",
      "consul:cluster": { kubeconfig: { secure: "v1:abc" } },
      "consul:servers": { platform: "ecs", extraConfig: { limits, Watches: [{}] } },
    };
    const trial = build(config, { "consul:logLevel": "debug" });
    const { version, logLevel, servers } = parseLocalSettings({ ...loadPlaintextConfig("local"), ...trial });

    ok(servers?.platform === "local");
    deepEqual([version, logLevel, servers.extraConfig], ["2.1.0", "debug", { limits }]);
  });

  it("leaves a local stack alone", () => {
    equal(build({ "consul:servers": { platform: "local" } }), undefined);
  });

  it("does not try the default in place of an encrypted version", () => {
    throws(() => build({ "consul:version": { secure: "v1:abc" } }), /only the Pulumi CLI can read consul:version/);
  });
});
