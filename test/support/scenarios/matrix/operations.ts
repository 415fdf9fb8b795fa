import { deepEqual, equal, notEqual, ok, rejects } from "assert/strict";
import { existsSync, readdirSync } from "fs";
import { join } from "path";
import { buildAppRules, buildGrantObjects, getGrantOwner } from "../../../../lib/consul/acl/applications";
import { eventually, listNodeNames } from "../../harness/health";
import { fetchKeyring, fetchServerCertificate } from "../../harness/trust";
import { Testbed, TestbedOptions } from "./testbed";

/** A maintenance operation on a running cluster. */
export interface Operation {
  /** Also identifies the operation's column in docs/contributing/fault-matrix.md. */
  readonly title: string;
  /** Exactly what is done, for the documentation. */
  readonly description: string;
  readonly testbedOptions?: TestbedOptions;
  /** The steps before the fault is injected. */
  prepare?(testbed: Testbed): Promise<void>;
  /** The step that runs with the fault. If it stops, it runs again after the repair. */
  run(testbed: Testbed): Promise<void>;
  /** The remaining steps, after the repair. */
  finish?(testbed: Testbed): Promise<void>;
  /** @throws if the operation did not take effect */
  verify(testbed: Testbed): Promise<void> | void;
  /** Whether the operation and a fault together are allowed to cause a loss of quorum. */
  readonly mayLoseQuorum?: boolean;
  /** The faults that do not apply to it on a local cluster, each with the reason. */
  readonly notApplicable?: Readonly<Record<string, string>>;
}

const runsWithoutUp = {
  interrupted: "a single atomic Consul request; there is no `up` to interrupt",
  twice: "there is no `up`; Consul serializes these requests",
  behind: "no agent is involved",
};
const downloadsNothing = { mirror: "nothing is downloaded" };
const downloadsAtBoot = { mirror: "a new instance or system disk downloads at first boot, which is not simulated" };

// State that an operation keeps between its steps.
const testbedsWithDeletedServer = new WeakSet<Testbed>();
const originalAgentTokens = new WeakMap<Testbed, string>();
const originalSerialNumbers = new WeakMap<Testbed, string[]>();

const applicationTokens = {
  old: "f1c70e5a-0000-4000-8000-000000000001",
  new: "f1c70e5a-0000-4000-8000-000000000002",
};

/** All operations, in table order. */
export const operations: Readonly<Record<string, Operation>> = {
  setting: {
    title: "setting",
    description: "change `telemetryRetention`, which restarts Consul on every node",
    run: (testbed) => testbed.up({ "consul:telemetryRetention": "400s" }),
    verify: async ({ cluster }) => {
      type Self = { DebugConfig: { Telemetry: { PrometheusOpts: { Expiration: string } } } };
      for (const name of listNodeNames(cluster, "server")) {
        const { DebugConfig } = await cluster.api(name).get<Self>("agent/self");
        equal(DebugConfig.Telemetry.PrometheusOpts.Expiration, "6m40s", name);
      }
    },
  },
  version: {
    title: "version",
    description: "upgrade from the previous minor version to the configured one",
    testbedOptions: { earlierVersion: true },
    run: (testbed) => {
      testbed.cluster.consul = testbed.consul.binary;
      return testbed.up({ "consul:version": testbed.consul.version });
    },
    verify: async ({ cluster, consul }) => {
      const members = await cluster.api("server-1").get<{ Tags: { build: string }; Status: number }[]>("agent/members");
      const aliveMembers = members.filter(({ Status }) => Status === 1);
      const versions = aliveMembers.map(({ Tags }) => Tags.build.replace(/:.*/, ""));
      deepEqual(new Set(versions), new Set([consul.version]));
    },
  },
  image: {
    title: "image",
    description: "change `servers.imageId`, which stops and starts each instance (simulated by restarting the process)",
    run: async (testbed) => {
      testbed.rollout.image = "image-2";
      await testbed.up();
    },
    verify: ({ rollout }) => {
      deepEqual(new Set(rollout.serverImages), new Set(["image-2"]));
    },
    notApplicable: downloadsAtBoot,
  },
  gossip: {
    title: "gossip",
    description: "rotate the gossip key; the fault is injected before step 2 of 3, which switches the primary key",
    prepare: (testbed) => testbed.up(toSetting("gossip", { generation: 1, alsoAccepted: [2] })),
    run: (testbed) => testbed.up(toSetting("gossip", { generation: 2, alsoAccepted: [1] })),
    finish: (testbed) => testbed.up(toSetting("gossip", { generation: 2 })),
    verify: async ({ cluster }) => {
      const { Keys, PrimaryKeys, NumNodes } = await fetchKeyring(cluster);
      deepEqual([Object.values(Keys), NumNodes], [[5], 5]);
      deepEqual(PrimaryKeys, Keys);
    },
    notApplicable: downloadsNothing,
  },
  tokens: {
    title: "tokens",
    description: "rotate the agent token and revoke the old one",
    run: (testbed) => {
      if (!originalAgentTokens.has(testbed)) originalAgentTokens.set(testbed, testbed.cluster.agentToken);
      return testbed.up(toSetting("tokens", { agentGeneration: 2 }));
    },
    verify: async (testbed) => {
      const { cluster } = testbed;
      const oldToken = originalAgentTokens.get(testbed) ?? "";
      notEqual(cluster.agentToken, oldToken);
      await rejects(cluster.api("server-1", oldToken).get("catalog/nodes"), /403/);
    },
    notApplicable: downloadsNothing,
  },
  certificates: {
    title: "certificates",
    description: "reissue every server certificate",
    prepare: async (testbed) => {
      originalSerialNumbers.set(testbed, await fetchSerialNumbers(testbed));
    },
    run: (testbed) => testbed.up(toSetting("certificates", { serverDays: 366 })),
    verify: async (testbed) => {
      const before = originalSerialNumbers.get(testbed) ?? [];
      const after = await fetchSerialNumbers(testbed);
      for (const [index, serialNumber] of after.entries()) notEqual(serialNumber, before[index]);
    },
    notApplicable: downloadsNothing,
  },
  authority: {
    title: "CA",
    description: "rotate the CA; the fault is injected before step 2 of 3, which switches the signing CA",
    prepare: (testbed) => testbed.up(toSetting("certificates", { caGeneration: 1, caAlsoTrusted: [2] })),
    run: (testbed) => testbed.up(toSetting("certificates", { caGeneration: 2, caAlsoTrusted: [1] })),
    finish: (testbed) => testbed.up(toSetting("certificates", { caGeneration: 2 })),
    verify: async (testbed) => {
      const issuers = (await fetchServerCertificates(testbed)).map(({ issuer }) => issuer.CN);
      deepEqual(new Set(issuers), new Set(["Consul CA 2 local"]));
    },
    notApplicable: downloadsNothing,
  },
  more: {
    title: "3→5",
    description: "add two servers",
    run: (testbed) => testbed.up(testbed.buildServersSetting(5)),
    verify: (testbed) => assertVoters(testbed, ["server-1", "server-2", "server-3", "server-4", "server-5"]),
    notApplicable: downloadsAtBoot,
  },
  fewer: {
    title: "5→3",
    description:
      "remove two servers as in docs/operations/servers.md: check health with `up`, lower autopilot's `MinQuorum`, " +
      "make both servers leave, then update the settings",
    testbedOptions: { servers: 5 },
    run: async (testbed) => {
      const leaving = ["server-4", "server-5"];
      // Check health before the first server leaves. Removing servers while another is down could lose quorum.
      const noneHasLeft = leaving.every((name) => testbed.cluster.pid(name) !== undefined);
      if (noneHasLeft) await testbed.up();

      await removeServers(testbed, leaving);
      await testbed.up(testbed.buildServersSetting(3));
    },
    verify: (testbed) => assertVoters(testbed, ["server-1", "server-2", "server-3"]),
    notApplicable: { mirror: "no server restarts" },
  },
  move: {
    title: "zone move",
    description: "replace a server with one of another name: add two, then remove the old one and one of the new ones",
    run: async (testbed) => {
      const fiveServers = testbed.buildServersSetting(5);
      if (listNodeNames(testbed.cluster, "server").length === 3) await testbed.up(fiveServers);

      const leaving = ["server-3", "server-5"];
      await removeServers(testbed, leaving);
      await testbed.up(omitServers(fiveServers, leaving));
    },
    verify: (testbed) => assertVoters(testbed, ["server-1", "server-2", "server-4"]),
    notApplicable: downloadsAtBoot,
  },
  disk: {
    title: "disk",
    description: "delete a second server's instance and disk, and recreate them with `up --refresh`",
    run: async (testbed) => {
      await deleteServerOnce(testbed, "server-3");
      testbed.rollout.refresh();
      await testbed.up();
    },
    verify: (testbed) => assertVoters(testbed, ["server-1", "server-2", "server-3"]),
    mayLoseQuorum: true,
    notApplicable: downloadsAtBoot,
  },
  restore: {
    title: "restore",
    description:
      "run `consul snapshot restore` on the first server, after an `up` if the certificates have expired; " +
      "writers are paused meanwhile, because a restore rolls keys back",
    prepare: async (testbed) => {
      await testbed.cluster.api("server-1").put("kv/matrix/restored", "before");
      await testbed.runConsul("server-1", "snapshot", "save", getSnapshotPath(testbed));
      await testbed.cluster.api("server-1").put("kv/matrix/restored", "after");
    },
    run: async (testbed) => {
      if (await hasExpiredCertificate(testbed, "server-1")) await testbed.up();

      await testbed.workload.pause();
      try {
        await testbed.runConsul("server-1", "snapshot", "restore", getSnapshotPath(testbed));
      } finally {
        testbed.workload.resume();
      }
    },
    verify: async ({ cluster }) => {
      for (const name of listNodeNames(cluster, "server")) {
        await eventually(`${name} does not have the restored value`, async () => {
          equal(await cluster.api(name).get<string>("kv/matrix/restored?raw&stale"), "before");
        });
      }
    },
    notApplicable: { ...runsWithoutUp, ...downloadsNothing },
  },
  applications: {
    title: "applications",
    description: "create one application's token and revoke another's, with acl.sh",
    prepare: (testbed) => grantOnly(testbed, "old"),
    run: (testbed) => grantOnly(testbed, "new"),
    verify: async ({ cluster }) => {
      await eventually("the new token is still rejected", () =>
        cluster.api("agent-1", applicationTokens.new).get("agent/services"),
      );
      await rejects(cluster.api("server-1", applicationTokens.old).get("catalog/nodes"), /403/);
    },
    notApplicable: {
      ...downloadsNothing,
      behind: runsWithoutUp.behind,
      interrupted: "this column runs no `up`; test/engine/app-tokens.test.ts kills one",
      twice: "this column runs no `up`",
    },
  },
  snapshot: {
    title: "snapshot",
    description: "run `consul-snapshot.service` on every server",
    run: (testbed) => testbed.takeSnapshot(),
    verify: ({ snapshotDirs }) => {
      const files = snapshotDirs.filter(existsSync).flatMap((directory) => readdirSync(directory));
      const hasSnapshot = files.some((name) => name.endsWith(".snap"));
      ok(hasSnapshot, "no snapshot was taken");
    },
    notApplicable: { ...runsWithoutUp, ...downloadsNothing },
  },
};

function toSetting(key: string, value: object): Record<string, string> {
  return { [`consul:${key}`]: JSON.stringify(value) };
}

/** Returns the `consul:servers` setting without the named servers. */
function omitServers(settings: Readonly<Record<string, string>>, names: readonly string[]): Record<string, string> {
  const servers = JSON.parse(settings["consul:servers"] ?? "") as { nodes: { name: string }[] };
  return toSetting("servers", { ...servers, nodes: servers.nodes.filter(({ name }) => !names.includes(name)) });
}

async function assertVoters(testbed: Testbed, expected: readonly string[]): Promise<void> {
  deepEqual(await testbed.listRaftPeers(), expected);
}

function fetchServerCertificates({ cluster }: Testbed) {
  return Promise.all(listNodeNames(cluster, "server").map((name) => fetchServerCertificate(cluster, name)));
}

async function fetchSerialNumbers(testbed: Testbed): Promise<string[]> {
  return (await fetchServerCertificates(testbed)).map(({ serialNumber }) => serialNumber);
}

function hasExpiredCertificate({ cluster }: Testbed, server: string): Promise<boolean> {
  return fetchServerCertificate(cluster, server).then(
    () => false,
    (error: unknown) => (error as NodeJS.ErrnoException).code === "CERT_HAS_EXPIRED",
  );
}

/** Syncs the ACLs so that only the named application has a token. */
function grantOnly(testbed: Testbed, name: keyof typeof applicationTokens): Promise<void> {
  const stack = { project: "matrix", stack: "local" };
  const rules = buildAppRules({ services: [name], kv: { read: [], write: [] } });
  const grant = { name, rules, secrets: [applicationTokens[name]] };
  return testbed.syncApplicationAcls(buildGrantObjects(stack, [grant]), getGrantOwner(stack));
}

function getSnapshotPath({ cluster }: Testbed): string {
  return join(cluster.dir, "matrix.snap");
}

/** Deletes a server only on the first call, so that the retry after the repair resumes instead of starting over. */
async function deleteServerOnce(testbed: Testbed, server: string): Promise<void> {
  if (testbedsWithDeletedServer.has(testbed)) return;
  testbedsWithDeletedServer.add(testbed);

  await testbed.cluster.kill(server);
  testbed.cluster.wipe(server);
}

/** Follows docs/operations/servers.md: lower autopilot's `MinQuorum` first, then make each server leave. */
async function removeServers({ cluster }: Testbed, servers: readonly string[]): Promise<void> {
  await eventually("could not update the autopilot configuration", async () => {
    const api = cluster.api(await cluster.waitForLeader());
    const configuration = await api.get<object>("operator/autopilot/configuration");
    await api.put("operator/autopilot/configuration", { ...configuration, MinQuorum: 3 });
  });

  const isRunning = (name: string) => cluster.pid(name) !== undefined;
  for (const name of servers.filter(isRunning)) {
    await cluster.api(name).leave();
    await eventually(`${name} did not exit`, () =>
      isRunning(name) ? Promise.reject(new Error("still running")) : Promise.resolve(),
    );
  }
}
