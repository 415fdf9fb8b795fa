import { writeFileSync } from "fs";
import { join } from "path";
import { Api } from "../../../cli/local-cluster/api";
import { NodeProcess } from "../../../cli/local-cluster/processes";
import { ports } from "../../../lib/consul/config";
import { stableJson } from "../../../lib/consul/node";

type Config = Readonly<Record<string, unknown>>;

export interface HandMadeNode {
  readonly name: string;
  readonly address: string;
}

/** A cluster as people set one up by hand. */
export interface HandMadeOptions {
  /** The consul that it runs. */
  readonly consul: string;
  /** Where data and logs are kept. */
  readonly directory: string;
  readonly servers: readonly HandMadeNode[];
  readonly clients: readonly HandMadeNode[];
  /** What its author has written into the configuration of each server, and of each client. */
  readonly server: Config;
  readonly client: Config;
}

/** Its nodes as processes of this machine: their configuration but for what one machine asks. */
export class HandMade {
  private readonly running = new Map<string, NodeProcess>();

  constructor(private readonly options: HandMadeOptions) {}

  get servers(): readonly HandMadeNode[] {
    return this.options.servers;
  }
  get clients(): readonly HandMadeNode[] {
    return this.options.clients;
  }

  /** Starts a node, or one more with a configuration of its own. */
  start(name: string, more: Config = {}): void {
    const { consul, directory, servers, clients, server, client } = this.options;
    const node = [...servers, ...clients].find((one) => one.name === name);
    if (!node) throw new Error(`there is no node ${name}`);
    const own = this.onThisMachine(servers.includes(node) ? server : client, node);
    const file = join(directory, `${name}.json`);
    writeFileSync(file, stableJson({ ...own, ...more }), { mode: 0o600 });
    const log = join(directory, `${name}.log`);
    this.running.set(name, new NodeProcess(consul, ["agent", `-config-file=${file}`], directory, log));
  }

  /** Addresses of loopback in place of interfaces and of all interfaces, and a directory of its own. */
  private onThisMachine(config: Config, { name, address }: HandMadeNode): Config {
    const { addresses, log_file, pid_file, ...others } = config;
    return {
      ...others,
      ...(log_file === undefined ? {} : { log_file: `${this.dataOf(name)}-log` }),
      ...(pid_file === undefined ? {} : { pid_file: `${this.dataOf(name)}.pid` }),
      ...(addresses === undefined ? {} : { addresses: { http: address, dns: address } }),
      node_name: name,
      bind_addr: address,
      client_addr: address,
      data_dir: this.dataOf(name),
      retry_join: this.options.servers.map((server) => server.address),
      // Nobody outside is asked, and nobody waits.
      disable_update_check: true,
      retry_interval: "1s",
    };
  }

  dataOf(name: string): string {
    return join(this.options.directory, name);
  }

  runs(name: string): boolean {
    return this.running.has(name);
  }

  api(name: string, token?: string, timeout?: number): Api {
    const node = [...this.servers, ...this.clients].find((one) => one.name === name);
    return new Api(`http://${node?.address ?? ""}:${ports.http}`, token, timeout);
  }

  /** Ends a node's process as a service manager does. */
  async end(name: string, signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    await this.running.get(name)?.terminate(signal);
    this.running.delete(name);
  }

  /** `consul leave` on a node. */
  async leave(name: string, token?: string): Promise<void> {
    await this.api(name, token)
      .leave()
      .catch(() => undefined); // it may go before it has answered
    await this.running.get(name)?.exited;
    this.running.delete(name);
  }

  async stop(): Promise<void> {
    for (const name of [...this.running.keys()]) await this.end(name, "SIGKILL");
  }
}
