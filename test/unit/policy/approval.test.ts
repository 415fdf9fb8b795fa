import { deepEqual } from "assert/strict";
import { findApproval, Label } from "../../../policy/approval";
import { parseChanges } from "../../../policy/parse-changes";
import { FakeForge, startFakeForge } from "../../support/fakes/forge";

const password = "random:index/randomPassword:RandomPassword";
const createStep = (op: string, type: string, name = "a") => ({ op, urn: `urn:pulumi:prod::consul::${type}::${name}` });

const appToken = createStep("delete", `consul:index:AccessTokens$${password}`);

describe("the approval of destructive changes", () => {
  let forge: FakeForge;
  before(async () => (forge = await startFakeForge()));
  after(() => forge.stop());

  function approve(steps: object[], labels: string[], flags: Label[] = []) {
    forge.labels = labels;
    return findApproval(parseChanges({ steps }), flags, forge.getEnv("github", "pull request"));
  }

  it("needs either label for an application's token", async () => {
    deepEqual(await approve([appToken], ["other"]), { label: "allow-token-removal", approved: false });

    for (const label of ["allow-token-removal", "allow-replacement"] as const) {
      deepEqual(await approve([appToken], [label]), { label, approved: true });
      deepEqual(await approve([appToken], [], [label]), { label, approved: true });
    }
  });

  for (const [name, step] of Object.entries({
    "a server": createStep("delete", "alicloud:ecs/instance:Instance"),
    "a disk": createStep("delete", "alicloud:ecs/ecsDisk:EcsDisk"),
    "the management token": createStep("delete", `consul:index:Trust$${password}`),
    "a replaced token": createStep("replace", `consul:index:AccessTokens$${password}`, "b"),
  })) {
    it(`needs allow-replacement if ${name} is destroyed too`, async () => {
      const label = "allow-replacement";

      deepEqual(await approve([appToken, step], ["allow-token-removal"], ["allow-token-removal"]), {
        label,
        approved: false,
      });
      deepEqual(await approve([appToken, step], [label]), { label, approved: true });
    });
  }
});
