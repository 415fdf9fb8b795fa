import { deepEqual } from "assert/strict";
import { formatBlockingWarning, formatNamespaceProblem } from "../../../lib/update/guards/missing-namespace";
import { listNamespaceFailures } from "../../../policy/namespaces";

describe("a missing namespace in the check of a pull request", () => {
  const missing = formatBlockingWarning(formatNamespaceProblem("shop", "in consul:apps does not exist"));
  const create = (type: string, name: string) => ({
    op: "create",
    urn: `urn:pulumi:prod::consul::${type}::any`,
    newState: { inputs: { metadata: { name } } },
  });
  const listFailures = (...steps: object[]) => listNamespaceFailures({ steps }, [missing, "another warning"]);

  it("fails the check if the program creates only others", () => {
    deepEqual(listFailures(create("kubernetes:core/v1:Namespace", "web")), [missing]);
    deepEqual(listFailures({ ...create("kubernetes:helm.sh/v3:Release", "a"), op: "same" }), [missing]);
  });

  it("stays a warning if the program creates it, or may", () => {
    deepEqual(listFailures(create("kubernetes:helm.sh/v4:Chart$kubernetes:core/v1:Namespace", "shop")), []);
    deepEqual(listFailures(create("kubernetes:helm.sh/v3:Release", "a")), []);
  });
});
