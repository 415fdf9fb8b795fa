import { deepEqual } from "assert/strict";
import { readDeployedGenerations } from "../../cli/deployment/deployed-generations";
import { findReverts } from "../../cli/deployment/generations";
import type { State } from "../../components/pulumi/decrypted-state";
import { parseLocalSettings } from "../../cli/local-cluster/stack-settings";
import { MockProviders, runProgram } from "../../cli/offline/run-program";
import { formatEdit } from "../../cli/project/edit-stack-file";
import { readMinimalProdConfig } from "../support/program/edit";
import { createMockProviders } from "../support/system/prod-servers";

type Changes = Readonly<Record<string, unknown>>;

function buildConfig(changes: Changes): Record<string, string> {
  const entries = Object.entries(changes).map(([key, value]) => [`consul:${key}`, JSON.stringify(value)] as const);
  // The mocks record only the stack's outputs, so the gossip keys have to be among them.
  return { ...readMinimalProdConfig(), "consul:exportSecrets": "true", ...Object.fromEntries(entries) };
}

describe("a stack file that is older than the Pulumi state", function () {
  this.timeout(120_000);

  // Each resource is created a second after the one before, as the CAs of two updates would be.
  let seconds = Math.floor(Date.now() / 1000);
  const mocks = createMockProviders(undefined, () => new Date(seconds++ * 1000));

  /** Runs the program, and returns the generated secrets and the outputs as `pulumi up` would store them. */
  async function deploy(changes: Changes): Promise<State> {
    const created = new Map<string, Record<string, unknown>>();
    const providers: MockProviders = {
      ...mocks,
      resource: async (args) => {
        const result = await mocks.resource(args);
        created.set(`${args.type}::${args.name}`, result.state);
        return result;
      },
    };
    const run = await runProgram("prod", buildConfig(changes), providers);

    const outputs = Object.fromEntries(Object.entries(run.outputs).map(([name, { value }]) => [name, value]));
    return [
      { urn: "stack", type: "pulumi:pulumi:Stack", outputs },
      ...run.resources.map(({ urn, type, name }) => ({ urn, type, outputs: created.get(`${type}::${name}`) ?? {} })),
    ];
  }

  /** A failed update keeps the outputs and the resources of the one before it. */
  async function failToDeploy(state: State, changes: Changes): Promise<State> {
    const [, ...resources] = await deploy(changes);
    return [...state, ...resources.filter(({ urn }) => !state.some((resource) => resource.urn === urn))];
  }

  function listFixes(state: State, changes: Changes): string[] {
    const reverts = findReverts(parseLocalSettings(buildConfig(changes)), readDeployedGenerations(state));
    return reverts.map(({ edits, isRollback }) => edits.map(formatEdit).join(", ") + (isRollback ? " (rollback)" : ""));
  }

  const gossip = (generation: number, ...alsoAccepted: number[]) => ({ gossip: { generation, alsoAccepted } });
  const ca = (caGeneration: number, ...caAlsoTrusted: number[]) => ({ certificates: { caGeneration, caAlsoTrusted } });
  const app = (settings: object) => ({ apps: [{ name: "orders-2" }, { name: "orders", ...settings }] });
  const management = (managementGeneration: number, keepOldManagementToken = false) => ({
    tokens: { managementGeneration, keepOldManagementToken },
  });

  /** The settings after each phase, and what makes each earlier file match the last phase again. */
  const rotations: [credential: string, phases: Changes[], fixes: string[]][] = [
    [
      "gossip key",
      [gossip(1), gossip(1, 2), gossip(2, 1), gossip(2)],
      [
        "set gossip.generation to 2",
        "set gossip.generation to 2, remove gossip.alsoAccepted",
        "remove gossip.alsoAccepted",
      ],
    ],
    [
      "CA",
      [ca(1), ca(1, 2), ca(2, 1), ca(2)],
      [
        "set certificates.caGeneration to 2",
        "set certificates.caGeneration to 2, remove certificates.caAlsoTrusted",
        "remove certificates.caAlsoTrusted",
      ],
    ],
    ["agent token", [{}, { tokens: { agentGeneration: 2 } }], ["set tokens.agentGeneration to 2"]],
    [
      "management token",
      [management(1), management(2, true), management(2)],
      ["set tokens.managementGeneration to 2", "remove tokens.keepOldManagementToken"],
    ],
    [
      "token of an application",
      [app({}), app({ tokenGeneration: 2 }), app({ tokenGeneration: 2, revokedGeneration: 1 })],
      [
        "set apps[orders].tokenGeneration to 2, set apps[orders].revokedGeneration to 1",
        "set apps[orders].revokedGeneration to 1",
      ],
    ],
  ];

  for (const [credential, phases, fixes] of rotations) {
    it(`is recognized in every phase of a rotation of the ${credential}`, async () => {
      let state: State = [];
      for (const [deployed, settings] of phases.entries()) {
        state = await deploy(settings);

        const isOlder = phases.map((phase) => listFixes(state, phase).length > 0);
        const isEarlier = phases.map((_, index) => index < deployed);
        deepEqual(isOlder, isEarlier, `with phase ${deployed} deployed`);
      }

      const actualFixes = phases.flatMap((phase) => listFixes(state, phase));
      deepEqual(actualFixes, fixes);
    });
  }

  it("is recognized after an update was interrupted, which can still be rolled back", async () => {
    const state = await failToDeploy(await deploy(gossip(1)), gossip(1, 2));

    deepEqual(listFixes(state, gossip(1)), ["set gossip.alsoAccepted to [2] (rollback)"]);
    deepEqual(listFixes(state, gossip(1, 2)), []);
  });

  it("is not mistaken for the deployment after Pulumi has rejected it", async () => {
    const state = await failToDeploy(await deploy({ ...gossip(3), ...ca(3) }), {});

    deepEqual(listFixes(state, {}), ["set gossip.generation to 3", "set certificates.caGeneration to 3"]);
  });

  it("has to drop an existing gossip key only once that is removed", async () => {
    const existingKey = Buffer.alloc(32, 1).toString("base64");
    const first = { gossip: { existingKey } };

    const switched = await deploy({ gossip: { generation: 2, alsoAccepted: [1], existingKey } });
    const finished = await deploy(gossip(2));

    deepEqual(listFixes(switched, first), ["set gossip.generation to 2, set gossip.alsoAccepted to [1]"]);
    deepEqual(listFixes(finished, first), ["set gossip.generation to 2, remove gossip.existingKey"]);
  });
});
