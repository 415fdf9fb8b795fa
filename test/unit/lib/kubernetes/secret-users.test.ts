import { deepEqual } from "assert/strict";
import type { KubernetesApi } from "../../../../lib/kubernetes/api";
import { listTokenUsers, restartSecretUsers } from "../../../../lib/kubernetes/secret-users";

describe("restarting the users of a Secret", () => {
  it("waits until the last pod with the old value has gone, and ignores pods that have ended", async () => {
    const metadata = { name: "orders", creationTimestamp: "2024-01-01T00:00:00Z" };
    const spec = { containers: [{ envFrom: [{ secretRef: { name: "token" } }] }] };
    const running = { metadata, spec, status: { phase: "Running" } };
    const ended = { metadata, spec, status: { phase: "Succeeded" } };
    const podLists = [
      [running, { ...running, metadata: { ...metadata, name: "other" } }],
      [running],
      [running],
      [ended],
    ];

    const api: KubernetesApi = (_method, path) => {
      const items = path.includes("/pods?") ? podLists.shift() : [];
      return Promise.resolve({ body: JSON.stringify({ metadata, items }), time: 0 });
    };
    const progress: string[] = [];
    const { signal } = new AbortController();
    await restartSecretUsers(api, { namespace: "shop", name: "token" }, (line) => progress.push(line), signal);

    deepEqual(progress, [
      "warning: cannot restart pods/orders: nothing would replace it. Recreate it",
      "warning: cannot restart pods/other: nothing would replace it. Recreate it",
      "pods with the old token: 1",
      "pods with the old token: 0",
    ]);
    deepEqual(podLists, []);
  });

  it("accepts a container that the user has restarted in place", async () => {
    const metadata = { name: "orders", creationTimestamp: "2024-01-01T00:00:00Z" };
    const spec = { containers: [{ name: "app", envFrom: [{ secretRef: { name: "token" } }] }] };
    const status = { containerStatuses: [{ name: "app", state: { running: { startedAt: "2024-01-02T00:00:00Z" } } }] };
    const api = () =>
      Promise.resolve({ body: JSON.stringify({ metadata, items: [{ metadata, spec, status }] }), time: 0 });

    const progress: string[] = [];
    await restartSecretUsers(
      api,
      { namespace: "shop", name: "token" },
      (line) => progress.push(line),
      AbortSignal.abort(),
    );

    deepEqual(progress, []);
  });
});

describe("the token that a pod has", () => {
  const [before, changed, after, labelled] = [1, 2, 3, 4].map((day) => `2024-01-0${day}T00:00:00Z`);
  const reader = { name: "app", env: [{ valueFrom: { secretKeyRef: { name: "token" } } }] };
  const other = { name: "other" };
  const runningSince = (startedAt: unknown, name = "app") => ({ name, state: { running: { startedAt } } });
  const withContainers = (...containerStatuses: object[]) => ({ status: { containerStatuses } });

  const cases: Record<string, [pod: { metadata?: object; spec?: object; status?: object }, tokens: string[]]> = {
    "started before the change": [withContainers(runningSince(before)), ["previous"]],
    "started in the same second": [withContainers(runningSince(changed)), ["previous", "current"]],
    "restarted its container since": [withContainers(runningSince(after)), ["current"]],
    "restarted only another container": [
      withContainers(runningSince(after, "other"), runningSince(before)),
      ["previous"],
    ],
    "is new, on a node whose clock is behind": [
      { metadata: { creationTimestamp: after }, ...withContainers(runningSince(before)) },
      ["current"],
    ],
    "has no status yet": [{}, ["previous"]],
    "is in a crash loop": [withContainers({ name: "app", state: { waiting: {} } }), []],
    "cannot be scheduled": [{ status: { conditions: [{ type: "PodScheduled", status: "False" }] } }, []],
    "is terminating": [{ metadata: { deletionTimestamp: after } }, []],
    "does not use the Secret": [{ spec: { containers: [other] } }, []],
    "read it in an init container": [
      {
        spec: { initContainers: [reader], containers: [other] },
        status: { initContainerStatuses: [{ name: "app", state: { terminated: { startedAt: before } } }] },
      },
      ["previous"],
    ],
    "mounts it": [
      { spec: { containers: [other], volumes: [{ projected: { sources: [{ secret: { name: "token" } }] } }] } },
      ["previous", "current"],
    ],
  };

  for (const [name, [fields, tokens]] of Object.entries(cases)) {
    it(`if it ${name}: ${tokens.join(" or ") || "none"}`, async () => {
      const pod = {
        spec: { containers: [other, reader] },
        status: {},
        ...fields,
        metadata: { name: "orders", creationTimestamp: before, ...fields.metadata },
      };
      const managedFields = [
        { time: changed, fieldsV1: { "f:data": {} } },
        { time: labelled, fieldsV1: { "f:metadata": {} } },
      ];
      const body = JSON.stringify({ metadata: { creationTimestamp: before, managedFields }, items: [pod] });

      const [user] = await listTokenUsers(() => Promise.resolve({ body, time: 0 }), {
        namespace: "shop",
        name: "token",
      });

      deepEqual([user?.hasPrevious && "previous", user?.hasCurrent && "current"].filter(Boolean), tokens);
    });
  }
});
