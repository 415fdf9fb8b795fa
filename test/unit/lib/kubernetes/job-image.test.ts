import { deepEqual, match } from "assert/strict";
import { KubernetesApi } from "../../../../lib/kubernetes/api";
import { failJobsWithoutImage } from "../../../../lib/kubernetes/job-image";

function buildPod(job: string, reason: string): object {
  return {
    metadata: { uid: job, ownerReferences: [{ kind: "Job", name: job }] },
    status: { containerStatuses: [{ image: "consul:typo", state: { waiting: { reason, message: "not found" } } }] },
  };
}

describe("failJobsWithoutImage", () => {
  const body = JSON.stringify({ items: [buildPod("bad", "ErrImagePull"), buildPod("slow", "ContainerCreating")] });
  let patched: string[];
  beforeEach(() => (patched = []));

  function checkAt(seconds: number, failingSince?: Map<string, number>): Promise<string[]> {
    const api: KubernetesApi = (method, path) => {
      if (method === "PATCH") patched.push(path);
      return Promise.resolve({ body, time: seconds * 1000 });
    };
    return failJobsWithoutImage(api, "consul", { app: "tokens" }, failingSince);
  }

  it("ends a Job a minute after its first failed pull, and leaves a slow pull alone", async () => {
    const failingSince = new Map<string, number>();

    deepEqual([await checkAt(500, failingSince), await checkAt(559, failingSince)], [[], []]);
    match((await checkAt(560, failingSince)).join(), /^the Job bad cannot pull consul:typo \(not found\)/);
    deepEqual(patched, ["/apis/batch/v1/namespaces/consul/jobs/bad"]);
  });

  it("ends it at once in the last check of an update", async () => {
    await checkAt(500);

    deepEqual(patched, ["/apis/batch/v1/namespaces/consul/jobs/bad"]);
  });
});
