// The program in Pulumi's other modes, for every committed stack. test/engine/operations.test.ts has the real engine.

import { deepEqual } from "assert/strict";
import { createFixtureProviders, environments } from "../../cli/offline/fixtures";
import { MockProviders, ProgramRun, runProgram } from "../../cli/offline/run-program";
import { stackConfig } from "../../cli/project/stack-file";
import { isWeeklyRun } from "../support/runner/scope";

/** @param isPending whether the engine returns nothing for a resource, because it has not created it */
function createProviders(isPending: (type: string) => boolean): MockProviders {
  const fixtures = createFixtureProviders();
  const isSkipped = (type: string) => !/^pulumi:(providers|pulumi):/.test(type) && isPending(type);

  return {
    resource: (args) => (isSkipped(args.type) ? { id: "", state: {} } : fixtures.resource(args)),
    call: (args) => fixtures.call(args),
  };
}

function listDependencies({ resources }: ProgramRun) {
  return resources.flatMap(({ name, options: { dependsOn, inputDependencies } }) =>
    Object.entries({ dependsOn, ...inputDependencies }).flatMap(([key, urns]) =>
      urns.map((urn) => `${name} ${key} ${urn.split("::").at(-1)}`),
    ),
  );
}

/** The staging stacks resemble the prod ones. */
const stacks = environments.filter((name) => name !== "local" && (isWeeklyRun || !name.startsWith("staging")));

const pendingResources: Readonly<Record<string, (type: string) => boolean>> = {
  none: () => false,
  all: () => true,
  "keys and instances": (type) => /^(random|tls):|:Instance$/.test(type),
  "instances and Kubernetes objects": (type) => /^(alicloud|kubernetes):/.test(type),
};

describe("a saved plan", function () {
  this.timeout("2m");

  for (const stack of stacks) {
    it(`has the dependencies of the update of ${stack}, whichever outputs are unknown`, async () => {
      const run = (isPending: (type: string) => boolean, dryRun: boolean) =>
        runProgram(stack, stackConfig(stack), createProviders(isPending), undefined, { dryRun });
      const update = listDependencies(await run(() => false, false));

      for (const [pending, isPending] of Object.entries(pendingResources)) {
        const preview = listDependencies(await run(isPending, true));
        const added = update.filter((dependency) => !preview.includes(dependency));
        const removed = preview.filter((dependency) => !update.includes(dependency));
        deepEqual({ pending, added, removed }, { pending, added: [], removed: [] });
      }
    });
  }
});

describe("a refresh or a destroy that runs the program", function () {
  this.timeout("2m");

  for (const stack of stacks) {
    it(`registers every resource of ${stack}, although the engine creates none`, async () => {
      const listUrns = async (isPending: boolean) => {
        const { resources } = await runProgram(
          stack,
          stackConfig(stack),
          createProviders(() => isPending),
        );
        return resources.map(({ urn }) => urn);
      };

      deepEqual(await listUrns(true), await listUrns(false));
    });
  }
});
