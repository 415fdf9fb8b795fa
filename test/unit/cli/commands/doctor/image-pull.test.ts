import { deepEqual, equal, match } from "assert/strict";
import { checkImagePulls } from "../../../../../cli/commands/doctor/image-pull/check";
import { planPulls } from "../../../../../cli/commands/doctor/image-pull/plan";
import type { KubernetesContext } from "../../../../../cli/commands/doctor/kubernetes-context";
import { ApiError, KubernetesApi } from "../../../../../lib/kubernetes/api";

// test/e2e/first-deployment.test.ts pulls with real kubelets. These are the cases that a healthy cluster does not show.

const image = "registry.example/platform/consul:1";
const buildWorkload = (fields: object = {}) => ({ podTemplate: { spec: { containers: [{ image }], ...fields } } });
const buildPod = (status: object, spec: object = { nodeName: "node-1" }) => ({ metadata: {}, spec, status });
const withContainer = (fields: object) => ({ containerStatuses: [{ name: "consul", ...fields }] });

interface Scenario {
  readonly pod?: object;
  readonly events?: readonly string[];
  /** Called with the method and the path. It can throw. */
  readonly onRequest?: (request: string) => void;
  readonly signal?: AbortSignal;
}

/** @returns the findings as text, and the kinds of the objects that still exist */
async function check({ pod, events = [], onRequest, signal }: Scenario): Promise<{ text: string; left: string[] }> {
  const stored = new Set<string>();
  const api: KubernetesApi = (method, url, body) => {
    const [path = ""] = url.split("?");
    onRequest?.(`${method} ${path}`);
    if (path === "/api/v1/namespaces/consul") throw new ApiError(404, "not found");
    if (method === "POST") stored.add(`${path}/${(body as { metadata: { name: string } }).metadata.name}`);
    if (method === "DELETE") stored.delete(path);

    const items = path.endsWith("/events") ? events.map((message) => ({ message })) : [pod].filter(Boolean);
    return Promise.resolve({ body: JSON.stringify(body ?? { items }), time: 0 });
  };

  const settings = { imagePullSecrets: [], registryCredentials: { username: "user", password: "secret" } };
  const context = { api, settings, cluster: { namespace: "consul" }, objects: [buildWorkload()] };
  const options = { scheduleSeconds: 0, pullSeconds: 0, signal };
  const findings = await checkImagePulls(context as unknown as KubernetesContext, options);

  return {
    text: findings.map(({ status, message }) => `${status}: ${message}`).join("\n"),
    left: [...stored].map((path) => path.split("/").at(-2) ?? ""),
  };
}

const failRequests = (pattern: RegExp, error: Error) => (request: string) => {
  if (pattern.test(request)) throw error;
};

describe("doctor's image-pull check", () => {
  it("pulls an image once for each node selector, and the controller's before it is deployed", () => {
    const dedicated = { nodeSelector: { pool: "consul" }, tolerations: [{ key: "dedicated" }] };
    const objects = [{ tolerations: [{ operator: "Exists" }] }, {}, dedicated].map(buildWorkload);
    const settings = { agents: { platform: "kubernetes", controller: { enabled: true, image: "node:1" } } };

    deepEqual(planPulls({ objects, settings } as unknown as KubernetesContext), [
      { image, nodeSelector: {}, tolerations: [] },
      { image, ...dedicated },
      { image: "node:1", nodeSelector: {}, tolerations: [] },
    ]);
  });

  const unschedulable = { conditions: [{ type: "PodScheduled", status: "False", message: "0/3 nodes" }] };
  const backOff = withContainer({ state: { waiting: { reason: "ImagePullBackOff", message: "Back-off" } } });
  const evicted = { phase: "Failed", message: "low on disk", ...withContainer({ state: { terminated: {} } }) };
  const cases: Record<string, [Scenario, RegExp]> = {
    "a pull": [{ pod: buildPod(withContainer({ imageID: "sha256:1" })) }, /^ok: node-1 pulled registry\S+$/],
    "the cause of a back-off": [
      { pod: buildPod(backOff), events: ["Failed to pull image: not found", "Error: ErrImagePull"] },
      /^fail: node-1 cannot pull \S+consul:1: Failed to pull image: not found$/,
    ],
    "a pod that is not created": [{ events: ["exceeded quota"] }, /^unknown: .* not created: exceeded quota$/],
    "a pod that is not scheduled": [{ pod: buildPod(unschedulable, {}) }, /^unknown: .* not scheduled: 0\/3 nodes$/],
    "a pod without a network": [{ pod: buildPod({}), events: ["no IP"] }, /^unknown: node-1 did not finish .*: no IP$/],
    "an eviction": [{ pod: buildPod(evicted) }, /^unknown: .*: low on disk$/],
    "a missing permission": [
      { onRequest: failRequests(/\/jobs/, new ApiError(403, 'cannot create resource "jobs"')) },
      /^unknown: .* permission to create jobs$/,
    ],
  };
  for (const [name, [scenario, expected]] of Object.entries(cases)) {
    it(`reports ${name}, and cleans up`, async () => {
      const { text, left } = await check(scenario);
      match(text, expected);
      deepEqual(left, []);
    });
  }

  it("cleans up after an interruption", async () => {
    const interruption = new AbortController();
    const onRequest = (request: string): void => {
      if (request.endsWith("/jobs")) interruption.abort("SIGINT");
    };
    deepEqual(await check({ onRequest, signal: interruption.signal }), { text: "unknown: interrupted", left: [] });
  });

  it("names what it cannot remove, and removes the rest", async () => {
    const { text, left } = await check({ onRequest: failRequests(/^DELETE .*\/jobs\//, new Error("no response")) });

    match(text, /^warn: cannot remove \S+\/jobs\/consul-doctor-\S+: no response$/m);
    equal(left.join(), "jobs");
  });
});
