import { deepEqual } from "assert/strict";
import { inferParents, selectClusterState, StoredResource } from "../../../../lib/state/cluster-state";
import { readAppliedTokens } from "../../../../lib/tokens/applied";
import { describeResource } from "../../../support/fakes/preflight";

const componentType = "consul:index:AccessTokens";

/** The component with the given name, and the resource that has written its tokens. */
function storeAccess(name: string, writerType: string, suffix: string, inputs = {}): StoredResource[] {
  const component = describeResource(componentType, name);
  const writer = describeResource(`${componentType}$${writerType}`, `${name}-${suffix}`, { inputs });
  return [component, { ...writer, type: writerType, parent: component.urn }];
}

for (const name of ["consul-access", "consul-agents-access"]) {
  describe(`the tokens that ${name} has applied`, () => {
    const read = (stack: readonly StoredResource[]) =>
      readAppliedTokens(selectClusterState(stack, "consul"), `${name}-grants`);

    it("are those in its stored inputs, with or without known parents", () => {
      const stack = storeAccess(name, "consul:index:Grants", "grants", { grants: [{ AccessorID: "first" }] });
      const withoutParents = stack.map((resource) => ({ ...resource, parent: undefined }));

      deepEqual(
        { exported: read(stack), inferred: read(inferParents(withoutParents)) },
        { exported: new Set(["first"]), inferred: new Set(["first"]) },
      );
    });

    it("are none before the first update", () => {
      deepEqual(read([]), new Set());
    });

    it("are unknown if an earlier release has applied them with a Job", () => {
      deepEqual(read(storeAccess(name, "kubernetes:batch/v1:Job", "job")), undefined);
    });

    it("are none if only the other component has such a Job", () => {
      const other = name === "consul-access" ? "consul-agents-access" : "consul-access";

      deepEqual(read(storeAccess(other, "kubernetes:batch/v1:Job", "job")), new Set());
    });
  });
}
