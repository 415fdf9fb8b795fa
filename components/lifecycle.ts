// Resource hooks, with which components attach the steps of an update (lib/update/steps.ts) to their resources. This file
// does not order the steps: Pulumi's dependency graph does. ESLint allows no other file to create a hook or to tell a
// preview from an update.

import * as pulumi from "@pulumi/pulumi";
import { AsyncResource } from "async_hooks";
import type { Send } from "../lib/consul/api/client";
import { readInheritedLocks } from "../lib/consul/lock/operation-lock";
import { UpdateLock } from "../lib/update/lock";
import type { UpdateLog } from "../lib/update/log";
import { failOnInterrupt } from "./pulumi/error-reporting";

export interface Hook<Args = pulumi.ResourceHookArgs> {
  /** Runs first, in previews too. It must change nothing. */
  readonly check?: (args: Args) => unknown;
  readonly preview?: (args: Args) => unknown;
  readonly apply?: (args: Args) => unknown;
  /** Released if the hook fails, which ends the update. */
  readonly lock?: UpdateLock | undefined;
}

/** @param name Pulumi's state refers to hooks by name, so it must never change */
export function createHook(name: string, { check, preview, apply, lock }: Hook): pulumi.ResourceHook {
  const action = pulumi.runtime.isDryRun() ? preview : apply;

  const callback = (args: pulumi.ResourceHookArgs): Promise<void> => {
    const work = async (): Promise<void> => {
      await check?.(args);
      await action?.(args);
    };
    return failOnInterrupt(() => lock?.releaseOnFailure(work) ?? work()).catch(throwRunError);
  };
  // A plugin runs several programs in one process, so the callback is bound to the async context of this one.
  return new pulumi.ResourceHook(name, AsyncResource.bind(callback), { onDryRun: true });
}

/**
 * Runs `work` once the inputs have resolved, in every update and in no preview. Unlike a resource, it leaves nothing in
 * the state that the next update could mistake for success.
 */
export function runAfter<T>(inputs: pulumi.Output<T>, work: (inputs: T) => Promise<unknown>): pulumi.Output<void> {
  const isPreview = pulumi.runtime.isDryRun();

  return inputs.apply(async (resolved) => {
    if (!isPreview) await work(resolved).catch(throwRunError);
  });
}

/** For a query or a check that only an update needs. A preview gets undefined, and so waits for nothing. */
export function unlessPreview<T>(read: () => T): T | undefined {
  return pulumi.runtime.isDryRun() ? undefined : read();
}

/** @param resource the resource that warnings are about */
export function createLog(resource?: pulumi.Resource): UpdateLog {
  return {
    progress: (line) => void pulumi.log.info(line, undefined, undefined, true),
    info: (line) => void pulumi.log.info(line),
    warn: (line) => void pulumi.log.warn(line, resource),
  };
}

/** @param cluster names the cluster in messages */
export function createUpdateLock(send: Send, cluster = pulumi.getStack()): UpdateLock {
  const activity = `pulumi up -s ${pulumi.getStack()}`;
  return new UpdateLock({ send, cluster, activity, inherited: readInheritedLocks(), log: createLog() });
}

/** Releases the lock when the update has finished, failed or been interrupted. */
export async function releaseLockAfter(lock: UpdateLock, finished: pulumi.Output<unknown>): Promise<void> {
  // isSecret is the public way to get a promise that settles with an output.
  await failOnInterrupt(() => pulumi.isSecret(finished)).catch(() => undefined);
  await lock.end();
}

/** Fails the update with the error's message and no stack trace. */
function throwRunError(error: unknown): never {
  throw new pulumi.RunError((error as Error).message);
}
