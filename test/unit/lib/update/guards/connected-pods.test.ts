import { equal } from "assert/strict";
import type { Pod } from "../../../../../lib/kubernetes/pod";
import { logsIn } from "../../../../../lib/update/guards/connected-pods";

/** Each way for a pod's spec to use a ConfigMap. */
const specs: Record<string, (name: string) => object> = {
  "a container's env": (name) => ({ containers: [{ env: [{}, { valueFrom: { configMapKeyRef: { name } } }] }] }),
  "a container's envFrom": (name) => ({ containers: [{}, { envFrom: [{ configMapRef: { name } }] }] }),
  "an init container": (name) => ({ containers: [{}], initContainers: [{ envFrom: [{ configMapRef: { name } }] }] }),
  "a volume": (name) => ({ containers: [{}], volumes: [{}, { configMap: { name } }] }),
  "a projected volume": (name) => ({
    containers: [{}],
    volumes: [{ projected: { sources: [{}, { configMap: { name } }] } }],
  }),
};

describe("logsIn", () => {
  for (const [place, describeSpec] of Object.entries(specs)) {
    it(`finds the ConfigMap of logins in ${place}, and ignores any other`, () => {
      equal(logsIn({ spec: describeSpec("consul-login") } as Pod), true);
      equal(logsIn({ spec: describeSpec("orders-config") } as Pod), false);
    });
  }
});
