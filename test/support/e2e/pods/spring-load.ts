// What the Spring services of one node send to Consul, with the stack's environment. It uses bare sockets, so that it
// needs much less CPU than what it measures. A pod runs this file as it is, so it imports only Node's own modules.
import { connect, type Socket } from "net";
import { setTimeout as sleep } from "timers/promises";

export interface PodConfig {
  readonly host: string;
  readonly port: number;
  readonly localAddress?: string;
  readonly headers: Readonly<Record<string, string>>;
}

export interface Reply {
  /** 0 without a response. */
  readonly status: number;
  readonly isOld: boolean;
  readonly index: number;
  readonly durationMs: number;
}

export interface Calls {
  /** The path for each service. */
  readonly lookups: readonly string[];
  /** For each pod and service. The more, the more lookups a late answer causes. */
  readonly callsPerSecond: number;
}

export interface LoadEvents {
  onLookup?(reply: Reply): void;
  /** @param index of the answer from which the caller takes an instance */
  onCall?(lookup: string, index: number): void;
}

const lookupTtlMs = 2000;
const heartbeatIntervalMs = 2000;
const tomcatThreads = 200;
/** For all pods together, because the load has one process. */
const maxOpenLookups = 12_000;
const lastChunk = "0\r\n\r\n";

/** A pod's pool of connections. */
export class PodClient {
  private readonly config: PodConfig;
  private readonly idle = new Set<Socket>();
  private readonly sockets = new Set<Socket>();

  constructor(config: PodConfig) {
    this.config = config;
  }

  async send(method: "GET" | "PUT", path: string, body = ""): Promise<Reply> {
    const start = performance.now();
    const socket = this.idle.values().next().value ?? this.connect();
    this.idle.delete(socket);

    const headers = { Host: "consul", "Accept-Encoding": "gzip", ...this.config.headers };
    const lines = Object.entries(method === "PUT" ? { ...headers, "Content-Length": body.length } : headers);
    socket.write(`${method} ${path} HTTP/1.1\r\n${lines.map((line) => `${line.join(": ")}\r\n`).join("")}\r\n${body}`);

    const head = await readResponse(socket);
    if (head === "" || /connection: close/i.test(head)) socket.destroy();
    else this.idle.add(socket);

    return {
      status: Number(head.slice(9, 12)),
      isOld: /x-consul-cache/i.test(head),
      index: Number(/x-consul-index: (\d+)/i.exec(head)?.[1] ?? 1),
      durationMs: performance.now() - start,
    };
  }

  close(): void {
    for (const socket of this.sockets) socket.destroy();
  }

  private connect(): Socket {
    const { host, port, localAddress } = this.config;
    const socket = connect({ host, port, localAddress, noDelay: true });
    this.sockets.add(socket);

    socket.on("error", () => undefined);
    return socket.on("close", () => {
      this.idle.delete(socket);
      this.sockets.delete(socket);
    });
  }
}

/** @returns the status line and the headers, or nothing if the response is incomplete */
function readResponse(socket: Socket): Promise<string> {
  return new Promise((resolve) => {
    let text = "";
    const finish = (head: string): void => {
      socket.off("data", onData).off("close", onClose);
      resolve(head);
    };
    const onClose = () => finish("");

    function onData(chunk: Buffer): void {
      text += chunk.toString("latin1");
      const headLength = text.indexOf("\r\n\r\n") + 4;
      if (headLength < 4) return;

      const head = text.slice(0, headLength);
      const length = /content-length: (\d+)/i.exec(head)?.[1];
      if (length === undefined ? text.endsWith(lastChunk) : text.length >= headLength + Number(length)) finish(head);
    }
    socket.on("data", onData).on("close", onClose);
  });
}

/** Registers an instance with Spring's check. @param service the token must be able to register it */
export async function registerInstance(pod: PodClient, service: string, id: string): Promise<void> {
  const instance = { Name: service, ID: id, Check: { TTL: "20s", Status: "passing" } };
  const { status } = await pod.send("PUT", "/v1/agent/service/register", JSON.stringify(instance));
  if (status !== 200) throw new Error(`cannot register ${id}: status ${status}`);
}

/** Sends one heartbeat at a time, and holds Spring's two watches, until the signal is aborted. */
export async function runBackgroundTasks(pod: PodClient, id: string, signal: AbortSignal): Promise<void> {
  async function sendHeartbeats(): Promise<void> {
    await sleep(Math.random() * heartbeatIntervalMs);
    while (!signal.aborted) {
      const { durationMs } = await pod.send("PUT", `/v1/agent/check/pass/service:${id}`);
      await sleep(Math.max(0, heartbeatIntervalMs - durationMs));
    }
  }

  async function watch(path: string): Promise<void> {
    await sleep(Math.random() * 3000);
    let index = 1;
    while (!signal.aborted) {
      const reply = await pod.send("GET", `${path}&index=${index}`);
      if (reply.status !== 0) index = reply.index;
      await sleep(1000);
    }
  }

  const watches = ["/v1/catalog/services?wait=2s", "/v1/kv/config/application/?recurse&wait=5s"];
  await Promise.all([sendHeartbeats(), ...watches.map(watch)]);
}

/** Sends each lookup once, as pods that have started one after another have done. */
export async function warmUp(pods: readonly PodClient[], lookups: readonly string[]): Promise<void> {
  for (const pod of pods) for (const lookup of lookups) await pod.send("GET", lookup);
}

/**
 * Makes each pod call each service, until the signal is aborted. As in Spring, a call sends a lookup unless one was
 * answered in the last 2 s, even if others are open, and waits for it without a limit.
 */
export async function runCalls(
  pods: readonly PodClient[],
  { lookups, callsPerSecond }: Calls,
  signal: AbortSignal,
  events: LoadEvents = {},
): Promise<void> {
  const maxThreads = Math.min(tomcatThreads, maxOpenLookups / pods.length);
  const callers = pods.flatMap((pod) => {
    const threads = { busy: 0 };
    // The pods have started at different times.
    const expiresAt = () => performance.now() + Math.random() * lookupTtlMs;
    return lookups.map((lookup) => ({ pod, threads, lookup, index: Infinity, expiresAt: expiresAt() }));
  });

  async function call(caller: (typeof callers)[number]): Promise<void> {
    if (performance.now() >= caller.expiresAt) {
      if (caller.threads.busy >= maxThreads) return;

      caller.threads.busy++;
      const reply = await caller.pod.send("GET", caller.lookup);
      caller.threads.busy--;
      if (signal.aborted) return;

      events.onLookup?.(reply);
      if (reply.status !== 200) return;
      Object.assign(caller, { index: reply.index, expiresAt: performance.now() + lookupTtlMs });
    }
    events.onCall?.(caller.lookup, caller.index);
  }

  const start = performance.now();
  let count = 0;
  while (!signal.aborted) {
    for (; count < (callers.length * callsPerSecond * (performance.now() - start)) / 1000; count++) {
      const caller = callers[Math.floor(Math.random() * callers.length)];
      if (caller !== undefined) void call(caller);
    }
    await sleep(2);
  }
}
