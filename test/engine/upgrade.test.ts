import { deepEqual, equal, match, ok } from "assert/strict";
import { copyFileSync, readFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../cli/project/paths";
import { initStack, initStackFile } from "../../hack/generate/init-stack";
import { checkOutOrSkip, Project, requirePulumi } from "../support/engine/project";
import { formatStackInit } from "../support/engine/vault";
import { drainLog } from "../support/engine/region";
import { previousRelease, releases } from "../support/released/commits";
import { linkLockedPackages } from "../support/released/packages";
import { assertAtMostOneRestart } from "../support/released/restarts";
import { readStatefulResources } from "../support/released/stateful";
import { isReleaseRun, isWeeklyRun, itBeforeRelease, itWeekly } from "../support/runner/scope";
import { useTempDir } from "../support/runner/temp-dir";

// A stack that an earlier release deployed upgrades with a single `pulumi up`. The earlier releases come from the git
// history. They run on this checkout's packages, except for the previous release outside CI, which gets its own.

/** The first of these defines the first format of stored data. */
const coreReleases = ["7557ffd", previousRelease];

/** Its state has a Job for the application's token. */
const lastWithTokenJob = "c9c60663";

/** Release 0.11.0, whose server keys outlive their CA. It is tested as thoroughly as the previous release, outside CI. */
const lastWithLastingKeys = "4df27f7b";

const recentReleases = [lastWithLastingKeys, previousRelease];

/** The test of a broken state deploys it too. */
const brokenByRefresh = "c228c951";

describe("upgrading a stack from an earlier release", function () {
  this.timeout(900_000);
  const directory = useTempDir();

  before(async function () {
    await requirePulumi(this);
  });

  /**
   * Deploys a stack with an earlier release, upgrades it, and asserts that no stateful resource was replaced.
   * @param settings overrides of the stack file for the earlier release, and for the upgrade, and the URNs that the latter replace
   * @param breakState runs with the earlier release, after its deployment
   * @returns what the upgrade did to the instances
   */
  async function deployAndUpgrade(
    context: Mocha.Context,
    commit: string,
    stack: string,
    settings: { before?: object; after?: object; replaces?: RegExp } = {},
    breakState?: (project: Project) => Promise<void>,
  ): Promise<string[]> {
    const source = checkOutOrSkip(context, commit, directory);
    if (commit === previousRelease && isReleaseRun) await linkLockedPackages(source);

    const project = new Project(stack, {}, { source });
    const readStateful = async () => {
      const resources = await readStatefulResources((args) => project.expectSuccess(`pulumi ${args}`), stack);
      return Object.fromEntries(Object.entries(resources).filter(([urn]) => !settings.replaces?.test(urn)));
    };
    try {
      if (stack === initStack) copyFileSync(join(source, initStackFile), project.stackFile);
      const region = project.useFakeServers();
      project.editConfig((config) => Object.assign(config, settings.before));
      await project.expectSuccess(formatStackInit(stack));
      await project.expectSuccess(project.up);
      await breakState?.(project);
      const before = await readStateful();
      ok(Object.keys(before).length > 10);
      drainLog(region);

      // `loadProgram` adds the settings that have become required.
      const stackFile = readFileSync(project.stackFile, "utf8");
      project.loadProgram(programDir);
      if (stack === initStack) equal(readFileSync(project.stackFile, "utf8"), stackFile);
      project.useFakeServers();
      project.editConfig((config) => Object.assign(config, settings.after));
      await project.expectSuccess(project.up);

      deepEqual(await readStateful(), before);
      if (isWeeklyRun || [...coreReleases, ...recentReleases].includes(commit) || breakState) {
        await project.expectSuccess(`${project.up} --expect-no-changes`);
      }
      return drainLog(region);
    } finally {
      project.remove();
    }
  }

  // test/e2e/upgrade.test.ts does this on real nodes, and runs `verify`.
  for (const commit of [lastWithTokenJob, ...recentReleases]) {
    itBeforeRelease(
      `keeps everything stateful in the stack that \`init\` of ${commit} writes, unedited`,
      async function () {
        const before = { "consul:cluster": { context: "fake" } };
        assertAtMostOneRestart(await deployAndUpgrade(this, commit, initStack, { before }));
      },
    );
  }

  itBeforeRelease(
    "turns off the protection that covered the account of that Job, in the same update",
    async function () {
      const before = { "consul:cluster": { context: "fake" } };

      await deployAndUpgrade(this, lastWithTokenJob, initStack, { before }, async (project) => {
        await project.expectSuccess(`pulumi config set -s ${initStack} --path consul:servers.protect false`);
      });
    },
  );

  it("repairs a state that a refresh has broken", async function () {
    const events = await deployAndUpgrade(this, brokenByRefresh, "prod-servers", {}, async (project) => {
      await project.expectFailure(`${project.up} --refresh`);
      match(await project.expectFailure(project.up), /expected period_unit to be one of/);
    });

    assertAtMostOneRestart(events);
  });

  for (const { commit, description } of releases) {
    const isCore = coreReleases.includes(commit);
    const itOutsideCi = commit === brokenByRefresh ? itWeekly : itBeforeRelease;
    const itOnPods = recentReleases.includes(commit) ? itBeforeRelease : itWeekly;
    const [itOnEcs, itOnKubernetes] = isCore ? [it, it] : [itOutsideCi, itOnPods];

    describe(`${commit}, ${description}`, () => {
      itOnEcs("keeps ECS instances, disks and keys, and restarts Consul at most once", async function () {
        const events = await deployAndUpgrade(this, commit, "prod-servers");

        // The servers of the previous release may need no change.
        ok(events.length > 0 || commit === previousRelease);
        assertAtMostOneRestart(events);
      });

      itOnKubernetes("keeps volume claims and keys on Kubernetes, in the middle of a rotation", async function () {
        await deployAndUpgrade(this, commit, "dev", {
          before: { "consul:certificates": { caGeneration: 1, caAlsoTrusted: [2] } },
          after: { "consul:certificates": { caGeneration: 2, caAlsoTrusted: [1] } },
          // Each generation of the CA has server keys of its own.
          replaces: /-trust-consul-server-\d-key/,
        });
      });
    });
  }
});
