import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import * as pulumi from "@pulumi/pulumi";
import "../../../../cli/offline/run-program"; // Adds support for hooks to the mock monitor.
import {
  createHealthySamples,
  FakeCloud,
  isQuorumProbe,
  MutableSample,
  summarizeCommand,
} from "../../../../cli/offline/fake-cloud";
import { EcsRollout } from "../../../../components/ecs/rollout";
import { getRun } from "../../../../components/pulumi/run";
import { assistantOfflineMessage, MustBeStoppedError } from "../../../../lib/alicloud/cloud";
import { Invoke, runCommand } from "../../../../lib/alicloud/cloud-assistant";
import { certificateDates, Command, growFileSystem, renderInstanceCommand } from "../../../../lib/consul/commands";
import { getConfigTags } from "../../../../lib/instance/tags";
import { checkQuorum, Sample, sampling } from "../../../../lib/consul/quorum";
import { createEcsTransport } from "../../../../lib/alicloud/ecs-transport";
import { CommandResult, Host, NonRetryableError } from "../../../../lib/transport/transport";
import {
  createFakeServers,
  createSamples,
  formatCertificateDates,
  serverNames,
} from "../../../support/fixtures/quorum-samples";

const assistantOffline = { problem: assistantOfflineMessage };

function toServerName(instanceId: string): string {
  return instanceId.replace("i-", "");
}

/** A short description of a command, for comparison in tests. */
function describeCommand(instanceIds: readonly string[], command: Command): string {
  const summary = summarizeCommand(command);
  const servers = instanceIds.map(toServerName).join(" ");

  if (isQuorumProbe(command)) return `probe ${servers}`;
  if (summary.startsWith("remote/consul/transfer-leadership.sh")) {
    return `transfer leadership to ${summary.replace(/.* id-of-/, "")}`;
  }
  if (summary.startsWith("remote/consul/outdated-nodes.sh")) return "find outdated nodes";
  if (summary.startsWith("remote/consul/stale-credentials.sh")) return "find stale credentials";
  if (summary.startsWith("host/shared/install.sh")) return `install ${summary.split(" ")[1] ?? ""} on ${servers}`;
  if (summary.startsWith("remote/instance/certificate.sh")) return `renew ${servers}`;
  if (summary.startsWith("remote/instance/upload.sh")) return `upload to ${servers}`;
  if (summary.startsWith("remote/instance/grow.sh")) return `${summary} on ${servers}`;
  if (summary.startsWith("remote/instance/apply.sh")) return `${summary.split(" ")[2] ?? ""} ${servers}`;
  if (summary.startsWith("remote/diagnostics/unused-version.sh")) return "check version";
  if (summary.startsWith("snapshots/cluster.sh")) return "find leader";
  if (summary.startsWith("snapshots/files.sh save")) return "snapshot";
  if (summary === "remote/consul/keyring.sh use") return "use key";
  return summary.includes("acl.sh") ? "remove old secrets" : "?";
}

/** The snapshot before an upgrade takes time, so the quorum gate runs before and after it. */
function snapshotSteps(gate: string): string[] {
  return [gate, "probe consul-1 consul-2 consul-3", "find leader", "snapshot", gate];
}

/** A fake cloud that records the commands that it receives, and into which tests can inject faults. */
class FaultyCloud extends FakeCloud {
  /** Every action, in order, except queries for certificate dates and uploads. */
  readonly log: string[] = [];
  /** Every command, with the instances that it ran on. */
  readonly invocations: { readonly description: string; readonly ids: readonly string[] }[] = [];
  /** For each query for certificate dates, the servers that it ran on. */
  readonly dateQueries: string[] = [];
  probeCount = 0;

  leader = "consul-3";
  /** Instance status by server; "Running" by default. A "deleted" instance is not listed. */
  status: Record<string, string> = {};
  /** A server's response to a quorum probe. Probes are numbered from 1. */
  probe: (name: string, probeCount: number) => readonly Sample[] | { problem: string } = (name) =>
    createSamples(name, this.leader);

  /** Seconds until a server's certificate expires; months by default. */
  certificateTtl: Record<string, number> = {};
  /** Seconds since a server's certificate became valid; one day by default. */
  certificateAge: Record<string, number> = {};
  /** Seconds by which a server's clock is ahead. */
  clockOffset: Record<string, number> = {};
  /** Why a server fails to load its new certificate. */
  renewalErrors: Record<string, string> = {};

  /** The nodes that outdated-nodes.sh reports. */
  outdatedNodes: string[] = [];
  /** The output of acl-drift.sh, which is not logged. */
  aclDrift = "";
  /** The output of stale-credentials.sh. */
  staleCredentials = "";
  /** Errors for the next requests that list instances, in order. */
  apiErrors: Error[] = [];
  /** Whether ECS rejects new user data for running instances. */
  mustBeStopped = false;
  isVersionUnused = false;
  installResult: CommandResult = { output: "" };
  growResult: CommandResult = { output: "" };
  /** Results for the next runs of apply.sh, in order. Later runs succeed. */
  applyResults: CommandResult[] = [];

  constructor() {
    super({ ...createFakeServers(), configDigests: Object.fromEntries(serverNames.map((name) => [name, "c2"])) });
  }

  /** The log without the steps that apply a configuration, which leaves the probes and leadership transfers. */
  get gateLog(): string[] {
    return this.log.filter((line) => !/^(install|store|restart|reload) /.test(line));
  }

  filterLog(prefix: string): string[] {
    return this.log.filter((line) => line.startsWith(prefix));
  }

  clearLog(): void {
    this.log.length = 0;
  }

  override machines(): Promise<Host[]> {
    const error = this.apiErrors.shift();
    if (error) return Promise.reject(error);

    const listed = serverNames.filter((name) => this.status[name] !== "deleted");
    return Promise.resolve(listed.map((name) => ({ id: `i-${name}`, name, status: this.status[name] ?? "Running" })));
  }

  override run(ids: readonly string[], command: Command) {
    if (isQuorumProbe(command)) this.probeCount += 1;
    if (command[0]?.script === "remote/consul/acl-drift.sh") {
      return Promise.resolve(new Map(ids.map((id) => [id, { output: this.aclDrift }])));
    }

    const description = describeCommand(ids, command);
    this.invocations.push({ description, ids });
    if (command === certificateDates) this.dateQueries.push(ids.map(toServerName).join(" "));
    else if (!description.startsWith("upload")) this.log.push(description);

    return super.run(ids, command);
  }

  override storeUserData(id: string, userData: string): Promise<void> {
    this.log.push(`store on ${toServerName(id)}`);
    if (this.mustBeStopped && !this.powerActions.includes(`stop ${id}`)) {
      return Promise.reject(new MustBeStoppedError("IncorrectInstanceStatus"));
    }
    return super.storeUserData(id, userData);
  }

  override power(id: string, action: "reboot" | "stop" | "start"): Promise<void> {
    this.log.push(`${action} ${toServerName(id)}`);
    this.status[toServerName(id)] = action === "stop" ? "Stopped" : "Running";
    return super.power(id, action);
  }

  protected override respond(name: string, command: Command): CommandResult {
    if (command === certificateDates) return this.respondWithDates(name);
    if (isQuorumProbe(command)) return this.respondToProbe(name);

    const summary = summarizeCommand(command);
    if (summary.startsWith("host/shared/install.sh")) return this.installResult;
    if (summary.startsWith("remote/instance/grow.sh")) return this.growResult;
    if (summary.startsWith("remote/diagnostics/unused-version.sh")) {
      return { output: this.isVersionUnused ? "unused\n" : "" };
    }
    if (summary.startsWith("remote/instance/upload.sh")) return super.respond(name, command);
    if (summary.startsWith("remote/instance/apply.sh")) {
      return this.applyResults.shift() ?? super.respond(name, command);
    }
    if (summary.startsWith("remote/consul/stale-credentials.sh")) return { output: this.staleCredentials };
    if (summary.startsWith("remote/consul/outdated-nodes.sh")) {
      // The script also lists servers, which the rollout must ignore.
      return { output: [...this.outdatedNodes, "consul-1", ""].join("\n") };
    }

    const problem = summary.startsWith("remote/instance/certificate.sh renew") ? this.renewalErrors[name] : undefined;
    if (problem !== undefined) return { problem, ran: true };

    if (summary.startsWith("remote/consul/transfer-leadership.sh")) this.leader = summary.replace(/.* id-of-/, "");
    return { output: "" };
  }

  private respondWithDates(name: string): CommandResult {
    if ("problem" in this.probe(name, this.probeCount)) return assistantOffline;

    const now = Math.floor(Date.now() / 1000) + (this.clockOffset[name] ?? 0);
    const notBefore = now - (this.certificateAge[name] ?? 86_400);
    const notAfter = now + (this.certificateTtl[name] ?? 9_000_000);
    return { output: formatCertificateDates(notBefore, notAfter, now) };
  }

  private respondToProbe(name: string): CommandResult {
    const samples = this.probe(name, this.probeCount);
    if ("problem" in samples) return samples;

    const configDigest = this.servers.configDigests?.[name] ?? "";
    const lines = samples.map((sample) => `${JSON.stringify({ ...sample, runs: sample.runs || configDigest })}\n`);
    return { output: lines.join("") };
  }
}

const dayMs = 86_400_000;
const gossipKeys = ["Zml4dHVyZSBnb3NzaXAga2V5IGZvciB0aGUgZ2F0ZSE=", "dGhlIG90aGVyIGZpeHR1cmUga2V5IG9mIHRoZSBnYXQ="];
const managementToken = "11111111-2222-4333-8444-555555555555";
const fiveServerNames = [...serverNames, "consul-4", "consul-5"];

const settings = {
  version: "1.22.3",
  downloadMirror: "https://mirror.example",
  downloadSha256: "",
  gossip: { generation: 1, alsoAccepted: [] as number[], lifetimeDays: 365 },
  certificates: {
    caGeneration: 1,
    caAlsoTrusted: [] as number[],
    caDays: 1,
    serverDays: 1,
    renewDays: 1,
    warnDays: 1,
  },
  tokens: { agentGeneration: 1, agentsWriteServices: false, managementGeneration: 1, keepOldManagementToken: false },
  gate: { waitMinutes: 1, skip: [] as string[] },
};
const newerVersion = { version: "1.22.5" };
const secondCaSigns = { certificates: { ...settings.certificates, caGeneration: 2, caAlsoTrusted: [1] } };
/** Makes the gate time out after its first check. */
const noWait = { gate: { waitMinutes: 0, skip: [] } };

const userData = {
  text: "secret text",
  config: "c2",
  start: "s2",
  files: "aaabbb",
  paths: ["/a/consul.json", "/a/b"],
};
const desiredTags = {
  "consul-datacenter": "dc1",
  "consul-version": "1.22.3",
  "consul-gossip": "1",
  "consul-ca": "1",
  ...getConfigTags(userData),
};
/** The tags of a server that needs a restart. */
const outdatedTags = { ...desiredTags, "consul-config": "c1", "consul-start": "s1", "consul-files": "aaaccc" };

/** The old inputs of an outdated server, with some tags overridden. */
function withTags(overrides: Record<string, string>) {
  return { tags: { ...outdatedTags, ...overrides } };
}

/** The old inputs of a server that needs only a reload. */
const needsReload = withTags({ "consul-start": "s2" });

/** Calls the hook as the engine does before it updates an instance. By default, the server needs a restart. */
async function update(
  rollout: EcsRollout,
  server: string,
  oldInputs: Record<string, unknown> = {},
  newInputs: Record<string, unknown> = {},
  desiredUserData: pulumi.Output<typeof userData> = pulumi.secret(userData),
): Promise<void> {
  const commonInputs = { instanceName: server, userData: pulumi.secret("first"), imageId: "m-1" };
  await rollout.createUpdateHook(server, desiredUserData).callback({
    urn: "",
    id: `i-${server}`,
    name: server,
    type: "",
    oldInputs: { ...commonInputs, tags: outdatedTags, ...oldInputs },
    newInputs: { ...commonInputs, tags: desiredTags, ...newInputs },
  });
}

function toPromise<T>(output: pulumi.Output<T>): Promise<T> {
  return (output as unknown as { promise(): Promise<T> }).promise();
}

/** Runs the check at the end of `pulumi up`. @param upToDate by server; false if `--target` excluded it */
function converge(rollout: EcsRollout, upToDate: readonly boolean[] = [true, true, true]): Promise<void> {
  return toPromise(
    rollout.converge(
      upToDate.map((value) => pulumi.output(value)),
      serverNames.map(() => pulumi.secret(userData)),
    ),
  );
}

function retireCredentials(rollout: EcsRollout): Promise<void> {
  return toPromise(rollout.retireCredentials("done"));
}

async function setMocks({ preview }: { preview: boolean }): Promise<void> {
  const mocks: pulumi.runtime.Mocks = { newResource: ({ name }) => ({ id: name, state: {} }), call: () => ({}) };
  await pulumi.runtime.setMocks(mocks, "p", "s", preview);
  getRun().hasFakeServers = true;
}

const restartSteps = (server: string) => [`store on ${server}`, `restart ${server}`];
const reloadSteps = (server: string) => [`store on ${server}`, `reload ${server}`];
const stopSteps = (server: string) => [`store on ${server}`, `stop ${server}`];
/** Whether the server itself is down, and then the gate. */
const probesBeforeStop = ["probe consul-1", "probe consul-2 consul-3"];
const probeAll = "probe consul-1 consul-2 consul-3";

describe("EcsRollout", () => {
  let cloud: FaultyCloud;
  /** When the servers' new certificates were issued, in milliseconds. */
  let issuedAt: number;
  /** The info and warning messages that the rollout logs. */
  let messages: string[];

  const { info, warn } = pulumi.log;
  const record = (message: string) => Promise.resolve(void messages.push(message));
  before(() => Object.assign(pulumi.log, { info: record, warn: record }));
  after(() => Object.assign(pulumi.log, { info, warn }));

  beforeEach(async () => {
    await setMocks({ preview: false });
    cloud = new FaultyCloud();
    issuedAt = Date.now();
    messages = [];
  });

  function createRollout(overrides: Partial<typeof settings> = {}, servers: readonly string[] = serverNames) {
    return new EcsRollout({
      name: "consul",
      cloud,
      pollIntervalMs: 1,
      transport: createEcsTransport({
        cloud,
        servers,
        vpcId: "vpc-1",
        tag: { key: "consul-datacenter", value: "dc1" },
      }),
      settings: { ...settings, ...overrides },
      trust: {
        servers: serverNames.map((name) => ({
          name,
          cert: pulumi.output(`certificate of ${name}`),
          key: pulumi.secret(`key of ${name}`),
          agentToken: pulumi.secret("agent"),
          certValidFrom: pulumi.output(""),
          certExpires: pulumi.output(""),
        })),
        certificatesValidFrom: pulumi.output(new Date(issuedAt).toISOString()),
        caCertificate: pulumi.output("ca"),
        gossipKeys: pulumi.secret(gossipKeys),
        agentToken: pulumi.secret("agent"),
        managementToken: pulumi.secret(managementToken),
      },
    });
  }

  /** Makes the servers report samples that `modify` has changed. */
  function modifySamples(modify: (sample: MutableSample, reporter: string) => void, leader?: string): void {
    cloud.probe = (name) => {
      const samples = createSamples(name, leader);
      for (const sample of samples) modify(sample, name);
      return samples;
    };
  }

  describe("updating a server", () => {
    it("probes the peers, installs a new version if there is one, then stores and applies the user data", async () => {
      await update(createRollout(), "consul-1");
      deepEqual(cloud.log, ["probe consul-2 consul-3", ...restartSteps("consul-1")]);
      equal(Buffer.from(cloud.storedUserData.get("i-consul-1") ?? "", "base64").toString(), userData.text);

      cloud.clearLog();
      await update(createRollout(newerVersion), "consul-2");
      deepEqual(cloud.log, [
        ...snapshotSteps("probe consul-1 consul-3"),
        "install 1.22.5 on consul-2",
        ...restartSteps("consul-2"),
      ]);
    });

    it("reloads without a quorum check if no restart is needed", async () => {
      await update(createRollout(), "consul-1", needsReload);

      deepEqual(cloud.log, reloadSteps("consul-1"));
    });

    it("names a rule that the server removes from the policy discovery", async () => {
      cloud.aclDrift = JSON.stringify({ Name: "discovery", Rules: 'operator = "read"' });

      await update(createRollout(), "consul-1", needsReload);

      match(messages.join(), /removes these rules from it: `operator = "read"`/);
    });

    it("checks quorum and restarts if the instance reports that a reload is not enough", async () => {
      cloud.applyResults = [{ output: "restart needed\n" }];

      await update(createRollout(), "consul-1", needsReload);

      // The instance has drifted from its tags, so it may also run a different version.
      deepEqual(cloud.log, [
        ...reloadSteps("consul-1"),
        "probe consul-2 consul-3",
        "install 1.22.3 on consul-1",
        ...restartSteps("consul-1"),
      ]);
    });

    it("checks quorum and restarts if the instance is from an earlier release and has no config tags", async () => {
      const isConfigTag = (tag: string) => /^consul-(config|start|files)$/.test(tag);
      const tags = Object.fromEntries(Object.entries(outdatedTags).filter(([tag]) => !isConfigTag(tag)));

      await update(createRollout(), "consul-1", { tags });

      deepEqual(cloud.log, ["probe consul-2 consul-3", ...restartSteps("consul-1")]);
    });

    it("applies the configuration even if another change stops the instance", async () => {
      await update(createRollout(), "consul-1", {}, { imageId: "m-2" });

      deepEqual(cloud.log, [...probesBeforeStop, ...restartSteps("consul-1"), ...stopSteps("consul-1")]);
    });

    it("ignores the defaults that a refresh adds to the old inputs", async () => {
      const defaults = { autoRenewPeriod: 0, periodUnit: "", renewalStatus: "Normal", stoppedMode: "Not-applicable" };

      await update(createRollout(), "consul-1", { ...needsReload, ...defaults });

      deepEqual(cloud.log, reloadSteps("consul-1"));
    });

    it("runs no commands for a change that affects neither Consul nor the instance's power state", async () => {
      for (const change of [
        { tags: { ...desiredTags, team: "b" } },
        { instanceName: "b" },
        { description: "b" },
        { securityGroups: ["sg-2"] },
        { httpTokens: "optional" },
      ]) {
        await update(createRollout(), "consul-1", { tags: desiredTags }, { tags: desiredTags, ...change });
      }

      deepEqual(cloud.log, []);
    });

    it("checks quorum for a reboot, and for unknown inputs", async () => {
      for (const change of [{ keyName: "b" }, { somethingNew: 1 }]) {
        cloud.clearLog();
        await update(createRollout(), "consul-1", { tags: desiredTags }, change);
        deepEqual(cloud.log, [...probesBeforeStop, ...restartSteps("consul-1")], JSON.stringify(change));
      }
    });

    describe("with the provider's state", () => {
      const inputs = { tags: desiredTags, imageId: "m-1", instanceType: "a" };
      const updateFrom = async (state: object, change: object) =>
        createRollout()
          .createUpdateHook("consul-1", pulumi.secret(userData))
          .callback({
            ...{ urn: "", id: "i-consul-1", name: "consul-1", type: "" },
            oldInputs: inputs,
            oldOutputs: { ...inputs, status: "Running", instanceChargeType: "PostPaid", ...state },
            newInputs: { ...inputs, ...change },
          });

      for (const input of ["imageId", "instanceType", "vswitchId", "hostName"]) {
        it(`stops the instance for a new ${input} itself, to keep its capacity`, async () => {
          await updateFrom({}, { [input]: "b" });
          deepEqual(cloud.log, [...probesBeforeStop, ...restartSteps("consul-1"), ...stopSteps("consul-1")]);
        });
      }

      for (const drift of [{ imageId: "m-2" }, { instanceType: "b" }, { enableHighDensityMode: true }]) {
        it(`checks quorum before the provider reverts ${JSON.stringify(drift)}, although no input has changed`, async () => {
          await updateFrom(drift, {});
          deepEqual(cloud.log, [...probesBeforeStop, ...restartSteps("consul-1"), ...stopSteps("consul-1")]);
        });
      }

      it("runs no commands if the inputs only adopt the drift, or leave out a computed value", async () => {
        await updateFrom({ instanceType: "b", keyName: "b", deploymentSetId: "" }, { instanceType: "b" });
        deepEqual(cloud.log, []);
      });

      it("only validates the configuration for a new address, which takes effect at the boot", async () => {
        await updateFrom({}, { privateIp: "b" });

        const validation = ["install 1.22.3 on consul-1", "validate consul-1"];
        deepEqual(cloud.log, [...probesBeforeStop, ...validation, ...stopSteps("consul-1")]);
      });

      it("neither stores nor stops anything if the configuration for a new address is invalid", async () => {
        cloud.applyResults = [{ problem: "the new Consul configuration is invalid", ran: true }];

        await rejects(updateFrom({}, { privateIp: "b" }), /configuration is invalid/);
        deepEqual([...cloud.filterLog("store"), ...cloud.powerActions], []);
      });

      it("stores the user data for a new address after the stop, if ECS requires that", async () => {
        cloud.mustBeStopped = true;

        await updateFrom({}, { privateIp: "b" });
        deepEqual(cloud.log.slice(-3), [...stopSteps("consul-1"), "store on consul-1"]);
      });

      it("does not stop an instance that the provider only reboots", async () => {
        await updateFrom({}, { keyName: "b" });
        deepEqual(cloud.filterLog("stop"), []);
      });

      it("stops nothing for a new type together with a subscription, or one that ECS does not allow", async () => {
        await rejects(updateFrom({}, { instanceType: "b", instanceChargeType: "PrePaid" }), /in one update/);

        Object.assign(cloud, { listAllowedTypes: () => Promise.resolve(["c"]) });
        await rejects(updateFrom({}, { instanceType: "b" }), /ECS cannot change i-consul-1 to b\. .* such as c/);
        deepEqual(cloud.log, []);
      });

      it("stops nothing if the billing method in the state is outdated", async () => {
        await rejects(updateFrom({ instanceChargeType: "PrePaid" }, { instanceType: "b" }), /pulumi up --refresh/);
        deepEqual(cloud.log, []);
      });
    });

    it("gives each server's hook a stable name, which the engine stores, and runs it in previews", () => {
      const createHook = (server: string) => createRollout().createUpdateHook(server, pulumi.secret(userData));

      deepEqual(
        serverNames.map((server) => createHook(server).name),
        serverNames.map((server) => `consul-${server}-quorum-gate`),
      );
      equal(createHook("consul-1").opts?.onDryRun, true);
    });

    it("updates servers first that have no instance or are listed in gate.skip", async () => {
      const getOrder = (rollout: EcsRollout) => toPromise(rollout.getUpdateOrder());
      deepEqual(await getOrder(createRollout()), serverNames);

      cloud.status = { "consul-3": "deleted" };
      deepEqual(await getOrder(createRollout()), ["consul-3", "consul-1", "consul-2"]);

      const withSkip = createRollout({ gate: { waitMinutes: 0, skip: ["consul-2"] } });
      deepEqual(await getOrder(withSkip), ["consul-2", "consul-3", "consul-1"]);

      cloud.apiErrors = [new Error("ECS API request failed: 500")];
      deepEqual(await getOrder(createRollout()), serverNames);
    });
  });

  describe("if a command fails", () => {
    const failWith = (details: string): CommandResult => ({
      problem: `the command ended with status Failed (exit code 1): ${details}`,
      ran: true,
    });

    it("retries a reload if Consul has just started and has not loaded its tokens yet", async () => {
      cloud.applyResults = [failWith("consul-converge: Consul failed to reload: ACL not found 403")];

      await update(createRollout(), "consul-1", needsReload);

      deepEqual(cloud.log, [...reloadSteps("consul-1"), "reload consul-1"]);
    });

    it("uploads the user data again if the instance has lost the upload", async () => {
      cloud.applyResults = [failWith("apply: the upload is incomplete, as after a reboot; nothing was changed")];

      await update(createRollout(), "consul-1", needsReload);

      const steps = ["upload to consul-1", "reload consul-1"];
      deepEqual(cloud.invocations.map(({ description }) => description).slice(-4), [...steps, ...steps]);
    });

    it("suggests a network check and a reboot if Consul does not respond", async () => {
      cloud.applyResults = [failWith("consul-converge: Consul does not answer: curl: (28)")];

      await rejects(
        update(createRollout(), "consul-1", needsReload),
        /does not answer: curl: \(28\)\. Check that the servers can reach each other on ports 8300 and 8301 \(security group, routes\), reboot the instance \(`aliyun ecs RebootInstance --InstanceId i-consul-1`\), and run `pulumi up` again/,
      );
    });

    it("reports a failed download and does not store the user data", async () => {
      cloud.installResult = failWith("consul-install: cannot fetch https://m");

      await rejects(
        update(createRollout(newerVersion), "consul-1"),
        /^Error: failed to update consul-1 \(i-consul-1\): .*cannot fetch https:\/\/m\. Fix this and run `pulumi up` again/,
      );
      deepEqual(cloud.log, [...snapshotSteps("probe consul-2 consul-3"), "install 1.22.5 on consul-1"]);
    });

    it("reports an invalid configuration", async () => {
      cloud.applyResults = [failWith("the new Consul configuration is invalid and was not applied")];

      await rejects(
        update(createRollout(), "consul-1", needsReload),
        /the new Consul configuration is invalid and was not applied\. Fix this/,
      );
    });

    it("retries while the instance is unreachable", async () => {
      cloud.applyResults = [assistantOffline, { problem: "timed out waiting for the command's result" }];

      await update(createRollout(), "consul-1", needsReload);

      deepEqual(cloud.log, [...reloadSteps("consul-1"), "reload consul-1", "reload consul-1"]);
    });

    it("suggests a reboot if the instance stays unreachable", async () => {
      cloud.installResult = assistantOffline;
      await rejects(
        update(createRollout({ ...newerVersion, ...noWait }), "consul-1"),
        new RegExp(`${assistantOfflineMessage}\\. Start or reboot the instance`),
      );

      cloud.installResult = { problem: "the command ended with status Timeout: it takes longer than 120 s" };
      await rejects(
        update(createRollout({ ...newerVersion, ...noWait }), "consul-1"),
        /120 s\. Check that the servers can reach each other on ports 8300 and 8301 .*\. Start or reboot the instance \(`aliyun/,
      );
      deepEqual(cloud.powerActions, []);
    });

    for (const exitCode of [124, 137]) {
      it(`suggests checking the servers' connectivity if \`timeout\` ends a command with ${exitCode}`, async () => {
        const invoke: Invoke = () =>
          Promise.resolve(new Map([["i-1", { InvocationStatus: "Failed", ExitCode: exitCode }]]));
        const results = await runCommand(invoke, ["i-1"], growFileSystem(100), 60);
        cloud.applyResults = [...results.values()];

        await rejects(
          update(createRollout(noWait), "consul-1", needsReload),
          /Check that the servers can reach each other/,
        );
      });
    }

    it("reboots an unreachable instance if gate.skip lists its server", async () => {
      cloud.applyResults = [assistantOffline];

      await update(createRollout({ gate: { waitMinutes: 0, skip: ["consul-1"] } }), "consul-1");

      deepEqual(cloud.log, [probeAll, ...restartSteps("consul-1"), "store on consul-1", "reboot consul-1"]);
      match(Buffer.from(cloud.storedUserData.get("i-consul-1") ?? "", "base64").toString(), /^secret text# \w{8}\n$/);
      match(
        messages.at(-1) ?? "",
        /does not accept commands and is listed in consul:gate.skip: it will reboot with the new user data/,
      );
    });
  });

  describe("if ECS rejects user data for a running instance", () => {
    beforeEach(() => (cloud.mustBeStopped = true));

    it("checks quorum, then stops and starts the instance", async () => {
      await update(createRollout(), "consul-1", needsReload);

      deepEqual(cloud.log, [
        "store on consul-1",
        "probe consul-2 consul-3",
        "stop consul-1",
        "store on consul-1",
        "start consul-1",
      ]);
      match(messages.find((line) => line.includes("stopping and starting")) ?? "", /IncorrectInstanceStatus/);
    });

    it("repeats a stop request that has no effect, and times out with a hint", async () => {
      const power = cloud.power.bind(cloud);
      let requests = 0;
      cloud.power = (id, action) => (++requests < 3 ? Promise.resolve() : power(id, action));
      await update(createRollout(), "consul-1", needsReload);
      deepEqual(cloud.powerActions, ["stop i-consul-1", "start i-consul-1"]);

      cloud.powerActions.length = 0;
      cloud.power = () => Promise.resolve();
      await rejects(
        update(createRollout(noWait), "consul-2", needsReload),
        /is Running instead of Stopped.*StartInstance.*i-consul-2/,
      );
    });
  });

  describe("if an instance has booted without its user data", () => {
    /** The server has no Consul, and its peers see it as failed, until user data has been applied. */
    function dropUserData(server: string, unit = "absent"): void {
      const withoutConsul = {
        leader: null,
        health: null,
        raft: null,
        members: null,
        self: null,
        runs: "",
        minQuorum: 0,
      };
      cloud.probe = (name) => {
        const samples = createSamples(name, cloud.leader);
        if (cloud.log.includes(`reload ${server}`)) return samples;
        if (name === server) return [{ ...withoutConsul, unit }];

        for (const member of samples.flatMap(({ members }) => members ?? [])) {
          if (member.Name === server) member.Status = 4;
        }
        return samples;
      };
    }

    /** The program creates the hooks of all servers before the engine calls the first. */
    function createRolloutWithHooks(overrides: Partial<typeof settings> = {}): EcsRollout {
      const rollout = createRollout(overrides);
      for (const server of serverNames) rollout.createUpdateHook(server, pulumi.secret(userData));
      return rollout;
    }

    it("repairs it, and probes it again, before it updates the next server", async () => {
      dropUserData("consul-1");

      await update(createRolloutWithHooks(), "consul-2");

      const probe = "probe consul-1 consul-3";
      deepEqual(cloud.log, [probe, ...reloadSteps("consul-1"), probe, ...restartSteps("consul-2")]);
      match(messages.join("\n"), /consul-1 \(i-consul-1\) booted without running its user data/);
    });

    it("repairs it in the final check, which covers the last server and an interrupted update", async () => {
      dropUserData("consul-3");

      await converge(createRolloutWithHooks());

      deepEqual(cloud.log, [probeAll, ...reloadSteps("consul-3"), probeAll]);
    });

    it("repairs it if it is the server to update", async () => {
      dropUserData("consul-1");

      await update(createRolloutWithHooks(), "consul-1");

      deepEqual(cloud.log.slice(0, 4), ["probe consul-2 consul-3", "probe consul-1", ...reloadSteps("consul-1")]);
    });

    it("blocks the next server if the repair fails", async () => {
      dropUserData("consul-1");
      cloud.applyResults = [{ problem: "no space left on device", ran: true }];

      await rejects(update(createRolloutWithHooks(noWait), "consul-2"), /failed to update consul-1 .*no space left/);

      deepEqual(cloud.filterLog("store"), ["store on consul-1"]);
    });

    it("leaves an instance alone that is still booting", async () => {
      dropUserData("consul-1", "dead");

      await rejects(update(createRolloutWithHooks(noWait), "consul-2"), /consul-1 has not started Consul yet/);

      deepEqual(cloud.filterLog("store"), []);
    });
  });

  describe("after a data disk was updated", () => {
    async function resize(oldSize: number, size: number): Promise<void> {
      const inputs = { oldInputs: { size: oldSize }, newInputs: { size } };
      await createRollout()
        .createResizeHook("consul-2")
        .callback({ urn: "", id: "", name: "", type: "", ...inputs });
    }

    it("grows the file system without the quorum gate", async () => {
      await resize(20, 40);

      deepEqual(cloud.log, ["remote/instance/grow.sh /opt/consul 42949672960 on consul-2"]);
    });

    it("does nothing if the size is the same, the instance is stopped, or in a preview", async () => {
      await resize(20, 20);
      cloud.status = { "consul-2": "Stopped" };
      await resize(20, 40);
      cloud.status = {};
      await setMocks({ preview: true });
      await resize(20, 40);

      deepEqual([cloud.log, messages], [[], []]);
    });

    it("warns about a failure, and names the fallback", async () => {
      cloud.growResult = { problem: "consul-disk: cannot resize the file system: Permission denied", ran: true };

      await resize(20, 40);

      match(messages.at(-1) ?? "", /^cannot grow the file system of consul-2 to 40 GiB .*denied.*every 10 minutes/);
    });
  });

  describe("in a preview", () => {
    beforeEach(() => setMocks({ preview: true }));

    it("logs the effect on each server and the files that change", async () => {
      await update(createRollout(), "consul-1");
      await update(createRollout(), "consul-2", needsReload);
      await update(createRollout(), "consul-3", { tags: desiredTags }, { imageId: "m-2" });
      await update(createRollout(), "consul-1", {}, { tags: pulumi.unknown }, pulumi.secret(pulumi.unknown as never));
      while (messages.length < 4) await new Promise((resolve) => setTimeout(resolve, 10));

      deepEqual([...messages].sort(), [
        "consul-1: Consul will reload or restart, depending on values that are not known until the update",
        "consul-1: Consul will restart, the instance keeps running (b)",
        "consul-2: Consul will reload (b)",
        "consul-3: the instance will stop and start (imageId)",
      ]);
      deepEqual(cloud.log, []);
    });

    it("logs the same effect, without the files, if the digests share one tag", async () => {
      const merged = (digests: string) => ({ tags: { "consul-version": "1.22.3", "consul-config": digests } });
      await update(createRollout(), "consul-1", merged("c1.s1"), merged("c2.s2"));
      await update(createRollout(), "consul-2", merged("c1.s2"), { tags: desiredTags });
      await update(createRollout(), "consul-3", { tags: desiredTags }, merged("c2.s2"));
      while (messages.length < 3) await new Promise((resolve) => setTimeout(resolve, 10));

      deepEqual([...messages].sort(), [
        "consul-1: Consul will restart, the instance keeps running",
        "consul-2: Consul will reload",
        "consul-3: no change to Consul",
      ]);
    });

    it("rejects a downgrade without running any command", async () => {
      await rejects(update(createRollout(), "consul-1", withTags({ "consul-version": "1.22.5" })), /cannot downgrade/);

      deepEqual(cloud.log, []);
    });

    it("skips the final health check and the cleanup", async () => {
      await converge(createRollout());
      await retireCredentials(createRollout({ gossip: { generation: 2, alsoAccepted: [], lifetimeDays: 1 } }));

      deepEqual(cloud.log, []);
    });
  });

  describe("stopping the leader", () => {
    it("first transfers leadership to the most recently updated server, then probes again", async () => {
      await update(createRollout(), "consul-3");
      deepEqual(cloud.gateLog, [
        "probe consul-1 consul-2",
        "transfer leadership to consul-2",
        "probe consul-1 consul-2",
      ]);

      cloud.leader = "consul-1";
      cloud.clearLog();
      await update(createRollout(), "consul-1");
      deepEqual(cloud.gateLog, [
        "probe consul-2 consul-3",
        "transfer leadership to consul-3",
        "probe consul-2 consul-3",
      ]);
    });

    it("transfers leadership to the previous server even if the list starts with uncreated servers", async () => {
      await update(createRollout({}, ["consul-4", "consul-5", ...serverNames]), "consul-3");

      ok(cloud.log.includes("transfer leadership to consul-2"), cloud.log.join());
    });

    it("relies on an election if the Consul version cannot transfer leadership", async () => {
      modifySamples(({ health }) => {
        for (const server of health?.Servers ?? []) server.Version = "1.14.11";
      });

      await update(createRollout({ version: "1.14.11" }), "consul-3", withTags({ "consul-version": "1.14.11" }));

      deepEqual(cloud.gateLog, ["probe consul-1 consul-2"]);
    });

    it("rejects a malformed Raft ID that an instance reports, and quotes command arguments", async () => {
      modifySamples(({ raft }) => {
        for (const server of raft?.Servers ?? []) server.ID = "x'; touch /tmp/owned; echo '";
      }, "consul-1");

      await rejects(update(createRollout(), "consul-1"), /consul-3 has an invalid Raft ID/);

      deepEqual(cloud.filterLog("transfer leadership"), []);
      match(
        renderInstanceCommand([{ script: "remote/consul/transfer-leadership.sh", args: ["a'b"] }]),
        /sh -s -- 'a'\\''b' <</,
      );
    });
  });

  describe("quorum gate", () => {
    it("waits for a peer that is recovering", async () => {
      cloud.probe = (name, count) => (name === "consul-2" && count < 4 ? assistantOffline : createSamples(name));

      await update(createRollout(), "consul-1");

      equal(cloud.probeCount, 4);
      equal(messages[0], `consul-1: waiting: consul-2 is not responding (${assistantOfflineMessage})`);
      equal(messages.at(-1), "consul-1: Consul restarted with the new configuration");
    });

    const faults: { condition: string; inject: () => void; expected: RegExp }[] = [
      {
        condition: "a peer is down",
        inject: () => {
          const problem = "the command ended with status Failed";
          cloud.probe = (name) => (name === "consul-2" ? { problem } : createSamples(name));
        },
        expected:
          /consul-2 is not responding \(the command ended with status Failed\).*RebootInstance --InstanceId i-consul-2/,
      },
      {
        condition: "a peer is paused",
        inject: () =>
          modifySamples((sample, reporter) => {
            if (reporter !== "consul-2") return;
            Object.assign(sample, { leader: null, health: null, raft: null, members: null, self: null });
          }),
        expected: /consul-2 is running, but Consul is not responding/,
      },
      {
        condition: "a peer is lagging",
        inject: () =>
          modifySamples(({ self }, reporter) => {
            if (reporter === "consul-2" && self) self.applied_index = "7";
          }),
        expected: /consul-2 has not caught up with the leader/,
      },
      {
        condition: "there is no leader",
        inject: () => modifySamples((sample) => (sample.leader = "")),
        expected: /\n {2}consul-2 sees no leader.*\n {2}consul-3 sees no leader/,
      },
      {
        condition: "a peer returns a malformed sample",
        inject: () => (cloud.probe = (name) => (name === "consul-2" ? ([{}] as Sample[]) : createSamples(name))),
        expected: /consul-2 is running, but Consul is not responding/,
      },
      {
        condition: "the ECS API keeps failing",
        inject: () => (cloud.apiErrors = Array<Error>(4).fill(new Error("ECS API request failed: Throttling.User"))),
        expected: /ECS API request failed: Throttling.User/,
      },
    ];
    for (const { condition, inject, expected } of faults) {
      it(`times out if ${condition}`, async () => {
        inject();

        await rejects(update(createRollout(noWait), "consul-1"), (error: Error) => {
          ok(pulumi.RunError.isInstance(error));
          match(
            error.message,
            /^cannot update consul-1 \(configuration\), timed out after 0 minutes:\n( {2}.*\n)+Fix this and run `pulumi up` again to resume\.\n.*\nSee docs\/runbooks\/rollout-blocked\.md$/,
          );
          // Skipping the healthy candidate would not help with a peer's fault.
          const hint = condition.includes("ECS API")
            ? /meant to repair consul-1, add it/
            : /To repair a server that runs/;
          match(error.message, hint);
          match(error.message, expected);
          return true;
        });
        deepEqual(cloud.filterLog("transfer leadership"), []);
      });
    }

    it("fails immediately, and changes nothing, if any instance is stopped, including the one to update", async () => {
      for (const [stopped, candidate] of [
        ["consul-2", "consul-1"],
        ["consul-1", "consul-1"],
        ["consul-3", "consul-2"],
      ] as const) {
        cloud.status = { [stopped]: "Stopped" };
        await rejects(
          update(createRollout(), candidate),
          new RegExp(
            `^Error: cannot update ${candidate} \\(configuration\\):\n  ${stopped} \\(i-${stopped}\\) is Stopped: start it: \`aliyun ecs StartInstance --InstanceId i-${stopped}\`\n`,
          ),
        );
      }

      deepEqual(cloud.filterLog("probe"), cloud.log);
    });

    it("probes the remaining peers if an instance is missing: only they know whether it ever existed", async () => {
      cloud.status = { "consul-2": "deleted" };

      await rejects(
        update(createRollout(), "consul-1"),
        /consul-2 has no host: no instance with this name is tagged consul-datacenter=dc1 in vpc-1/,
      );
      deepEqual(cloud.log, ["probe consul-3"]);
    });

    it("explains how to recreate a missing instance, and does not suggest skipping the healthy server", async () => {
      cloud.status = { "consul-3": "deleted" };

      await rejects(update(createRollout(), "consul-1"), ({ message }: Error) => {
        match(message, /consul-3 has no host: .*`pulumi up --refresh` recreates it before changing any other server/);
        match(message, /first set an imageId or instanceType for consul-3 in consul:servers\.nodes/);
        ok(!message.includes("repair consul-1"), message);
        return true;
      });
    });

    it("blocks while two instances have the same server name", async () => {
      const listInstances = cloud.machines.bind(cloud);
      cloud.machines = async () => [...(await listInstances()), { id: "i-copy", name: "consul-2", status: "Running" }];

      await rejects(
        update(createRollout(noWait), "consul-1"),
        /consul-2 has no host: several instances have this name and tag \(i-consul-2, i-copy\)/,
      );
    });

    it("neither waits for uncreated servers nor makes them the leader when scaling from three to five", async () => {
      const rollout = createRollout({}, fiveServerNames);
      for (const name of serverNames) {
        cloud.leader = name;
        await update(rollout, name);
      }

      deepEqual(cloud.filterLog("transfer leadership"), [
        "transfer leadership to consul-3",
        "transfer leadership to consul-1",
        "transfer leadership to consul-2",
      ]);
      equal(cloud.log[0], "probe consul-2 consul-3");

      // The final health check does require them.
      await rejects(
        toPromise(createRollout(noWait, fiveServerNames).converge([], [])),
        /not all servers are healthy:\n {2}consul-4 has no host: .*\n {2}consul-5 has no host/,
      );
    });

    it("fails immediately if ECS denies access", async () => {
      cloud.apiErrors = Array<Error>(4).fill(new NonRetryableError("access denied: Forbidden.RAM"));

      await rejects(
        update(createRollout(), "consul-1"),
        /^Error: cannot update consul-1 \(configuration\):\n {2}access denied: Forbidden.RAM/,
      );
    });

    it("retries after a transient API error", async () => {
      cloud.apiErrors = Array<Error>(4).fill(new Error("ECS API request failed: 500"));

      await update(createRollout(), "consul-1");

      deepEqual(cloud.gateLog, ["probe consul-2 consul-3"]);
    });

    it("is bypassed only for the server that gate.skip lists", async () => {
      cloud.status = { "consul-1": "Stopped" };
      const rollout = createRollout({ gate: { waitMinutes: 0, skip: ["consul-1"] } });

      await rejects(
        update(rollout, "consul-2"),
        /consul-2 cannot be stopped without losing quorum while consul-1 is lost: only 1 of 3 servers would remain\n[^]*\nOnce consul-1 has recovered, remove it from consul:gate\.skip\.\nSee docs\/runbooks\/rollout-blocked\.md$/,
      );

      cloud.clearLog();
      await update(rollout, "consul-1");
      deepEqual(cloud.log, ["store on consul-1", "start consul-1"]);
    });
  });

  describe("quorum gate with five servers", () => {
    const createFiveSamples = () => createHealthySamples({ names: fiveServerNames, version: "1.22.3" }, "consul-1");
    const createFiveServers = (samples: readonly Sample[]) =>
      fiveServerNames.map((name) => ({ name, host: { id: name, status: "Running" }, view: { samples } }));

    it("allows a stop while one server is lost, but not while two are", () => {
      const servers = createFiveServers(createFiveSamples());

      ok(checkQuorum(servers, { candidate: "consul-2", lost: ["consul-5"] }).ok);
      ok(!checkQuorum(servers, { candidate: "consul-2", lost: ["consul-4", "consul-5"] }).ok);
    });

    it("accepts an unnamed Raft peer only in place of a lost server", () => {
      // This is what a leader reports if it started after consul-5 was lost.
      const samples = createFiveSamples().map((sample) => {
        for (const server of sample.raft?.Servers ?? []) if (server.Node === "consul-5") server.Node = "(unknown)";
        return { ...sample, members: sample.members?.filter(({ Name }) => Name !== "consul-5") ?? null };
      });
      const servers = createFiveServers(samples);

      ok(checkQuorum(servers, { lost: ["consul-5"] }).ok);
      ok(checkQuorum(servers, { candidate: "consul-2", lost: ["consul-5"] }).ok);

      const result = checkQuorum(servers.slice(0, 4));
      ok(!result.ok && JSON.stringify(result.reasons).includes("(unknown)"));
    });
  });

  describe("if gate.skip lists a healthy server", () => {
    const createSkippingRollout = () => createRollout({ gate: { waitMinutes: 0, skip: ["consul-1"] } });

    /** Makes these servers unreachable, and the leader report them as unhealthy. */
    function loseServers(...lost: string[]): void {
      cloud.probe = (name) => {
        if (lost.includes(name)) return assistantOffline;
        return createSamples(name, "consul-2").map((sample) => {
          for (const server of sample.health?.Servers ?? []) if (lost.includes(server.Name)) server.Healthy = false;
          return sample;
        });
      };
    }

    const neededForQuorum =
      /^Error: cannot update consul-1 \(\w+\).*:\n {2}consul-1 is healthy and needed for quorum: only 1 of 3 servers would remain.*: remove consul-1 from consul:gate\.skip\nFix this .*\nSee docs\S+$/;

    for (const status of ["deleted", "Stopped", "Running"]) {
      it(`does not stop it while a peer is lost and that peer's instance is ${status}`, async () => {
        cloud.status = { "consul-3": status };
        loseServers("consul-3");

        await rejects(update(createSkippingRollout(), "consul-1"), neededForQuorum);
        await rejects(update(createSkippingRollout(), "consul-1", {}, { instanceType: "b" }), neededForQuorum);

        const probe = status === "Running" ? probeAll : "probe consul-1 consul-2";
        deepEqual(cloud.gateLog, [probe, probe]);
        deepEqual(cloud.powerActions, []);
      });
    }

    it("updates it if the peers are a majority, if it is unhealthy itself, or if there is no leader", async () => {
      await update(createSkippingRollout(), "consul-1");

      loseServers("consul-1");
      await update(createSkippingRollout(), "consul-1");

      loseServers("consul-1", "consul-3");
      await update(createSkippingRollout(), "consul-1");

      modifySamples((sample) => Object.assign(sample, { leader: "", health: null }));
      await update(createSkippingRollout(), "consul-1");

      equal(messages.filter((line) => line.includes("without the usual health checks")).length, 4);
    });
  });

  describe("upgrades", () => {
    const updateFrom = (version: string) =>
      update(createRollout(), "consul-1", withTags({ "consul-version": version }));

    it("rejects a downgrade and too large an upgrade, based on the tags", async () => {
      await rejects(updateFrom("1.22.5"), /cannot update consul-1: cannot downgrade Consul from 1.22.5 to 1.22.3/);
      await rejects(updateFrom("1.19.0"), /cannot upgrade Consul from 1.19.0 to 1.22.3 in one step/);

      deepEqual(cloud.log, ["check version"]);
    });

    it("accepts an earlier version if the server has never run the later one", async () => {
      cloud.isVersionUnused = true;

      await updateFrom("1.22.5");
      deepEqual(cloud.log.slice(-3), ["install 1.22.3 on consul-1", ...restartSteps("consul-1")]);
    });

    it("rejects too large an upgrade, based on the versions that the servers run", async () => {
      // An interrupted update left one server at an old version.
      modifySamples(({ health }) => {
        for (const server of health?.Servers ?? []) if (server.Name === "consul-3") server.Version = "1.19.2";
      });
      await rejects(updateFrom("1.21.0"), /cannot upgrade Consul from 1.19.2 to 1.22.3 in one step/);

      cloud.probe = (name) => createSamples(name);
      await updateFrom("1.21.0");
    });
  });

  describe("CA rotation", () => {
    it("switches to the new CA only once every node trusts it", async () => {
      const trustsOld = withTags({ "consul-ca": "1" });
      const trustsBoth = withTags({ "consul-ca": "1+2" });
      await rejects(update(createRollout(secondCaSigns), "consul-1", trustsOld), /no node trusts CA generation 2 yet/);

      cloud.outdatedNodes = ["node-7"];
      await rejects(
        update(createRollout({ ...secondCaSigns, ...noWait }), "consul-1", trustsBoth),
        /these nodes do not trust the new CA yet: node-7\n/,
      );

      cloud.outdatedNodes = [];
      await update(createRollout(secondCaSigns), "consul-1", trustsBoth);
    });
  });

  describe("gossip key rotation", () => {
    const rotateTo = (generation: number, ...alsoAccepted: number[]) =>
      createRollout({
        gossip: { generation, alsoAccepted, lifetimeDays: 365 },
        gate: { waitMinutes: cloud.outdatedNodes.length > 0 ? 0 : 1, skip: [] },
      });
    const withGossipTag = (tag: string) => withTags({ "consul-start": "s2", "consul-gossip": tag });

    it("installs the new key on every member before it updates the first server, and restarts nothing", async () => {
      await update(rotateTo(1, 2), "consul-3", withGossipTag("1"));

      // Nothing stops, so there is no quorum check and no leadership transfer.
      deepEqual(cloud.log, ["use key", ...reloadSteps("consul-3")]);
      // Cloud Assistant stores every command, so none may contain a key or the token.
      for (const script of cloud.commands.map(renderInstanceCommand)) {
        for (const secret of [...gossipKeys, managementToken]) ok(!script.includes(secret));
      }

      await update(rotateTo(1, 2), "consul-1", withGossipTag("1+2"));
      equal(cloud.filterLog("use key").length, 1);
    });

    it("switches the primary key, and removes the old one, only once every node is configured for it", async () => {
      for (const [createStep, currentTag] of [
        [() => rotateTo(2, 1), "1+2"],
        [() => rotateTo(2), "2+1"],
      ] as const) {
        cloud.clearLog();
        cloud.outdatedNodes = ["node-7"];
        await rejects(
          update(createStep(), "consul-1", withGossipTag(currentTag)),
          /cannot update consul-1 .*:\n {2}these nodes are not configured with the gossip keys for this rotation step yet: node-7: run `pulumi up` on the stack that manages them, then on this stack again/,
        );
        deepEqual(cloud.log, ["find outdated nodes"]);

        cloud.clearLog();
        cloud.outdatedNodes = [];
        await update(createStep(), "consul-1", withGossipTag(currentTag));
        deepEqual(cloud.log, ["find outdated nodes", "use key", ...reloadSteps("consul-1")]);
      }
    });

    it("removes the new key if the first step is rolled back", async () => {
      const rollout = rotateTo(1);
      await update(rollout, "consul-1", withGossipTag("1+2"));
      cloud.clearLog();
      cloud.staleCredentials = "key\n";

      await retireCredentials(rollout);

      deepEqual(cloud.log, ["find stale credentials", "find outdated nodes", "remove old secrets"]);
      equal(await pulumi.isSecret(rollout.retireCredentials("done")), false);
    });

    it("rejects a skipped step", async () => {
      await rejects(
        update(rotateTo(2), "consul-1", withGossipTag("1")),
        /gossip key 2 is not installed on any node yet/,
      );
      await rejects(
        update(rotateTo(2), "consul-1", withGossipTag("1+2")),
        /gossip key 1 is still the nodes' primary key/,
      );

      deepEqual(cloud.log, []);
    });
  });

  describe("if certificates have expired", () => {
    beforeEach(() => (cloud.certificateTtl = { "consul-1": -100, "consul-2": -200_000, "consul-3": 80_000 }));
    const renewAll = serverNames.map((name) => `renew ${name}`);

    it("renews them even if nothing else changes, unless --target excluded a server", async () => {
      await converge(createRollout(), [true, true, false]);
      deepEqual(cloud.filterLog("renew"), []);

      await converge(createRollout());
      deepEqual(cloud.filterLog("renew"), renewAll);
    });

    it("renews all of them before any restart or reload, once per `pulumi up`", async () => {
      const rollout = createRollout();
      await update(rollout, "consul-1");
      deepEqual(cloud.log, [...renewAll, "probe consul-2 consul-3", ...restartSteps("consul-1")]);
      const output = messages.join("\n");
      match(output, /^consul-1: its certificate expired today; renewing it before any other change/);
      match(output, /consul-2: its certificate expired 2 days ago.*\n.*consul-3: .* expires within a day/);

      await update(rollout, "consul-2", needsReload);
      deepEqual(cloud.filterLog("renew"), renewAll);

      cloud.clearLog();
      await update(createRollout(), "consul-2", needsReload);
      deepEqual(cloud.log, [...renewAll, ...reloadSteps("consul-2")]);

      for (const script of cloud.commands.map(renderInstanceCommand)) {
        for (const name of serverNames) ok(!script.includes(`key of ${name}`) && !script.includes(managementToken));
      }
    });

    it("skips certificates that are still valid and instances that are not running", async () => {
      cloud.certificateTtl = { "consul-2": -200_000, "consul-3": -1 };
      cloud.status = { "consul-3": "Stopped" };

      await update(createRollout(), "consul-1", needsReload);

      deepEqual(cloud.log, ["renew consul-2", ...reloadSteps("consul-1")]);
    });

    it("renews the others if one server fails, and only warns if gate.skip lists that server", async () => {
      cloud.renewalErrors = { "consul-1": "exit 1: simulated failure" };
      await rejects(
        update(createRollout(), "consul-2", needsReload),
        /^Error: failed to install the new certificate on consul-1 \(i-consul-1\): exit 1/,
      );
      deepEqual(cloud.log.slice(0, 3), renewAll);

      cloud.clearLog();
      await update(createRollout({ gate: { waitMinutes: 1, skip: ["consul-1"] } }), "consul-2", needsReload);
      deepEqual(cloud.log.slice(0, 3), renewAll);
      match(
        messages.join("\n"),
        /failed to install the new certificate on consul-1 \(i-consul-1\): .*; continuing because consul-1 is listed in consul:gate.skip/,
      );
    });

    it("does not renew them ahead of the rollout if the signing CA changes", async () => {
      await update(createRollout(secondCaSigns), "consul-1", withTags({ "consul-ca": "1+2" }));

      deepEqual(cloud.filterLog("renew"), []);
    });
  });

  describe("if the clock that issued the certificates is ahead of a server's", () => {
    beforeEach(() => (issuedAt = Date.now() + dayMs));
    const clockSkewError =
      /^Error: cannot update the servers: clock skew: the new server certificates are not valid until 20\S+Z, but the time on consul-\d \(i-consul-\d\) is 20\S+Z\. The local time, .* is 20\S+Z\. The certificates were not installed on any server\. Correct the wrong clock\. .* by changing consul:certificates\.serverDays/;

    it("rejects every kind of update, and reports both clocks and the fix", async () => {
      await rejects(update(createRollout(), "consul-1", needsReload), clockSkewError);
      await rejects(update(createRollout(), "consul-1"), clockSkewError);

      cloud.certificateTtl = { "consul-2": -1 };
      await rejects(update(createRollout(secondCaSigns), "consul-1", withTags({ "consul-ca": "1+2" })), clockSkewError);

      deepEqual(cloud.log, []);
    });

    it("checks the clock of every server that gate.skip does not list", async () => {
      issuedAt = Date.now();
      await update(createRollout(), "consul-1", needsReload);

      cloud.clockOffset = { "consul-3": -86_400 };
      await rejects(update(createRollout(), "consul-1", needsReload), /the time on consul-3 \(i-consul-3\) is/);

      await update(createRollout({ gate: { waitMinutes: 1, skip: ["consul-3"] } }), "consul-1", needsReload);
    });

    it("repeats the query only for an instance that has not responded", async () => {
      issuedAt = Date.now();
      cloud.probe = (name, count) => (name === "consul-2" && count < 4 ? assistantOffline : createSamples(name));

      await update(createRollout(), "consul-1");

      deepEqual(cloud.dateQueries.slice(0, 3), ["consul-1 consul-2 consul-3", "consul-2", "consul-2"]);
      ok(cloud.dateQueries.slice(1).every((servers) => servers === "consul-2"));
    });

    it("does not install a certificate that is not valid yet in a run without changes", async () => {
      cloud.certificateTtl = { "consul-1": -100 };

      await converge(createRollout(), []);

      deepEqual(cloud.filterLog("renew"), []);
    });

    it("waits out a small skew", async () => {
      issuedAt = Date.now() + 5500;
      const startedAt = Date.now();

      await update(createRollout(), "consul-1", needsReload);

      const elapsedMs = Date.now() - startedAt;
      ok(elapsedMs > 1000, String(elapsedMs));
      match(messages.join("\n"), /servers: waiting [1-6] s for the new certificates to become valid \(clock skew\)/);
      deepEqual(cloud.log, reloadSteps("consul-1"));
    });

    it("fails immediately on the first deployment", async () => {
      modifySamples((sample) => (sample.leader = ""));

      await rejects(
        converge(createRollout(), []),
        /^Error: not all servers are healthy:\n {2}clock skew: the new server certificates are not valid until/,
      );
    });

    it("replaces an installed certificate that is not valid yet before any other change", async () => {
      issuedAt = Date.now();
      cloud.certificateAge = { "consul-2": -7200 };

      await update(createRollout(), "consul-1", needsReload);

      deepEqual(cloud.log, ["renew consul-2", ...reloadSteps("consul-1")]);
      match(messages.join("\n"), /consul-2: its certificate is not valid yet; renewing it before any other change/);
    });
  });

  describe("converge", () => {
    /** Makes consul-2 report an old configuration. */
    const simulateDrift = () => modifySamples((sample, name) => (sample.runs = name === "consul-2" ? "c1" : "c2"));

    it("probes all servers until they are healthy, in every `pulumi up`", async () => {
      cloud.probe = (name, count) => (count < 3 ? assistantOffline : createSamples(name));

      await converge(createRollout());
      await converge(createRollout());

      deepEqual(cloud.log, Array(4).fill(probeAll));
    });

    it("takes one sample per server, whereas the check before a stop takes several", async () => {
      await converge(createRollout());
      await update(createRollout(), "consul-1");

      const sampleCounts = cloud.commands.filter(isQuorumProbe).map(([call]) => Number(call?.args[0]));
      deepEqual(sampleCounts, [1, sampling.samples]);
    });

    it("fails if a server is down or runs a different version", async () => {
      cloud.status = { "consul-2": "Stopped" };
      await rejects(
        converge(createRollout()),
        /^Error: not all servers are healthy:\n {2}consul-2 \(i-consul-2\) is Stopped.*\nFix this and run `pulumi up` again to resume\.\nTo repair a server that runs but is unhealthy, or to continue without one, add it to consul:gate.skip\.\nSee docs\/runbooks\/rollout-blocked\.md$/,
      );

      cloud.status = {};
      await rejects(converge(createRollout({ ...noWait, ...newerVersion })), /consul-1 runs Consul 1.22.3, not 1.22.5/);
    });

    it("repairs drift even though the tags are current, and fails if the drift persists", async () => {
      cloud.probe = (name, count) =>
        createSamples(name).map((sample) => ({ ...sample, runs: name === "consul-2" && count < 2 ? "c1" : "c2" }));
      await converge(createRollout());
      deepEqual(cloud.log, [probeAll, ...reloadSteps("consul-2"), probeAll]);

      simulateDrift();
      await rejects(converge(createRollout(noWait)), /consul-2 is not running its new configuration/);
    });

    it("warns about a server that --target excluded, and does not change it", async () => {
      simulateDrift();

      await converge(createRollout(noWait), [true, false, true]);

      deepEqual(cloud.log, [probeAll]);
      match(messages.at(-1) ?? "", /^consul-2: still different from the settings.* again, without --target$/);
    });

    it("warns about a lost server that gate.skip lists, and continues without it", async () => {
      cloud.status = { "consul-3": "Stopped" };
      modifySamples(({ health, members }) => {
        for (const server of health?.Servers ?? []) if (server.Name === "consul-3") server.Healthy = false;
        for (const member of members ?? []) if (member.Name === "consul-3") member.Status = 4;
      }, "consul-1");
      const skipLost = { gate: { waitMinutes: 0, skip: ["consul-3"] } };

      await converge(createRollout(skipLost));
      deepEqual(cloud.log, ["probe consul-1 consul-2"]);
      match(messages.join("\n"), /skipping health checks for consul-3: listed as lost in consul:gate.skip/);

      // The other servers still get changes that need no restart.
      cloud.clearLog();
      await update(createRollout(skipLost), "consul-1", needsReload);
      deepEqual(cloud.log, reloadSteps("consul-1"));

      // The lost server's own update does not fail the rollout.
      cloud.status = { "consul-3": "deleted" };
      await update(createRollout(skipLost), "consul-3", needsReload);
      match(
        messages.at(-1) ?? "",
        /consul-3 has no host: .*; continuing because consul-3 is listed in consul:gate.skip/,
      );
    });

    it("corrects autopilot's min_quorum if it differs from the number of servers", async () => {
      modifySamples((sample) => (sample.minQuorum = 5));

      await converge(createRollout());

      equal(cloud.commands.map(summarizeCommand).at(-1), "remote/consul/autopilot.sh 3");
    });
  });

  describe("retireCredentials", () => {
    const rotatedToken = {
      tokens: {
        agentGeneration: 2,
        agentsWriteServices: false,
        managementGeneration: 1,
        keepOldManagementToken: false,
      },
    };

    it("removes nothing if there are no stale credentials", async () => {
      await retireCredentials(createRollout());

      deepEqual(cloud.log, ["find stale credentials"]);
    });

    it("removes stale credentials that it finds in the cluster", async () => {
      cloud.staleCredentials = "key\n";

      await retireCredentials(createRollout());

      deepEqual(cloud.log, ["find stale credentials", "find outdated nodes", "remove old secrets"]);
    });

    it("removes old credentials after a rotation unless the cluster reports that it has none", async () => {
      cloud.staleCredentials = "none\n";
      await retireCredentials(createRollout(rotatedToken));
      deepEqual(cloud.log, ["find stale credentials"]);

      cloud.clearLog();
      cloud.staleCredentials = "unknown-token\n";
      await retireCredentials(createRollout(rotatedToken));

      deepEqual(cloud.log, ["find stale credentials", "find outdated nodes", "remove old secrets"]);
    });

    it("keeps old credentials and warns while a node still uses them", async () => {
      cloud.outdatedNodes = ["node-7"];

      await retireCredentials(createRollout(rotatedToken));

      // The second query for stale credentials ends when gossip has noticed any deleted node.
      const retries = Array<string>(5).fill("find outdated nodes");
      deepEqual(cloud.log.slice(1), ["find outdated nodes", "find stale credentials", ...retries]);
      match(
        messages.at(-1) ?? "",
        /^these nodes still use an old gossip key, token or CA: node-7\. The old keys and tokens were kept/,
      );
    });

    it("does not revoke tokens on a server that gate.skip lists, since its files may hold an old token", async () => {
      await retireCredentials(createRollout({ ...rotatedToken, gate: { waitMinutes: 1, skip: ["consul-1"] } }));

      const removals = cloud.invocations.filter(({ description }) => description === "remove old secrets");
      deepEqual(
        removals.map(({ ids }) => ids),
        [["i-consul-2"]],
      );
    });
  });
});
