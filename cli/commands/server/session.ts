import { holdIfAvailable, OperationLock } from "../../../lib/consul/operation-lock";
import { formatDocsPath } from "../../../lib/hints";
import { QuorumGate } from "../../../lib/transport/quorum-gate";
import { Transport } from "../../../lib/transport/transport";
import { createServerControl, ServerControl } from "../../deployment/server-control";
import { createUnknownServerError, describeStoppedHost } from "../../deployment/server-shell";
import { createServerTransport, TransportOptions } from "../../deployment/server-transport";
import type { Stack, StackOptions } from "../../deployment/stack";
import { showProgress } from "../../framework/output";

export type ServerOptions = StackOptions & TransportOptions;

/** Access to the servers that a stack's settings list. */
export interface Session {
  readonly stack: Stack;
  readonly options: ServerOptions;
  readonly transport: Transport;
  readonly control: ServerControl;
  /** Undefined while a plan is only shown. */
  readonly lock: OperationLock | undefined;
}

const pollIntervalMs = 1000;

/** @param stack the stack that manages the servers */
export function openSession(stack: Stack, options: ServerOptions, lock?: OperationLock): Session {
  const transport = createServerTransport(stack, options);
  const control = createServerControl(stack, transport, options);

  // The gate before a stop can wait for minutes, in which the lock may have been lost.
  const stop = async (server: string): Promise<void> => {
    if (lock) await holdIfAvailable(lock);
    await control.stop(server);
  };
  return { stack, options, transport, control: { ...control, stop }, lock };
}

/** @param repaired servers that must be healthy even if gate.skip lists them */
export function createGate(
  { stack, transport }: Session,
  signal: AbortSignal,
  repaired: readonly string[] = [],
): QuorumGate {
  const { gate, migration } = stack.settings;

  return new QuorumGate({
    transport,
    settings: { gate: { ...gate, skip: gate.skip.filter((name) => !repaired.includes(name)) }, migration },
    pollIntervalMs,
    signal,
    onProgress: (line) => showProgress(`  ${line}`, true),
    createError: ({ message }) => new Error(`${message}\nSee ${formatDocsPath("runbooks/server-down.md")}`),
  });
}

/** @throws if the stack has no such server, or its instance is not running */
export async function assertControllable({ stack, transport }: Session, servers: readonly string[]): Promise<void> {
  const hosts = await transport.list();

  for (const server of servers) {
    const host = hosts.find(({ name }) => name === server);
    if (host === undefined) throw createUnknownServerError(transport, server);

    // A pod in a crash loop and a process that has ended can still be controlled.
    const isDown = stack.settings.servers?.platform === "ecs" ? host.status !== "Running" : host.status === "missing";
    if (isDown) throw new Error(`${describeStoppedHost(host)} (see ${formatDocsPath("runbooks/server-down.md")})`);
  }
}

/** A sentence for the end of a repair, with a leading space. Empty if gate.skip lists none of the servers. */
export function formatSkipReminder({ stack }: Session, servers: readonly string[]): string {
  const skipped = servers.filter((name) => stack.settings.gate.skip.includes(name));
  return skipped.length === 0 ? "" : ` Remove ${skipped.join(", ")} from consul:gate.skip and deploy.`;
}
