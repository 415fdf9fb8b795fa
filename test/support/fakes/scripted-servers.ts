import type { ScriptCall } from "../../../lib/consul/commands";
import type { CommandResult, Transport } from "../../../lib/transport/transport";

export interface ScriptedServers extends Transport {
  /** Each call so far, as `SERVER SCRIPT FIRST_ARGUMENT`. */
  readonly calls: string[];
}

/** Three running servers. @param respond gets a call as `calls` has it. By default, a command prints nothing. */
export function createScriptedServers(respond: (call: string) => CommandResult | undefined): ScriptedServers {
  const names = ["consul-1", "consul-2", "consul-3"];
  const calls: string[] = [];

  function run(server: string, command: readonly ScriptCall[]): CommandResult {
    const described = command.map(({ script, args }) =>
      `${server} ${script.replace(/.*\//, "")} ${args[0] ?? ""}`.trim(),
    );
    calls.push(...described);
    return respond(described[0] ?? "") ?? { output: "" };
  }

  return {
    names,
    calls,
    list: () => Promise.resolve(names.map((name) => ({ id: name, name, status: "Running" }))),
    run: (hosts, command) => Promise.resolve(new Map(hosts.map(({ id }) => [id, run(id, command)]))),
  };
}
