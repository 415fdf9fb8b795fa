// Resource hooks, with which components attach the steps of an update (lib/update/steps.ts) to their resources. This file
// does not order the steps: Pulumi's dependency graph does. ESLint allows no other file to create a hook or to tell a
// preview from an update.

import * as pulumi from "@pulumi/pulumi";
import { AsyncResource } from "async_hooks";
import type { Send } from "../lib/consul/api/client";
import { readInheritedLocks } from "../lib/consul/lock/operation-lock";
import { UpdateLock } from "../lib/update/lock";
import type { UpdateLog } from "../lib/update/log";
import { escapeControlCharacters } from "../lib/util/escape";
import { withPollSignal } from "../lib/util/poll";
import { keepErrorsOnScreen } from "./pulumi/error-reporting";
import { createRunError, failUpdate } from "./pulumi/failure";
import { usesPlan } from "./pulumi/operation";
import { applyEvenIfUnknown } from "./pulumi/resolve-output";
import { getOperation, getRun, Run } from "./pulumi/run";
import { createMockHook } from "./pulumi/sdk";
import { getStackReference } from "./pulumi/stack-reference";

export interface Hook<Args = pulumi.ResourceHookArgs> {
  /** Runs before `preview` or `apply`, so in both previews and updates. The check must change nothing. */
  readonly check?: (args: Args) => unknown;
  readonly preview?: (args: Args) => unknown;
  readonly apply?: (args: Args) => unknown;
  /** The cluster's lock. A failure of the hook ends the update, so the lock is released if the hook fails. */
  readonly lock?: UpdateLock | undefined;
}

/** @param name the hook's name. Pulumi's state refers to hooks by name, so the name must never change */
export function createHook(name: string, { check, preview, apply, lock }: Hook): pulumi.ResourceHook {
  const run = getRun();
  const action = pulumi.runtime.isDryRun() ? preview : apply;

  const callback = (args: pulumi.ResourceHookArgs): Promise<void> => {
    const work = async (): Promise<void> => {
      await check?.(args);
      await action?.(args);
    };
    return runTask(run, () => lock?.releaseOnFailure(work) ?? work(), { isHook: true });
  };
  const opts = { onDryRun: true };
  if (run.isMocked) return createMockHook({ name, callback: run.isUnitTest ? () => undefined : callback, opts });

  // A plugin runs several programs in one process, so the callback is bound to the async context of the program that
  // creates the hook.
  return new pulumi.ResourceHook(name, AsyncResource.bind(callback), opts);
}

/**
 * Returns options that keep a refresh from calling the hooks of a component.
 *
 * A refresh that runs the program also updates components, and calls their hooks. But the refresh skips a component
 * that depends on a resource that does not exist. So these options add a dependency on a Stash resource, which a
 * refresh never creates.
 *
 * A destroy would skip the component in the same way, but would leave an invalid state if the destroy then failed. So a
 * destroy gets no such dependency, and the hooks themselves must do nothing in a destroy.
 */
export function skipInRefresh(name: string, opts: pulumi.ComponentResourceOptions): pulumi.ComponentResourceOptions {
  if (getOperation() !== "refresh") return opts;

  return { ...opts, dependsOn: new pulumi.Stash(`${name}-awaits-update`, { input: "" }) };
}

/**
 * Whether the program is running a real update. False in a preview, in a user's unit test, and in a refresh or a
 * destroy that runs the program.
 */
export function isUpdating(): boolean {
  return !pulumi.runtime.isDryRun() && !getRun().isUnitTest && getOperation() === "update";
}

/**
 * Runs `work` once the inputs have resolved, in every update and in no other operation. Unlike a resource, this
 * function records nothing in Pulumi's state, so the next update cannot mistake failed work for finished work.
 */
export function runAfter<T>(inputs: pulumi.Output<T>, work: (inputs: T) => Promise<unknown>): pulumi.Output<void> {
  const run = getRun();
  const isUpdate = isUpdating();

  return inputs.apply(async (resolved) => {
    if (!isUpdate) return;

    // With `--continue-on-error`, the inputs resolve even if a hook of the resource that produces them has failed.
    if (run.failure) throw run.failure;

    await runTask(run, () => work(resolved), { isHook: false });
  });
}

/**
 * Like `inputs.apply`, for a callback that lists a resource's dependencies. A preview calls the callback even if the
 * inputs are unknown, because an update must have exactly the dependencies that the preview saved in its plan.
 */
export function applyInPreviewToo<T>(
  inputs: pulumi.Output<unknown>,
  callback: () => pulumi.Input<T>,
): pulumi.Output<T> {
  return pulumi.runtime.isDryRun() ? applyEvenIfUnknown(inputs, callback) : inputs.apply(callback as () => T);
}

/**
 * Makes a value unknown in a preview that produces a plan. Use this function for a value that can change between the
 * preview and the update, such as a number of days. If the plan recorded the value, an update that found a different
 * value would violate the plan.
 */
export function unknownInPlan<T>(value: pulumi.Output<T>): pulumi.Output<T> {
  const isPlanned = pulumi.runtime.isDryRun() && usesPlan(getRun().cli);
  return isPlanned ? (pulumi.output(pulumi.unknown) as pulumi.Output<unknown> as pulumi.Output<T>) : value;
}

/**
 * Calls `read`, a query or a check that only an update needs. In any other operation, such as a preview, returns
 * undefined without calling `read`.
 */
export function onlyInUpdate<T>(read: () => T): T | undefined {
  return isUpdating() ? stopWithRun(read) : undefined;
}

/** Calls `work`, and cancels any waits and retries inside `work` when this run of the Pulumi program ends. */
export function stopWithRun<T>(work: () => T): T {
  const { isMocked, signal } = getRun();
  return isMocked ? work() : withPollSignal(signal, work);
}

/**
 * Tells the user that nothing was changed. Call this function before rejecting an update that has not changed any of
 * the cluster's resources.
 */
export function reportRejection(cluster: string): Promise<void> {
  return keepErrorsOnScreen(`the update was rejected, and nothing was changed in the cluster "${cluster}"`);
}

/** @param resource the resource that warnings are about */
export function createLog(resource?: pulumi.Resource): UpdateLog {
  return {
    progress: (line) => void pulumi.log.info(escapeControlCharacters(line), undefined, undefined, true),
    info: (line) => void pulumi.log.info(escapeControlCharacters(line)),
    warn: (line) => void pulumi.log.warn(escapeControlCharacters(line), resource),
  };
}

/** @param cluster the name by which messages refer to the cluster */
export function createUpdateLock(send: Send, cluster = pulumi.getStack()): UpdateLock {
  const activity = `pulumi up -s ${getStackReference()}`;
  // The request that releases the lock must still be sent after the run has ended. The end of the run cancels the waits
  // and retries of a step, so requests are sent outside the step's async context, even if a step releases the lock.
  const sendOutsideSteps = AsyncResource.bind(send);
  return new UpdateLock({
    send: sendOutsideSteps,
    cluster,
    activity,
    inherited: readInheritedLocks(),
    log: createLog(),
  });
}

/** Releases the lock when `finished` settles, or when the update ends in any other way, such as by a failure. */
export async function releaseLockAfter(lock: UpdateLock, finished: pulumi.Output<unknown>): Promise<void> {
  // After a failure, `finished` may never settle, so the end of the run releases the lock too.
  let ended: Promise<void> | undefined;
  const end = (): Promise<void> => (ended ??= lock.end());
  getRun().onEnd(end);

  // The result does not matter: isSecret is the public API that returns a promise that settles when an output does.
  await pulumi.isSecret(finished).catch(() => undefined);
  await end();
}

/** If `work` throws, fails the update with the error's message and no stack trace. */
async function runTask(run: Run, work: () => Promise<unknown>, options: { isHook: boolean }): Promise<void> {
  try {
    await run.track(() => stopWithRun(work));
  } catch (cause) {
    const error = createRunError(escapeControlCharacters((cause as Error).message));
    const isPrinted = failUpdate(error, options);
    await keepErrorsOnScreen();
    throw isPrinted ? createRunError("stopping after an error") : error;
  }
}
