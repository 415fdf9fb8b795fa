import { failOver, selectLastError, toError } from "../../util/failover";
import { hasStatus } from "../../kubernetes/api";
import { Pending, poll, retry } from "../../util/poll";
import { AgentDaemonSet } from "./daemon-set";
import { Deadlines, defaultTimeouts, Timeouts } from "./deadlines";
import * as messages from "./messages";
import { Placement } from "./placement";
import { Agent, findBrokenNodes, findLapsedNodes, getWindow, isSurging, Plan, planRollout, RolloutState } from "./plan";

export interface RolloutOptions {
  /** `updatePace.maxUnavailable`, if it is set. */
  readonly maxUnavailable?: number | string | undefined;
  /** The result of `findBrokenNodes` from before the DaemonSet was changed. Undefined if it was not changed. */
  readonly brokenBeforeUpdate?: readonly string[] | undefined;
  readonly timeouts?: Timeouts;
  readonly onProgress: (line: string) => void;
  readonly onWarning: (message: string) => void;
}

const pollIntervalMs = 250;
const retryIntervalMs = 2_000;
const placementMaxAgeSeconds = 15;
const maxAgentsToQuery = 3;

/**
 * Waits until every working node runs the DaemonSet's current revision, and restarts agents that Kubernetes would not
 * restart soon enough. It keeps no state outside the cluster, so it can be interrupted and repeated. For the cache,
 * which Kubernetes updates with `maxSurge`, it deletes only the old pods of broken nodes and of nodes whose new pod is
 * available.
 * @throws with the node, the pod and the reason if new agents fail
 */
export async function rollOutAgents(daemonSet: AgentDaemonSet, options: RolloutOptions): Promise<void> {
  const rollout = new AgentRollout(daemonSet, options);
  try {
    await rollout.run();
  } catch (error) {
    if (!hasStatus(error, 404)) throw error;
    options.onWarning(`${error.message}. To recreate it, run \`pulumi up --refresh\``);
  }
}

class AgentRollout {
  private readonly subject: string;
  private readonly timeouts: Timeouts;
  private readonly deadlines: Deadlines;
  private alreadyBroken: ReadonlySet<string> | undefined;
  private placement: Placement | undefined;
  private placementReadAt = -Infinity;
  private canDeletePods = true;
  private mostUpdated = -1;
  private progressAt = getSeconds();
  private lastBusyAt = getSeconds();
  private lastProgressLine = "";
  private readonly warned = new Set<string>();

  constructor(
    private readonly daemonSet: AgentDaemonSet,
    private readonly options: RolloutOptions,
  ) {
    this.subject = `${messages.getNoun(daemonSet.ref)}s`;
    this.timeouts = options.timeouts ?? defaultTimeouts;
    this.deadlines = new Deadlines(this.timeouts);
  }

  async run(): Promise<void> {
    try {
      await repeatUntilOver(() => this.step(), pollIntervalMs);
    } catch (error) {
      if (!hasStatus(error, 403)) throw error;

      this.options.onWarning(messages.formatDeniedWarning(error.message, this.daemonSet.ref));
      await repeatUntilOver(() => this.checkStatusOnly(), retryIntervalMs);
    }
  }

  /** @returns whether the rollout is over */
  private async step(): Promise<boolean> {
    const state = await this.readWithRetry(() => this.daemonSet.poll());
    if (state === undefined) {
      this.checkProgress(0, this.timeouts.ready, "the DaemonSet controller has not seen the change");
      return false;
    }

    const { maxUnavailable, brokenBeforeUpdate } = this.options;
    this.alreadyBroken ??= new Set(brokenBeforeUpdate ?? [...findBrokenNodes(state), ...findLapsedNodes(state)]);
    const plan = planRollout(state, { maxUnavailable, alreadyBroken: this.alreadyBroken, placement: this.placement });

    if (plan.done) {
      // The last nodes of a surge still have their previous pods.
      await this.restart(plan.restart);
      if (plan.skipped.length > 0) {
        this.options.onWarning(messages.formatSkippedWarning(plan.skipped, this.daemonSet.ref));
      }
      return true;
    }

    if (!this.daemonSet.canReadNodes) this.warnOnce("nodes", messages.nodesDeniedWarning);
    this.showProgress(messages.formatProgress(plan, this.daemonSet.ref));
    this.checkDeadlines(state, plan);

    // The query can be slow, so poll again before acting on its result.
    if (this.needsPlacement(state, plan)) await this.refreshPlacement(state, plan);
    else await this.restart(plan.restart);

    return this.giveUpIfBlocked(plan);
  }

  private checkDeadlines(state: RolloutState, plan: Plan): void {
    const { ready, start } = this.timeouts;
    const { updated, restarting } = plan;

    // For agents that reach no deadline of their own, such as one that alternates between ready and not ready.
    const stalled = this.trackProgress(updated.length) > start + ready + state.minReadySeconds;
    const failed = stalled ? restarting : this.deadlines.findExpired(plan, getSeconds());
    if (failed.length > 0) throw new Error(messages.formatFailure(failed, plan, this.daemonSet.ref));

    if (restarting.length > 0) this.lastBusyAt = getSeconds();
    if (getSeconds() - this.lastBusyAt > ready) {
      const detail = `${state.missingPods} pods are missing and ${plan.outdated.length} are outdated`;
      throw new Error(messages.formatStall(detail, this.daemonSet.ref));
    }
  }

  private needsPlacement(state: RolloutState, { outdated }: Plan): boolean {
    if (isSurging(state)) return false;

    const restartsSeveral = outdated.length > 0 && getWindow(state, this.options.maxUnavailable, true) > 1;
    return restartsSeveral && getSeconds() - this.placementReadAt > placementMaxAgeSeconds;
  }

  /** Keeps the previous placement if no agent responds. */
  private async refreshPlacement(state: RolloutState, { updated, outdated }: Plan): Promise<void> {
    const pods = [...updated, ...outdated].slice(0, maxAgentsToQuery).flatMap(({ pod }) => pod ?? []);

    try {
      this.placement = await failOver(
        pods,
        (pod) => this.daemonSet.readPlacement(pod).catch(toError),
        selectLastError("no agent has a pod"),
      );
      this.placementReadAt = getSeconds();
    } catch (error) {
      // A firewall makes each attempt time out, so retry less often.
      this.placementReadAt = getSeconds() + 4 * placementMaxAgeSeconds;
      if (pods.length === 0 || this.placement !== undefined) return;

      const window = getWindow(state, this.options.maxUnavailable, false);
      this.warnOnce("placement", messages.formatPlacementWarning((error as Error).message, window));
    }
  }

  /** Does not retry a failed deletion: the next step plans again, with the pods as they are by then. */
  private async restart(agents: readonly Agent[]): Promise<void> {
    if (!this.canDeletePods) return;

    const pods = agents.flatMap(({ pod }) => pod ?? []);
    const results = await Promise.allSettled(pods.map((pod) => this.daemonSet.deletePod(pod)));
    const error = results.find((result) => result.status === "rejected")?.reason as Error | undefined;
    if (error === undefined) return;

    if (hasStatus(error, 403)) {
      this.canDeletePods = false;
      this.options.onWarning(messages.formatDeniedWarning(error.message, this.daemonSet.ref));
    } else {
      this.warnOnce("delete", `cannot delete an outdated agent pod, retrying: ${error.message}`);
    }
  }

  /** Without permission to delete pods, nothing can take the rollout past a skipped node. */
  private giveUpIfBlocked({ restart, restarting, outdated, skipped }: Plan): boolean {
    const isBlocked = !this.canDeletePods && restart.length > 0 && restarting.length === 0 && skipped.length > 0;
    if (isBlocked) {
      const blockers = skipped.map(({ node }) => node).join(", ");
      this.options.onWarning(
        `${outdated.length} ${this.subject} remain outdated until these nodes recover: ${blockers}`,
      );
    }
    return isBlocked;
  }

  /** The step for a deployer that can read only the DaemonSet. */
  private async checkStatusOnly(): Promise<boolean> {
    const { metadata, spec, status } = (await this.readWithRetry(() => this.daemonSet.read())).daemonSet;
    const { desiredNumberScheduled: desired, updatedNumberScheduled: updated = 0, numberAvailable = 0 } = status;
    if (status.observedGeneration !== metadata.generation) {
      this.checkProgress(0, this.timeouts.ready, "the DaemonSet controller has not seen the change");
      return false;
    }

    const detail = `${updated} of ${desired} updated, ${numberAvailable} available`;
    this.showProgress(`${this.subject}: ${detail}`);
    this.checkProgress(updated, this.timeouts.start + (spec.minReadySeconds ?? 0), detail);
    return updated === desired && numberAvailable === desired;
  }

  private checkProgress(updatedCount: number, timeout: number, detail: string): void {
    if (this.trackProgress(updatedCount) > timeout) throw new Error(messages.formatStall(detail, this.daemonSet.ref));
  }

  /** Returns the seconds since the number of updated agents last reached a new high. */
  private trackProgress(updatedCount: number): number {
    if (updatedCount > this.mostUpdated) {
      this.mostUpdated = updatedCount;
      this.progressAt = getSeconds();
    }
    return getSeconds() - this.progressAt;
  }

  /** Outlasts a restart of the API server or a network fault. */
  private readWithRetry<T>(read: () => Promise<T>): Promise<T> {
    const problem = `cannot read the ${this.subject} from the Kubernetes API`;

    return retry(read, {
      timeoutMs: this.timeouts.api * 1000,
      intervalMs: retryIntervalMs,
      shouldRetry: (error) => !hasStatus(error, 403, 404),
      onWait: (reason) => this.showProgress(`${this.subject}: ${problem}: ${reason}, retrying`),
      onTimeout: ({ reason, cause }) => {
        throw new Error(`${problem}: ${reason}. Fix this and run \`pulumi up\` again to resume.`, { cause });
      },
    });
  }

  private showProgress(line: string): void {
    if (line !== this.lastProgressLine) this.options.onProgress(line);
    this.lastProgressLine = line;
  }

  private warnOnce(topic: string, message: string): void {
    if (!this.warned.has(topic)) this.options.onWarning(message);
    this.warned.add(topic);
  }
}

/** Has no timeout, because each step checks the deadlines of the agents. */
async function repeatUntilOver(step: () => Promise<boolean>, intervalMs: number): Promise<void> {
  await poll(async () => (await step()) || new Pending("the rollout is not over"), { timeoutMs: Infinity, intervalMs });
}

function getSeconds(): number {
  return performance.now() / 1000;
}
