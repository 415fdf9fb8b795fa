import { deepEqual } from "assert/strict";
import { findRevocation, readDeployedTokens } from "../../../../../lib/update/guards/app-tokens";

interface Case {
  readonly deployed: readonly number[];
  /** Defaults to the newest. */
  readonly published?: number;
  readonly to: number;
  /** With `revokeOldToken`, unless it names the other setting. */
  readonly revoke?: boolean | "revokedGeneration";
  readonly isRetry?: boolean;
  readonly revokes: "nothing" | "previous" | "current" | "previous and current" | "at once";
}

const cases: Record<string, Case> = {
  "no change": { deployed: [2], to: 2, revoke: true, revokes: "nothing" },
  "the first step": { deployed: [1], to: 2, revokes: "nothing" },
  "the second step": { deployed: [1, 2], to: 2, revoke: true, revokes: "previous" },
  "the first step twice": { deployed: [1, 2], to: 3, revokes: "previous" },
  "a skipped generation": { deployed: [1], to: 3, revokes: "previous and current" },
  "a reverted first step": { deployed: [2, 3], to: 2, revoke: true, revokes: "current" },
  "a reverted second step": { deployed: [2], to: 2, revokes: "nothing" },
  "a reverted rotation": { deployed: [3], to: 2, revoke: true, revokes: "previous and current" },
  "a failed first step, reverted": { deployed: [1, 2], published: 1, to: 1, revokes: "nothing" },
  "a failed first step, then the second": {
    deployed: [1, 2],
    published: 1,
    to: 2,
    revoke: true,
    revokes: "previous and current",
  },
  "a failed revert, repeated": { deployed: [1, 2], to: 1, isRetry: true, revokes: "current" },
  "a leak": { deployed: [1], to: 2, revoke: true, revokes: "at once" },
  "both steps in one edit": { deployed: [1], to: 2, revoke: "revokedGeneration", revokes: "previous and current" },
  "a second leak": { deployed: [2], to: 3, revoke: true, revokes: "at once" },
  "the first step after a finished rotation": { deployed: [2], to: 3, revokes: "nothing" },
  "a leak during a rotation": { deployed: [1, 2], to: 3, revoke: true, revokes: "at once" },
  "a leak, repeated before the Secret changed": {
    deployed: [1, 2],
    published: 1,
    to: 2,
    revoke: true,
    isRetry: true,
    revokes: "at once",
  },
  "a leak, repeated after the Secret changed": {
    deployed: [1, 2],
    to: 2,
    revoke: true,
    isRetry: true,
    revokes: "nothing",
  },
};

describe("the tokens of an application that an update revokes", () => {
  for (const [name, { deployed, published, to, revoke = false, isRetry = false, revokes }] of Object.entries(cases)) {
    it(`${name}: ${revokes}`, () => {
      const tokens = { generations: deployed, published: published ?? Math.max(...deployed) };
      const settings = { tokenGeneration: to, revokesPrevious: revoke !== false, revokeOldToken: revoke === true };
      const found = findRevocation(tokens, settings, isRetry);

      const revoked = [found?.previous && "previous", found?.current && "current"].filter(Boolean).join(" and ");
      deepEqual(found?.isImmediate ? "at once" : revoked || "nothing", revokes);
    });
  }
});

describe("the deployed tokens of an application", () => {
  const getUrn = (name: string): string => `urn:pulumi:prod::consul::type::consul-access-${name}`;
  const buildToken = (name: string) => ({ urn: getUrn(name), type: "random:index/randomPassword:RandomPassword" });
  const secret = {
    urn: getUrn("orders"),
    type: "kubernetes:core/v1:Secret",
    inputs: { metadata: { namespace: "shop" } },
    propertyDependencies: { data: [getUrn("orders-1")] },
  };
  const resources = [...["orders-1", "orders-2", "orders-2-3"].map(buildToken), secret];
  const state = { name: "consul", resources, replaced: [], instanceIds: [] };

  it("are told apart from those of a name that ends in a number", () => {
    deepEqual(
      ["orders", "orders-2", "billing"].map((app) => readDeployedTokens(state, app)),
      [
        { generations: [1, 2], published: 1, namespace: "shop" },
        { generations: [3], published: 3, namespace: undefined },
        undefined,
      ],
    );
  });
});
