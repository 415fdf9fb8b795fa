// One core that processes share by their CPU requests, as the containers of a Kubernetes node do.
import { ChildProcess, execFileSync, spawn } from "child_process";
import { once } from "events";
import { existsSync, mkdirSync, rmdirSync, writeFileSync } from "fs";
import { availableParallelism } from "os";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";

const isCgroupV1 = existsSync("/sys/fs/cgroup/cpu/cpu.shares");
const root = join(isCgroupV1 ? "/sys/fs/cgroup/cpu" : "/sys/fs/cgroup", `consul-bench-${process.pid}`);
const nodeMillicores = 1000;

export class BusyNode {
  private readonly requests = new Map<string, number>();
  private readonly otherCores = `1-${availableParallelism() - 1}`;

  /** Moves this process, and those that it starts later, off the node's core. */
  constructor() {
    mkdirSync(root);
    if (!isCgroupV1) writeFileSync(join(root, "cgroup.subtree_control"), "+cpu");
    pin(process.pid, this.otherCores);
  }

  run(container: string, millicores: number, pid: number | undefined): void {
    const directory = join(root, container);
    mkdirSync(directory, { recursive: true });
    this.requests.set(container, millicores);

    writeFileSync(join(directory, isCgroupV1 ? "cpu.shares" : "cpu.weight"), String(millicores));
    writeFileSync(join(directory, "cgroup.procs"), String(pid));
    pin(pid, "0");
  }

  /** The applications request the rest of the node, and use all the CPU that they get. */
  async whileSaturated<T>(work: () => Promise<T>): Promise<T> {
    this.requests.delete("applications");
    const requested = [...this.requests.values()].reduce((sum, millicores) => sum + millicores, 0);
    const applications: ChildProcess = spawn("sh", ["-c", "while :; do :; done"]);
    const exited = once(applications, "exit");

    try {
      this.run("applications", nodeMillicores - requested, applications.pid);
      return await work();
    } finally {
      applications.kill();
      await exited;
    }
  }

  /** Call it after the processes have been stopped. */
  async remove(): Promise<void> {
    await sleep(1000);
    for (const container of this.requests.keys()) rmdirSync(join(root, container));
    rmdirSync(root);
    pin(process.pid, `0,${this.otherCores}`);
  }
}

function pin(pid: number | undefined, cores: string): void {
  execFileSync("taskset", ["--all-tasks", "--cpu-list", "--pid", cores, String(pid)]);
}
