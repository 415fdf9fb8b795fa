import { equal } from "assert/strict";
import { isBeingRemoved } from "../../../../lib/kubernetes/node";

describe("isBeingRemoved", () => {
  for (const [key, expected] of Object.entries({
    ToBeDeletedByClusterAutoscaler: true,
    "goatscaler.io/node-terminating": true,
    DeletionCandidateOfClusterAutoscaler: false,
    "node.kubernetes.io/unschedulable": false,
  })) {
    it(`is ${expected} for a node with the taint ${key}`, () => {
      equal(isBeingRemoved({ metadata: { name: "a" }, spec: { taints: [{ key }] } }), expected);
    });
  }
});
