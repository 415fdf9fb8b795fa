// CI takes each route through the combination that forgives least, and the release tier adds each kind of failure. The
// weekly run injects an error at every site, and takes each route through every host and way to handle errors.
// FAILURES=all runs every combination of every row.
import type { UpOptions } from "@pulumi/pulumi/automation";
import { deepEqual, doesNotMatch, equal, match, notEqual, ok } from "assert/strict";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "fs";
import { join } from "path";
import { parse, stringify } from "yaml";
import { findOnPath } from "../../lib/util/executable";
import { Deployment } from "../support/engine/failures/deployment";
import { getLockFile, readLockStore } from "../support/engine/failures/lock-store";
import { Host, hosts, injectedMessage, Scenario } from "../support/engine/failures/scenario";
import { endings, Failure, failures, loseNamespace } from "../support/engine/failures/table";
import { requirePulumi } from "../support/engine/project";
import { drainLog, readRegion, updateRegion } from "../support/engine/region";
import { useCleanups } from "../support/runner/cleanup";
import { isReleaseRun, isWeeklyRun, itBeforeRelease, itWeekly } from "../support/runner/scope";
import { findToolOrSkip } from "../support/runner/tools";
import { Kube, startControlPlane } from "../support/system/kube";

const optionSets = {
  "no options": {},
  "--continue-on-error": { continueOnError: true },
  "--exclude": { continueOnError: true, exclude: ["**consul-owned-objects"] },
  "--parallel 1": { parallel: 1 },
  "--refresh": { refresh: true, runProgram: true },
} satisfies Record<string, UpOptions>;

interface Combination {
  readonly host: Host;
  readonly options: keyof typeof optionSets;
}

const combinations = hosts.flatMap((host) =>
  Object.keys(optionSets).map((options) => ({ host, options }) as Combination),
);

/** Rows with a `hook`, `preflight` or `runAfter` fault differ only in where a route gets the same injected error. */
function repeatsRoute({ fault }: Failure): boolean {
  return (fault?.hook ?? fault?.preflight ?? fault?.runAfter) !== undefined;
}

function isSelected(failure: Failure, { host, options }: Combination): boolean {
  if (process.env.FAILURES === "all") return true;

  const { isRoute = false } = failure;
  const isInline = host === "inline";
  if (isInline && options === "--continue-on-error") {
    return isRoute || (repeatsRoute(failure) ? isWeeklyRun : isReleaseRun);
  }

  const isAboutErrors = options === "no options" || options === "--continue-on-error";
  return isWeeklyRun && isRoute && (isAboutErrors || isInline);
}

describe("a failed update", function () {
  this.timeout("15m");
  const defer = useCleanups();
  let kube: Kube;
  let instances: Deployment;
  let pods: Promise<Deployment> | undefined;

  async function deploy(stack: string, settings: object = {}): Promise<Deployment> {
    const deployment = new Deployment(stack, {
      cluster: { context: kube.kubeconfig.getCurrentContext() },
      ...settings,
    });
    defer(() => deployment.project.remove());

    const kubeconfig = parse(readFileSync(kube.kubeconfigFile, "utf8")) as { contexts: object[] };
    kubeconfig.contexts.push({ ...structuredClone(kubeconfig.contexts[0]), name: "alias" });
    await deployment.deploy(stringify(kubeconfig));
    return deployment;
  }

  const getPods = () => (pods ??= deploy("dev"));

  async function assertDeletesNothing(
    failure: Failure,
    { host, options }: Combination,
    { cli, ...overrides }: Partial<Scenario> & { cli?: string } = {},
  ): Promise<string> {
    const { hasServerPods, prepare, change, behavior, fault, error = new RegExp(injectedMessage) } = failure;
    const deployment = hasServerPods ? await getPods() : instances;
    deployment.reset();
    await prepare?.(deployment.project);
    const before = deployment.listResources();

    const scenario = { host, args: deployment.getArgs(change), options: optionSets[options], behavior, fault };
    const { status, text } = await deployment.update({ ...scenario, ...overrides }, cli);

    const after = deployment.listResources();
    const gone = before.filter((resource) => !after.includes(resource));
    deepEqual(gone, [], `${gone.length} of ${before.length} resources are gone:\n${text}`);
    notEqual(status, null, `it hangs:\n${text}`);
    notEqual(status, 0, text);
    match(text, error);
    doesNotMatch(text, /error serializing property|the host got a rejection/);
    if (host === "inline" || host === "local") match(text, /^up\(\) failed/m);
    if (host === "cli" || host === "local") doesNotMatch(text, /stopped-after-an-error/);
    return text;
  }

  before(async function () {
    await requirePulumi(this);
    await findToolOrSkip(this, "kube-apiserver");
    kube = await startControlPlane();
    defer(() => kube.stop());

    const namespace = { apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } };
    const apps = [{ name: "orders", namespace: "shop", services: ["orders"] }];
    await kube.apply([namespace]);
    instances = await deploy("staging", { apps, dns: undefined, logins: undefined, monitoring: undefined });
    await kube.objects.delete(namespace);
  });

  for (const [name, failure] of Object.entries(failures)) {
    for (const combination of combinations.filter((candidate) => isSelected(failure, candidate))) {
      const { host, options } = combination;
      it(`deletes nothing after ${name}: ${host}, ${options}`, () => assertDeletesNothing(failure, combination));
    }
  }

  const inline = { host: "inline", options: "no options" } as const;
  const readLock = () => readLockStore(getLockFile(instances.project.regionFile));

  for (const [name, failure] of Object.entries(failures).filter(([, { isRoute }]) => isRoute)) {
    for (const combination of [inline, { ...inline, host: "cli" } as const]) {
      const define = combination === inline && failure.behavior === "reads a missing output" ? it : itWeekly;

      define(`reports ${name} although the SDK's messages are held up: ${combination.host}`, () =>
        assertDeletesNothing(failure, combination, { blocksMessages: true }),
      );
    }
  }

  for (const [name, ending] of Object.entries(endings)) {
    const define = ending.isRoute ? it : itBeforeRelease;

    define(`frees the lock for an immediate retry after ${name}`, async () => {
      const retry = { isFirst: true, retryArgs: instances.getArgs({ raftMultiplier: 3 }) };
      const text = await assertDeletesNothing(ending, inline, retry);

      match(text, /the lock was written [1-9][^]*the second update succeeded/);
      equal(readLock().entry, undefined);
    });

    if (ending.fault) continue;
    const defineForCli = ending.isRoute ? itBeforeRelease : itWeekly;

    defineForCli(`frees the lock after ${name}: cli`, async () => {
      await assertDeletesNothing(ending, { ...inline, host: "cli" });

      ok(readLock().writes > 0);
      equal(readLock().entry, undefined);
    });
  }

  it("does not fail another stack that the same process is updating", async () => {
    const failure = { sites: [], fault: { runAfter: "components/ecs/rollout.ts" } };

    match(await assertDeletesNothing(failure, inline, { hasOtherStack: true }), /the other stack succeeded/);
  });

  it("changes no server if its refresh finds a namespace deleted", async () => {
    instances.reset();
    loseNamespace(instances.project);
    drainLog(instances.project.regionFile);

    const args = instances.getArgs({ raftMultiplier: 2 });
    const { text } = await instances.update({ host: "inline", args, options: { refresh: true } });

    deepEqual(drainLog(instances.project.regionFile), []);
    match(text, /up\(\) failed[^]*the namespace shop in consul:apps/);
  });

  describe("with its backend only in the workspace's variables", () => {
    const removal = {
      sites: [],
      prepare: () => instances.update({ host: "inline", args: instances.getArgs({ "servers.protect": true }) }),
      change: { "servers.protect": true, backups: {} },
      error: /would delete protected resources/,
    };

    for (const hasNoProc of [false, true]) {
      itBeforeRelease(
        `keeps what depends on a protected resource, ${hasNoProc ? "without" : "with"} /proc`,
        async () => {
          const empty = join(instances.project.workDir, "empty");
          mkdirSync(empty, { recursive: true });

          const text = await assertDeletesNothing(removal, inline, {
            fault: { hasNoProc },
            hostBackend: `file://${empty}`,
          });
          equal(text.includes("only if `pulumi stack export` works"), hasNoProc);
        },
      );
    }
  });

  describe("that finds the servers of another state", () => {
    async function assertLeavesServers(error: RegExp, overrides: Partial<Scenario> = {}): Promise<void> {
      const { regionFile } = instances.project;
      const before = readRegion(regionFile);
      const args = instances.getArgs({ apps: [], "tokens.agentGeneration": 2 });

      const { text } = await instances.update({
        host: "inline",
        args,
        options: { continueOnError: true },
        ...overrides,
      });

      deepEqual(readRegion(regionFile), before);
      match(text, error);
    }

    it("sends them nothing if its own state is lost, even if the process is logged in to the other one", async () => {
      const { project } = instances;
      instances.reset();
      await project.expectSuccess(`echo '{"version":3,"deployment":{}}' | pulumi stack import`);

      const overrides = { fault: { hasNoProc: true }, hostBackend: `file://${project.backend}.deployed` };
      await assertLeavesServers(/already has servers of the datacenter .* consul-1 \(i-/, overrides);
    });

    it("sends them nothing if they have replaced its own", async () => {
      instances.reset();
      updateRegion(instances.project.regionFile, (region) => {
        const others = Object.entries(region.instances).map(([id, instance]) => [`${id}0`, instance] as const);
        Object.assign(region, { instances: Object.fromEntries(others) });
      });

      await assertLeavesServers(/has this name and tag, but is not in this stack's state/);
    });
  });

  itBeforeRelease("can be followed by one that succeeds and deletes, in the same process", async () => {
    instances.reset();
    const args = instances.getArgs({ datacenter: "other" });
    const scenario = {
      host: "inline",
      args,
      retryArgs: instances.getArgs(),
      options: optionSets["--exclude"],
    } as const;
    const { text } = await instances.update(scenario);

    match(text, /up\(\) failed[^]*the second update succeeded/);
    ok(!instances.listResources().some((resource) => resource.includes("::obsolete ")));
  });

  itBeforeRelease("does not result from a missing output that the program recovers from", async () => {
    instances.reset();
    const scenario = { host: "inline", args: instances.getArgs(), behavior: "recovers" } as const;
    const { status, text } = await instances.update(scenario);

    equal(status, 0, text);
  });

  itBeforeRelease("does not result from protecting every resource", async () => {
    for (const deployment of [instances, await getPods()]) {
      deployment.reset();
      await deployment.project.expectSuccess("pulumi state protect --all --yes");
      const { status, text } = await deployment.update({ host: "inline", args: deployment.getArgs(), isFirst: true });

      equal(status, 0, text);
    }
  });

  describe("that looks like a destroy", () => {
    const move = { sites: [], hasServerPods: true, change: { "cluster.namespace": "other" } };
    const combination = { host: "cli", options: "--continue-on-error" } as const;

    it("is rejected if `ps` splits its message", async () => {
      const failure = { ...move, fault: { hasNoProc: true }, error: /consul:cluster\.namespace/ };
      await assertDeletesNothing(failure, combination, { cli: "pulumi --message 'scale down staging'" });
    });

    itBeforeRelease("is rejected if the program finds another CLI than its own", async () => {
      const { workDir } = (await getPods()).project;
      symlinkSync(findOnPath("pulumi") ?? "", join(workDir, "renamed"));
      symlinkSync("/bin/sh", join(workDir, "pulumi-wrapper"));
      writeFileSync(join(workDir, "destroy"), './renamed "$@"\nexit $?\n');

      await assertDeletesNothing({ ...move, error: /this is an update, but/ }, combination, {
        cli: "./pulumi-wrapper destroy",
      });
    });
  });
});
