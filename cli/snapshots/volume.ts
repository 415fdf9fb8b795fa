import { randomBytes } from "crypto";
import { snapshotCronJob } from "../../lib/snapshots/snapshots";
import { PodSpec } from "../../lib/kubernetes/pod";
import * as kubectl from "../../lib/kubernetes/kubectl";
import { Host } from "../../lib/transport/transport";
import type { Deployment } from "../deployment/deployment";
import { showProgress } from "../framework/output";
import type { Workspace } from "./workspace";

interface CronJob {
  readonly spec: {
    readonly jobTemplate: {
      readonly spec: { readonly template: { readonly metadata?: object; readonly spec: PodSpec } };
    };
  };
}

/** If the command is killed, the pod ends by itself and releases the volume. */
const podLifetimeSeconds = 1800;
const startTimeoutSeconds = 120;

/**
 * Starts a pod that mounts the CronJob's volume, which no running pod does. It is deleted when the command ends.
 * @returns undefined if the stack has no such volume, or no snapshot was ever written to it
 */
export async function startVolumeReader(
  { settings, kubernetes }: Deployment,
  workspace: Workspace,
): Promise<Host | undefined> {
  if (!settings.backups) return undefined;

  const access = await kubernetes();
  const phase = await kubectl.getClaimPhase(access, snapshotCronJob.claim);
  if (phase !== "Bound") return undefined;

  const name = `${snapshotCronJob.name}-reader-${randomBytes(3).toString("hex")}`;
  const cronJob = await kubectl.getObject<CronJob>(access, "cronjob", snapshotCronJob.name);
  showProgress(`starting pod ${name} to read the volume ${snapshotCronJob.claim}`);

  workspace.onClose(() => kubectl.deleteObject(access, "pod", name, { wait: false }));
  await kubectl.createObject(access, buildReaderPod(name, cronJob));
  await kubectl.waitUntilPodReady(access, name, startTimeoutSeconds);
  return { id: name, name: "volume", status: "Running" };
}

/** Has the CronJob's image, security context and metadata, to pass the same admission rules, but no credentials. */
function buildReaderPod(name: string, cronJob: CronJob): object {
  const { metadata, spec } = cronJob.spec.jobTemplate.spec.template;
  const [container] = spec.containers;
  const volumes = (spec.volumes ?? []).filter(
    (volume) => volume.persistentVolumeClaim !== undefined || volume.name === "tmp",
  );
  const volumeMounts = container?.volumeMounts?.filter((mount) => volumes.some((volume) => volume.name === mount.name));
  const command = ["sleep", String(podLifetimeSeconds)];

  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { ...metadata, name },
    spec: {
      ...spec,
      volumes,
      terminationGracePeriodSeconds: 0,
      // The transport runs commands in the container with this name.
      containers: [{ ...container, name: "consul", command, env: [], volumeMounts }],
    },
  };
}
