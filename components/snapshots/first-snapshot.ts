import * as pulumi from "@pulumi/pulumi";
import { setTimeout as sleep } from "timers/promises";
import { snapshotTimeoutSeconds } from "../../lib/consul/snapshots/files";
import { snapshotCronJob } from "../../lib/consul/snapshots/snapshots";
import { kubectl, KubectlOptions } from "../../lib/transport/kubectl";
import { Host, runOnAnyHost, Transport } from "../../lib/transport/transport";
import { logProgress } from "../progress";

export interface FirstSnapshotArgs {
  readonly transport: Pick<Transport, "run">;
  readonly leader: Host;
  /** Set if the servers run in Kubernetes, where a CronJob takes the snapshots. */
  readonly getKubectlOptions: (() => Promise<KubectlOptions>) | undefined;
}

const jobName = `${snapshotCronJob.name}-first`;

/** The Job's volume is provisioned when its first pod is scheduled. */
const jobTimeoutMs = 180_000;
const pollIntervalMs = 2_000;

/**
 * Runs the scheduled snapshot now, which proves that its volume, role and bucket work. A failure is only a warning,
 * because broken backups must not block other changes. The next update tries again.
 */
export async function takeFirstSnapshot({ transport, leader, getKubectlOptions }: FirstSnapshotArgs): Promise<void> {
  logProgress("backups: taking the first snapshot");
  try {
    const command = [{ script: "snapshots/run-schedule.sh", args: [] }] as const;
    const output = getKubectlOptions
      ? await runJob(await getKubectlOptions())
      : await runOnAnyHost(transport, [leader], command, snapshotTimeoutSeconds);
    if (output.trim() !== "") await pulumi.log.info(output.trim());
  } catch (error) {
    const { message } = error as Error;
    await pulumi.log.warn(`backups do not work yet: ${message}. Fix this and run \`pulumi up\` to try again`);
  }
}

/** @returns the last line of the Job's log. A Job that fails is kept for inspection. */
async function runJob(cluster: KubectlOptions): Promise<string> {
  const deadline = Date.now() + jobTimeoutMs;
  const deleteJob = () => kubectl(cluster, ["delete", "job", jobName, "--ignore-not-found"]);
  const readLog = async () => (await kubectl(cluster, ["logs", `job/${jobName}`, "--tail=1"])).trim();

  await deleteJob();
  await createJob(cluster, deadline);

  while (Date.now() < deadline) {
    const json = await kubectl(cluster, ["get", "job", jobName, "-o", "json"]);
    const { status } = JSON.parse(json) as { status: { succeeded?: number; failed?: number } };
    if (status.succeeded) {
      const log = await readLog().catch(() => "");
      await deleteJob();
      return log;
    }
    if (status.failed) throw new Error(`Job ${jobName} failed: ${await readLog().catch(() => "see its log")}`);
    await sleep(pollIntervalMs);
  }
  throw new Error(`Job ${jobName} has not finished: see \`kubectl -n ${cluster.namespace} describe job ${jobName}\``);
}

/** Retries while the CronJob does not exist, because the same update may still be creating it. */
async function createJob(cluster: KubectlOptions, deadline: number): Promise<void> {
  for (;;) {
    try {
      await kubectl(cluster, ["create", "job", jobName, `--from=cronjob/${snapshotCronJob.name}`]);
      return;
    } catch (error) {
      if (!(error as Error).message.includes("not found") || Date.now() >= deadline) throw error;
      await sleep(pollIntervalMs);
    }
  }
}
