import type { UpOptions } from "@pulumi/pulumi/automation";

export const hosts = ["inline", "cli", "local", "plugin"] as const;
export type Host = (typeof hosts)[number];

export const injectedMessage = "injected failure";

/** What faults.ts does to the program. It serves for the errors that the fake providers cannot cause. */
export interface Fault {
  /** Fails the hooks whose name ends with this. */
  readonly hook?: string;
  /** Hooks whose name includes this do nothing, because they need a real Consul. */
  readonly skippedHooks?: string;
  /** Fails the `runAfter` in this file. */
  readonly runAfter?: string;
  /** Presses Ctrl-C there instead. */
  readonly interrupts?: boolean;
  /** Or sends this to the CLI of an inline program, once, and waits there. */
  readonly signalsCli?: NodeJS.Signals;
  /** Fails the preflight with this trigger. */
  readonly preflight?: string;
  /** Fails every command on an instance that runs this script. */
  readonly script?: string;
  /** Makes the program list processes as on macOS. */
  readonly hasNoProc?: boolean;
}

/** What the user's program does besides creating the cluster. */
export type Behavior =
  "catches errors" | "passes an invalid output" | "reads a missing output" | "recovers" | "has a failing resource";

/** One update. The test passes it to the processes of that update in the environment. */
export interface Scenario {
  readonly host: Host;
  readonly args: Readonly<Record<string, unknown>>;
  readonly options?: UpOptions | undefined;
  readonly fault?: Fault | undefined;
  readonly behavior?: Behavior | undefined;
  /** Declares a resource that later updates no longer do, so that any of them deletes it if it gets that far. */
  readonly isFirst?: boolean;
  /** Whether the program first logs a message that holds up all later ones, as a busy machine does for a while. */
  readonly blocksMessages?: boolean;
  /** Whether the same process updates another stack meanwhile. */
  readonly hasOtherStack?: boolean;
  /** What the process is logged in to. The stack's backend is then only in the workspace's `envVars`. */
  readonly hostBackend?: string;
  /** The arguments of a second update in the same process, which must succeed. */
  readonly retryArgs?: Readonly<Record<string, unknown>> | undefined;
}

export function readScenario(): Scenario {
  return JSON.parse(process.env.FAILURE_SCENARIO ?? "") as Scenario;
}
