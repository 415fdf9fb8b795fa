import { ChildProcess, spawn } from "child_process";
import { createSocket } from "dgram";
import { once } from "events";
import { closeSync, openSync } from "fs";
import { createServer } from "net";
import { ports } from "../../lib/consul/config/node-config";
import type { ConsulNode } from "../../lib/consul/node";
import { getProcessIdentity } from "../../lib/util/process-identity";

/** Identifies a process even if its PID is reused later. Stored in run.json. */
export interface ProcessId {
  readonly pid: number;
  /** See `getProcessIdentity`. */
  readonly identity: string;
}

const gracePeriodMs = 10_000;

/** The process that runs a Consul node. */
export class NodeProcess {
  readonly id: ProcessId;
  /** Resolves with the exit status or signal, such as "status 1" or "SIGKILL". Never rejects. */
  readonly exited: Promise<string>;
  private readonly child: ChildProcess;

  /** @throws if the process cannot be started */
  constructor(binary: string, args: readonly string[], directory: string, logFile: string) {
    const log = openSync(logFile, "a", 0o600);
    // In a separate process group, so that Ctrl-C reaches only the supervisor, which then stops the nodes.
    this.child = spawn(binary, args, { cwd: directory, stdio: ["ignore", log, log], detached: true });
    closeSync(log);

    const { pid = 0 } = this.child;
    this.exited = new Promise((resolve) => {
      this.child.once("exit", (status, signal) => {
        killProcessGroup(pid);
        resolve(signal ?? `status ${status ?? "unknown"}`);
      });
      this.child.once("error", (error) => resolve(error.message));
    });
    this.id = { pid, identity: getProcessIdentity(pid) ?? "" };
  }

  signal(signal: NodeJS.Signals): void {
    this.child.kill(signal);
  }

  /** See `terminateProcess`. */
  terminate(signal: NodeJS.Signals): Promise<void> {
    return terminateProcess(this.child, this.exited, signal);
  }
}

/** Kills the children that an exited process left behind, as a container runtime or systemd would. */
function killProcessGroup(pid: number): void {
  try {
    process.kill(-pid, "SIGKILL");
  } catch {
    // The group is already empty.
  }
}

/** Sends a signal, resumes the process in case it is paused, and waits for it to exit. Sends SIGKILL after 10 s. */
export async function terminateProcess(
  child: ChildProcess,
  exited: Promise<unknown>,
  signal: NodeJS.Signals,
): Promise<void> {
  child.kill(signal);
  child.kill("SIGCONT");

  const killTimer = setTimeout(() => child.kill("SIGKILL"), gracePeriodMs);
  await exited;
  clearTimeout(killTimer);
}

/** @throws if a node's address is not assigned to this machine, or one of its ports is in use */
export async function assertPortsAvailable(nodes: readonly ConsulNode[]): Promise<void> {
  type Listener = NodeJS.EventEmitter & { close(): unknown };

  async function probe(listener: Listener, node: ConsulNode, port: number): Promise<void> {
    try {
      await once(listener, "listening");
    } catch (cause) {
      throw new Error(describeBindError(cause as NodeJS.ErrnoException, node, port, nodes), { cause });
    }

    const closed = once(listener, "close");
    listener.close();
    await closed;
  }

  const probes = nodes.flatMap((node) => {
    const tcpPorts = node.role === "server" ? Object.values(ports) : [ports.gossip, ports.http, ports.dns];
    const udpPorts = [ports.gossip, ports.dns];
    return [
      ...tcpPorts.map((port) => probe(createServer().listen(port, node.address), node, port)),
      ...udpPorts.map((port) => probe(createSocket("udp4").bind(port, node.address), node, port)),
    ];
  });
  await Promise.all(probes);
}

function describeBindError(
  { code, message }: NodeJS.ErrnoException,
  { name, address }: ConsulNode,
  port: number,
  allNodes: readonly ConsulNode[],
): string {
  const prefix = `${name} cannot bind to ${address}:${port}`;

  if (code === "EADDRINUSE") {
    return `${prefix}: address already in use. If another cluster is running, stop it or change the node's address`;
  }
  if (code === "EADDRNOTAVAIL") {
    // Linux assigns all of 127.0.0.0/8 to the loopback interface; macOS assigns only 127.0.0.1.
    const addresses = allNodes.map((node) => node.address).join(" ");
    return (
      `${prefix}: the address is not assigned to this machine. ` +
      `Add loopback aliases with: for a in ${addresses}; do sudo ifconfig lo0 alias $a; done`
    );
  }
  return `${prefix}: ${message}`;
}
