import { PowerAction } from "../../../lib/alicloud/cloud";
import { InvocationResult } from "../../../lib/alicloud/ecs-client";
import { Command } from "../../../lib/consul/commands";
import { operationLockKey } from "../../../lib/consul/lock/operation-lock";
import { CommandResult } from "../../../lib/transport/transport";
import { reportInvocation } from "../alicloud/assistant-agent";
import { ErrorResponse } from "../alicloud/handler";
import { SimulatedInstance } from "../alicloud/instances";
import { Job, SimulatedCloud } from "../alicloud/simulated-cloud";
import { Machine } from "./machine";

/** Runs before and after each cloud call. Throw from it to inject a failure. */
export type CallHook = (call: string, when: "before" | "after") => Promise<void> | void;

/** The exit code of `timeout`. */
const timedOut = 124;

/** Backs the instances of the simulated cloud with test machines. Commands run as root. */
export class MachineCloud extends SimulatedCloud {
  /** Every call from this process in order, such as "store i-consul-1". */
  readonly calls: string[] = [];
  /** The names of the running machines. */
  readonly running = new Set<string>();
  onCall: CallHook = () => undefined;
  /** When the metadata service serves stored user data. The API promises only "at restart". */
  metadataUpdate: "at once" | "at restart" = "at once";
  /** Whether an instance is "Starting" until it has finished booting. */
  protected waitsForBoot = true;

  // Both keyed by instance ID.
  private readonly machinesById = new Map<string, Machine>();
  /** The stored user data that the metadata service does not serve yet. */
  private readonly pendingUserData = new Map<string, string>();

  constructor(machines: readonly Machine[]) {
    super();
    for (const machine of machines) this.addInstance(`i-${machine.name}`, machine);
  }

  override run(
    ids: readonly string[],
    command: Command,
    seconds?: number,
  ): Promise<ReadonlyMap<string, CommandResult>> {
    // The operation lock is renewed by a timer, so its requests have no fixed place among the calls.
    if (command[0]?.args.some((arg) => arg.includes(operationLockKey))) return super.run(ids, command, seconds);

    const scripts = command.map(({ script }) => script.replace(/.*\//, "")).join(" ");
    return this.recordCall(`${scripts} ${ids.join(" ")}`, () => super.run(ids, command, seconds));
  }

  override storeUserData(id: string, userData: string): Promise<void> {
    return this.recordCall(`store ${id}`, () => super.storeUserData(id, userData));
  }

  override power(id: string, action: PowerAction): Promise<void> {
    return this.recordCall(`${action} ${id}`, () => super.power(id, action));
  }

  /** Does what the provider does for a new image: StopInstance, ReplaceSystemDisk, StartInstance. */
  async replaceSystemDisk(id: string, { dropUserData }: { dropUserData: boolean }): Promise<void> {
    await this.power(id, "stop");
    await this.getMachine(id).replaceSystemDisk();
    if (dropUserData) {
      this.pendingUserData.delete(id);
      this.getMachine(id).setUserData(undefined);
    }
    await this.power(id, "start");
  }

  protected addInstance(id: string, machine: Machine): void {
    this.machinesById.set(id, machine);
    this.running.add(machine.name);
  }

  protected listInstances(): SimulatedInstance[] | Promise<SimulatedInstance[]> {
    return [...this.machinesById].map(([id, { name }]) => ({
      id,
      name,
      status: this.running.has(name) ? "Running" : "Stopped",
    }));
  }

  protected async execute({ id }: SimulatedInstance, { script, timeoutSeconds }: Job): Promise<InvocationResult> {
    // Like the agent, this has the image's environment, and ends only the shell but none of its children.
    const shell = `set -a; . /etc/environment; timeout --foreground ${timeoutSeconds} sh 2>&1`;
    const { code, stdout } = await this.getMachine(id).exec(shell, { input: script, timeout: 2 * timeoutSeconds });
    return reportInvocation(code === timedOut ? "timeout" : code, Buffer.from(stdout));
  }

  protected setUserData({ id }: SimulatedInstance, userData: string): void {
    this.pendingUserData.set(id, userData);
    if (this.metadataUpdate === "at once") this.serveStoredUserData(id);
  }

  protected async setPower({ id, name }: SimulatedInstance, action: PowerAction): Promise<void> {
    if (action !== "start") {
      await this.getMachine(id).shutdown();
      this.running.delete(name);
    }
    if (action !== "stop") {
      this.serveStoredUserData(id);
      await this.getMachine(id).boot({ wait: this.waitsForBoot });
      this.running.add(name);
    }
  }

  private serveStoredUserData(id: string): void {
    const userData = this.pendingUserData.get(id);
    if (userData !== undefined) this.getMachine(id).setUserData(userData);
    this.pendingUserData.delete(id);
  }

  protected getMachine(id: string): Machine {
    const machine = this.machinesById.get(id);
    if (!machine) throw new ErrorResponse(404, "InvalidInstanceId.NotFound");
    return machine;
  }

  private async recordCall<T>(call: string, action: () => Promise<T>): Promise<T> {
    await this.onCall(call, "before");
    this.calls.push(call);
    const result = await action();
    await this.onCall(call, "after");
    return result;
  }
}
