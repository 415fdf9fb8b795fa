import * as pulumi from "@pulumi/pulumi";
import { connectToApi } from "../../../lib/kubernetes/api";
import { runStep } from "../../../lib/update/run";
import { steps } from "../../../lib/update/steps";
import { createHook, createLog } from "../../lifecycle";
import { getRun } from "../../pulumi/run";
import { ClusterAccess } from "./cluster";
import { Component } from "./objects";

/** Most Jobs finish before the first check. */
const firstCheckSeconds = 30;
const pollSeconds = 10;

/**
 * Returns hooks that fail a Job early if its image cannot be pulled. Pulumi finishes every running operation before it
 * exits, so such a Job would hold an update until its deadline, long after the agents' canary has failed.
 */
export function createImagePullHooks({ name, labels }: Component, cluster: ClusterAccess): pulumi.ResourceHookBinding {
  const failingPods = new Map<string, number>();
  let isCreating = false;

  // Pulumi calls no hook after a Job that has failed. If something else has failed, the update waits only for this Job.
  getRun().onEnd(async () => {
    if (!isCreating) return;

    isCreating = false;
    await check();
  });

  async function check(failingSince?: Map<string, number>): Promise<void> {
    const options = await cluster.getKubectlOptions();
    const api = await connectToApi(options);
    await runStep({ log: createLog() }, steps.failJobsWithoutImages, api, options.namespace, labels, failingSince);
  }

  function scheduleCheck(seconds: number): void {
    const run = async (): Promise<void> => {
      if (!isCreating) return;

      // The Job's own deadline still applies, so a missing permission only delays the failure.
      await check(failingPods).catch(
        (error: unknown) => void pulumi.log.debug(`cannot check the Job's pods: ${String(error)}`),
      );
      scheduleCheck(pollSeconds);
    };
    setTimeout(() => void run(), seconds * 1000).unref();
  }

  const start = createHook(`${name}-watch-image`, {
    apply: () => {
      isCreating = true;
      scheduleCheck(firstCheckSeconds);
    },
  });
  const stop = createHook(`${name}-unwatch-image`, { apply: () => (isCreating = false) });
  return { beforeCreate: [start], afterCreate: [stop] };
}
