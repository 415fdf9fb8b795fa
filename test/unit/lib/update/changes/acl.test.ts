import { deepEqual, rejects } from "assert/strict";
import { buildGrantObjects, getGrantOwner } from "../../../../../lib/consul/acl/applications";
import type { Send } from "../../../../../lib/consul/api/client";
import { syncGrantsWithRetry } from "../../../../../lib/update/changes/acl";
import { runStep } from "../../../../../lib/update/run";
import { steps } from "../../../../../lib/update/steps";
import { FakeAclStore } from "../../../../support/fakes/acl-store";

/** Revokes all of an owner's tokens, on servers that give the same response to every request. @returns the warnings */
async function revokeAll(status: number, text: string): Promise<string[]> {
  const warnings: string[] = [];
  const ignore = (): void => undefined;
  const log = { info: ignore, progress: ignore, warn: (message: string) => void warnings.push(message) };
  const send: Send = (requests) => Promise.resolve(requests.map((request) => ({ request, status, text })));
  const route = { connect: () => Promise.resolve(send) };

  const args = { route, waitMinutes: 0, owner: "team", objects: [], formatRotation: String };
  await syncGrantsWithRetry({ log }, "grants", args);
  return warnings;
}

describe("syncGrantsWithRetry", () => {
  it("fails if Consul stays unavailable, because the tokens are still valid", () =>
    rejects(revokeAll(500, "No cluster leader"), /grants: failed to apply ACL .*No cluster leader/));

  it("only warns if Consul has ACLs disabled", async () => {
    deepEqual(await revokeAll(401, "ACL support disabled"), [
      "grants: Consul has ACLs disabled, so no token was created",
    ]);
  });
});

describe("the check of unchanged tokens, if the servers do not respond yet,", () => {
  async function check(boots: boolean): Promise<{ tokens: string[]; warnings: number }> {
    const consul = new FakeAclStore();
    consul.fails = () => true;
    const warnings: string[] = [];
    const log = { info: String, progress: String, warn: (message: string) => void warnings.push(message) };
    const stack = { project: "consul", stack: "prod" };

    await runStep({ log }, steps.restoreGrants, "grants", {
      route: { connect: () => Promise.resolve(consul.send) },
      waitMinutes: 0,
      waitForServers: () => Promise.resolve((consul.fails = () => !boots)),
      owner: getGrantOwner(stack),
      objects: buildGrantObjects(stack, [{ name: "orders", rules: [], secrets: ["secret"] }]),
      formatRotation: String,
    });
    return { tokens: consul.listTokens("orders"), warnings: warnings.length };
  }

  it("creates them once new servers have booted", async () => {
    deepEqual(await check(true), { tokens: ["secret"], warnings: 0 });
  });

  it("only warns if they still do not respond", async () => {
    deepEqual(await check(false), { tokens: [], warnings: 1 });
  });
});
