import { deepEqual, doesNotMatch, equal, match } from "assert/strict";
import fc from "fast-check";
import { hasDeployJob } from "../../cli/commands/due/patches";
import { programDir } from "../../cli/project/paths";
import { DeployOptions, ScheduledStack, Source } from "../support/cli/scheduled-stack";
import { useCleanupsPerTest } from "../support/runner/cleanup";
import { isWeeklyRun } from "../support/runner/scope";

const fromPipeline = { environment: { "ci.system": "GitHub", "ci.build.type": "push" } };

const withConfig = (source: Source, config: Source["config"]): Source => ({
  ...source,
  config: { ...source.config, ...config },
});

/** @param patch a number from 1 to 99 */
const withPatch = (source: Source, patch: number): Source =>
  withConfig(source, {
    "consul:version": `2.1.${patch}`,
    "consul:downloadSha256": String(patch).repeat(64).slice(-64),
  });

interface Team {
  readonly deploysOnMerge: boolean;
  readonly firstDeployment?: DeployOptions;
  readonly patches?: boolean;
}

describe("the schedule", function () {
  this.timeout("10m");
  const defer = useCleanupsPerTest();
  let stack: ScheduledStack;

  function createDeployedStack(files: Record<string, string> = {}, options: DeployOptions = {}): void {
    const created = new ScheduledStack(files);
    defer(() => created.remove());

    stack = created;
    stack.deploy(stack.merged, options);
  }

  const hotfix = { differences: [{ path: "kv/config/orders/data", consul: "has something else", action: "keep" }] };

  async function expectStop(reason: RegExp, options: { component?: string } = {}): Promise<string> {
    const { status, updated, output } = await stack.runSchedule({ certificateDue: true, ...options });
    deepEqual({ status, updated }, { status: 1, updated: false }, output);
    match(output, reason);
    return output;
  }

  describe("with a merged patch release", () => {
    for (const file of [".github/workflows/consul.yml", ".gitlab/consul.yml"]) {
      it(`leaves it if ${file} passes neither flag, and still renews`, async () => {
        createDeployedStack({ [file]: "" });
        stack.merge(withPatch(stack.merged, 2));

        const { status, updated, output } = await stack.runSchedule({ certificateDue: true });
        deepEqual({ status, updated }, { status: 1, updated: true });
        equal(stack.live.config["consul:version"], "2.1.1");
        match(output, /2\.1\.2 is configured, but 2\.1\.1 is deployed: .* needs --no-patches, or --patches/);
      });
    }

    it("finds the deploy jobs of a clone only on their forge", () => {
      equal(hasDeployJob("prod-agents", programDir, {}), false);
      for (const env of [{ GITHUB_ACTIONS: "true" }, { GITLAB_CI: "true" }]) {
        equal(hasDeployJob("prod-agents", programDir, env), true);
        equal(hasDeployJob("local", programDir, env), false);
      }
    });

    it("installs it with --patches, and renews later with its checksum", async () => {
      createDeployedStack({}, fromPipeline);
      stack.merge(withPatch(stack.merged, 2));
      equal((await stack.runSchedule({ certificateDue: false, patches: true })).status, 0);
      const patched = stack.live;

      const { status, updated } = await stack.runSchedule({ certificateDue: true });
      deepEqual({ status, updated, live: stack.live }, { status: 0, updated: true, live: patched });
      equal(patched.config["consul:downloadSha256"], "2".repeat(64));
    });

    it("does not install it again after a rollback", async () => {
      createDeployedStack();
      const { merged, head } = stack;
      stack.merge(withPatch(merged, 2));
      stack.deploy();
      stack.deploy(merged, { environment: { "git.head": head, "git.dirty": "false" } });

      const { status, updated, output } = await stack.runSchedule({ certificateDue: false });
      deepEqual({ status, updated }, { status: 1, updated: false });
      match(output, /an earlier update to it failed or was rolled back/);
    });

    it("updates the agents only after their servers", async () => {
      createDeployedStack();
      stack.merge(withPatch(stack.merged, 2));
      const runWithServers = (version: string) => {
        stack.write("servers-version", `${version}\n`);
        return stack.runSchedule({ certificateDue: false, stack: "prod-agents" });
      };

      const { updated, output } = await runWithServers("2.1.1");
      equal(updated, false);
      match(output, /its servers run 2\.1\.1\. Update \S+prod-servers first/);
      equal((await runWithServers("2.1.2")).updated, true);
    });
  });

  describe("after a failure of its own", () => {
    beforeEach(() => createDeployedStack());

    async function expectUpdate(options: Parameters<ScheduledStack["runSchedule"]>[0], status: number): Promise<void> {
      const result = await stack.runSchedule(options);
      deepEqual({ status: result.status, updated: result.updated }, { status, updated: true }, result.output);
    }

    /** What a preview shows if a server has not received these files yet. */
    function setPendingFiles(files: string): void {
      const urn = "urn:pulumi:prod::consul::consul:index:EcsServers$alicloud:ecs/instance:Instance::consul-consul-2";
      const diagnostics = [{ severity: "info", message: `consul-2: Consul will reload (${files})\n` }];
      stack.write("digest", JSON.stringify({ steps: [{ op: "update", urn }], diagnostics }));
    }

    it("retries a renewal until it succeeds, even if the outputs have the new date", async () => {
      await expectUpdate({ certificateDue: true, fails: true }, 1);
      await expectUpdate({ certificateDue: true, fails: true, component: "consul" }, 1);
      await expectUpdate({ certificateDue: false }, 0);

      const { status, updated } = await stack.runSchedule({ certificateDue: false });
      deepEqual({ status, updated }, { status: 0, updated: false });
    });

    it("delivers the certificates that are left, and no other file", async () => {
      setPendingFiles("server.pem");
      await expectStop(/resources differ from their commit: consul-consul-2/);

      stack.write("digest", '{"steps":[]}');
      await expectUpdate({ certificateDue: true, fails: true }, 1);
      setPendingFiles("server.json, server.pem");
      await expectStop(/resources differ from their commit: consul-consul-2/);

      setPendingFiles("server.pem");
      await expectUpdate({ certificateDue: true }, 0);
    });

    it("installs a patch release that was merged meanwhile only after the retry", async () => {
      await expectUpdate({ certificateDue: true, fails: true }, 1);
      stack.merge(withPatch(stack.merged, 2));

      for (const version of ["2.1.1", "2.1.2"]) {
        await expectUpdate({ certificateDue: false }, 0);
        equal(stack.live.config["consul:version"], version);
      }
    });

    it("never retries a patch, even if a certificate was due too", async () => {
      stack.merge(withPatch(stack.merged, 2));
      await expectUpdate({ certificateDue: true, fails: true }, 1);

      await expectStop(/failed or was cancelled: the schedule is paused/);
    });

    it("does not retry once a person's update has failed too", async () => {
      await expectUpdate({ certificateDue: true, fails: true }, 1);
      stack.deploy(stack.merged, { result: "failed" });

      await expectStop(/failed or was cancelled: the schedule is paused/);
    });
  });

  describe("stops, and says why,", () => {
    beforeEach(() => createDeployedStack());

    it("after an update that failed or is unfinished, or a destroy", async () => {
      stack.deploy(stack.merged, { result: "failed" });
      stack.record("refresh", "succeeded");
      await expectStop(/the last update, at \S+, failed or was cancelled: the schedule is paused/);

      stack.deploy(stack.merged, { result: "in-progress" });
      await expectStop(/has not finished/);

      stack.record("destroy", "succeeded");
      await expectStop(/the last destroy, .* removed resources/);
    });

    it("if settings were deployed without a commit, and prints no value", async () => {
      stack.deploy(withConfig(stack.merged, { "consul:logLevel": "debug", "consul:contentsSecrets": "hunter2" }));

      const output = await expectStop(/differ from their commit: consul:contentsSecrets, consul:logLevel\./);
      doesNotMatch(output, /hunter2/);
    });

    it("if an ESC environment changed a setting, but not for new credentials", async () => {
      stack.esc = { ...stack.esc, "alicloud:secretKey": "1" };
      equal((await stack.runSchedule({ certificateDue: true })).status, 0);

      stack.esc = { ...stack.esc, "consul:datacenter": "dc2" };
      await expectStop(/differ from their commit: consul:datacenter\./);
    });

    it("if uncommitted files changed a resource, but not for unrelated ones", async () => {
      stack.deploy({ ...stack.merged });
      equal((await stack.runSchedule({ certificateDue: true })).status, 0);

      stack.deploy({ ...stack.merged, program: "urgent" });
      await expectStop(/the deployed resources differ from their commit: consul-1\./);
    });

    it("if a program with a ConsulCluster had uncommitted changes", async () => {
      stack.deploy({ ...stack.merged });
      await expectStop(/had uncommitted changes/, { component: "consul" });
    });

    for (const action of ["update", "conflict"]) {
      it(`if the sync of any contents folder has the action ${action}`, async () => {
        stack.write("contents-diff", JSON.stringify([hotfix, { differences: [{ action }] }]));
        await expectStop(/Consul differs from the contents folder[^]*the update that is due was not run/);
      });
    }
  });

  it("renews in spite of a hotfix in Consul, and still reports it as drift", async () => {
    createDeployedStack();
    stack.write("contents-diff", JSON.stringify(hotfix));

    const { status, updated, output } = await stack.runSchedule({ certificateDue: true });

    deepEqual({ status, updated }, { status: 1, updated: true }, output);
    match(output, /Consul differs from the contents folder/);
  });

  describe("in random weeks", () => {
    const teams: Record<string, Team> = {
      "a pipeline with --no-patches": { patches: false, deploysOnMerge: true },
      "a pipeline of its own": { firstDeployment: fromPipeline, deploysOnMerge: true },
      "no deploy job": { deploysOnMerge: false },
    };

    const change = fc.constantFrom("patch", "patch", "setting", "secret", "program");
    const event = fc.oneof(
      fc.record({ type: fc.constant("merge"), change, result: fc.constantFrom("succeeded", "failed", "rejected") }),
      fc.record({ type: fc.constant("laptop"), change, result: fc.constantFrom("succeeded", "failed", "killed") }),
      fc.record({ type: fc.constantFrom("deploy the branch", "deploy the branch", "edit ESC", "unmerged branch") }),
    );
    const nights = fc.array(fc.record({ events: fc.array(event, { maxLength: 2 }), certificateDue: fc.boolean() }), {
      minLength: 7,
      maxLength: 7,
    });
    type Event = typeof event extends fc.Arbitrary<infer T> ? T : never;

    /** @param n a number that no other change has used */
    function edit(source: Source, kind: string, n: number): Source {
      if (kind === "patch") return withPatch(source, n);
      if (kind === "setting") return withConfig(source, { "consul:imageRegistry": `registry.example.com/r${n}` });
      if (kind === "secret") return withConfig(source, { "consul:contentsSecrets": `{"password":"p${n}"}` });
      return { ...source, program: String(n) };
    }

    /** @returns whether the schedule can repeat the last update afterwards, or undefined if the event has no bearing */
    function play(event: Event, n: number, deploysOnMerge: boolean): boolean | undefined {
      switch (event.type) {
        case "merge":
          stack.merge(edit(stack.merged, event.change, n));
          if (!deploysOnMerge || event.result === "rejected") return undefined;
          stack.deploy(stack.merged, { ...fromPipeline, result: event.result });
          return event.result === "succeeded";
        case "laptop":
          // A killed update that changed no resource leaves nothing to revert.
          stack.deploy(edit(stack.merged, event.result === "killed" ? "program" : event.change, n), event);
          return false;
        case "unmerged branch":
          stack.deploy(edit(stack.merged, "setting", n), { environment: { "git.head": "f".repeat(40) } });
          return false;
        case "edit ESC":
          stack.esc = { ...stack.esc, "consul:datacenter": `dc${n}` };
          return false;
        case "deploy the branch":
          stack.deploy();
          return true;
      }
    }

    /** An empty image digest is the default. */
    const normalize = (source: Source) => withConfig(source, { "consul:imageDigest": "" });

    for (const [name, team] of Object.entries(teams)) {
      it(`changes nothing that no person deployed, for a team with ${name}`, async () => {
        const property = fc.property(nights, async (week) => {
          createDeployedStack({}, team.firstDeployment);
          let isRepeatable = true;
          let n = 1;

          for (const { events, certificateDue } of week) {
            for (const next of events) isRepeatable = play(next, ++n, team.deploysOnMerge) ?? isRepeatable;

            const before = stack.live;
            const mergedVersion = stack.merged.config["consul:version"] ?? "";
            const hasPatch = mergedVersion !== before.config["consul:version"];
            const installsPatch: boolean = isRepeatable && hasPatch && !team.deploysOnMerge;
            const { status, updated, output } = await stack.runSchedule({ certificateDue, patches: team.patches });

            const expected: Source = installsPatch ? withPatch(before, Number(mergedVersion.split(".")[2])) : before;
            deepEqual(normalize(stack.live), normalize(expected), output);
            equal(updated, installsPatch || (isRepeatable && certificateDue), output);

            const needsPerson: boolean = !isRepeatable || (hasPatch && !installsPatch);
            equal(status, needsPerson ? 1 : 0, output);
          }
        });
        await fc.assert(property, {
          seed: name.length,
          numRuns: isWeeklyRun ? 10 : 2,
          plugins: [fc.unbiased()],
          endOnFailure: true,
        });
      });
    }
  });
});
