import { deepEqual, equal } from "assert/strict";
import fc from "fast-check";
import { Exports, ExportsEntry, mergeExports } from "../../../../lib/peering/exports";

const listPairs = (entry: ExportsEntry | undefined): string[] =>
  (entry?.Services ?? [])
    .flatMap(({ Name, Consumers }) => (Consumers ?? []).map(({ Peer }) => `${Name}>${Peer}`))
    .sort();

describe("mergeExports", () => {
  const webToDr: Exports = [{ name: "dr", exportedServices: ["web"] }];
  const manual = {
    Kind: "exported-services",
    Name: "default",
    Services: [{ Name: "web", Namespace: "default", Consumers: [{ Peer: "partner" }] }],
    Meta: { team: "platform" },
  };

  it("restores another owner's entry when the stack's last export is removed", () => {
    const shared = mergeExports(manual, [], webToDr);

    deepEqual(listPairs(shared), ["web>dr", "web>partner"]);
    deepEqual(mergeExports(shared, webToDr, []), manual);
  });

  it("removes the entry with its last export", () => {
    equal(mergeExports(mergeExports(undefined, [], webToDr), webToDr, []), undefined);
  });

  it("leaves an entry alone that a contents folder has taken over", () => {
    const replaced = { ...manual, Services: [{ Name: "web", Consumers: [{ Peer: "dr" }] }] };

    equal(mergeExports(replaced, webToDr, []), replaced);
  });

  it("yields the other owner's exports and the desired ones after any change, and is idempotent", async () => {
    const peer = fc.record({
      name: fc.constantFrom("a", "b", "c"),
      exportedServices: fc.array(fc.constantFrom("web", "db", "*")),
    });
    const exports = fc.uniqueArray(peer, { selector: ({ name }) => name });

    const property = fc.property(exports, exports, (before, after) => {
      const merged = mergeExports(mergeExports(manual, [], before), before, after);
      const desired = after.flatMap(({ name, exportedServices }) => exportedServices.map((s) => `${s}>${name}`));

      deepEqual(listPairs(merged), [...new Set([...desired, "web>partner"])].sort());
      deepEqual(mergeExports(merged, after, after), merged);
    });
    await fc.assert(property, { seed: 1 });
  });
});
