// The lock that allows one operation at a time on a cluster (docs/operations/servers.md). It is a lease in KV, written
// with check-and-set. A Consul session would not do: it belongs to a node, and operations stop and replace nodes.

import { formatDocsPath } from "../../util/hints";
import { Pending, poll, withTimeout } from "../../util/poll";
import { ConsulError, parseResponse, Send } from "../api/client";
import { describeThisProcess, formatHolder, hasExited, LockHolder, parseHolder } from "./holder";

/** The keys below this prefix describe running operations. They are not data. */
export const operationPrefix = "consul-operation/";
export const operationLockKey = `${operationPrefix}lock`;

/** Passes the IDs of a command's locks to the `pulumi up` that it starts, separated by commas. */
export const inheritedLocksVariable = "CONSUL_ALICLOUD_LOCKS";

export interface OperationLock {
  /** Aborts when the lock is lost. Its reason is an error that says why. */
  readonly lost: AbortSignal;
  /**
   * Takes the lock, or confirms that it is still held. Call it before a change.
   * @throws LockedError, LockUnavailableError, or the reason of `lost`
   */
  hold(): Promise<void>;
  /** For Consul's own snapshot restore, which replaces the key: stops renewing, runs `work`, and writes the lease again. */
  keepAcross<T>(work: () => Promise<T>): Promise<T>;
  /** Never throws: a lock that cannot be released expires. */
  release(): Promise<void>;
}

export interface LockArgs {
  readonly send: Send;
  /** Names the cluster in messages. */
  readonly cluster: string;
  /** What the holder does, as other operators see it. */
  readonly activity: string;
  /** The IDs of the locks of the command that started this operation. While one of them is in place, it suffices. */
  readonly inherited?: readonly string[];
  /** A repair may go through an outage of any length, so it loses the lock only if that is seen to be taken or removed. */
  readonly isRepair?: boolean | undefined;
  readonly onProgress: (line: string) => void;
  /** Ends an attempt to take the lock, including the wait for an abandoned lease. */
  readonly signal?: AbortSignal | undefined;
  readonly leaseMs?: number;
}

/** Another operation holds the lock. */
export class LockedError extends Error {}

/** The lock can be neither read nor written, as in a cluster without a leader. */
export class LockUnavailableError extends Error {}

interface StoredLease {
  readonly holder: LockHolder;
  readonly index: number;
}

interface TransactionResult {
  readonly Results?: readonly { readonly KV: { Key: string; Value: string | null; ModifyIndex: number } }[] | null;
}

const defaultLeaseMs = 90_000;
/** On ECS, each renewal is a Cloud Assistant command, and those have a daily quota. */
const renewalsPerLease = 3;
const pollsPerLease = 9;
const releaseTimeoutMs = 15_000;

const heldIds = new Set<string>();

/** The IDs of the locks that this process holds, for `LockArgs.inherited`. */
export function listHeldLocks(): string[] {
  return [...heldIds];
}

/** The IDs of the locks of the command that started this process. */
export function readInheritedLocks(): string[] {
  return parseLockIds(process.env[inheritedLocksVariable]);
}

export function parseLockIds(text = ""): string[] {
  return text.split(",").filter((id) => id !== "");
}

/** Sends nothing until `hold` is called. */
export function createOperationLock(args: LockArgs): OperationLock {
  return new Lease(args);
}

/** Like `hold`, for a repair: that must go ahead if the cluster cannot store the lock. @returns why it cannot, if so */
export async function holdIfAvailable(lock: OperationLock): Promise<string | undefined> {
  try {
    await lock.hold();
    return undefined;
  } catch (error) {
    if (error instanceof LockUnavailableError) return error.message;
    throw error;
  }
}

class Lease implements OperationLock {
  private readonly loss = new AbortController();
  readonly lost = this.loss.signal;

  private readonly leaseMs: number;
  /** Defined from the first attempt to write the lease until its release. */
  private self: LockHolder | undefined;
  /** The ModifyIndex of the last write. Undefined unless the lock is held. */
  private index: number | undefined;
  /** Measures the time since the last successful write was sent. */
  private getAge = startStopwatch();
  private mustOverwrite = false;
  private timer: NodeJS.Timeout | undefined;
  private queue: Promise<unknown> = Promise.resolve();

  constructor(private readonly args: LockArgs) {
    this.leaseMs = args.leaseMs ?? defaultLeaseMs;
  }

  hold(): Promise<void> {
    return this.enqueue(async () => {
      this.lost.throwIfAborted();
      await (this.index === undefined ? this.acquire() : this.renew());
      this.lost.throwIfAborted();
    });
  }

  async keepAcross<T>(work: () => Promise<T>): Promise<T> {
    await this.enqueue(() => {
      clearTimeout(this.timer);
      return Promise.resolve();
    });
    try {
      return await work();
    } finally {
      // The restored ACLs may reject the write at first. The next renewals then repeat it.
      this.mustOverwrite = this.index !== undefined;
      this.getAge = startStopwatch();
      await this.enqueue(() => this.renew());
    }
  }

  async release(): Promise<void> {
    // A read may still be waiting for a leader. No write has been sent, and none follows after the abort.
    if (this.self === undefined && this.args.signal?.aborted) return;

    // A retry in this process need not wait for a renewal that is still under way.
    if (this.self) heldIds.delete(this.self.id);

    const removal = this.enqueue(() => this.remove()).catch((error: unknown) => (error as Error).message);
    const failure = await withTimeout(removal, releaseTimeoutMs, "no response");

    if (failure === undefined) return;
    this.args.onProgress(`cannot release the lock of ${this.args.cluster}, so it will expire: ${failure}`);
  }

  /** Runs one exchange at a time, because each depends on the index that the previous one wrote. */
  private enqueue<T>(work: () => Promise<T>): Promise<T> {
    const result = this.queue.then(work);
    this.queue = result.catch(() => undefined);
    return result;
  }

  private async acquire(): Promise<void> {
    const { activity, inherited = [], signal } = this.args;
    const self = this.self ?? describeThisProcess(activity);

    for (;;) {
      const stored = await this.read();
      if (stored !== undefined && inherited.includes(stored.holder.id)) return;

      const isFree = stored === undefined || stored.holder.id === self.id || (await this.isAbandoned(stored, self));
      signal?.throwIfAborted();
      if (!isFree) continue;

      this.self = self;
      heldIds.add(self.id);
      if (await this.write(self, stored?.index ?? 0)) return;
    }
  }

  /**
   * Clocks may disagree, so the holder's timestamp can only be a reason to give up. A lease counts as expired only when
   * this process has seen it unchanged for its whole duration.
   * @returns false if the lock has been released or has another holder by now
   * @throws LockedError if the holder is active
   */
  private async isAbandoned({ holder, index }: StoredLease, self: LockHolder): Promise<boolean> {
    const { cluster, onProgress, signal } = this.args;
    const isThisProcess = holder.pid === self.pid && holder.pidScope === self.pidScope && self.pidScope !== "";
    if (isThisProcess ? !heldIds.has(holder.id) : hasExited(holder, self)) return true;

    const looksActive = Math.abs(Date.now() - Date.parse(holder.renewed)) < this.leaseMs;
    if (looksActive) throw this.createLockedError(holder);

    onProgress(
      `the lock of ${cluster} looks abandoned by ${formatHolder(holder)}. ` +
        `Taking it unless it is renewed within ${this.leaseMs / 1000} s`,
    );
    const check = async (): Promise<boolean | Pending> => {
      const current = await this.read();
      if (current?.holder.id !== holder.id) return false;
      if (current.index !== index) throw this.createLockedError(holder);
      return new Pending("the lease is unchanged");
    };
    return poll(check, {
      timeoutMs: this.leaseMs,
      intervalMs: this.leaseMs / pollsPerLease,
      signal,
      onTimeout: () => true,
    });
  }

  private createLockedError(holder: LockHolder): LockedError {
    return new LockedError(
      `${this.args.cluster} is locked by ${formatHolder(holder)}. Wait for it to finish, then try again. If it was ` +
        `killed, try again in ${this.leaseMs / 1000} s (see ${formatDocsPath("reference/architecture.md#one-operation-at-a-time")})`,
    );
  }

  /** Reports a failure through `lost`. */
  private async renew(): Promise<void> {
    const { self, index } = this;
    if (self === undefined || index === undefined || this.lost.aborted) return;

    try {
      if (await this.write(self, this.mustOverwrite ? undefined : index)) return;

      // An earlier write may have succeeded although its response was lost.
      const stored = await this.read();
      if (stored === undefined) this.lose("it was removed");
      else if (stored.holder.id !== self.id) this.lose(`it is locked by ${formatHolder(stored.holder)}`);
      else if (!(await this.write(self, stored.index))) this.lose("another operation took it");
    } catch (error) {
      // Nobody can take the lock while there is no leader, and afterwards a contender must wait for a whole lease.
      const { message } = error as Error;
      const hasExpired = this.getAge() >= this.leaseMs && !message.includes("No cluster leader");
      if (hasExpired && !this.args.isRepair) this.lose(`it has expired: ${message}`);
      else this.scheduleRenewal(this.leaseMs / pollsPerLease);
    }
  }

  private lose(reason: string): void {
    clearTimeout(this.timer);
    this.loss.abort(new Error(`stopped after losing the lock of ${this.args.cluster}: ${reason}`));
  }

  private scheduleRenewal(delayMs: number): void {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => void this.enqueue(() => this.renew()), delayMs).unref();
  }

  private async remove(): Promise<void> {
    const { self, index } = this;
    clearTimeout(this.timer);
    this.self = undefined;
    this.index = undefined;
    if (self === undefined) return;

    heldIds.delete(self.id);
    if (index !== undefined && (await this.transact({ Verb: "delete-cas", Index: index }))) return;

    const stored = await this.read();
    if (stored?.holder.id === self.id) await this.transact({ Verb: "delete-cas", Index: stored.index });
  }

  private async read(): Promise<StoredLease | undefined> {
    // Unlike `get`, this does not fail if the key is missing.
    const result = await this.transact({ Verb: "get-tree" });
    const entry = result?.Results?.find(({ KV }) => KV.Key === operationLockKey)?.KV;
    if (entry === undefined) return undefined;

    return { holder: parseHolder(Buffer.from(entry.Value ?? "", "base64").toString()), index: entry.ModifyIndex };
  }

  /** @param index the ModifyIndex that the key must have, or 0 if it must not exist. @returns whether it had */
  private async write(self: LockHolder, index: number | undefined): Promise<boolean> {
    const getAge = startStopwatch();
    const Value = Buffer.from(JSON.stringify({ ...self, renewed: new Date().toISOString() })).toString("base64");

    const result = await this.transact(
      index === undefined ? { Verb: "set", Value } : { Verb: "cas", Value, Index: index },
    );
    if (result === undefined) return false;

    this.index = result.Results?.[0]?.KV.ModifyIndex;
    this.getAge = getAge;
    this.mustOverwrite = false;
    this.scheduleRenewal(this.leaseMs / renewalsPerLease);
    return true;
  }

  /** @returns undefined if a check-and-set failed */
  private async transact(operation: object): Promise<TransactionResult | undefined> {
    const body = JSON.stringify([{ KV: { ...operation, Key: operationLockKey } }]);
    try {
      const [response] = await this.args.send([{ method: "PUT", path: "txn?consistent", body }]);
      if (response === undefined) throw new Error("no response");
      return parseResponse(response) as TransactionResult;
    } catch (cause) {
      if (cause instanceof ConsulError && cause.response.text.includes("index is stale")) return undefined;
      throw new LockUnavailableError((cause as Error).message, { cause });
    }
  }
}

/** Uses both clocks: the monotonic one stands still while a laptop sleeps, and the other one can be set back. */
function startStopwatch(): () => number {
  const [monotonic, wall] = [performance.now(), Date.now()];
  return () => Math.max(performance.now() - monotonic, Date.now() - wall);
}
