// On a saturated node, a container gets at least its CPU request. A quota gives it exactly that, without burning the rest.
import { existsSync, mkdirSync, rmdirSync, writeFileSync } from "fs";
import { join } from "path";

const isCgroupV1 = existsSync("/sys/fs/cgroup/cpu/cpu.shares");
const root = isCgroupV1 ? "/sys/fs/cgroup/cpu" : "/sys/fs/cgroup";
/** Short, because a container that competes for a core waits for milliseconds too. */
const periodUs = 20_000;

/** Holds a process to a quota until the result is disposed. */
export function limitCpu(pid: number, millicores: number): Disposable {
  const group = join(root, `consul-bench-${pid}`);
  const quotaUs = Math.round((periodUs * millicores) / 1000);
  // With a high weight, the rest of the benchmark cannot take a part of the quota.
  const settings = isCgroupV1
    ? { "cpu.cfs_period_us": periodUs, "cpu.cfs_quota_us": quotaUs, "cpu.shares": 20_000 }
    : { "cpu.max": `${quotaUs} ${periodUs}`, "cpu.weight": 2000 };

  mkdirSync(group, { recursive: true });
  for (const [name, value] of Object.entries({ ...settings, "cgroup.procs": pid })) {
    writeFileSync(join(group, name), String(value));
  }

  return {
    [Symbol.dispose]() {
      if (existsSync(`/proc/${pid}`)) writeFileSync(join(root, "cgroup.procs"), String(pid));
      rmdirSync(group);
    },
  };
}
