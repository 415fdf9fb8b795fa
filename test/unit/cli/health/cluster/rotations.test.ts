import { deepEqual, match } from "assert/strict";
import { getGenerations } from "../../../../../cli/deployment/generations";
import type { Stack } from "../../../../../cli/deployment/stack";
import { listRotationToDos } from "../../../../../cli/health/cluster/rotations";
import { parseAgentSettings } from "../../../../support/fakes/preflight";

describe("status after a rotation", () => {
  const settings = parseAgentSettings({});

  function listToDos(changes: object): string[] {
    const stack = { name: "prod", settings, ...changes } as Stack;
    return listRotationToDos([stack, stack], undefined);
  }

  const listCommands = (changes: object): string[] =>
    listToDos(changes).map((toDo) => /`npm run rotate -- (\S+) --stack prod`$/.exec(toDo)?.[1] ?? toDo);

  it("names the command that resumes an unfinished `rotate all`, once", () => {
    const toDos = listToDos({ pulumiConfig: { "consul-alicloud:rotateAll": '{"ca":2}' } });

    match(toDos.join("\n"), /^the rotation of all credentials is not finished.* `npm run rotate -- all --stack prod`$/);
  });

  it("names each credential whose previous generation is still valid", () => {
    const overlapping = {
      ...settings,
      certificates: { caGeneration: 2, caAlsoTrusted: [1] },
      tokens: { managementGeneration: 2, keepOldManagementToken: true },
      gossip: { generation: 1, alsoAccepted: [2] },
    };
    const appTokens = { orders: { generation: 2, keepsPrevious: true } };

    deepEqual(listCommands({ settings: overlapping }), ["ca", "management-token", "gossip"]);
    deepEqual(listCommands({ generations: { ...getGenerations(settings), appTokens } }), ["app-tokens"]);
  });

  it("lists nothing once it has finished, or for a component", () => {
    const tokens = { managementGeneration: 1, keepOldManagementToken: true };

    deepEqual(listToDos({ pulumiConfig: {} }), []);
    deepEqual(listToDos({ settings: { ...settings, tokens } }), []);
  });
});
