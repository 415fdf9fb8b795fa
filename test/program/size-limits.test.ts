import { deepEqual, doesNotMatch, equal, match, ok, rejects } from "assert/strict";
import { spawnSync } from "child_process";
import { preview } from "../../cli/commands/preview/preview";
import { runFixture } from "../../cli/offline/fixtures";
import { readSettings } from "../../settings";
import { explainLongConfig, listSizeWarnings, measureAclSecret, measureConfig } from "../../settings/size-limits";
import { readSecretData } from "../support/program/resources";
import { writeFiles } from "../support/project/files";
import { useTempDir } from "../support/runner/temp-dir";

/** A few applications with many services reach the limit sooner than many applications do. */
function runWithServices(servicesPerApp: number) {
  const apps = Array.from({ length: 10 }, (_, app) => ({
    name: `app-${app}`,
    namespace: "shop",
    preset: "spring",
    services: Array.from({ length: servicesPerApp }, (_, service) => `service-${1000 + service}`),
    tokenGeneration: 1 + (app % 2),
  }));

  return runFixture("prod-agents", (config) => {
    config["consul:apps"] = JSON.stringify(apps);
    config["consul:logins"] = JSON.stringify({
      apiServer: "https://10.0.0.1:6443",
      namespaces: [{ namespace: "pay", serviceAccounts: ["ledger"] }],
    });
  });
}

describe("the Secret with a stack's ACL objects", () => {
  it("is measured to within a few KB, and never as larger than it is", async () => {
    const run = await runWithServices(2);
    const actual = Object.values(readSecretData(run, "consul-access-secrets")).join("").length;
    const { bytes } = measureAclSecret(readSettings(run.config), { project: "consul", stack: "prod-agents" });

    ok(bytes <= actual && actual - bytes < 4096, `measured ${bytes} of ${actual} bytes`);
    doesNotMatch(String(run.outputs.warnings?.value), /ACL objects/);
  });

  it("gets a warning near the limit of Kubernetes", async () => {
    const { outputs } = await runWithServices(230);

    match(String(outputs.warnings?.value), /ACL objects .* need \d+ KiB of the 1024 KiB .*sizing\.md#stack-size/);
  });

  it("is rejected over that limit", async () => {
    await rejects(runWithServices(300), /ACL objects .* need \d+ KiB, more than the 1024 KiB .* Kubernetes Secret/);
  });
});

describe("a stack's config", () => {
  const directory = useTempDir();
  const { bytes: overhead, maxBytes } = measureConfig({ key: "" });
  const buildConfig = (bytes: number) => ({ key: "x".repeat(bytes - overhead) });

  it("fits into the environment at the limit", () => {
    const env = { PULUMI_CONFIG: JSON.stringify(buildConfig(maxBytes)) };

    equal(spawnSync("/bin/sh", ["-c", ":"], { env }).status, 0);
  });

  it("gets a warning from 80% of the limit", () => {
    const countWarnings = (share: number) => listSizeWarnings([measureConfig(buildConfig(share * maxBytes))]).length;

    deepEqual([0.75, 0.875].map(countWarnings), [0, 1]);
  });

  it("is rejected by the offline preview over the limit", async () => {
    writeFiles(directory, {
      "Pulumi.yaml": "name: consul\nruntime: nodejs",
      "Pulumi.large.yaml": JSON.stringify({ config: buildConfig(maxBytes + 1) }),
    });

    await rejects(preview("large", undefined, directory), /config needs 129 KiB, more than the 128 KiB/);
  });

  it("is named as the cause if Pulumi cannot start the program", () => {
    match(explainLongConfig("fork/exec /usr/local/bin/node: argument list too long"), /config is larger .*stack-size/);
    equal(explainLongConfig("another error"), "another error");
  });
});
