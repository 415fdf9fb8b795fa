// The ACL API of fake servers, for an update that applies tokens. It lists nothing and accepts every write. A test of
// what Consul then holds needs consul-region.ts.

import { join } from "path";
import { Command, renderPlainCommand } from "../../../lib/consul/commands";
import { execute } from "../../../lib/transport/execute";
import type { CommandResult } from "../../../lib/transport/transport";

const env = {
  PATH: `${join(__dirname, "fake-acl")}:${process.env.PATH}`,
  CONSUL_HTTP_ADDR: "",
  CONSUL_HTTP_TOKEN_FILE: __filename,
};

/** Runs a script in a temporary directory, as `connectToPods` would. */
export function runInFakePod(script: string): Promise<string> {
  const input = `set -eu; work=$(mktemp -d); trap 'rm -rf "$work"' EXIT; cd "$work"\n${script}`;
  return execute("sh", [], { input, seconds: 60, env });
}

export function isExchange(command: Command): boolean {
  return command[0]?.script === "transport/exchange.sh";
}

/** Runs the real exchange.sh, with a fake curl. It has another key than the client, so the two agree on one. */
export async function runFakeExchange(command: Command): Promise<CommandResult> {
  try {
    return { output: await execute("sh", [], { input: renderPlainCommand(command), seconds: 60, env }) };
  } catch (error) {
    return { problem: (error as Error).message, ran: true };
  }
}
