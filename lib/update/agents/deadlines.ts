import { Agent, Plan } from "./plan";

/** How long a rollout waits, in seconds. There is no limit on the total, which depends on the number of nodes. */
export const defaultTimeouts = {
  /** For a node to pull the new image and validate the configuration, before any agent stops. */
  validation: 300,
  /** For an error such as ErrImagePull to clear during that validation. */
  validationError: 30,
  /** For an error such as ImagePullBackOff or CrashLoopBackOff to clear, if the revision has not worked anywhere. */
  canaryError: 60,
  /** The same if it has. A registry may throttle many nodes that pull at once. */
  error: 180,
  /** For a running agent to become ready, and for Kubernetes to remove or create a pod. */
  ready: 300,
  /** For a pod to start, which includes pulling the image. */
  start: 900,
  /** For the API server to respond again. */
  api: 300,
};

export type Timeouts = typeof defaultTimeouts;

/** Tracks how long each restarting agent has been in each phase. */
export class Deadlines {
  private firstSeen = new Map<string, Map<string, number>>();

  constructor(private readonly timeouts: Timeouts) {}

  /**
   * Returns the agents that have been in their current phase for too long. A phase's clock keeps running until the
   * agent is available, so that a crash loop cannot reset it.
   * @param now in seconds
   */
  findExpired({ restarting, updated }: Plan, now: number): Agent[] {
    const previous = this.firstSeen;
    this.firstSeen = new Map();

    return restarting.filter((agent) => {
      const phase = agent.pod?.phase ?? "missing";
      const phases = previous.get(agent.node) ?? new Map<string, number>();
      const since = phases.get(phase) ?? now;
      this.firstSeen.set(agent.node, phases.set(phase, since));

      return now - since > this.getTimeout(agent, updated.length === 0);
    });
  }

  private getTimeout({ pod }: Agent, isCanary: boolean): number {
    switch (pod?.phase) {
      case "error":
        return isCanary ? this.timeouts.canaryError : this.timeouts.error;
      case "starting":
        return this.timeouts.start;
      // Existing agents are replaced by hand, node by node. Only the limit on a rollout without progress applies.
      case "portsInUse":
      case "ready":
        return Infinity;
      default:
        return this.timeouts.ready;
    }
  }
}
