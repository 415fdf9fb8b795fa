import { deepEqual, equal, match, rejects } from "assert/strict";
import { createHealthySamples, FakeCloud, isQuorumProbe } from "../../../../../cli/offline/fake-cloud";
import { assistantOfflineMessage, PowerAction } from "../../../../../lib/alicloud/cloud";
import { createEcsTransport } from "../../../../../lib/alicloud/ecs-transport";
import { Command } from "../../../../../lib/consul/commands";
import { memberStatus } from "../../../../../lib/consul/members";
import { Sample } from "../../../../../lib/consul/quorum";
import { getConfigTags } from "../../../../../lib/instance/tags";
import {
  encodeUserData,
  encodeUserDataForStop,
  parseStoredUserData,
  UserData,
} from "../../../../../lib/instance/user-data";
import { CommandResult, Host, NonRetryableError } from "../../../../../lib/transport/transport";
import {
  convergeServers,
  createEcsUpdate,
  listUrgentServers,
  updateServer,
} from "../../../../../lib/update/platforms/ecs";
import { EcsUpdate } from "../../../../../lib/update/update";
import { createFakeServers, serverNames, serverVersion } from "../../../../support/fixtures/quorum-samples";

const createUserData = (config: string): UserData => ({
  text: `config=${config}\n`,
  config,
  start: config,
  files: "",
  paths: [],
});
const desired = createUserData("good");
const failed = createUserData("bad");

/** An instance whose Consul is healthy unless a field says otherwise. */
interface Instance extends Partial<Pick<Host, "status" | "address" | "tags">> {
  /** Why Consul does not respond. */
  unit?: string | undefined;
  installed?: string;
  isOffline?: boolean;
}

/** Applying user data, or booting with it, makes a server healthy. */
class RepairableCloud extends FakeCloud {
  readonly instances: Record<string, Instance> = {};
  /** Such as "reload consul-1". */
  readonly changes: string[] = [];
  applyProblem: string | undefined;
  /** The snapshot itself always fails. */
  hasLeaderForSnapshot = false;
  /** The servers that `recover --lost` has removed from Raft. */
  givenUp: readonly string[] = [];

  constructor() {
    super({ ...createFakeServers(), configDigests: Object.fromEntries(serverNames.map((name) => [name, "good"])) });
  }

  override async machines(): Promise<Host[]> {
    return (await super.machines()).map((host) => {
      const { status = "Running", address = "10.0.0.1", tags = {} } = this.instances[host.name] ?? {};
      return { ...host, status, address, tags };
    });
  }

  override readUserData(id: string): Promise<string> {
    return Promise.resolve(this.storedUserData.get(id) ?? encodeUserData(desired));
  }

  override power(id: string, action: PowerAction): Promise<void> {
    const name = id.replace("i-", "");
    this.changes.push(`${action} ${name}`);
    this.instances[name] = action === "stop" ? { status: "Stopped" } : {};
    return Promise.resolve();
  }

  protected override respond(name: string, command: Command): CommandResult {
    const { script = "", args = [] } = command[0] ?? {};
    if (this.instances[name]?.isOffline) return { problem: assistantOfflineMessage };
    if (isQuorumProbe(command)) return { output: `${JSON.stringify(this.sample(name))}\n`.repeat(2) };
    if (script === "snapshots/cluster.sh" && this.hasLeaderForSnapshot) return { output: "leader consul-1\n" };
    if (script.startsWith("snapshots/")) {
      this.changes.push("snapshot");
      // Any other error is retried for 30 s.
      throw new NonRetryableError("the snapshot failed");
    }
    if (script !== "remote/instance/apply.sh") return super.respond(name, command);
    if (this.applyProblem !== undefined) {
      return { problem: this.applyProblem, ran: this.applyProblem !== assistantOfflineMessage };
    }

    this.changes.push(`${args[1] ?? ""} ${name}`);
    this.instances[name] = {};
    return super.respond(name, command);
  }

  private sample(name: string): Sample {
    const { unit, installed = "good" } = this.instances[name] ?? {};
    const noResponse = { leader: null, health: null, raft: null, members: null, self: null, runs: "", minQuorum: 0 };
    if (unit !== undefined) return { ...noResponse, unit, installed, error: "the cause" };

    const [sample = noResponse] = createHealthySamples(this.servers, name);
    const members = serverNames.map((Name) => {
      const isUp = this.instances[Name]?.unit === undefined;
      return { Name, Status: isUp ? memberStatus.alive : memberStatus.failed };
    });
    const raft = sample.raft && { Servers: sample.raft.Servers.filter(({ Node }) => !this.givenUp.includes(Node)) };
    const health = sample.health && {
      Servers: sample.health.Servers.map((server) => ({
        ...server,
        Healthy: this.instances[server.Name]?.unit === undefined,
      })),
    };
    return { ...sample, members, raft, health, installed };
  }
}

describe("the repair of ECS servers", () => {
  let cloud: RepairableCloud;
  let warnings: string[];

  beforeEach(() => {
    cloud = new RepairableCloud();
    warnings = [];
  });

  function createUpdate({ skip = [] as string[], waitMinutes = 1 } = {}) {
    const ignore = (): void => undefined;
    const credentials = { caCertificate: "", gossipKeys: [""] as const, agentToken: "", managementToken: "" };

    return createEcsUpdate(
      {
        cloud,
        transport: createEcsTransport({ cloud, servers: serverNames, vpcId: "vpc", tag: { key: "", value: "" } }),
        addresses: new Map(serverNames.map((name) => [name, "10.0.0.1"])),
        settings: {
          version: serverVersion,
          downloadMirror: "",
          downloadSha256: "",
          certificates: { caGeneration: 1, caAlsoTrusted: [] },
          gossip: { generation: 1, alsoAccepted: [] },
          tokens: { agentGeneration: 1, managementGeneration: 1 },
          gate: { waitMinutes, skip },
        },
        log: { progress: ignore, info: ignore, warn: (line) => void warnings.push(line) },
        pollIntervalMs: 1,
        getCredentials: () => Promise.resolve(credentials),
        getCertificate: () => Promise.resolve(undefined),
        getCertificatesValidFrom: () => Promise.resolve(new Date(0).toISOString()),
      },
      new Map(serverNames.map((name) => [name, () => Promise.resolve(desired)])),
    );
  }

  const converge = (update: EcsUpdate = createUpdate()): Promise<void> =>
    convergeServers(update, [desired, desired, desired], serverNames);

  function change(server: string, stoppingInputs: string[] = [], update = createUpdate()): Promise<void> {
    const oldTags = { ...getConfigTags(failed), "consul-version": serverVersion };
    const diff = { oldTags, newTags: getConfigTags(desired), stoppingInputs };
    return updateServer(update, server, diff, desired);
  }

  for (const unit of ["crash-loop", "auto-restart", "start-pre", "failed", "dead", "unmounted", "disk-full"]) {
    it(`gives a server the desired configuration if its unit is ${unit}`, async () => {
      cloud.instances["consul-2"] = { unit, installed: "bad" };

      await converge();
      deepEqual(cloud.changes, ["reload consul-2"]);
    });
  }

  const untouched: Readonly<Record<string, Instance>> = {
    "does not accept commands": { unit: "crash-loop", installed: "bad", isOffline: true },
    "has a Consul that runs but does not respond": { unit: "running", installed: "bad" },
    "has left the cluster": { unit: "left", installed: "bad" },
    "is still booting": { unit: "dead", installed: "" },
    "has the desired configuration": { unit: "dead" },
    "was stopped by someone else": { status: "Stopped" },
  };
  for (const [condition, instance] of Object.entries(untouched)) {
    it(`changes nothing on a server that ${condition}`, async () => {
      cloud.instances["consul-2"] = instance;

      await rejects(converge(createUpdate({ waitMinutes: 0 })), /not all servers are healthy/);
      deepEqual({ changes: cloud.changes, stored: cloud.storedUserData.size }, { changes: [], stored: 0 });
    });
  }

  it("fails at once with Consul's error if the desired configuration crashes it", async () => {
    cloud.instances["consul-2"] = { unit: "crash-loop" };

    await rejects(converge(), /healthy:\n {2}consul-2 has Consul in a restart loop \(the cause\): correct or revert/);
  });

  it("does so too if it is that server's turn, as in a retry", async () => {
    cloud.instances["consul-1"] = { unit: "crash-loop" };

    await rejects(change("consul-1"), /(?<!minutes):\n {2}consul-1 has Consul in a restart loop \(the cause\)/);
  });

  it("fails at once if the desired configuration is invalid", async () => {
    cloud.instances["consul-2"] = { unit: "crash-loop", installed: "bad" };
    cloud.applyProblem = "the new Consul configuration is invalid";

    await rejects(converge(), /healthy:\n {2}failed to update consul-2 .* is invalid/);
  });

  it("repairs every server without a quorum, and only then restarts one", async () => {
    for (const name of serverNames) cloud.instances[name] = { unit: "crash-loop", installed: "bad" };

    await change("consul-1");
    deepEqual(cloud.changes, [...serverNames.map((name) => `reload ${name}`), "restart consul-1"]);
  });

  it("restores quorum while another instance is stopped, and then reports that one", async () => {
    cloud.instances["consul-1"] = { unit: "crash-loop", installed: "bad" };
    cloud.instances["consul-3"] = { status: "Stopped" };

    await rejects(converge(), /consul-3 \(i-consul-3\) is Stopped/);
    deepEqual(cloud.changes, ["reload consul-1"]);
  });

  it("lets the provider change a server that is down, whatever state the others are in", async () => {
    cloud.instances["consul-1"] = { unit: "crash-loop" };
    cloud.instances["consul-2"] = { isOffline: true };

    await change("consul-1", ["imageId"]);
    deepEqual(cloud.changes, ["stop consul-1"]);
  });

  it("lets it change an instance that someone has stopped, while that is a Raft peer", async () => {
    cloud.instances["consul-2"] = { status: "Stopped" };

    await change("consul-2", ["imageId"]);
    equal(parseStoredUserData(cloud.storedUserData.get("i-consul-2") ?? "").isStoppedByUpdate, true);
  });

  it("does not let it start a server that a recovery has given up or stopped", async () => {
    cloud.instances["consul-2"] = { status: "Stopped" };
    cloud.givenUp = ["consul-2"];
    await rejects(change("consul-2", ["imageId"]), /consul-2 \(i-consul-2\) is Stopped/);

    for (const name of serverNames) cloud.instances[name] = { unit: "recovering" };
    await rejects(change("consul-2", ["imageId"], createUpdate({ waitMinutes: 0 })), /is stopped for a recovery/);
    deepEqual({ changes: cloud.changes, stored: cloud.storedUserData.size }, { changes: [], stored: 0 });
  });

  it("installs no new version without a snapshot if the other servers have a leader", async () => {
    cloud.instances["consul-3"] = { unit: "crash-loop", installed: "bad", tags: { "consul-version": "1.22.1" } };
    cloud.hasLeaderForSnapshot = true;

    await rejects(converge(createUpdate()), /cannot take a snapshot/);
    deepEqual([...new Set(cloud.changes)], ["snapshot"]);
  });

  it("tries the snapshot for a rollback before a repair installs a new version", async () => {
    cloud.instances["consul-3"] = { unit: "crash-loop", installed: "bad", tags: { "consul-version": "1.22.1" } };

    await converge(createUpdate());

    deepEqual([...new Set(cloud.changes)], ["snapshot", "reload consul-3"]);
    match(warnings.join("\n"), /cannot take a snapshot .*continuing because consul-3 is down/s);
  });

  it("does not give a server a configuration for another address", async () => {
    cloud.instances["consul-2"] = { unit: "crash-loop", installed: "bad", address: "10.0.0.9" };

    await rejects(converge(), /cannot repair consul-2: its instance has the address 10.0.0.9.*up --refresh/);
    deepEqual(cloud.changes, []);
  });

  it("starts an instance that an update has stopped, and then forgets that stop", async () => {
    cloud.instances["consul-2"] = { status: "Stopped" };
    cloud.storedUserData.set("i-consul-2", encodeUserDataForStop(failed));

    await converge();

    deepEqual(cloud.changes, ["start consul-2"]);
    equal(cloud.storedUserData.get("i-consul-2"), encodeUserData(desired));
  });

  it("starts it too if its own change needs only a reload", async () => {
    cloud.instances["consul-2"] = { status: "Stopped" };
    cloud.storedUserData.set("i-consul-2", encodeUserDataForStop(failed));
    const newTags = getConfigTags(desired);
    const oldTags = { ...newTags, "consul-config": "earlier" };

    await updateServer(createUpdate(), "consul-2", { oldTags, newTags, stoppingInputs: [] }, desired);
    deepEqual(cloud.changes, ["start consul-2"]);
  });

  it("removes what a failed update has left for the next restart or the next boot of a healthy server", async () => {
    cloud.instances["consul-1"] = { installed: "bad" };
    cloud.storedUserData.set("i-consul-2", encodeUserData(failed));

    await converge();

    deepEqual(cloud.changes, ["reload consul-1"]);
    equal(cloud.storedUserData.get("i-consul-2"), encodeUserData(desired));
    equal(cloud.storedUserData.has("i-consul-3"), false);
  });

  it("repairs a server in gate.skip, unless its Consul was stopped on purpose", async () => {
    cloud.instances["consul-2"] = { unit: "dead", installed: "bad" };
    await converge(createUpdate({ skip: ["consul-2"] }));
    deepEqual(cloud.changes, []);

    cloud.instances["consul-2"] = { unit: "running", installed: "bad" };
    await converge(createUpdate({ skip: ["consul-2"] }));
    deepEqual(cloud.changes, ["reload consul-2"]);
  });

  it("repairs a server in gate.skip before the gate of another one, which cannot pass without it", async () => {
    cloud.instances["consul-2"] = { unit: "running", installed: "bad" };

    await rejects(
      change("consul-1", [], createUpdate({ skip: ["consul-2"] })),
      /Once consul-2 has recovered, remove it/,
    );
    deepEqual(cloud.changes, ["reload consul-2"]);
  });

  it("does not reboot a server in gate.skip that quorum depends on, if a command fails", async () => {
    cloud.instances["consul-2"] = { installed: "bad" };
    cloud.instances["consul-3"] = { unit: "running" };
    cloud.applyProblem = assistantOfflineMessage;

    await rejects(converge(createUpdate({ skip: ["consul-2"], waitMinutes: 0 })), /not all servers are healthy/);
    deepEqual(cloud.changes, []);
    match(warnings.join("\n"), /consul-2 is healthy and needed for quorum/);
  });

  it("updates a stopped instance first, or else one whose address changes, or else one that is down", async () => {
    cloud.instances["consul-1"] = { unit: "running" };
    cloud.instances["consul-3"] = { unit: "crash-loop" };
    deepEqual(await listUrgentServers(createUpdate()), ["consul-3"]);

    cloud.instances["consul-2"] = { address: "10.0.0.9" };
    deepEqual(await listUrgentServers(createUpdate()), ["consul-2"]);

    cloud.instances["consul-3"] = { status: "Stopped" };
    deepEqual(await listUrgentServers(createUpdate()), ["consul-3"]);
  });
});
