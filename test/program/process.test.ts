import { equal, match, ok } from "assert/strict";
import { mkdirSync, mkdtempSync, rmSync } from "fs";
import { runInNewContext } from "vm";
import { FixtureProviders, prodOutputs, runFixture } from "../../cli/offline/fixtures";
import { MockProviders } from "../../cli/offline/run-program";
import { unwrapSecrets } from "../../cli/offline/secret-values";
import { stackConfig } from "../../cli/project/stack-file";
import { createBaselineProgram } from "../../hack/bench/program";
import { runProcess } from "../../hack/bench/program-process";
import { itWeekly } from "../support/runner/scope";

describe("the program in its own process, as the Pulumi CLI starts it", function () {
  this.timeout(300_000);

  it("loads with the runtime options in Pulumi.yaml and registers the same resources as in-process", async () => {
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

  itWeekly("registers the same resources with Pulumi's default loader, the benchmark's baseline", async () => {
    const directory = createBaselineProgram();
    try {
      const baseline = await runProcess("dev", new FixtureProviders(prodOutputs), {
        directory,
        useDefaultLoader: true,
      });
      equal(baseline.exitCode, 0, baseline.log + baseline.output);

      const run = await runProcess("dev", new FixtureProviders(prodOutputs));
      equal([...baseline.types].sort().join("\n"), [...run.types].sort().join("\n"));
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

  // This hangs on Node 26.1.
  it("reports the failure of an output that many others depend on, and exits", async () => {
    const run = await runProcess("local", new FixtureProviders({}), { main: "test/support/program/failing-chain.ts" });

    ok(run.exitCode !== 0);
    match(run.log, /simulated failure/);
  });

  // With Pulumi's source maps, this hangs on Node 26.1.
  it("reports a failure of the final health check and exits, even with many contents folders", async () => {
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

  it("names the next command, in one line, if the servers' stack is not deployed", async () => {
    const run = await runProcess("prod-agents", new FixtureProviders({}));

    ok(run.exitCode !== 0);
    const errors = run.log.split("\n").filter((line) => !line.startsWith("consul:"));
    equal(errors.length, 1, run.log);
    match(
      errors.join(),
      /^stack \S+ has no output .* run `pulumi up -s organization\/consul\/prod-servers --suppress-outputs`/,
    );
  });

  it("reports a misspelled application in one line, in a program without our workarounds", async () => {
    const providers = new FixtureProviders({ outputsVersion: 1, apps: { orders: {} } });
    const run = await runProcess("prod", providers, { main: "test/support/program/misspelled-app.ts" });

    // Node adds this if the output fails before the SDK waits for it, which depends on the order of its requests.
    const lateHandlerWarning = /^\((node:\d+\) PromiseRejectionHandledWarning|Use `node --trace-warnings).*\n/gm;

    ok(run.exitCode !== 0);
    equal(
      run.log + run.output.replace(lateHandlerWarning, ""),
      'the Consul stack has no token for application "order" (available: orders). Add it to consul:apps in that ' +
        "stack, and run `pulumi up` there. If its namespace does not exist yet, first create it with kubectl, and " +
        "replace any Namespace resource for it with a NamespacePatch that sets metadata.name. Keep a Namespace " +
        "resource that is deployed",
    );
    ok(run.memory < 1000, `${run.memory} MB`);
  });

  it("uses no default provider if the stack disables them", async () => {
    const config = { ...stackConfig("prod"), "pulumi:disable-default-providers": '["*"]' };
    const run = await runProcess("prod", new FixtureProviders(prodOutputs), { config });

    equal(run.exitCode, 0, run.log + run.output);
    equal(run.defaultProviderTypes.filter((type) => !type.startsWith("pulumi:")).join("\n"), "");
    ok(run.types.includes("pulumi:providers:alicloud"));
  });

  it("reports every invalid setting and creates nothing", async () => {
    const config = { ...stackConfig("prod"), "consul:version": "latest", "consul:serversStak": "a/b/c" };
    const run = await runProcess("prod", new FixtureProviders(prodOutputs), { config });

    ok(run.exitCode !== 0);
    match(run.log, /2 invalid settings; nothing was created/);
    match(run.log, /consul:version: "latest"/);
    match(run.log, /consul:serversStak: "a\/b\/c" - unknown setting/);
    equal(run.types.filter((type) => type !== "pulumi:pulumi:Stack").length, 0);
    ok(!run.log.includes("    at "), "a validation error must not print a stack trace");
  });
});
