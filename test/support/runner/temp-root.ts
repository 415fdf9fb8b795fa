import { existsSync, readFileSync, statfsSync } from "fs";
import { freemem, tmpdir } from "os";

const sharedMemory = "/dev/shm";

/** Leaves room for the tests' processes too. */
const requiredBytes = 8 * 2 ** 30;

function canUseSharedMemory(): boolean {
  const mounts = existsSync("/proc/mounts") ? readFileSync("/proc/mounts", "utf8").split("\n") : [];
  const mount = mounts.findLast((line) => line.includes(` ${sharedMemory} tmpfs rw`));
  if (mount === undefined || mount.includes("noexec")) return false;

  const { bavail, bsize } = statfsSync(sharedMemory);
  return Math.min(bavail * bsize, freemem()) >= requiredBytes;
}

/** Returns the TMPDIR for the tests. Writing Raft's log takes less CPU time in memory. */
export function selectTempRoot(): string {
  return process.env.TMPDIR === undefined && canUseSharedMemory() ? sharedMemory : tmpdir();
}
