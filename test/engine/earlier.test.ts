import { deepEqual, ok } from "assert/strict";
import { mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { programDir } from "../../cli/project/paths";
import { needPrograms, programOf, Project } from "../support/engine/project";
import { changeRegion, readRegion } from "../support/engine/region";

// Stacks that an earlier program has made come over to this program by one `up`. The history of this repository has the
// earlier programs. They run with the packages of this checkout, whose versions of Pulumi they share.

/** The earlier programs: a commit, and what it is in the history. */
const earlier = {
  d12c139: "the earliest that this program follows",
  "7557ffd": "before rollouts were written anew",
  "59dd39f": "before the contents ledger",
};

/** What has to stay as it is: machines, disks, keys, claims and what holds them. */
const lasting =
  /^(alicloud:ecs\/(instance|ecsDisk|ecsDiskAttachment|securityGroup):|alicloud:oss\/bucket:|random:|tls:index\/privateKey:|kubernetes:core\/v1:(PersistentVolumeClaim|Namespace)$|kubernetes:apps\/v1:StatefulSet$)/;

interface State {
  readonly deployment: {
    readonly resources: readonly { type: string; urn: string; id?: string; outputs?: Record<string, unknown> }[];
  };
}

describe("a stack of an earlier program, by the real engine", function () {
  this.timeout(900_000);
  let directory: string;

  before(function () {
    needPrograms(this, "pulumi");
    directory = mkdtempSync(join(tmpdir(), "earlier-"));
  });

  after(() => {
    if (directory as string | undefined) rmSync(directory, { recursive: true, force: true });
  });

  /** The program of a commit, in a directory of its own; for a test, which is skipped where the history is not there. */
  function checkOut(context: Mocha.Context, commit: string): string {
    try {
      return programOf(commit, directory);
    } catch (error) {
      console.log(`      skipped: ${(error as Error).message}`);
      return context.skip();
    }
  }

  /** Everything that has to last, by its name: its id, and its value where it has no id of its own. */
  async function lastingOnes(project: Project, stack: string) {
    const { deployment } = JSON.parse(
      await project.done(`pulumi stack export -s ${stack} --show-secrets 2>/dev/null`),
    ) as State;
    const found = deployment.resources.filter(({ type }) => lasting.test(type));
    return Object.fromEntries(found.map(({ urn, id, outputs }) => [urn, [id, outputs?.result]]));
  }

  for (const [commit, which] of Object.entries(earlier)) {
    /** Makes a stack by the earlier program, then brings it up by this one. @returns what machines went through */
    async function comeOver(context: Mocha.Context, stack: string): Promise<readonly string[]> {
      const project = new Project(stack, {}, { source: checkOut(context, commit) });
      try {
        const region = project.playServers();
        await project.done(`pulumi stack init ${stack}`);
        await project.done(project.up);
        const before = await lastingOnes(project, stack);
        ok(Object.keys(before).length > 10);
        changeRegion(region, ({ log }) => log.splice(0));

        project.load(programDir);
        project.playServers();
        await project.done(project.up);
        deepEqual(await lastingOnes(project, stack), before);
        await project.done(`${project.up} --expect-no-changes`);
        return readRegion(region).log;
      } finally {
        project.remove();
      }
    }

    it(`keeps its machines, disks and keys, and its servers reload: ${commit}, ${which}`, async function () {
      const harmless =
        /: (user data is stored|machine\/apply\.sh \S+ reload \d+|the provider changes tags|scripts\/unwanted\.sh .*)$/;
      const log = await comeOver(this, "prod-servers");
      ok(log.length > 0);
      deepEqual(
        log.filter((line) => !harmless.test(line)),
        [],
      );
    });

    it(`keeps its claims and keys in a cluster: ${commit}, ${which}`, async function () {
      await comeOver(this, "dev");
    });
  }
});
