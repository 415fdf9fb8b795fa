import { spawn, spawnSync } from "child_process";
import { once } from "events";
import { mkdirSync } from "fs";

const unshareArgs = ["--map-root-user", "--mount"];

export function skipWithoutSmallDisks(context: Mocha.Context): void {
  if (spawnSync("unshare", [...unshareArgs, "true"]).status === 0) return;

  console.error("skipped: a small file system requires unshare and permission to create a mount namespace");
  context.skip();
}

/** Mounts a file system that is larger than a segment of Raft's log, in a namespace that ends with this process. */
export async function createSmallDisk(mountPoint: string): Promise<{ path: string; remove: () => void }> {
  mkdirSync(mountPoint);
  const script = 'mount -t tmpfs -o size=256m tmpfs "$0" && echo mounted && exec cat';
  const holder = spawn("unshare", [...unshareArgs, "sh", "-c", script, mountPoint]);
  await once(holder.stdout, "data");

  return { path: `/proc/${holder.pid ?? 0}/root${mountPoint}`, remove: () => void holder.kill("SIGKILL") };
}
