import { generateKeyPairSync } from "crypto";
import { Cloud, PowerAction } from "../../lib/alicloud/cloud";
import { Command, probeQuorum } from "../../lib/consul/commands";
import { listServerPods } from "../../lib/pod/pod";
import { Sample, sampling } from "../../lib/consul/quorum";
import { CommandResult, Host, Transport } from "../../lib/transport/transport";

type Mutable<T> = T extends (infer U)[] | readonly (infer U)[]
  ? Mutable<U>[]
  : T extends object
    ? { -readonly [K in keyof T]: Mutable<T[K]> }
    : T;

/** A sample that tests can modify to simulate a fault. */
export type MutableSample = Mutable<Sample>;

/** The servers of a FakeCloud. */
export interface FakeServers {
  readonly names: readonly string[];
  readonly version: string;
  /** Defaults to the first server. */
  leader?: string;
  /** Digests of the running configuration by server name. */
  configDigests?: Record<string, string>;
}

/** Formats a command as its scripts and their arguments, for assertions in tests. */
export function summarizeCommand(command: Command): string {
  return command.map(({ script, args }) => [script, ...args].join(" ")).join("; ");
}

export function isQuorumProbe(command: Command): boolean {
  return command[0]?.script === probeQuorum()[0]?.script;
}

/**
 * A fake ECS API in which every instance is running and every server is a healthy voter. `npm start` and
 * `npm run preview` use it to run the program offline. Tests subclass it to change the servers' responses.
 */
export class FakeCloud implements Cloud {
  /** The commands that were run, in order. */
  readonly commands: Command[] = [];
  /** The stored user data by instance ID. Contains secrets. */
  readonly storedUserData = new Map<string, string>();
  /** The requested power actions, such as "stop i-consul-1". */
  readonly powerActions: string[] = [];

  constructor(protected readonly servers: FakeServers) {}

  /** Records that a server now runs the configuration with this digest. */
  setRunningConfig(server: string, configDigest: string): void {
    this.servers.configDigests = { ...this.servers.configDigests, [server]: configDigest };
  }

  machines(): Promise<Host[]> {
    return Promise.resolve(this.servers.names.map((name) => ({ id: `i-${name}`, name, status: "Running" })));
  }

  async findInstance(id: string): Promise<Host | undefined> {
    return (await this.machines()).find((instance) => instance.id === id);
  }

  run(ids: readonly string[], command: Command): Promise<ReadonlyMap<string, CommandResult>> {
    this.commands.push(command);
    return Promise.resolve(new Map(ids.map((id) => [id, this.respond(id.replace(/^i-/, ""), command)])));
  }

  storeUserData(id: string, userData: string): Promise<void> {
    this.storedUserData.set(id, userData);
    return Promise.resolve();
  }

  readUserData(id: string): Promise<string | undefined> {
    return Promise.resolve(this.storedUserData.get(id));
  }

  listAllowedTypes(): Promise<string[] | undefined> {
    return Promise.resolve(undefined);
  }

  readRenewal(): Promise<undefined> {
    return Promise.resolve(undefined);
  }

  listExistingDisks(ids: readonly string[]): Promise<string[]> {
    return Promise.resolve([...ids]);
  }

  power(id: string, action: PowerAction): Promise<void> {
    this.powerActions.push(`${action} ${id}`);
    return Promise.resolve();
  }

  /** Simulates a command on one server. */
  protected respond(server: string, command: Command): CommandResult {
    const [firstCall] = command;
    if (firstCall?.script === "remote/instance/upload.sh") return { output: fakeUploadKey() };
    if (firstCall?.script === "remote/instance/apply.sh") {
      const [configDigest = "", action] = firstCall.args;
      this.setRunningConfig(server, configDigest);
      return { output: action === "restart" ? "restarted\n" : "reloaded\n" };
    }
    if (firstCall?.script === "remote/instance/certificate.sh") return { output: fakeCertificateDates() };
    if (firstCall?.script === "remote/consul/request.sh") return { output: fakeRequestOutput };
    if (isQuorumProbe(command)) return { output: toJsonLines(createHealthySamples(this.servers, server)) };
    return { output: "" };
  }
}

/** Creates a fake Kubernetes transport in which every pod is running and every server is a healthy voter. */
export function createFakePodTransport(count: number, version: string): Transport {
  const names = listServerPods(count, "").map(({ name }) => name);
  const respond = (server: string, command: Command): CommandResult => {
    if (command[0]?.script === "remote/consul/request.sh") return { output: fakeRequestOutput };
    return { output: isQuorumProbe(command) ? toJsonLines(createHealthySamples({ names, version }, server)) : "" };
  };
  return {
    names,
    list: () => Promise.resolve(names.map((name) => ({ id: name, name, status: "Running" }))),
    run: (pods, command) => Promise.resolve(new Map(pods.map(({ id, name }) => [id, respond(name, command)]))),
  };
}

/** What request.sh prints for a transaction that succeeds and finds no lock, as if no other operation ever ran. */
export const fakeRequestOutput = '{"Results":[{"KV":{"Key":"","ModifyIndex":1}}]} 200';

/** Returns what upload.sh prints: a new public key. */
export function fakeUploadKey(): string {
  const { publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  return publicKey.export({ type: "spki", format: "pem" });
}

/** Returns what certificate.sh prints for a certificate that is valid for another year. */
export function fakeCertificateDates(): string {
  const now = Date.now();
  const inDays = (days: number) => new Date(now + days * 86_400_000).toUTCString();
  return `notBefore=${inDays(-1)}\nnotAfter=${inDays(365)}\n${Math.floor(now / 1000)}\n`;
}

/** Returns the samples that quorum.sh prints on one server of a healthy cluster. */
export function createHealthySamples(servers: FakeServers, server: string): MutableSample[] {
  return Array.from({ length: sampling.samples }, () => createHealthySample(servers, server));
}

function createHealthySample(servers: FakeServers, server: string): MutableSample {
  const { names, version } = servers;
  const leader = servers.leader ?? names[0];
  const getAddress = (name: string) => `10.0.0.${names.indexOf(name) + 1}:8300`;
  const healthy = { SerfStatus: "alive", Version: version, Healthy: true, Voter: true };
  return {
    leader: getAddress(leader ?? ""),
    health: { Servers: names.map((Name) => ({ Name, ...healthy, Leader: Name === leader, LastIndex: 100 })) },
    raft: {
      Servers: names.map((Node) => ({
        ID: `id-of-${Node}`,
        Node,
        Address: getAddress(Node),
        Leader: Node === leader,
        Voter: true,
        LastIndex: 100,
      })),
    },
    members: names.map((Name) => ({ Name, Status: 1 })),
    self: { state: server === leader ? "Leader" : "Follower", applied_index: "100" },
    runs: servers.configDigests?.[server] ?? "",
    minQuorum: names.length,
  };
}

function toJsonLines(samples: readonly MutableSample[]): string {
  return samples.map((sample) => `${JSON.stringify(sample)}\n`).join("");
}
