import { deepEqual, doesNotMatch, match, ok, rejects } from "assert/strict";
import { mock } from "node:test";
import { assignRoles } from "../../../../../cli/commands/recover/assess";
import { inspectServers } from "../../../../../cli/commands/recover/inspect";
import { compareServers, createRecoverySteps } from "../../../../../cli/commands/recover/steps";
import type { Credentials } from "../../../../../cli/deployment/credentials";
import type { Deployment } from "../../../../../cli/deployment/deployment";
import type { OperationLock } from "../../../../../lib/consul/lock/operation-lock";
import { createScriptedServers } from "../../../../support/fakes/scripted-servers";

/** What inspect.sh prints on a server that has data, and no leader unless it is given. */
function formatReport({ isRunning = true, peers = [1, 2, 3] } = {}): string {
  const data = ["id id", "raft-kib 2048", "free-kib 1048576"];
  const raft = ["leader", "entry 2 50", ...peers.map((n) => `peer 10.0.0.${n}:8300`)];
  return [...data, ...(isRunning ? raft : [])].join("\n");
}

describe("the steps of a recovery", () => {
  /** The output of each script, by `SERVER SCRIPT`. */
  let outputs: Record<string, string>;
  let changes: string[];
  let replayError: Error | undefined;

  beforeEach(() => {
    outputs = { "consul-1 inspect.sh": formatReport() };
    changes = [];
    replayError = undefined;
    mock.method(process.stderr, "write", () => true);
  });
  afterEach(() => mock.restoreAll());

  function createDeployment(): Deployment {
    const transport = createScriptedServers((call) => ({ output: outputs[call.split(" ", 2).join(" ")] ?? "" }));
    const record = (change: string) => Promise.resolve(void changes.push(change));
    const servers = {
      ...transport,
      platform: "local",
      nodes: transport.names.map((name, i) => ({ name, address: `10.0.0.${i + 1}` })),
      getDataDirectory: () => "/data",
      getConsulBinary: () => "consul",
      start: (name: string) => record(`start ${name}`),
      stop: (name: string) => {
        outputs[`${name} inspect.sh`] = formatReport({ isRunning: false });
        return record(`stop ${name}`);
      },
      runInDataDirectory: (name: string, script: string, [action]: string[]) => {
        if (!script.endsWith("replay-log.sh")) return record(`${action} ${name}`);
        return replayError === undefined ? record(`replay ${name}`) : Promise.reject(replayError);
      },
    };
    return { name: "local", servers } as unknown as Deployment;
  }

  /**
   * Plans a recovery from consul-1 alone, and runs its steps up to the start of Consul.
   * @param returnsBefore the step before which consul-2 gets its data back
   */
  async function recover(returnsBefore?: number): Promise<void> {
    const deployment = createDeployment();
    const planned = assignRoles(await inspectServers(deployment), []);
    const recovery = { lost: ["consul-2"], credentials: {} as Credentials, newerSnapshot: undefined };

    for (const [index, step] of createRecoverySteps(deployment, planned, recovery).slice(0, 4).entries()) {
      if (index + 1 === returnsBefore) outputs["consul-2 inspect.sh"] = formatReport();
      await step.run(new AbortController().signal, {} as OperationLock);
    }
  }

  const preparation = ["stop consul-1", "copy consul-1", "write-peers consul-1", "replay consul-1"];

  it("replay a copy of the survivor's log, and then start the survivor with it", async () => {
    await recover();

    deepEqual(changes, [...preparation, "use-copy consul-1", "start consul-1"]);
  });

  it("stop nothing if a server has returned with its data since the plan", async () => {
    await rejects(recover(1), /has changed since the plan was shown. Nothing was changed/);

    deepEqual(changes, []);
  });

  it("keep the survivor's data if a server has returned during the replay", async () => {
    await rejects(recover(4), /Quorum was not forced/);

    deepEqual(changes, preparation);
  });

  it("do not advise giving up the only survivor if its replay fails", async () => {
    replayError = new Error("no space left on device");

    const error = await recover().catch((cause: unknown) => cause);

    ok(error instanceof Error);
    match(error.message, /no space left on device.*disk-full\.md.*data-lost\.md/);
    doesNotMatch(error.message, /--lost/);
  });

  it("end only if the servers have the same peers and data", async () => {
    outputs["consul-2 inspect.sh"] = formatReport({ peers: [3, 2, 1] });
    await compareServers(createDeployment());

    outputs["consul-2 consistency.sh"] = "differs keys 10";
    await rejects(compareServers(createDeployment()), /the servers have diverged: consul-2/);

    outputs["consul-1 inspect.sh"] = formatReport({ peers: [1] });
    await rejects(compareServers(createDeployment()), /different Raft peers: consul-1 has 10.0.0.1:8300; consul-2/);
  });
});
