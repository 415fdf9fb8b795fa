import type { Check } from "./checks";
import type { Match } from "./match";
import type { Pod } from "./pod";

/** None of them registers an instance, or makes one of its own checks pass. */
export type InstanceAction =
  | {
      readonly type: "add-check";
      readonly match: Match;
      readonly check: Check;
      /** The pod that callers get instead, if the check depends on one. */
      readonly substitute?: Pod | undefined;
    }
  | {
      readonly type: "remove-check";
      readonly match: Match;
      readonly checkId: string;
      /** Whether the check's reason still holds, but callers need the instance. */
      readonly isNeededByCallers: boolean;
    }
  | { readonly type: "expire-heartbeat"; readonly match: Match; readonly checkId: string }
  | {
      readonly type: "deregister";
      readonly match: Match;
      /** Whether the instance is known to be dead. Otherwise its port must still be closed. */
      readonly isCertain: boolean;
    };

export interface GateAction {
  readonly type: "open-gate" | "close-gate";
  readonly pod: Pod;
}

export type Action = InstanceAction | GateAction;

/** A check that starts as passing hides its instance only later, if at all. */
export function hidesAtOnce(action: Action): boolean {
  return action.type === "expire-heartbeat" || (action.type === "add-check" && !action.check.isPassing);
}

/** One line for the log. It also identifies the action. */
export function describeAction(action: Action): string {
  if ("pod" in action) {
    const verb = action.type === "open-gate" ? "open" : "close";
    return `${verb} the readiness gate of pod ${action.pod.namespace}/${action.pod.name}`;
  }

  const instance = JSON.stringify(action.match.instance.id);
  switch (action.type) {
    case "add-check": {
      const { id, isPassing, name } = action.check;
      return isPassing ? `add the passing check ${JSON.stringify(id)}` : `hide ${instance}: ${name}`;
    }
    case "remove-check": {
      const reason = action.isNeededByCallers ? ": too few other instances are ready" : "";
      return `remove the check ${JSON.stringify(action.checkId)}${reason}`;
    }
    case "expire-heartbeat":
      return `expire the heartbeat of ${instance}: its container has exited`;
    case "deregister":
      return `deregister ${instance}: its pod is gone`;
  }
}
