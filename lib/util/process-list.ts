import { spawnSync } from "child_process";
import { readdirSync, readFileSync, readlinkSync } from "fs";

export interface ProcessEntry {
  readonly pid: number;
  readonly parentPid: number;
  /** Starts with the program. Without /proc, an argument that contains a space is split. */
  readonly args: readonly string[];
}

/** Whether `listProcesses` keeps an argument with spaces in one piece. */
export function hasExactArgs(): boolean {
  return process.platform === "linux";
}

/** Lists the processes that this one can see. Empty if the system has neither /proc nor `ps`. */
export function listProcesses(): ProcessEntry[] {
  try {
    // Many container images have no `ps`.
    return hasExactArgs() ? listFromProc() : listFromPs();
  } catch {
    return [];
  }
}

/** The directory and the initial environment of a process. Undefined without /proc, and for another user's process. */
export function readProcessContext(pid: number): { cwd: string; env: NodeJS.ProcessEnv } | undefined {
  if (process.platform !== "linux") return undefined;

  try {
    const variables = [...readFileSync(`/proc/${pid}/environ`, "utf8").matchAll(/([^=\0]+)=([^\0]*)/g)];
    const env = Object.fromEntries(variables.map(([, name = "", value]) => [name, value]));
    return { cwd: readlinkSync(`/proc/${pid}/cwd`), env };
  } catch {
    return undefined;
  }
}

function listFromProc(): ProcessEntry[] {
  const pids = readdirSync("/proc").filter((name) => /^\d+$/.test(name));

  return pids.flatMap((pid) => {
    try {
      const parentPid = /^PPid:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1];
      const args = readFileSync(`/proc/${pid}/cmdline`, "utf8").replace(/\0$/, "").split("\0");
      return { pid: Number(pid), parentPid: Number(parentPid), args };
    } catch {
      // It has just exited, or belongs to another user.
      return [];
    }
  });
}

export function listFromPs(): ProcessEntry[] {
  const options = { encoding: "utf8", maxBuffer: Infinity } as const;
  const { stdout } = spawnSync("ps", ["-A", "-ww", "-o", "pid=", "-o", "ppid=", "-o", "args="], options);

  const lines = stdout.trim().split("\n");
  return lines.map((line) => {
    const [pid, parentPid, ...args] = line.trim().split(/\s+/);
    return { pid: Number(pid), parentPid: Number(parentPid), args };
  });
}
