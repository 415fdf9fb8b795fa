// Updates one server in place, through Cloud Assistant. The instance normally keeps running.

import { MustBeStoppedError } from "../../alicloud/cloud";
import { ApplyResult, growFileSystem, installConsul, parseApplyResult } from "../../consul/commands";
import { encodeUserData, encodeUserDataForBoot, encodeUserDataForStop, UserData } from "../../instance/user-data";
import { ApplyAction, applyUserData } from "../../instance/user-data-upload";
import { serverConnectivityHint } from "../../consul/quorum";
import { formatDocsPath } from "../../util/hints";
import { Pending, poll } from "../../util/poll";
import { CommandResult, findHost, Host, NonRetryableError, runOnAnyHost, runOnHost } from "../../transport/transport";
import type { EcsUpdate } from "../update";

/** How new configuration takes effect. "upgrade" installs the target version if it is missing, then restarts Consul. */
export type ApplyMode = "reload" | "restart" | "upgrade";

/** Generous, because a download from a distant mirror is slow. */
const installTimeoutSeconds = 1800;
const applyTimeoutSeconds = 400;

/**
 * Failures of a command that are worth a retry. A server that has just started has not loaded its tokens yet, and an
 * instance that reboots loses the uploaded user data.
 */
const transientProblems = /ACL not found|the upload is incomplete/;

/** Failures that end the update at once. The quorum gate repeats a repair that has failed for any other reason. */
const finalProblems = /configuration is invalid|stopped for a recovery/;

/** Matches a command's timeout, whether Cloud Assistant reports it or the command's own limit on the instance does. */
const commandTimeout = /status Timeout|the command timed out|killed after its timeout/;

const appliedMessages: Readonly<Record<Exclude<ApplyResult, "restart needed">, string>> = {
  reloaded: "Consul reloaded its configuration",
  restarted: "Consul restarted with the new configuration",
  unchanged: "Consul already runs this configuration",
};

/**
 * Installs Consul, stores the user data, then applies it. In this order, the user data never refers to a version that
 * is not installed, and a reboot between two steps picks up the new user data. Every step is idempotent, so an
 * interrupted update can be repeated.
 * @param mode for "restart" and "upgrade", the caller must already have passed the quorum gate
 * @param waitUntilSafeToStop the quorum gate; called if a reload turns out to be insufficient
 * @throws an error with the cause and the fix. The server then has either its old or its new configuration.
 */
export async function configureInstance(
  update: EcsUpdate,
  server: string,
  userData: UserData,
  mode: ApplyMode,
  waitUntilSafeToStop: () => Promise<void>,
): Promise<void> {
  const instance = await findHost(update.transport, server);
  if (instance.status !== "Running") return repairByBooting(update, instance, userData);

  if (mode === "upgrade" && (await install(update, instance)) === undefined) {
    return repairByBooting(update, instance, userData);
  }

  const rejection = await storeWhileRunning(update, instance, encodeUserData(userData));
  if (rejection) {
    if (mode === "reload") await waitUntilSafeToStop();
    return storeWhileStopped(update, instance, userData, rejection);
  }

  const action = mode === "reload" ? "reload" : "restart";
  update.log.progress(`${server}: ${action}ing Consul, the instance keeps running`);
  const output = await upload(update, instance, userData, action);
  if (output === undefined) {
    if (mode === "reload") await waitUntilSafeToStop();
    return repairByBooting(update, instance, userData);
  }

  const applied = parseApplyResult(output);
  if (applied === "restart needed") {
    await waitUntilSafeToStop();
    return configureInstance(update, server, userData, "upgrade", waitUntilSafeToStop);
  }
  update.log.progress(`${server}: ${appliedMessages[applied]}`);
}

/**
 * Validates user data that can take effect only at the next boot. Installs the Consul version that the user data needs,
 * and changes nothing else.
 */
export async function validateUserData(update: EcsUpdate, server: string, userData: UserData): Promise<void> {
  const instance = await findHost(update.transport, server);
  if (instance.status !== "Running") return;

  if ((await install(update, instance)) !== undefined) await upload(update, instance, userData, "validate");
}

/** @returns the error if ECS accepts user data only for stopped instances */
export async function storeWhileRunning(
  { cloud }: EcsUpdate,
  { id }: Host,
  encoded: string,
): Promise<MustBeStoppedError | undefined> {
  try {
    await cloud.storeUserData(id, encoded);
    return undefined;
  } catch (error) {
    if (error instanceof MustBeStoppedError) return error;
    throw error;
  }
}

function install(update: EcsUpdate, instance: Host): Promise<string | undefined> {
  const { version, downloadMirror, downloadSha256 } = update.settings;
  const command = installConsul(version, downloadMirror, downloadSha256);

  update.log.progress(`${instance.name}: installing Consul ${version} if necessary`);
  return runWithRetry(update, instance, () => runOnHost(update.transport, instance, command, installTimeoutSeconds));
}

/**
 * Sends the programs that do not fit into user data, to a server that already runs this user data. Consul neither
 * reloads nor restarts.
 */
export async function sendPrograms(update: EcsUpdate, server: string, userData: UserData): Promise<void> {
  update.log.progress(`${server}: sending the programs that its user data refers to`);
  await upload(update, await findHost(update.transport, server), userData, "reload");
}

function upload(
  update: EcsUpdate,
  instance: Host,
  userData: UserData,
  action: ApplyAction,
): Promise<string | undefined> {
  return runWithRetry(update, instance, () =>
    applyUserData((command) => runOnHost(update.transport, instance, command, applyTimeoutSeconds), userData, action),
  );
}

/**
 * Grows the file system after the data disk was enlarged. Needs neither Consul nor the quorum gate, so it also repairs
 * a server that the watchdog has stopped. A failure is only a warning, because the instance retries by itself.
 */
export async function growDataDisk(update: EcsUpdate, server: string, sizeGiB: number): Promise<void> {
  const { transport } = update;
  try {
    const instance = (await transport.list()).find(({ name }) => name === server);
    // An instance that is not running grows the file system when it boots.
    if (instance?.status !== "Running") return;

    update.log.progress(`${server}: growing the file system to ${sizeGiB} GiB`);
    await runOnAnyHost(transport, [instance], growFileSystem(sizeGiB));
  } catch (error) {
    update.log.warn(
      `cannot grow the file system of ${server} to ${sizeGiB} GiB (${(error as Error).message}). The instance ` +
        "retries every 10 minutes: check `journalctl -u consul-grow` there, and retry at once with " +
        "`systemctl start consul-grow`",
    );
  }
}

/**
 * Runs a step on an instance. If the instance is unreachable, for example while it boots, retries for gate.waitMinutes.
 * @returns the output, or undefined if the instance is unreachable and gate.skip lists it for repair
 * @throws if the command fails or the instance stays unreachable
 */
function runWithRetry(
  update: EcsUpdate,
  instance: Host,
  step: () => Promise<CommandResult>,
): Promise<string | undefined> {
  const { settings, pollIntervalMs } = update;

  const attempt = async (): Promise<string | undefined | Pending> => {
    const result = await step();
    if ("output" in result) return result.output;

    const { problem, ran = false } = result;
    if (!ran && settings.gate.skip.includes(instance.name)) return undefined;

    const error = createUpdateError(instance, problem, ran);
    if (ran && !transientProblems.test(problem)) throw error;
    return new Pending(problem, error);
  };
  return poll(attempt, {
    timeoutMs: settings.gate.waitMinutes * 60_000,
    intervalMs: pollIntervalMs,
    onWait: (problem) => update.log.progress(`${instance.name}: waiting: ${problem}`),
    onTimeout: ({ cause }) => {
      throw cause;
    },
  });
}

/**
 * Updates an instance that is not running or does not accept commands, by booting it with the new user data.
 * @throws unless gate.skip lists the server
 */
async function repairByBooting(update: EcsUpdate, { id, name, status }: Host, userData: UserData): Promise<void> {
  const { cloud, settings } = update;
  if (!settings.gate.skip.includes(name)) {
    const fix = status === "Stopped" ? `Start it with ${formatStartCommand(id)}` : "Make sure that it is running";
    throw new Error(
      `cannot update ${name} (${id}): the instance is ${status}. ${fix} and run \`pulumi up\` again, ` +
        `or add ${name} to consul:gate.skip`,
    );
  }

  const isRunning = status === "Running";
  const condition = isRunning ? "does not accept commands" : `is ${status}`;
  update.log.warn(
    `${name} (${id}) ${condition} and is listed in consul:gate.skip: ` +
      `it will ${isRunning ? "reboot" : "start"} with the new user data`,
  );

  await cloud.storeUserData(id, encodeUserDataForBoot(userData));
  if (isRunning) await cloud.power(id, "reboot");
  if (status === "Stopped") await cloud.power(id, "start");
}

/** The fallback if ECS accepts user data only for stopped instances: one stop and one start, like the provider. */
async function storeWhileStopped(
  update: EcsUpdate,
  { id, name }: Host,
  userData: UserData,
  cause: Error,
): Promise<void> {
  update.log.warn(
    `stopping and starting ${name} (${id}): ECS rejected new user data for the running instance (${cause.message})`,
  );
  await changePowerState(update, name, "stop");
  await startInstance(update, { id, name }, userData);
}

/** Starts a stopped instance with this user data. If that fails, the next update tries again. */
export async function startInstance(
  update: EcsUpdate,
  { id, name }: Pick<Host, "id" | "name">,
  userData: UserData,
): Promise<void> {
  await update.cloud.storeUserData(id, encodeUserDataForStop(userData));
  await changePowerState(update, name, "start");
}

/** Stops or starts a server's instance and waits until that has finished. */
async function changePowerState(update: EcsUpdate, server: string, action: "stop" | "start"): Promise<void> {
  const { cloud, transport, settings, pollIntervalMs } = update;
  const { waitMinutes } = settings.gate;
  const [initialStatus, targetStatus] = action === "stop" ? ["Running", "Stopped"] : ["Stopped", "Running"];
  const deadline = Date.now() + waitMinutes * 60_000;

  const check = async (): Promise<Pending | undefined> => {
    const { id, status } = await findHost(transport, server);
    if (status === targetStatus) return undefined;

    // The deadline is checked before the request below, so that this never requests a stop and then fails without
    // waiting for it.
    if (Date.now() >= deadline) {
      throw new Error(
        `${server} (${id}) is ${status} instead of ${targetStatus} after ${waitMinutes} minutes: ` +
          `start it with ${formatStartCommand(id)}, then run \`pulumi up\` again`,
      );
    }

    if (status === initialStatus) await cloud.power(id, action);
    return new Pending(status);
  };
  await poll(check, { timeoutMs: Infinity, intervalMs: pollIntervalMs });
}

/**
 * Stops an instance before the provider changes it, because the provider's own stop may release the instance's
 * capacity. If the instance is `Running` in the Pulumi state, the provider then starts it with this user data.
 * Otherwise the next quorum gate starts it.
 */
export async function stopInstance(update: EcsUpdate, server: string, userData: UserData): Promise<void> {
  const instance = await findHost(update.transport, server);
  const encoded = encodeUserDataForStop(userData);

  update.log.progress(`${server}: stopping the instance`);
  const rejection = await storeWhileRunning(update, instance, encoded);
  await changePowerState(update, server, "stop");
  update.stoppedServers.add(server);
  if (rejection) await update.cloud.storeUserData(instance.id, encoded);
}

function createUpdateError(instance: Host, problem: string, ran: boolean): Error {
  const hint = ran ? getFailedCommandHint(instance, problem) : getUnreachableHint(instance, problem);
  const runbook = formatDocsPath("runbooks/rollout-blocked.md#errors-after-the-gate");
  const message = `failed to update ${instance.name} (${instance.id}): ${problem}. ${hint}\nSee ${runbook}`;
  return ran && finalProblems.test(problem) ? new NonRetryableError(message) : new Error(message);
}

function getFailedCommandHint({ id, name }: Host, problem: string): string {
  if (problem.includes("Consul exits")) return `Correct or revert the change, and run \`pulumi up\` to repair ${name}`;
  if (problem.includes("has no leader")) {
    return (
      `Fix this and run \`pulumi up\` again to resume. To correct or revert the change instead, also add ${name} to ` +
      "consul:gate.skip, because its Consul is running"
    );
  }

  // A server that its peers cannot reach fails every request that needs the leader. A reboot alone does not fix that.
  const fix = problem.includes("Consul does not answer")
    ? `Check that ${serverConnectivityHint}, reboot the instance (${formatRebootCommand(id)}),`
    : "Fix this";
  return `${fix} and run \`pulumi up\` again to resume`;
}

function getUnreachableHint({ id, name }: Host, problem: string): string {
  const hint =
    `Start or reboot the instance (${formatRebootCommand(id)}) and run \`pulumi up\` again, ` +
    `or add ${name} to consul:gate.skip to have it rebooted with the new user data`;
  return commandTimeout.test(problem) ? `Check that ${serverConnectivityHint}. ${hint}` : hint;
}

function formatStartCommand(id: string): string {
  return `\`aliyun ecs StartInstance --InstanceId ${id}\``;
}

function formatRebootCommand(id: string): string {
  return `\`aliyun ecs RebootInstance --InstanceId ${id}\``;
}
