import { existsSync, rmSync } from "fs";
import { mkdir, readFile, rm, stat, utimes, writeFile } from "fs/promises";
import { dirname } from "path";
import { Pending, poll } from "../../lib/util/poll";

const heartbeatIntervalMs = 5_000;
const staleAfterMs = 30_000;
const retryIntervalMs = 500;

/** The lock files that this process holds. */
const heldLocks = new Set<string>();

export interface LockOptions {
  readonly lockFile: string;
  /** Called periodically while the lock is held by someone else. */
  readonly onWait: () => void;
}

/**
 * Calls `create` under an exclusive file lock, unless `path` exists. The lock also excludes other callers in this
 * process. Waiting ends as soon as `path` appears, because its creator may take the lock again at once for other work.
 *
 * If two processes ever held the lock at once, the only cost would be a duplicate build, because each renames its
 * result into place atomically.
 */
export async function createOnce(
  path: string,
  { lockFile, onWait }: LockOptions,
  create: () => Promise<void>,
): Promise<void> {
  async function tryCreate(): Promise<Pending | undefined> {
    if (existsSync(path)) return undefined;

    await mkdir(dirname(lockFile), { recursive: true });
    if (!(await tryLock(lockFile))) return new Pending(`${lockFile} is locked`);

    const unlock = keepLock(lockFile);
    try {
      // The previous holder may have finished since the check above.
      if (!existsSync(path)) await create();
      return undefined;
    } finally {
      await unlock();
    }
  }

  let waits = 0;
  await poll(tryCreate, {
    timeoutMs: Infinity,
    intervalMs: retryIntervalMs,
    onWait: () => {
      if (waits++ % 20 === 0) onWait();
    },
  });
}

/**
 * Updates the lock file's modification time as a heartbeat, so that the lock of a dead process expires.
 * @returns a function that releases the lock
 */
function keepLock(file: string): () => Promise<void> {
  const touch = () => void utimes(file, new Date(), new Date()).catch(() => undefined);
  const heartbeat = setInterval(touch, heartbeatIntervalMs);
  const removeOnExit = () => rmSync(file, { force: true });
  process.once("exit", removeOnExit);

  return async () => {
    clearInterval(heartbeat);
    process.off("exit", removeOnExit);
    await rm(file, { force: true });
    heldLocks.delete(file);
  };
}

async function tryCreateLockFile(file: string): Promise<boolean> {
  try {
    await writeFile(file, `${process.pid}\n`, { flag: "wx" });
    heldLocks.add(file);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
    return false;
  }
}

async function isStale(file: string): Promise<boolean> {
  try {
    const [{ mtimeMs }, content] = await Promise.all([stat(file), readFile(file, "utf8")]);
    if (Date.now() - mtimeMs > staleAfterMs) return true;

    // Signal 0 only checks that the process exists.
    const holderPid = Number(content);
    if (holderPid > 0) process.kill(holderPid, 0);
    return false;
  } catch (error) {
    // ESRCH: the holder has exited. ENOENT: the lock was just released. EPERM: the holder is running as another user.
    return ["ESRCH", "ENOENT"].includes((error as NodeJS.ErrnoException).code ?? "");
  }
}

/** Takes the lock if it is free or stale. */
async function tryLock(file: string): Promise<boolean> {
  if (await tryCreateLockFile(file)) return true;

  // If this process was suspended, its own lock has missed heartbeats but is still held.
  if (heldLocks.has(file) || !(await isStale(file))) return false;

  await rm(file, { force: true });
  return tryCreateLockFile(file);
}
