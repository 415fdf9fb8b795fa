import { readFileSync } from "fs";

/** User and system time. Linux reports both in hundredths of a second. */
export function readCpuSeconds(pid: number | undefined): number {
  const stat = readFileSync(`/proc/${pid ?? 0}/stat`, "utf8");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[11]) + Number(fields[12])) / 100;
}

/** @param field `VmRSS` is the resident memory now, and `VmHWM` its peak */
export function readMemoryMiB(pid: number | undefined, field: "VmRSS" | "VmHWM" = "VmRSS"): number {
  const status = readFileSync(`/proc/${pid ?? 0}/status`, "utf8");
  return Number(new RegExp(`^${field}:\\s+(\\d+) kB`, "m").exec(status)?.[1]) / 1024;
}

/** Adds up the seconds that the shell's `times` has printed: the user and system time of the shell and its children. */
export function parseShellTimes(output: string): number {
  const times = [...output.matchAll(/(\d+)m\s*([\d.]+)s/g)];
  return times.reduce((sum, [, minutes, seconds]) => sum + 60 * Number(minutes) + Number(seconds), 0);
}
