import { assistantOfflineMessage, Cloud, MustBeStoppedError, PowerAction } from "../../../lib/alicloud/cloud";
import { Command, renderInstanceCommand } from "../../../lib/consul/commands";
import { CommandResult, Host } from "../../../lib/transport/transport";
import { Machine } from "./machine";

/** Runs before and after each cloud call. Throw from it to inject a failure. */
export type CallHook = (call: string, when: "before" | "after") => Promise<void> | void;

/**
 * A fake ECS API backed by test machines. Commands run as root, exactly as Cloud Assistant would run them, and the
 * metadata service serves the stored user data.
 */
export class MachineCloud implements Cloud {
  /** Every call in order, such as "store i-consul-1". */
  readonly calls: string[] = [];
  /** The names of the running machines. */
  readonly running: Set<string>;
  onCall: CallHook = () => undefined;
  /** How long the metadata service keeps serving one machine's previous user data. */
  metadataDelay: { readonly id: string; readonly milliseconds: number } | undefined;

  constructor(private readonly all: readonly Machine[]) {
    this.running = new Set(all.map(({ name }) => name));
  }

  machines(): Promise<Host[]> {
    return Promise.resolve(
      this.all.map(({ name }) => ({ id: `i-${name}`, name, status: this.running.has(name) ? "Running" : "Stopped" })),
    );
  }

  async run(ids: readonly string[], command: Command, seconds = 120): Promise<ReadonlyMap<string, CommandResult>> {
    const scripts = command.map(({ script }) => script.replace(/.*\//, "")).join(" ");

    return this.recordCall(`${scripts} ${ids.join(" ")}`, async () => {
      const results = ids.map(async (id) => [id, await this.runOn(this.getMachine(id), command, seconds)] as const);
      return new Map(await Promise.all(results));
    });
  }

  async storeUserData(id: string, userData: string): Promise<void> {
    const machine = this.getMachine(id);
    if (!this.running.has(machine.name)) {
      throw new MustBeStoppedError("this fake stores user data only for running machines");
    }

    await this.recordCall(`store ${id}`, () => {
      const store = () => machine.setUserData(Buffer.from(userData, "base64").toString());
      if (this.metadataDelay?.id === id) setTimeout(store, this.metadataDelay.milliseconds);
      else store();
      return Promise.resolve();
    });
  }

  async power(id: string, action: PowerAction): Promise<void> {
    await this.recordCall(`${action} ${id}`, async () => {
      const machine = this.getMachine(id);
      if (action !== "start") {
        await machine.shutdown();
        this.running.delete(machine.name);
      }
      if (action !== "stop") {
        await machine.boot();
        this.running.add(machine.name);
      }
    });
  }

  private getMachine(id: string): Machine {
    const machine = this.all.find(({ name }) => `i-${name}` === id);
    if (!machine) throw new Error(`unknown instance: ${id}`);
    return machine;
  }

  private async runOn(machine: Machine, command: Command, seconds: number): Promise<CommandResult> {
    if (!this.running.has(machine.name)) return { problem: assistantOfflineMessage };

    const { code, stdout, stderr } = await machine.exec("sh", {
      input: renderInstanceCommand(command),
      timeout: seconds,
    });
    if (code === 0) return { output: stdout };

    // The same format as lib/alicloud/ecs-api.ts.
    const lastLine = stderr.trim().split("\n").at(-1) ?? "";
    return { problem: `the command ended with status Failed (exit code ${code}): ${lastLine}`, ran: true };
  }

  private async recordCall<T>(call: string, action: () => Promise<T>): Promise<T> {
    await this.onCall(call, "before");
    this.calls.push(call);
    const result = await action();
    await this.onCall(call, "after");
    return result;
  }
}
