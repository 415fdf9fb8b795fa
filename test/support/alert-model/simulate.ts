import { execFileSync } from "child_process";
import { join } from "path";
import { AlertRun, findPython, renderAlertScript } from "../local/alert-script";
import { History, Timeline } from "./timeline";

export const python = findPython();

export interface SimulatedHistory extends History {
  /** The keys that remain in KV. */
  readonly records: readonly string[];
  /** What `status` would read from the servers at the end. */
  readonly flapping: readonly string[];
  /** How many entries the scripts have added to the Raft log. */
  readonly raftEntries: number;
}

/** Which script a server runs from which time on. Without `release`, it is that of this checkout. */
export type Deployments = (
  server: number,
) => readonly { readonly at: number; readonly release?: AlertRun["release"] }[];

/** Runs the real alert script through each timeline, on a simulated cluster and clock. */
export function simulate(
  timelines: readonly Timeline[],
  getDeployments: Deployments = () => [{ at: 0 }],
): SimulatedHistory[] {
  const jobs = timelines.map((timeline) => {
    const servers = Array.from({ length: timeline.servers }, (_, i) => ({
      name: `server-${i + 1}`,
      address: `10.0.0.${i + 1}`,
    }));
    const urls = { webhookUrl: "http://receiver.invalid/", heartbeatUrl: "http://heartbeat.invalid/" };
    const alerts = { ...urls, servers, snapshotEveryHours: 6 };

    const releases = servers.map(({ name }, i) =>
      getDeployments(i + 1).map(({ at, release }) => ({ at, ...renderAlertScript({ server: name, alerts, release }) })),
    );
    return { timeline, releases };
  });

  const options = { input: JSON.stringify(jobs), encoding: "utf8", maxBuffer: Infinity } as const;
  return JSON.parse(execFileSync(python, ["-IS", join(__dirname, "simulate.py")], options)) as SimulatedHistory[];
}
