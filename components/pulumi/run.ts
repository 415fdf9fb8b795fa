// One run of a program. A process can have many, even at once: with the Automation API, as a plugin, and in unit tests.
// The outputs package includes this file.

import * as pulumi from "@pulumi/pulumi";
import { once, setMaxListeners } from "events";
import { connect } from "http2";
import { Cli, findCli, Operation } from "./operation";
import { getMonitor, getMonitorAddress } from "./sdk";

export interface DeclaredResource extends Pick<pulumi.ResourceTransformationArgs, "type" | "name" | "props"> {
  readonly cluster: string;
  readonly resource: pulumi.Resource;
  /** The resource's own option, without what it inherits. */
  readonly protect: boolean | undefined;
}

export class Run {
  private readonly address = getMonitorAddress();
  private readonly ending = new AbortController();
  private readonly tasks: Promise<unknown>[] = [];
  private readonly cleanups: (() => unknown)[] = [];

  /** Without an engine, the program must neither read a kubeconfig nor use the network. */
  readonly isMocked = this.address === undefined;
  /** Whether Pulumi's launcher has started this process for this run. */
  readonly ownsProcess = !this.isMocked && this.address === process.env.PULUMI_NODEJS_MONITOR;
  readonly cli: Cli = findCli(this.isMocked ? undefined : pulumi.getStack());
  /** Those of every cluster, as far as the program has constructed them. */
  readonly resources: DeclaredResource[] = [];
  /** The warnings about the files of contents folders, for the `warnings` output. */
  readonly fileWarnings: string[] = [];
  /** Aborts when the run ends. */
  readonly signal: AbortSignal = this.ending.signal;
  private readonly ended = once(this.signal, "abort");

  /** Set by whoever has mocked the servers as well as the providers, as `consul-alicloud preview` does. */
  hasFakeServers = false;
  /** After a failure, the error for the work that must no longer start. */
  failure: Error | undefined;
  /** The engine accepts each hook name only once. */
  errorHook: pulumi.ErrorHook | undefined;

  constructor() {
    if (this.address === undefined) return;

    // Any number of steps can wait at once.
    setMaxListeners(0, this.signal);

    // The SDK does not tell a program that the engine has stopped. However it does, it closes its connections.
    const session = connect(`http://${this.address}`).on("error", () => undefined);
    session.once("remoteSettings", () => session.once("close", () => void this.end(new Error("Pulumi has stopped"))));
    session.unref();
  }

  /** Under a user's mocks the clients are real, so the program only declares its resources. */
  get isUnitTest(): boolean {
    return this.isMocked && !this.hasFakeServers;
  }

  /** For work that changes the cluster. Settles like it, but fails as soon as the run ends. */
  async track(work: () => Promise<unknown>): Promise<void> {
    this.signal.throwIfAborted();

    const task = Promise.race([work(), this.ended.then(() => this.signal.throwIfAborted())]);
    this.tasks.push(task);
    await task;
  }

  /** Includes those that start meanwhile. */
  async waitForTasks(): Promise<void> {
    for (const task of this.tasks) await task.catch(() => undefined);
  }

  onEnd(cleanup: () => unknown): void {
    this.cleanups.push(cleanup);
  }

  async end(reason: Error): Promise<void> {
    this.ending.abort(reason);
    await Promise.allSettled(this.cleanups.splice(0).map((cleanup) => cleanup()));
  }
}

const runsByMonitor = new WeakMap<object, Run>();

/** The run that the caller belongs to. The first call begins it. */
export function getRun(): Run {
  const run = findRun() ?? new Run();
  runsByMonitor.set(getMonitor() ?? process, run);
  return run;
}

export function findRun(): Run | undefined {
  return runsByMonitor.get(getMonitor() ?? process);
}

export function getOperation(): Operation {
  return getRun().cli.operation;
}
