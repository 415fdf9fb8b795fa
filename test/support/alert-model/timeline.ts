// Timelines of faults, for the simulated cluster (simulate.py) and for a real one (real-cluster.ts). Times are in seconds.

import fc from "fast-check";

const serverFaults = [
  /** Consul is stopped, and its instance runs. */
  "crash",
  "powerOff",
  /** Consul is frozen. */
  "hang",
  /** All traffic to and from the other servers and the clients is dropped. */
  "cut",
  /** New connections to its ports 8300 and 8301 are dropped. */
  "blockInbound",
  /** Its new connections to the ports 8300 and 8301 of the others are dropped. */
  "blockOutbound",
] as const;

/** The receiver responds with 503, never responds, or accepts a message and responds too late. */
const receiverFaults = ["reject", "ignore", "slow"] as const;

export interface Fault {
  /** `update` holds the operation lock. `noRoute` keeps one server from the receiver. `denied` revokes its token. */
  readonly kind: (typeof serverFaults | typeof receiverFaults)[number] | "clock" | "update" | "noRoute" | "denied";
  /** Counted from 1. Server 1 is the first leader. */
  readonly server?: number;
  readonly start: number;
  readonly end: number;
  /** If set, the fault lasts for `away` at the start of each `period`. */
  readonly flap?: { readonly period: number; readonly away: number } | undefined;
  /** The error of a wrong clock. */
  readonly offset?: number;
}

export interface Timeline {
  readonly servers: number;
  readonly seconds: number;
  readonly faults: readonly Fault[];
}

export const sampleSeconds = 3;

/** What a client and the receivers have seen. */
export interface History {
  /** One every `sampleSeconds`. `failed` is the fraction of a client's writes that failed. */
  readonly samples: readonly { readonly at: number; readonly failed: number; readonly absent: readonly string[] }[];
  readonly messages: readonly Message[];
  readonly heartbeats: readonly number[];
}

export interface Message {
  readonly at: number;
  readonly status: string;
  readonly alert: string;
  readonly server: string;
  readonly sender: string;
  readonly summary: string;
}

/** The end of a fault that outlasts its timeline. */
export const forever = Number.MAX_SAFE_INTEGER;

export function isActive({ start, end, flap }: Fault, at: number): boolean {
  return start <= at && at < end && (flap === undefined || (at - start) % flap.period < flap.away);
}

export function isServerFault({ kind }: Fault): boolean {
  return serverFaults.some((serverFault) => serverFault === kind);
}

/** Stops each server in turn for `away`, while it holds the lock. */
export function buildRollingUpdate(servers: number, start: number, away: number): Fault[] {
  const step = away + 30;
  const stops = Array.from({ length: servers }, (_, i): Fault => {
    const stop = start + 10 + i * step;
    return { kind: away > 60 ? "powerOff" : "crash", server: servers - i, start: stop, end: stop + away };
  });
  return [{ kind: "update", start, end: start + 10 + servers * step }, ...stops];
}

const between = (min: number, max: number) => fc.integer({ min, max });
const span = fc.tuple(between(60, 600), between(30, 3600)).map(([start, length]) => ({ start, end: start + length }));
const flap = fc
  .tuple(between(40, 400), between(15, 85))
  .map(([period, percent]) => ({ period, away: Math.round((period * percent) / 100) }));

function buildTimelines(servers: number): fc.Arbitrary<Timeline> {
  const server = between(1, servers);
  const during = <T extends object>(fault: fc.Arbitrary<T>) => fc.tuple(fault, span).map(([a, b]) => ({ ...a, ...b }));

  const failure = fc.record({
    kind: fc.constantFrom(...serverFaults),
    server,
    flap: fc.option(flap, { freq: 2, nil: undefined }),
  });
  const offset = fc.constantFrom(-200_000, -4000, -45, 45, 4000, 200_000);
  const disturbance = fc.oneof(
    fc.record({ kind: fc.constant("clock" as const), server, offset }),
    fc.record({ kind: fc.constantFrom(...receiverFaults, "noRoute" as const), server }),
  );

  const failures = fc.array(during(failure), { minLength: 1, maxLength: servers - 1 });
  const update = fc.constantFrom(8, 20, 45, 200, 600).map((away) => buildRollingUpdate(servers, 120, away));
  return fc
    .tuple(
      fc.oneof({ arbitrary: failures, weight: 5 }, { arbitrary: update, weight: 1 }),
      fc.array(during(disturbance), { maxLength: 2 }),
    )
    .map((parts) => parts.flat())
    .map((faults) => ({ servers, faults, seconds: Math.max(...faults.map(({ end }) => end)) + 420 }));
}

/** A longer list starts with the shorter one of the same seed. */
export function generateTimelines(seed: number, count: number): Promise<Timeline[]> {
  return fc.sample<Timeline>(fc.constantFrom(3, 3, 5).chain(buildTimelines), {
    seed,
    numRuns: count,
    plugins: [fc.unbiased()],
  });
}
