// The value of the operation lock: who holds it, and whether that process is known to be gone.

import { spawnSync } from "child_process";
import { createHash, randomUUID } from "crypto";
import { readFileSync, readlinkSync } from "fs";
import { hostname, userInfo } from "os";
import { escapeControlCharacters } from "../../util/escape";
import { getProcessIdentity } from "../../util/process-identity";

export interface LockHolder {
  /** Unique for each time that the lock is taken. */
  readonly id: string;
  readonly user: string;
  readonly host: string;
  readonly pid: number;
  readonly activity: string;
  /** This and `renewed` are ISO times on the holder's clock. */
  readonly since: string;
  readonly renewed: string;
  /** Equal for two processes only if a PID means the same to both. Empty if unknown. */
  readonly pidScope: string;
  /** See `getProcessIdentity`. */
  readonly process: string;
}

const maxFieldLength = 100;

export function describeThisProcess(activity: string): LockHolder {
  const now = new Date().toISOString();
  const pidScope = readPidScope();

  return {
    id: randomUUID(),
    user: readUserName(),
    host: hostname(),
    pid: process.pid,
    activity: activity.slice(0, maxFieldLength),
    since: now,
    renewed: now,
    pidScope,
    process: pidScope === "" ? "" : (getProcessIdentity(process.pid) ?? ""),
  };
}

/** Anyone who may write the key can store anything in it, so this accepts any text and returns printable fields. */
export function parseHolder(text: string): LockHolder {
  let stored: Partial<Record<keyof LockHolder, unknown>> = {};
  try {
    stored = { ...(JSON.parse(text) as object) };
  } catch {
    // An unknown holder, whose lease expires like any other.
  }

  const read = (field: keyof LockHolder): string => {
    const value = stored[field];
    return typeof value === "string" ? escapeControlCharacters(value.slice(0, maxFieldLength), "") : "";
  };
  return {
    id: read("id"),
    user: read("user"),
    host: read("host"),
    pid: Number.isSafeInteger(stored.pid) ? Number(stored.pid) : 0,
    activity: read("activity"),
    since: read("since"),
    renewed: read("renewed"),
    pidScope: read("pidScope"),
    process: read("process"),
  };
}

/** Such as "ana@laptop (pid 4242), running `server replace consul-2` since 2026-03-01T09:30:00Z". */
export function formatHolder({ user, host, pid, activity, since }: LockHolder): string {
  if (activity === "") return "an unknown holder";
  return `${user}@${host} (pid ${pid}), running \`${activity}\` since ${since.replace(/\.\d+Z$/, "Z")}`;
}

/** False if the holder runs elsewhere, because nothing is known about it then. */
export function hasExited(holder: LockHolder, self: LockHolder): boolean {
  if (self.pidScope === "" || holder.pidScope !== self.pidScope || holder.pid <= 0) return false;

  const identity = getProcessIdentity(holder.pid);
  // /proc may hide the processes of other users.
  return identity === undefined ? holder.user === self.user : identity !== holder.process;
}

/** A host name is not enough: containers and laptops can have the same one. */
function readPidScope(): string {
  try {
    const scope =
      process.platform === "linux"
        ? readFileSync("/proc/sys/kernel/random/boot_id", "utf8") + readlinkSync("/proc/self/ns/pid")
        : spawnSync("sysctl", ["-n", "kern.bootsessionuuid"], { encoding: "utf8" }).stdout.trim();
    return scope === "" ? "" : createHash("sha256").update(scope).digest("hex").slice(0, 32);
  } catch {
    return "";
  }
}

function readUserName(): string {
  try {
    return userInfo().username;
  } catch {
    // A container may run with a user ID that has no name.
    return `uid ${process.getuid?.() ?? "unknown"}`;
  }
}
