// Ports for a child process that cannot choose its own. A port from `listen(0)` is not safe for that: once it is closed,
// the kernel can assign it to any other socket before the child has bound it.

import { once } from "events";
import { createServer, Server } from "net";

/** Above the ports of a sandbox on a server, and below node ports and the ephemeral ports of Linux and macOS. */
const range = { first: 29_100, last: 29_999 };

/** The first port of a block is its lock, which the kernel releases if this process is killed. */
const blockSize = 4;

export interface ReservedPorts {
  readonly ports: readonly [number, number, number];
  readonly release: () => Promise<void>;
}

/** Reserves three free TCP ports on 127.0.0.1. No other caller on this host gets them until they are released. */
export async function reservePorts(): Promise<ReservedPorts> {
  for (let first = range.first; first < range.last; first += blockSize) {
    const lock = await listenIfFree(first);
    if (lock === undefined) continue;

    const ports = [first + 1, first + 2, first + 3] as const;
    const areFree = await Promise.all(ports.map(isFree));
    if (areFree.every(Boolean)) return { ports, release: () => close(lock) };

    await close(lock);
  }

  throw new Error(`127.0.0.1 has no ${blockSize} consecutive free ports between ${range.first} and ${range.last}`);
}

async function isFree(port: number): Promise<boolean> {
  const server = await listenIfFree(port);
  if (server !== undefined) await close(server);
  return server !== undefined;
}

async function listenIfFree(port: number): Promise<Server | undefined> {
  const server = createServer((socket) => socket.destroy()).unref();
  try {
    await once(server.listen(port, "127.0.0.1"), "listening");
    return server;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EADDRINUSE") return undefined;
    throw error;
  }
}

function close(server: Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()));
}
