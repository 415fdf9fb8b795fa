import { deepEqual, ok, rejects } from "assert/strict";
import { createHealthySamples, isQuorumProbe, summarizeCommand } from "../../../../cli/offline/fake-cloud";
import { QuorumGate, QuorumGateArgs } from "../../../../lib/transport/quorum-gate";
import { CommandResult, Transport } from "../../../../lib/transport/transport";

interface Scenario {
  /** The servers in the settings. */
  readonly names: readonly string[];
  /** Defaults to `names`. The first one is the leader. */
  readonly peers?: readonly string[];
  /** Hosts that are not running, or not in the settings, with their status. */
  readonly statuses?: Readonly<Record<string, string>>;
  readonly skip?: readonly string[];
  readonly version?: string;
  /** Servers to which a leadership transfer reports success and has no effect. */
  readonly cannotLead?: readonly string[];
  readonly transferError?: string;
}

const three = ["a", "b", "c"];
const five = [...three, "d", "e"];

/** @returns the gate, and the commands that it has run other than probes */
function createGate(scenario: Scenario, args: Partial<QuorumGateArgs> = {}): [QuorumGate, string[]] {
  const { names, peers = names, statuses = {}, skip = [], version = "1.22.3", cannotLead, transferError } = scenario;
  const commands: string[] = [];
  let [leader = ""] = peers;

  const transport: Transport = {
    names,
    list: () => {
      const hosts = [...new Set([...names, ...Object.keys(statuses)])];
      return Promise.resolve(hosts.map((name) => ({ id: name, name, status: statuses[name] ?? "Running" })));
    },
    run: (hosts, command) => {
      if (!isQuorumProbe(command)) {
        commands.push(summarizeCommand(command));
        if (transferError !== undefined) {
          return Promise.resolve(new Map(hosts.map(({ name }) => [name, { problem: transferError, ran: true }])));
        }

        const successor = command[0]?.args[0]?.replace("id-of-", "") ?? "";
        if (!cannotLead?.includes(successor)) leader = successor;
      }

      const results = hosts.map(({ name }): [string, CommandResult] => {
        const samples = createHealthySamples({ names: peers, version, leader }, name);
        return [name, { output: samples.map((sample) => JSON.stringify(sample)).join("\n") }];
      });
      return Promise.resolve(new Map(results));
    },
  };

  const settings = { gate: { waitMinutes: 0.01, skip } };
  return [new QuorumGate({ transport, settings, pollIntervalMs: 50, onProgress: () => undefined, ...args }), commands];
}

describe("QuorumGate", () => {
  describe("waitUntilNotNeeded", () => {
    it("passes a server that is down, unlike waitUntilSafeToStop", async () => {
      const [gate] = createGate({ names: three, statuses: { c: "Stopped" } });

      await gate.waitUntilNotNeeded("cannot stop", ["c"]);
      await rejects(gate.waitUntilSafeToStop("cannot stop", "c"), /c \(c\) is Stopped/);
    });

    it("blocks while another server is down", async () => {
      const [gate] = createGate({ names: five, statuses: { c: "Stopped" } });

      await rejects(gate.waitUntilNotNeeded("cannot stop", ["b"]), { message: "cannot stop:\n  c (c) is Stopped" });
    });

    it("ignores a server in gate.skip only while the rest is a majority", async () => {
      const [gate] = createGate({ names: five, statuses: { c: "Stopped" }, skip: ["c"] });

      await gate.waitUntilNotNeeded("cannot stop", ["d"]);
      await rejects(gate.waitUntilNotNeeded("cannot stop", ["d", "e"]), /only 2 of 5 servers would remain/);
    });

    it("does not take half of the voters for a majority, as between two removals", async () => {
      const [gate] = createGate({ names: five.slice(0, 4), statuses: { c: "Stopped" }, skip: ["c"] });

      await rejects(gate.waitUntilNotNeeded("cannot stop", ["d"]), /only 2 of 4 servers would remain/);
    });

    it("transfers leadership to a server that stays, if Consul can", async () => {
      const [gate, commands] = createGate({ names: five }, { settings: { gate: { waitMinutes: 1, skip: [] } } });
      const [oldGate, oldCommands] = createGate({ names: five, version: "1.14.11" });

      await gate.waitUntilNotNeeded("cannot stop", ["a", "e"]);
      await oldGate.waitUntilNotNeeded("cannot stop", ["a", "e"]);

      deepEqual([commands, oldCommands], [["remote/consul/transfer-leadership.sh id-of-d"], []]);
    });
  });

  const waits = {
    waitUntilSafeToStop: (gate: QuorumGate) => gate.waitUntilSafeToStop("cannot stop", "b"),
    waitUntilNotNeeded: (gate: QuorumGate) => gate.waitUntilNotNeeded("cannot stop", ["b"]),
  };

  for (const [name, wait] of Object.entries(waits)) {
    describe(`${name}, if a leadership transfer has no effect`, () => {
      const ledByB = { names: three, peers: ["b", "a", "c"] };
      const transfers = [
        "remote/consul/transfer-leadership.sh id-of-a",
        "remote/consul/transfer-leadership.sh id-of-c",
      ];
      const settings = { gate: { waitMinutes: 0.05, skip: [] } };

      it("tries another peer", async () => {
        const [gate, commands] = createGate({ ...ledByB, cannotLead: ["a"] }, { settings });

        await wait(gate);

        deepEqual(commands, transfers);
      });

      it("passes the leader after two attempts, with a pause after each", async () => {
        const [gate, commands] = createGate({ ...ledByB, cannotLead: three }, { settings, pollIntervalMs: 200 });
        const startedAt = performance.now();

        await wait(gate);

        deepEqual(commands, transfers);
        ok(performance.now() - startedAt > 350);
      });

      it("counts an attempt that Consul reports as failed", async () => {
        const [gate, commands] = createGate({ ...ledByB, transferError: "leadership transfer timeout" }, { settings });

        await wait(gate);

        deepEqual([...new Set(commands)], transfers);
      });

      it("tries twice again in the next wait", async () => {
        const [gate, commands] = createGate({ ...ledByB, cannotLead: three }, { settings });

        await wait(gate);
        await wait(gate);

        deepEqual(commands, [...transfers, ...transfers]);
      });

      it("blocks if a peer fails during the last attempt", async () => {
        const statuses: Record<string, string> = {};
        const onProgress = (line: string): void => {
          if (line.endsWith("transferring leadership to c")) statuses.c = "Stopped";
        };
        const [gate] = createGate({ ...ledByB, cannotLead: three, statuses }, { settings, onProgress });

        await rejects(wait(gate), /c \(c\) is Stopped/);
      });
    });
  }

  it("ignores a failed pod that a scale-down will delete only once it has left Raft", async () => {
    const statuses = { d: "Running", e: "CrashLoopBackOff" };
    const [before] = createGate({ names: three, peers: five, statuses });
    const [after] = createGate({ names: three, statuses });

    await rejects(before.waitUntilHealthy("unhealthy"), /e \(e\) is CrashLoopBackOff/);
    await after.waitUntilHealthy("unhealthy");
  });

  it("does not pass once it has been interrupted", async () => {
    const [gate] = createGate({ names: three }, { signal: AbortSignal.abort() });

    await rejects(gate.waitUntilNotNeeded("cannot stop", ["b"]), { name: "AbortError" });
  });
});
