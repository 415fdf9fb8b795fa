import { equal, match, ok } from "assert/strict";
import { mkdirSync, mkdtempSync, rmSync } from "fs";
import { runInNewContext } from "vm";
import { FixtureProviders, prodOutputs, runFixture } from "../../cli/mocks/fixtures";
import { MockProviders } from "../../cli/mocks/run-program";
import { unwrapSecrets } from "../../cli/mocks/secret-values";
import { stackConfig } from "../../cli/project/stack-file";
import { createBaselineProgram } from "../../hack/bench/program";
import { runProcess } from "../../hack/bench/program-process";

describe("the program in its own process, as the Pulumi CLI starts it", function () {
  this.timeout(300_000);

  it("loads by the options of Pulumi.yaml and registers the same resources", async () => {
    const run = await runProcess("prod", new FixtureProviders(prodOutputs));
    equal(run.exitCode, 0, run.log + run.output);
    const inProcess = await runFixture("prod");
    const types = run.types.filter((type) => type !== "pulumi:pulumi:Stack").sort();
    equal(
      types.join("\n"),
      inProcess.resources
        .map(({ type }) => type)
        .sort()
        .join("\n"),
    );
  });

  it("is the same program in the way of loading that npm run bench compares it with", async () => {
    const directory = createBaselineProgram();
    try {
      const usual = await runProcess("dev", new FixtureProviders(prodOutputs), { directory, useDefaultLoader: true });
      equal(usual.exitCode, 0, usual.log + usual.output);
      const ours = await runProcess("dev", new FixtureProviders(prodOutputs));
      equal([...usual.types].sort().join("\n"), [...ours.types].sort().join("\n"));
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  });

  it("serializes a working provider for a dynamic resource", async () => {
    const fixtures = new FixtureProviders(prodOutputs);
    let source = "";
    const providers: MockProviders = {
      call: (args) => fixtures.call(args),
      resource: (args) => {
        if (args.type !== "pulumi-nodejs:dynamic:Resource") return fixtures.resource(args);

        source = (unwrapSecrets(args.inputs) as { __provider: string }).__provider;
        return { id: args.name, state: {} };
      },
    };

    const run = await runProcess("local", providers, { main: "test/support/program/dynamic-resource.ts" });
    equal(run.exitCode, 0, run.log + run.output);

    const script = `${source}\nexports.handler().create({ path: "/world" })`;
    const created = (await runInNewContext(script, { exports: {}, require, global })) as { id: string };
    equal(created.id, "hello-world");
  });

  // Without components/error-reporting.ts, this hangs on Node 20.
  it("reports a failure of the final health check and exits", async () => {
    const options = { main: "test/support/program/failing-update.ts", update: true };
    const run = await runProcess("prod-servers", new FixtureProviders(prodOutputs), options);

    ok(run.exitCode !== 0);
    match(run.log, /simulated permission error/);
  });

  it("reports that failure with many contents folders too", async () => {
    mkdirSync(".local", { recursive: true });
    const contents = mkdtempSync(".local/contents-");
    const apps = Array.from({ length: 8 }, (_, i) => ({ name: `app-${i}`, namespace: "shop", contents }));
    const config = {
      ...stackConfig("prod"),
      "consul:contents": "examples/contents",
      "consul:apps": JSON.stringify(apps),
    };
    const options = { main: "test/support/program/failing-update.ts", update: true, config };
    const run = await runProcess("prod", new FixtureProviders(prodOutputs), options).finally(() =>
      rmSync(contents, { recursive: true }),
    );

    ok(run.exitCode !== 0);
    match(run.log, /simulated permission error/);
  });

  it("needs no default provider where the stack forbids them", async () => {
    const config = { ...stackConfig("prod"), "pulumi:disable-default-providers": '["*"]' };
    const run = await runProcess("prod", new FixtureProviders(prodOutputs), { config });
    equal(run.exitCode, 0, run.log + run.output);
    equal(run.defaultProviderTypes.filter((type) => !type.startsWith("pulumi:")).join("\n"), "");
    ok(run.types.includes("pulumi:providers:alicloud"));
  });

  it("ends with every mistake and creates nothing when a setting is wrong", async () => {
    const config = { ...stackConfig("prod"), "consul:version": "latest", "consul:serversStak": "a/b/c" };
    const run = await runProcess("prod", new FixtureProviders(prodOutputs), { config });
    ok(run.exitCode !== 0);
    match(run.log, /2 wrong settings; nothing was created/);
    match(run.log, /consul:version: "latest"/);
    match(run.log, /consul:serversStak: "a\/b\/c" - no such setting/);
    equal(run.types.filter((type) => type !== "pulumi:pulumi:Stack").length, 0);
    ok(!run.log.includes("    at "), "a wrong setting is no reason for a stack trace");
  });
});
