// Timelines with a known verdict, which the simulated cluster and a real one must both reach.

import { buildRollingUpdate, forever, History, Timeline } from "./timeline";

export interface Scenario {
  readonly timeline: Timeline;
  /** The result of `listMessages`. */
  readonly expected: readonly string[];
  /** An expected message that a slow host may send only after the timeline, because it sees fewer episodes. */
  readonly mayBeLate?: string;
}

export const scenarios = {
  "a dead server and a second one that keeps crashing": {
    timeline: {
      servers: 3,
      seconds: 330,
      faults: [
        { kind: "crash", server: 3, start: 15, end: forever },
        { kind: "crash", server: 2, start: 30, end: forever, flap: { period: 105, away: 30 } },
      ],
    },
    expected: ["firing ConsulNoLeader", "firing ConsulServerDown server-3"],
    mayBeLate: "firing ConsulNoLeader",
  },
  "a leader that accepts no connections": {
    timeline: {
      servers: 3,
      seconds: 240,
      faults: [{ kind: "blockInbound", server: 1, start: 15, end: forever }],
    },
    expected: ["firing ConsulWritesFailing"],
  },
  "a server that is cut off most of the time": {
    timeline: {
      servers: 3,
      seconds: 330,
      faults: [{ kind: "cut", server: 2, start: 15, end: forever, flap: { period: 120, away: 75 } }],
    },
    expected: ["firing ConsulServerDown server-2"],
  },
  "a rolling update": {
    timeline: { servers: 3, seconds: 210, faults: buildRollingUpdate(3, 15, 20) },
    expected: [],
  },
} satisfies Record<string, Scenario>;

/** Sorted, because the order of two incidents depends on timing. */
export function listMessages({ messages }: History): string[] {
  return messages.map(({ status, alert, server }) => `${status} ${alert} ${server}`.trim()).sort();
}
