import { deepEqual } from "assert/strict";
import { inferParents, selectClusterState, StoredResource } from "../../../../lib/state/cluster-state";
import { listUnappliedHolders } from "../../../../lib/tokens/applied";
import { describeResource } from "../../../support/fakes/preflight";

const componentType = "consul:index:AccessTokens";

/** The component with the given name, and the resource that has written its tokens. */
function storeAccess(name: string, writerType: string, suffix: string, inputs = {}): StoredResource[] {
  const component = describeResource(componentType, name);
  const writer = describeResource(`${componentType}$${writerType}`, `${name}-${suffix}`, { inputs });
  return [component, { ...writer, type: writerType, parent: component.urn }];
}

for (const name of ["consul-access", "consul-agents-access"]) {
  describe(`the tokens that ${name} has not applied`, () => {
    const tokens = new Map([
      ["unchanged", "first"],
      ["rotated", "second"],
    ]);
    const listUnapplied = (stack: readonly StoredResource[]): string[] =>
      listUnappliedHolders(selectClusterState(stack, "consul"), `${name}-grants`, tokens);

    it("are those that its stored inputs lack, with or without known parents", () => {
      const stack = storeAccess(name, "consul:index:Grants", "grants", { grants: [{ AccessorID: "first" }] });
      const withoutParents = stack.map((resource) => ({ ...resource, parent: undefined }));

      deepEqual(
        { exported: listUnapplied(stack), inferred: listUnapplied(inferParents(withoutParents)) },
        { exported: ["rotated"], inferred: ["rotated"] },
      );
    });

    it("are all of them before the first update", () => {
      deepEqual(listUnapplied([]), ["unchanged", "rotated"]);
    });

    it("are unknown if an earlier release has applied them with a Job", () => {
      deepEqual(listUnapplied(storeAccess(name, "kubernetes:batch/v1:Job", "job")), []);
    });

    it("are all of them if only the other component has such a Job", () => {
      const other = name === "consul-access" ? "consul-agents-access" : "consul-access";

      deepEqual(listUnapplied(storeAccess(other, "kubernetes:batch/v1:Job", "job")), ["unchanged", "rotated"]);
    });
  });
}
