// The pods and instances of one node. It has one read or one batch of changes at a time, so a slow agent delays only its own.

import { matchesService, ServicePatterns } from "../../consul/service-patterns";
import { Action, describeAction, hidesAtOnce } from "./action";
import { applyAction, CatalogError, Clients, createLeaderCheck } from "./apply";
import { CheckHistory } from "./check-history";
import { findCheck, isFallbackCheck, isReadinessCheck } from "./checks";
import { isWaitingAtGate } from "./gate";
import type { Instance } from "./instance";
import { Match, matchInstances } from "./match";
import { Container, isRunning, isStarting, Pod } from "./pod";

export interface Environment extends Clients {
  readonly now: () => number;
  readonly log: (line: string) => void;
  readonly onChange: () => void;
}

interface Attempt {
  readonly at: number;
  /** Whether a pod had changed since the plan. That pod's event ends the pause before the next attempt. */
  readonly wasOutdated?: boolean;
  readonly error?: string;
}

const gatePollMs = 1000;
/** Less than the time between two ticks, so that each of them polls. */
const checkPollMs = 800;
const maxReadPauseMs = 5000;
/** Limits the retries of an action, also if another copy of the controller keeps undoing it. */
const repeatPauseMs = 2000;
/** How long a deleted pod is remembered. By then its instances have a check, unless their agent is down. */
const rememberMs = 60_000;
const rememberWithoutAgentMs = 900_000;

export class Node {
  pods: readonly Pod[] = [];
  matches: readonly Match[] = [];
  readError: string | undefined;
  /** Why its agent could not look up a service, and when. */
  lookupError: { readonly at: number; readonly error: string } | undefined;
  readonly stopWatching: () => void;

  /** When each of `pods` that no longer exists was found to be deleted, by UID. */
  private readonly deletedAt = new Map<string, number>();
  /** The latest attempt at each action, by its description. */
  private readonly attempts = new Map<string, Attempt>();
  private readonly checks = new CheckHistory();
  /** Undefined until the agent has been read, or has failed to respond. */
  private instances: readonly Instance[] | undefined;
  /** Whether something has changed since the last read began. */
  private isOutdated = true;
  private hasJustRead = false;
  private isBusy = false;
  private readAt = -Infinity;
  private failures = 0;
  /** Counts the events of all pods, on any node. */
  private podEvents = 0;

  constructor(
    public name: string,
    readonly ip: string,
    private readonly services: ServicePatterns,
    private readonly environment: Environment,
  ) {
    this.stopWatching = environment.agents.watch(ip, {
      getNodeName: () => this.name,
      onAddedChecks: (checks) => (this.checks.inCatalog = checks),
      onChange: () => {
        this.isOutdated = true;
        environment.onChange();
      },
    });
  }

  get hasBeenRead(): boolean {
    return this.instances !== undefined;
  }

  get isUnused(): boolean {
    return this.pods.length === 0 && (this.matches.length === 0 || this.readError !== undefined);
  }

  get error(): string | undefined {
    return this.readError ?? [...this.attempts.values(), this.lookupError].find((entry) => entry?.error)?.error;
  }

  listExistingPods(): Pod[] {
    return this.pods.filter(({ uid }) => !this.deletedAt.has(uid));
  }

  updatePod(pod: Pod): void {
    const previous = this.pods.find(({ uid, ip }) => uid === pod.uid && ip !== "" && ip !== pod.ip);
    if (previous && pod.phase !== "ended") this.rememberDeleted(describeOldSandbox(previous), this.environment.now());

    if (pod.phase === "live") this.name = pod.nodeName;
    this.deletedAt.delete(pod.uid);
    this.setPods([...this.pods.filter(({ uid }) => uid !== pod.uid), pod]);
  }

  rememberDeleted(pod: Pod, endedAt: number): void {
    this.updatePod({ ...pod, phase: "ended", endedAt });
    this.deletedAt.set(pod.uid, this.environment.now());
  }

  /** Call it after the event of any pod, because an action can also depend on a pod of another node. */
  retryOutdatedActions(): void {
    this.podEvents++;
    for (const [action, { wasOutdated }] of this.attempts) if (wasOutdated) this.attempts.delete(action);
  }

  forgetOldEntries(now: number): void {
    if (this.isBusy) return;

    const isOld = ({ at }: Attempt): boolean => now - at > 2 * repeatPauseMs;
    for (const [action, attempt] of this.attempts) if (isOld(attempt)) this.attempts.delete(action);
    if (this.lookupError && isOld(this.lookupError)) this.lookupError = undefined;

    for (const [uid, deletedAt] of this.deletedAt) {
      // A pod is all that connects an instance without one of our checks to the controller.
      const isPending = ({ pod, instance }: Match): boolean => pod?.uid === uid && instance.addedChecks.length === 0;
      const isDone = this.failures === 0 && !this.isOutdated && !this.matches.some(isPending);
      if (now - deletedAt < (isDone ? rememberMs : rememberWithoutAgentMs)) continue;

      this.deletedAt.delete(uid);
      this.setPods(this.pods.filter((pod) => pod.uid !== uid));
    }
  }

  /** Starts to apply the planned actions, or to read the agent. */
  advance(planned: readonly Action[], now: number): void {
    if (this.isBusy) return;

    const isDue = (action: Action): boolean =>
      now - (this.attempts.get(describeAction(action))?.at ?? -Infinity) >= repeatPauseMs;
    const actions = planned.filter(isDue);

    // Something always changes during the read of a slow agent, so waiting for one without a change would never end.
    const mustRead = this.isDueForRead(now);
    const canAct = this.hasJustRead || !mustRead;
    this.hasJustRead = false;

    if (canAct && actions.length > 0) this.run(() => this.apply(actions));
    else if (mustRead) this.run(() => this.read());
  }

  private isDueForRead(now: number): boolean {
    if (this.failures > 0) return now - this.readAt >= Math.min(this.failures * 250, maxReadPauseMs);
    if (this.isOutdated) return true;

    // The catalog shows neither a new pod while it has no leader, nor a check whose token is rejected.
    const isNew = (pod: Pod): boolean =>
      isWaitingAtGate(pod) && pod.containers.some((container) => isStarting(container, now));
    if (this.checks.hasChecks) return now - this.readAt >= checkPollMs;
    return now - this.readAt >= gatePollMs && this.pods.some(isNew);
  }

  private setPods(pods: readonly Pod[]): void {
    this.pods = pods.map((pod) => (hasLostAddress(pod, pods) ? markExited(pod) : pod));
    this.matches = matchInstances(this.pods, this.instances ?? [], this.matches);
    this.isOutdated = true;
    this.environment.onChange();
  }

  /** @param work must not reject */
  private run(work: () => Promise<void>): void {
    this.isBusy = true;
    void work().finally(() => {
      this.isBusy = false;
      this.environment.onChange();
    });
  }

  private async read(): Promise<void> {
    const { agents, log, now } = this.environment;
    this.isOutdated = false;

    try {
      const isPatient = this.failures > 0 && this.pods.some(isWaitingAtGate);
      const instances = await agents.readInstances(this.ip, { isPatient });
      const followed = instances.filter(({ service }) => matchesService(this.services, service));
      this.instances = this.checks.record(followed, now());

      if (this.readError !== undefined) log(`${this.name}: the agent responds again`);
      this.readError = undefined;
      this.failures = 0;
    } catch (error) {
      const message = `cannot read the agent at ${this.ip}: ${(error as Error).message}`;
      if (message !== this.readError) log(`${this.name}: ${message}`);
      this.readError = message;
      this.failures++;
      this.instances ??= [];
      this.checks.clear();
    }

    this.readAt = now();
    this.hasJustRead = true;
    this.matches = matchInstances(this.pods, this.instances, this.matches);
  }

  private async apply(actions: readonly Action[]): Promise<void> {
    const { agents, log, now } = this.environment;
    const { pods, podEvents } = this;
    const checkLeader = createLeaderCheck(agents, this, now);
    let catalogError: CatalogError | undefined;

    for (const action of actions) {
      // The next plan may have an instance to hide, which must not wait for this.
      if (!hidesAtOnce(action) && hasNewTermination(pods, this.pods)) break;
      if (this.pods !== pods && isCleanup(action)) continue;

      const description = describeAction(action);
      try {
        // Each of the other instances would wait as long for a leader, and delay the gates.
        if (catalogError && "match" in action) throw catalogError;

        const isApplied = await applyAction(this.environment, this, action, checkLeader);
        if (isApplied) log(`${this.name}: ${description}`);
        if (isApplied && action.type === "add-check") this.checks.forget(action.check.id);

        // An outdated pod's event may have arrived.
        const canRepeatNow = isApplied ? isUrgent(action) : this.podEvents !== podEvents;
        if (canRepeatNow) this.attempts.delete(description);
        else this.attempts.set(description, { at: now(), wasOutdated: !isApplied });
      } catch (error) {
        if (error instanceof CatalogError) catalogError = error;

        const message = `cannot ${description}: ${(error as Error).message}`;
        if (message !== this.attempts.get(description)?.error) log(`${this.name}: ${message}`);
        this.attempts.set(description, { at: now(), error: message });
      }
    }
    this.isOutdated = true;
  }
}

/** A pod gets a new address with a new sandbox, as after a reboot. What ran at the old one has ended. */
function describeOldSandbox(pod: Pod): Pod {
  return { ...markExited(pod), uid: `${pod.uid}@${pod.ip}` };
}

/** Nothing reports when a pod that was deleted by force has stopped. It has if another pod has its address. */
function hasLostAddress(pod: Pod, pods: readonly Pod[]): boolean {
  const mayBeRunning = pod.phase === "ended" && pod.containers.some(isRunning);
  return mayBeRunning && !pod.isHostNetwork && pods.some(({ phase, ip }) => phase !== "ended" && ip === pod.ip);
}

function markExited(pod: Pod): Pod {
  const exit = (container: Container): Container => ({ ...container, state: "exited", exits: container.exits + 1 });
  return { ...pod, containers: pod.containers.map(exit) };
}

function hasNewTermination(before: readonly Pod[], after: readonly Pod[]): boolean {
  const wasLive = ({ uid }: Pod): boolean => before.some((pod) => pod.uid === uid && pod.phase === "live");
  return after.some((pod) => pod.phase === "terminating" && wasLive(pod));
}

/** Whether callers get the same instances before and after it. */
function isCleanup(action: Action): boolean {
  if (action.type !== "remove-check") return action.type === "deregister";

  const check = findCheck(action.match.instance, action.checkId);
  return check?.isPassing === true && !check.isOutOfSync;
}

/** A client that registers again can drop the checks of its instance. */
function isUrgent(action: Action): boolean {
  return action.type === "add-check" && !isReadinessCheck(action.check.id) && !isFallbackCheck(action.check.id);
}
