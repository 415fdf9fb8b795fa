import { snapshotTimeoutSeconds } from "../../snapshots/files";
import { snapshotCronJob } from "../../snapshots/snapshots";
import { Pending, poll, retry } from "../../util/poll";
import type { KubectlOptions } from "../../kubernetes/kubectl";
import * as kubectl from "../../kubernetes/kubectl";
import { Host, runOnAnyHost, Transport } from "../../transport/transport";
import type { Update } from "../update";

export interface FirstSnapshotArgs {
  readonly transport: Pick<Transport, "run">;
  readonly leader: Host;
  /** Set if the servers run in Kubernetes, where a CronJob takes the snapshots. */
  readonly getKubectlOptions: (() => Promise<KubectlOptions>) | undefined;
}

interface Job {
  readonly status: { readonly succeeded?: number; readonly failed?: number };
}

const jobName = `${snapshotCronJob.name}-first`;

/** The Job's volume is provisioned when its first pod is scheduled. */
const jobTimeoutMs = 180_000;
const pollIntervalMs = 2_000;

/**
 * Runs the scheduled snapshot now, which proves that its volume, role and bucket work. A failure is only a warning,
 * because broken backups must not block other changes. The next update tries again.
 */
export async function takeFirstSnapshot(
  { log }: Update,
  { transport, leader, getKubectlOptions }: FirstSnapshotArgs,
): Promise<void> {
  log.progress("backups: taking the first snapshot");
  try {
    const command = [{ script: "snapshots/run-schedule.sh", args: [] }] as const;
    const output = getKubectlOptions
      ? await runJob(await getKubectlOptions())
      : await runOnAnyHost(transport, [leader], command, snapshotTimeoutSeconds);
    if (output.trim() !== "") log.info(output.trim());
  } catch (error) {
    const { message } = error as Error;
    log.warn(`backups do not work yet: ${message}. Fix this and run \`pulumi up\` to try again`);
  }
}

/** @returns the last line of the Job's log. A Job that fails is kept for inspection. */
async function runJob(cluster: KubectlOptions): Promise<string> {
  const deadline = Date.now() + jobTimeoutMs;
  const deleteJob = () => kubectl.deleteObject(cluster, "job", jobName);
  const readLog = () => kubectl.readLastJobLogLine(cluster, jobName);

  await deleteJob();
  await retry(() => kubectl.createJobFromCronJob(cluster, jobName, snapshotCronJob.name), {
    timeoutMs: deadline - Date.now(),
    intervalMs: pollIntervalMs,
    // The same update may still be creating the CronJob.
    shouldRetry: (error) => (error as Error).message.includes("not found"),
  });

  const checkJob = async (): Promise<string | Pending> => {
    const { status } = await kubectl.getObject<Job>(cluster, "job", jobName);
    if (status.succeeded) return readLog().catch(() => "");
    if (status.failed) throw new Error(`Job ${jobName} failed: ${await readLog().catch(() => "see its log")}`);
    return new Pending(
      `Job ${jobName} has not finished: see \`kubectl -n ${cluster.namespace} describe job ${jobName}\``,
    );
  };
  const log = await poll(checkJob, { timeoutMs: deadline - Date.now(), intervalMs: pollIntervalMs });

  await deleteJob();
  return log;
}
