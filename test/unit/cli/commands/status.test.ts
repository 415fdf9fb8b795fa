import * as pulumi from "@pulumi/pulumi";
import { deepEqual, doesNotMatch, equal, match, ok, rejects, throws } from "assert/strict";
import { EventEmitter, once } from "events";
import { mkdirSync, writeFileSync } from "fs";
import { createServer } from "http";
import { AddressInfo } from "net";
import { basename, delimiter, join } from "path";
import { createStatusCommand } from "../../../../cli/commands/status/command";
import type { Observations } from "../../../../cli/health/checks";
import { collectStatus } from "../../../../cli/health/collect";
import { evaluateHealth } from "../../../../cli/health/evaluate";
import { formatStatus } from "../../../../cli/health/format";
import {
  AgentSummary,
  parseAgentSummary,
  parseServerFacts,
  QueriedServer,
  ServerFacts,
} from "../../../../cli/health/cluster/query";
import { findRemovedNodes } from "../../../../cli/health/cluster/removed-nodes";
import { createDeployment, openDeployment } from "../../../../cli/deployment/deployment";
import { readStack, Stack } from "../../../../cli/deployment/stack";
import { generatePrivateKey, issueSelfSignedCert } from "../../../../cli/local-cluster/certificates";
import { FakeCloud, MutableSample } from "../../../../cli/offline/fake-cloud";
import { readConfigWithoutAddOns, readMinimalProdConfig } from "../../../support/program/edit";
import type { ConsulClient, Request, Response } from "../../../../lib/consul/api/client";
import { Command, probeQuorum } from "../../../../lib/consul/commands";
import type { CommandResult } from "../../../../lib/transport/transport";
import { loadSettings } from "../../../../settings";
import { FakeBucket } from "../../../support/fakes/bucket";
import { fakePulumi } from "../../../support/fakes/pulumi";
import { createProbedServers, serverNames, serverVersion } from "../../../support/fixtures/quorum-samples";
import { runCommand } from "../../../support/cli/run-command";
import { useTempDir } from "../../../support/runner/temp-dir";

const now = new Date("2026-11-29T12:00:00Z");
const inDays = (days: number, hours = 0) => new Date(now.getTime() + (days * 24 + hours) * 3_600_000);

/** Returns a CA certificate that was issued `daysAgo` and is valid for ten years. */
async function createCa(generation: number, daysAgo: number): Promise<string> {
  const key = generatePrivateKey({ algorithm: "ECDSA", ecdsaCurve: "P256" });
  const inputs = {
    privateKeyPem: key.outputs.privateKeyPem,
    isCaCertificate: true,
    subject: { commonName: `Consul CA ${generation} dc1` },
    allowedUses: ["cert_signing"],
    validityPeriodHours: 3650 * 24,
  };
  return String((await issueSelfSignedCert(inputs, inDays(-daysAgo))).outputs.certPem);
}

/** The prod stack's config, with the version that the fake servers run. */
const prodConfig = () => ({ ...readConfigWithoutAddOns("prod"), "consul:version": serverVersion });

describe("evaluating the status of a deployment", () => {
  let stack: Stack;

  /** Returns the prod stack with edited settings. */
  const withSettings = (change: (config: Record<string, string>) => void = () => undefined): Stack => {
    const config = prodConfig();
    change(config);
    pulumi.runtime.setAllConfig(config);
    return { ...stack, settings: loadSettings() };
  };

  before(async () => {
    pulumi.runtime.setAllConfig(prodConfig());
    stack = {
      name: "prod",
      project: "consul",
      settings: loadSettings(),
      cloud: { region: "cn-hangzhou" },
      directory: undefined,
      outputs: {
        caCertificate: await createCa(1, 100),
        gossipKeys: ["key"],
        agentToken: "agent",
        managementToken: "management",
        expiry: { ca: "", serverCertificate: "", gossipKey: inDays(200).toISOString() },
      },
    };
  });
  after(() => pulumi.runtime.setAllConfig({}));

  const healthyFacts: ServerFacts = {
    version: serverVersion,
    certificateExpires: inDays(200),
    disk: { size: 100, free: 50 },
    systemDisk: { size: 100, free: 50 },
    needsReboot: false,
    failedUnits: [],
    snapshotTaken: inDays(0, -1),
    snapshot: { at: inDays(0, -1), everyHours: 6, bytes: 4096 },
  };
  const healthyAgents: AgentSummary = {
    members: 11,
    failed: [],
    otherVersion: [],
    earlierTrust: [],
    withoutToken: [],
    abandoned: [],
  };

  const healthyAddOn = { problems: [], toDo: [] };

  interface Overrides {
    readonly sample?: (sample: MutableSample, name: string) => void;
    readonly server?: (server: QueriedServer) => Partial<QueriedServer>;
    readonly facts?: (name: string) => Partial<ServerFacts>;
    readonly agents?: Partial<AgentSummary> | { readonly problem: string };
  }
  const buildResults = ({ sample, server, facts, agents }: Overrides = {}): Observations => ({
    replica: undefined,
    rollout: healthyAddOn,
    cache: healthyAddOn,
    controller: healthyAddOn,
    injection: healthyAddOn,
    removedNodes: { names: [], toDo: [] },
    orphanedAclObjects: [],
    anonymousAccess: undefined,
    maintenanceMode: undefined,
    agentCertificates: undefined,
    unreadableStacks: [],
    registrations: [],
    servers: createProbedServers(sample).map(({ name, view }) => {
      const healthy: QueriedServer = {
        name,
        view,
        host: { id: `i-${name}`, name, status: "Running" },
        facts: { ...healthyFacts, ...facts?.(name) },
      };
      return { ...healthy, ...server?.(healthy) };
    }),
    agents: agents && "problem" in agents ? agents : { ...healthyAgents, ...agents },
  });
  const stopServer = (name: string) => (server: QueriedServer) =>
    server.name === name
      ? {
          host: {
            ...server.host,
            status: "Stopped",
            restartCommand: "aliyun ecs StartInstance --InstanceId i-consul-2",
          },
          view: undefined,
          facts: undefined,
        }
      : {};

  it("does not count a server as a voter and call it a non-voter too", () => {
    const format = (sample: NonNullable<Overrides["sample"]>) =>
      formatStatus(evaluateHealth(stack, buildResults({ sample }), now).status);

    const promotedInRaftOnly = format(({ health }) => void Object.assign(health?.Servers[1] ?? {}, { Voter: false }));
    const promotedMeanwhile = format(({ raft }, name) => {
      if (name === "consul-1") Object.assign(raft?.Servers[1] ?? {}, { Voter: false });
    });
    for (const text of [promotedInRaftOnly, promotedMeanwhile]) {
      doesNotMatch(text, /is not a voter/);
      match(text, /^Voters +3 of 3$[^]*^- consul-2 is still being confirmed as a voter: check again/m);
    }

    const displaced = format(({ raft }) => void Object.assign(raft?.Servers[1] ?? {}, { Node: "old-2" }));
    match(displaced, /^Voters +2 of 3, and 1 other$[^]*^- consul-2 is not a voter/m);
  });

  describe("with a failed agent", () => {
    const createNode = (name: string, taint = "other") => ({ metadata: { name }, spec: { taints: [{ key: taint }] } });
    const evaluate = (podAgents: string[], ...nodes: ReturnType<typeof createNode>[]) => {
      const results = buildResults({ agents: { failed: ["b"], earlierTrust: ["b"] } });
      const removedNodes = findRemovedNodes(["b"], podAgents, [createNode("a"), ...nodes]);
      return evaluateHealth(stack, { ...results, removedNodes }, now).status;
    };

    it("is healthy if its node is gone, or the autoscaler is removing it", () => {
      const tainted = createNode("b", "ToBeDeletedByClusterAutoscaler");
      for (const { problems, toDo } of [evaluate(["a", "b"]), evaluate(["a", "b"], tainted)]) {
        deepEqual(problems, []);
        match(toDo.join("\n"), /^nodes were removed from Kubernetes, .*: b$/m);
      }
    });

    it("is unhealthy if its node exists, it runs on a VM, or it may be in an unknown cluster", () => {
      for (const { problems } of [evaluate(["a", "b"], createNode("b")), evaluate(["a"]), evaluate(["a", "b", "c"])]) {
        match(problems.join(), /^agents are unreachable: b;/);
      }
    });
  });

  const diskCases: readonly [string, Partial<ServerFacts>, RegExp][] = [
    ["a data disk without inodes", { inodes: { size: 100, free: 1 } }, /^consul-2 is low on inodes \(1% free\)/],
    ["a filling system disk", { systemDisk: { size: 100, free: 9 } }, /^the system disk of consul-2 is low on disk/],
    ["a system disk without inodes", { systemInodes: { size: 9, free: 0 } }, /^the system disk .* low on inodes/],
    ["a system disk of unknown size", { systemDisk: undefined }, /^consul-2 does not report the size/],
  ];
  for (const [subject, facts, message] of diskCases) {
    it(`reports ${subject}`, () => {
      const results = buildResults({ facts: (name) => (name === "consul-2" ? facts : {}) });
      const { problems } = evaluateHealth(stack, results, now).status;

      equal(problems.length, 1);
      match(problems.join(), message);
    });
  }

  it("names the system disk if Cloud Assistant cannot store a command, and does not suggest a reboot", () => {
    const view = { problem: "the command ended with status Error: SaveScriptFileFailed, no space left on device" };
    const results = buildResults({
      server: ({ name, host }) =>
        name === "consul-2" ? { view, facts: undefined, host: { ...host, restartCommand: "RebootInstance" } } : {},
    });
    const problems = evaluateHealth(stack, results, now).status.problems.join("\n");

    match(problems, /^consul-2 cannot run commands, because its system disk or \/run is full/m);
    doesNotMatch(problems, /RebootInstance/);
  });

  it("lists the servers that need a reboot and those that cannot tell, and stays healthy", () => {
    const needsReboot: Record<string, boolean> = { "consul-1": true, "consul-2": false };
    const results = buildResults({ facts: (name) => ({ needsReboot: needsReboot[name] }) });
    const { toDo, problems, servers } = evaluateHealth(stack, results, now).status;

    deepEqual(problems, []);
    deepEqual(
      servers.map((server) => server.needsReboot),
      ["yes", "no", "unknown"],
    );
    match(toDo.join("\n"), /^reboot consul-1 .*restart consul-1 --reboot --stack prod`\nit is unknown .* consul-3 /);
  });

  it("asks for nftables where it is missing, without reporting a problem", () => {
    const { lacksNftables } = parseServerFacts(["missing nftables"]);
    const results = buildResults({ facts: (name) => (name === "consul-2" ? { lacksNftables } : {}) });
    const { toDo, problems } = evaluateHealth(stack, results, now).status;

    match(toDo.join("\n"), /^install nftables on consul-2, or/m);
    deepEqual(problems, []);
  });

  const memoryCells = {
    "a pod's limit": { limits: ["8589934592", "1073741824"], cell: "256/1024 MiB (25%)" },
    "an instance's memory": { limits: ["8589934592", "max", "9223372036854771712"], cell: "256/8192 MiB (3%)" },
    "nothing, if the system reports no limit": { limits: [], cell: "256 MiB  " },
  };
  for (const [name, { limits, cell }] of Object.entries(memoryCells)) {
    it(`shows the working set against ${name}`, () => {
      const { memory } = parseServerFacts(["memory 268435460", ...limits.map((limit) => `memory-limit ${limit}`)]);
      ok(memory);

      const text = formatStatus(evaluateHealth(stack, buildResults({ facts: () => ({ memory }) }), now).status);
      ok(text.includes(cell), text);
    });
  }

  it("keeps the order of its problems and of what is left to do", () => {
    const report = (name: string) => ({ problems: [name], toDo: [name] });
    const observed: Observations = {
      ...buildResults({ agents: { failed: ["node-1"] }, facts: () => ({ needsReboot: true, lacksNftables: true }) }),
      dataProblems: [{ status: "fail", message: "data" }],
      consistency: { conflicts: ["split"], failures: ["comparison"], omissions: ["comparison"] },
      rollout: report("rollout"),
      cache: report("cache"),
      controller: report("controller"),
      injection: report("injection"),
      removedNodes: { names: [], toDo: ["nodes"] },
      registrations: ["registrations"],
    };

    const { problems, toDo } = evaluateHealth(stack, observed, now).status;

    const abbreviate = (messages: readonly string[]) => messages.map((message) => message.split(" ")[0]).join(" ");
    equal(abbreviate(problems), "data split comparison rollout agents cache controller injection");
    equal(abbreviate(toDo), "comparison cache controller nodes injection rollout install reboot registrations");
  });

  const bootRunbooks = {
    "start-pre": "troubleshooting.md#consul-cannot-be-installed",
    dead: "troubleshooting.md#consul-does-not-start-on-a-server",
    unmounted: "troubleshooting.md#the-data-disk-is-not-mounted",
    absent: "troubleshooting.md#an-instance-has-no-consul-units",
    "crash-loop": "server-down.md",
  };
  for (const [unit, runbook] of Object.entries(bootRunbooks)) {
    it(`names the runbook that covers the boot state ${unit}`, () => {
      const down = { leader: null, health: null, raft: null, members: null, self: null, unit };
      const results = buildResults({
        sample: (sample, name) => void (name === "consul-2" && Object.assign(sample, down)),
      });

      equal(evaluateHealth(stack, results, now).status.runbooks[0], `docs/runbooks/${runbook}`);
    });
  }

  it("names the runbook of each problem", () => {
    const listRunbooks = (overrides: Overrides): string[] => {
      const status = evaluateHealth(stack, buildResults(overrides), now).status;

      equal(status.runbooks.length, status.problems.length);
      ok(formatStatus(status).includes(`- ${status.problems[0]}\n  Runbook: ${status.runbooks[0]}\n`));
      return [...new Set(status.runbooks)].map((path) => basename(path, ".md"));
    };
    const unresponsive = { leader: null, health: null, raft: null, members: null, self: null };
    const fillDisk: Overrides["sample"] = (sample, name) => {
      if (name === "consul-2") Object.assign(sample, unresponsive, { unit: "disk-full" });
    };
    const loseLeader: Overrides["sample"] = (sample) =>
      void Object.assign(sample, { leader: "", health: null, raft: null });

    deepEqual(listRunbooks({ server: stopServer("consul-2") }), ["server-down"]);
    deepEqual(listRunbooks({ sample: loseLeader }), ["quorum-lost"]);
    deepEqual(listRunbooks({ sample: fillDisk }), ["disk-full"]);
    deepEqual(listRunbooks({ facts: () => ({ disk: { size: 100, free: 5 } }) }), ["disk-full"]);
    deepEqual(listRunbooks({ facts: () => ({ failedUnits: ["consul-snapshot.service"] }) }), ["snapshots-failing"]);
    deepEqual(listRunbooks({ facts: () => ({ certificateExpires: inDays(-1) }), agents: { failed: ["node-1"] } }), [
      "certificate-expired",
      "agents-missing",
    ]);
  });

  it("blames an expired certificate or CA for a missing leader, and not disks or ports", async () => {
    const sample: Overrides["sample"] = (sample) =>
      void Object.assign(sample, { leader: "", health: null, raft: null });
    const withExpiredCa = { ...stack, outputs: { ...stack.outputs, caCertificate: await createCa(1, 3651) } };

    for (const { status } of [
      evaluateHealth(stack, buildResults({ sample, facts: () => ({ certificateExpires: inDays(-1) }) }), now),
      evaluateHealth(withExpiredCa, buildResults({ sample }), now),
    ]) {
      match(status.problems[0] ?? "", /^quorum is lost.*: a certificate has expired, so run `pulumi up -s prod[^`]*`/);
      doesNotMatch(JSON.stringify(status), /its disk|ports 8300|quorum-lost/);
    }
  });

  it("reports a healthy deployment with its roles, versions, expiry dates and last snapshot", () => {
    const status = evaluateHealth(stack, buildResults(), now).status;

    deepEqual(status.problems, []);
    ok(status.ok);
    deepEqual([status.leader, status.voters], ["consul-3", 3]);
    deepEqual(
      status.servers.map(({ role, version, certificate, mayGoDown }) => [
        role,
        version,
        certificate?.daysLeft,
        mayGoDown.ok,
      ]),
      [
        ["voter", serverVersion, 200, true],
        ["voter", serverVersion, 200, true],
        ["leader", serverVersion, 200, true],
      ],
    );
    deepEqual(
      status.keys.map(({ what, daysLeft }) => [what, daysLeft]),
      [
        ["certificate authority 1", 3550],
        ["gossip key", 200],
      ],
    );
    deepEqual([status.snapshots?.ageHours, status.snapshots?.copy], [1, "example-consul-prod/prod/"]);
  });

  const faults: [description: string, overrides: Overrides, expected: RegExp | RegExp[]][] = [
    [
      "a stopped instance",
      { server: stopServer("consul-2") },
      /^consul-2 \(i-consul-2\) is Stopped: start it: `aliyun ecs StartInstance --InstanceId i-consul-2`$/,
    ],
    [
      "an unresponsive server",
      { server: ({ name }) => (name === "consul-1" ? { view: { problem: "it timed out" } } : {}) },
      /^consul-1 is not responding \(it timed out\)/,
    ],
    [
      "a non-voter",
      {
        sample: (sample) =>
          sample.raft?.Servers.filter(({ Node }) => Node === "consul-2").forEach((peer) => (peer.Voter = false)),
      },
      /^consul-2 is not a voter/,
    ],
    [
      "a missing leader",
      { sample: (sample) => (sample.leader = "") },
      [/^consul-1 sees no leader/, /^consul-2/, /^consul-3/],
    ],
    [
      "a server with another version",
      { facts: (name) => (name === "consul-2" ? { version: "1.21.5" } : {}) },
      /^consul-2 runs Consul 1\.21\.5, expected 1\.22\.3: run `pulumi up -s prod[^`]*`$/,
    ],
    [
      "a certificate that expires soon",
      { facts: (name) => (name === "consul-3" ? { certificateExpires: inDays(29, 23) } : {}) },
      /^the certificate of consul-3 expires in 29 days: run `pulumi up -s prod[^`]*` to renew it$/,
    ],
    [
      "an expired certificate",
      { facts: (name) => (name === "consul-3" ? { certificateExpires: inDays(-1) } : {}) },
      /^the certificate of consul-3 expired on 2026-11-28T/,
    ],
    [
      "a server without a certificate",
      { facts: (name) => (name === "consul-3" ? { certificateExpires: undefined } : {}) },
      /^consul-3 does not present a TLS certificate on its HTTPS port$/,
    ],
    [
      "a nearly full disk",
      { facts: (name) => (name === "consul-1" ? { disk: { size: 1000, free: 80 } } : {}) },
      /^consul-1 is low on disk space \(8% free\)/,
    ],
    [
      "a failed systemd unit",
      { facts: (name) => (name === "consul-1" ? { failedUnits: ["consul-snapshot.service"] } : {}) },
      /^systemd unit consul-snapshot\.service failed on consul-1: check `npm run logs -- consul-1 --unit consul-snapshot\.service --stack prod`$/,
    ],
    [
      "a min_quorum that differs from the server count",
      { sample: (sample) => (sample.minQuorum = 5) },
      /^Autopilot's min_quorum is 5, but the stack has 3 servers/,
    ],
    [
      "an old snapshot",
      { facts: () => ({ snapshotTaken: inDays(0, -16), snapshot: { at: inDays(0, -16), everyHours: 6, bytes: 1 } }) },
      /^the last snapshot is 16 hours old \(expected every 6 hours\)/,
    ],
    [
      "a missing snapshot",
      { facts: () => ({ snapshotTaken: undefined, snapshot: undefined }) },
      /^no snapshot has been taken yet \(expected every 6 hours\)/,
    ],
    [
      "a snapshot that was not uploaded",
      { facts: () => ({ snapshotTaken: inDays(0, -1), snapshot: { at: inDays(0, -7), everyHours: 6, bytes: 1 } }) },
      /^the snapshot taken at 2026-11-29T11:00:00\.000Z is on a server's disk but was not uploaded to example-consul-prod\/prod\/: /,
    ],
    [
      "an unreachable agent",
      { agents: { failed: ["node-7"] } },
      /^agents are unreachable: node-7; check `kubectl get node node-7` .* `npm run exec -- --stack prod -- consul force-leave -prune node-7`$/,
    ],
    [
      "agents with another version",
      { agents: { otherVersion: [{ name: "node-1", version: "1.21.5" }] } },
      /^agents are not running Consul 1\.22\.3: node-1 \(1\.21\.5\); run/,
    ],
    [
      "agents with outdated credentials",
      { agents: { earlierTrust: ["node-1", "node-2"] } },
      /^agents use an outdated gossip key, token or CA: node-1, node-2; run/,
    ],
    ["a failed query for the agents", { agents: { problem: "403" } }, /^cannot get the status of the agents: 403$/],
  ];
  for (const [description, overrides, expected] of faults) {
    it(`reports ${description}, and nothing else`, () => {
      const { problems, ok: isHealthy } = evaluateHealth(stack, buildResults(overrides), now).status;

      const patterns = [expected].flat();
      equal(problems.length, patterns.length, problems.join("\n"));
      patterns.forEach((pattern, i) => match(problems[i] ?? "", pattern));
      equal(isHealthy, false);
    });
  }

  it("reports an expiring CA and a gossip key that is due for rotation", async () => {
    const old = { ...stack.outputs, caCertificate: (await createCa(1, 3640)) + (await createCa(2, 1)) };
    const outputs = { ...old, expiry: { ...old.expiry, gossipKey: inDays(-3).toISOString() } };
    deepEqual(evaluateHealth({ ...stack, outputs }, buildResults(), now).status.problems, [
      "the certificate authority 1 expires in 10 days: rotate it",
      "the gossip key was due for rotation on 2026-11-26T12:00:00.000Z: rotate it",
    ]);
  });

  it("shows no negative number of days", () => {
    const outputs = { ...stack.outputs, expiry: { ...stack.outputs.expiry, gossipKey: inDays(-6).toISOString() } };
    const results = buildResults({ facts: () => ({ certificateExpires: inDays(-6) }) });
    const text = formatStatus(evaluateHealth({ ...stack, outputs }, results, now).status);

    match(text, /^Gossip key +overdue \(2026-11-23\)$/m);
    doesNotMatch(text, /-\d+ days/);
  });

  it("recommends an update for an expired CA, because a rotation would not start", async () => {
    const outputs = { ...stack.outputs, caCertificate: await createCa(1, 3650.5) };
    deepEqual(evaluateHealth({ ...stack, outputs }, buildResults(), now).status.problems, [
      `the certificate authority 1 expired on ${inDays(-0.5).toISOString()}: run \`pulumi up\` to renew it`,
    ]);
  });

  it("counts every agent of 1,000, and names 25 of them", () => {
    const lines = Array.from({ length: 1000 }, (_, i) => (i < 300 ? `failed node-${i}` : `node-${i}`));
    const agents = parseAgentSummary([...lines, "members 1000", ...serverNames].join("\n"), serverNames);

    const text = formatStatus(evaluateHealth(stack, buildResults({ agents }), now).status);

    match(text, /^Agents +1000 total, 300 unreachable, 700 outdated$/m);
    match(text, /^- agents are unreachable: node-0, .*, node-24 and 275 more; check `kubectl get node NODE`/m);
    match(text, /^- agents use an outdated .*, node-324 and 675 more; run/m);
  });

  it("keeps an agent's name out of the suggested commands unless it is plain", () => {
    const [problem = ""] = evaluateHealth(stack, buildResults({ agents: { failed: ["$(id)"] } }), now).status.problems;
    doesNotMatch(problem.slice(problem.indexOf(";")), /\$\(id\)/);
  });

  it("says whether quorum is lost or unknown, and reports nothing that needs a leader", () => {
    const format = (change: Partial<QueriedServer>, sample?: Overrides["sample"]): string => {
      const server = ({ name }: QueriedServer) => (name === "consul-1" ? {} : { ...change, facts: undefined });
      const facts = () => ({ snapshot: undefined, snapshotTaken: undefined });
      return formatStatus(
        evaluateHealth(stack, buildResults({ server, facts, ...(sample && { sample }) }), now).status,
      );
    };
    const stopped = { host: { id: "i", name: "", status: "Stopped" }, view: undefined };
    const loseLeader: Overrides["sample"] = (sample) =>
      void Object.assign(sample, { leader: "", health: null, raft: null });

    match(format(stopped), /^prod .*: UNHEALTHY, quorum is lost, /);
    match(
      format(stopped, loseLeader),
      /^prod .*: UNHEALTHY, quorum is lost, [^]*\nVoters +unknown\n[^]*\nSnapshot +unknown\n/,
    );
    doesNotMatch(format(stopped, loseLeader), /no snapshot has been taken/);
    match(
      format({ view: { problem: "timed out" } }, loseLeader),
      /^prod .*: UNHEALTHY, quorum may be lost, [^]*\nLeader +unknown\n/,
    );
  });

  it("reports a Consul that is down on a running host, although another host is missing", () => {
    const missing = {
      host: { id: "", name: "consul-2", status: "missing", missingReason: "deleted" },
      view: undefined,
    };
    const server = ({ name }: QueriedServer) => (name === "consul-2" ? missing : {});
    const sample: Overrides["sample"] = (sample, name) =>
      void Object.assign(sample, { leader: name === "consul-3" ? null : "", health: null, raft: null });
    const text = formatStatus(evaluateHealth(stack, buildResults({ server, sample }), now).status);

    match(text, /^consul-2 +- +missing /m);
    match(text, /^- consul-2 has no host: deleted\n.*\n- consul-3 is running, but Consul is not responding/m);
  });

  it("counts a voter whose Consul has stopped, and suggests a restart instead of a reboot", () => {
    const sample: Overrides["sample"] = (sample, name) => {
      if (name === "consul-2") Object.assign(sample, { leader: null, health: null, raft: null, self: null });
    };
    const text = formatStatus(evaluateHealth(stack, buildResults({ sample }), now).status);

    match(text, /^Voters +3 of 3 \(1 not responding\)$/m);
    match(text, /^- consul-2 .* restart it: `npm run server -- restart consul-2 --stack prod`$/m);
  });

  it("names a leader that its followers cannot reach, and does not blame them", () => {
    const evaluate = (...followers: string[]) => {
      const sample: Overrides["sample"] = (sample, name) => {
        if (followers.includes(name)) Object.assign(sample, { health: null, raft: null });
      };
      return evaluateHealth(stack, buildResults({ sample }), now).status;
    };

    const { problems, runbooks, servers } = evaluate("consul-1", "consul-2");
    deepEqual(problems, [
      "consul-3 is the leader, but consul-1, consul-2 cannot reach it, so writes through them fail: " +
        "check that the security group and the firewalls allow ports 8300 and 8301 to it",
    ]);
    match(runbooks.join(), /quorum-lost\.md$/);
    for (const { mayGoDown } of servers) deepEqual(mayGoDown, { ok: false, reasons: problems });

    match(evaluate("consul-2").problems.join("\n"), /^consul-3 is the leader, but consul-2 cannot reach it, .*$/);
  });

  it("names a leader that has stopped first, while its followers have not noticed", () => {
    const sample: Overrides["sample"] = (sample, name) => {
      Object.assign(sample, { health: null, raft: null });
      if (name === "consul-3") Object.assign(sample, { leader: null, self: null });
    };
    const [first = "", ...rest] = evaluateHealth(stack, buildResults({ sample }), now).status.problems;

    match(first, /^consul-3 is running, but Consul is not responding/);
    match(
      rest.join("\n"),
      /^.* consul-1, consul-2 cannot reach it, .*: if it has stopped, wait for the next election\. .*$/,
    );
  });

  it("reports a fault that comes and goes, also between two episodes", () => {
    const { flapping = [] } = parseServerFacts(["flapping ConsulServerDown/consul-2", "flapping ConsulNoLeader"]);

    deepEqual(evaluateHealth(stack, buildResults({ facts: () => ({ flapping }) }), now).status.problems, [
      "consul-2 has been down or cut off repeatedly in the last 10 minutes: check its log and its network",
      "writes have failed repeatedly in the last 10 minutes: check the servers' logs",
    ]);
  });

  it("does not take an election for lost quorum", () => {
    const results = buildResults();
    const servers = createProbedServers((sample, _name, index) => {
      if (index > 0) Object.assign(sample, { leader: "", health: null, raft: null });
    });
    const electing = results.servers.map((server, i) => ({ ...server, view: servers[i]?.view }));

    equal(evaluateHealth(stack, { ...results, servers: electing }, now).status.quorum, "held");
  });

  it("reports a broken cache as a problem, and an unchecked one under To do", () => {
    const cache = { problems: ["broken"], toDo: ["unchecked"] };
    const { problems, toDo } = evaluateHealth(stack, { ...buildResults(), cache }, now).status;

    deepEqual([problems, toDo], [["broken"], ["unchecked"]]);
  });

  it("counts the items to do in a healthy summary", () => {
    const summarize = (...toDo: string[]): string | undefined => {
      const { status } = evaluateHealth(stack, { ...buildResults(), cache: { problems: [], toDo } }, now);
      return formatStatus(status).trimEnd().split("\n").at(-1);
    };

    equal(summarize(), "prod (datacenter aly-consul): healthy");
    equal(summarize("unchecked"), "prod (datacenter aly-consul): healthy, 1 item to do");
    equal(summarize("unchecked", "unfinished"), "prod (datacenter aly-consul): healthy, 2 items to do");
  });

  it("is not healthy if the servers' data could not be compared", () => {
    const consistency = { conflicts: [], failures: ["cannot compare"], omissions: [] };

    deepEqual(evaluateHealth(stack, { ...buildResults(), consistency }, now).status.problems, ["cannot compare"]);
  });

  it("does not advise `pulumi up` for a local cluster", () => {
    const results = buildResults({ facts: () => ({ version: "1.21.5", certificateExpires: inDays(1) }) });
    const { problems } = evaluateHealth({ ...stack, directory: "/cluster" }, results, now).status;

    equal(problems.length, 6);
    for (const problem of problems) match(problem, /: restart `npm start`/);
  });

  it("reports lost data before any other problem", () => {
    const dataProblems = [{ status: "fail" as const, message: "the data is gone", docs: "docs/runbooks/data-lost.md" }];
    const results = { ...buildResults({ server: stopServer("consul-2") }), dataProblems };
    equal(evaluateHealth(stack, results, now).status.problems[0], "the data is gone");
  });

  it("reports that no server is safe to stop while one is down", () => {
    const { servers } = evaluateHealth(stack, buildResults({ server: stopServer("consul-2") }), now).status;
    for (const { mayGoDown } of servers) {
      equal(mayGoDown.ok, false);
      match(mayGoDown.reasons.join(), /^consul-2 \(i-consul-2\) is Stopped/);
    }
  });

  it("is unhealthy if requests without a token may write everything, and has a to-do for less", () => {
    const anonymousAccess = { problems: ["every key"], toDo: ["some keys"] };

    const { status } = evaluateHealth(stack, { ...buildResults(), anonymousAccess }, now);

    deepEqual({ problems: status.problems, toDo: status.toDo }, anonymousAccess);
  });

  it("ignores a server in gate.skip while it is down, and reports it once it has recovered", () => {
    const lost = withSettings((config) => (config["consul:gate"] = JSON.stringify({ skip: ["consul-2"] })));
    deepEqual(evaluateHealth(lost, buildResults({ server: stopServer("consul-2") }), now).status.problems, []);
    match(
      evaluateHealth(lost, buildResults(), now).status.problems.join(),
      /^consul-2 has recovered: remove it from consul:gate\.skip and run `pulumi up -s prod[^`]*`$/,
    );
  });

  it("expects no snapshot in the first hours, or if backups are not configured", async () => {
    const noSnapshots = buildResults({ facts: () => ({ snapshotTaken: undefined, snapshot: undefined }) });
    const fresh = { ...stack, outputs: { ...stack.outputs, caCertificate: await createCa(1, 0.5) } };
    deepEqual(evaluateHealth(fresh, noSnapshots, now).status.problems, []);

    const withoutBackups = withSettings((config) => (config["consul:backups"] = '{"enabled":false}'));
    const status = evaluateHealth(withoutBackups, noSnapshots, now).status;
    deepEqual([status.problems, status.snapshots], [[], undefined]);
  });

  it("gives no ECS hints if the servers are pods", () => {
    const pods = withSettings((config) => {
      config["consul:servers"] = JSON.stringify({ platform: "kubernetes" });
      config["consul:backups"] = '{"enabled":false}';
      delete config["consul:peers"];
    });
    const unresponsive = buildResults({
      server: ({ name }) => (name === "consul-1" ? { view: { problem: "no" } } : {}),
    });
    deepEqual(evaluateHealth(pods, unresponsive, now).status.problems, ["consul-1 is not responding (no)"]);
  });

  it("prints the summary first and last, and uses colours only on request", () => {
    const text = formatStatus(evaluateHealth(stack, buildResults({ server: stopServer("consul-2") }), now).status);
    const lines = text.trim().split("\n");

    equal(lines[0], "prod (datacenter aly-consul): UNHEALTHY, 1 problem");
    equal(lines.at(-1), lines[0]);
    match(text, /^consul-2 +i-consul-2 +Stopped +voter +1\.22\.3 +\? +\? +\? +already down$/m);
    match(text, /^consul-1 is not safe to stop: consul-2 /m);
    ok(!text.includes("consul-2 is not safe to stop"));
    match(text, /^Voters +3 of 3 \(1 down\)$/m);
    match(text, /^Snapshot +2026-11-29T11:00:00.000Z, 1 hours ago, 4 KiB, uploaded to example-consul-prod\/prod\/$/m);
    ok(!text.includes("\u001b"));
    match(
      formatStatus(evaluateHealth(stack, buildResults(), now).status, true),
      /^\u001b\[32mprod \(datacenter aly-consul\): healthy\u001b/,
    );
  });

  it("parses the output of the scripts", () => {
    const metrics =
      "# TYPE consul_snapshot_last_success_timestamp_seconds gaugeconsul_snapshot_last_success_timestamp_seconds 1796000000# " +
      "HELP xconsul_snapshot_interval_seconds 21600consul_snapshot_size_bytes 10240";
    deepEqual(
      parseServerFacts([
        "certificate Nov 29 13:40:08 2027 GMT",
        `version ${serverVersion}`,
        "disk 1000 250",
        "inodes 90 80",
        "system-disk 400 0",
        "system-inodes 70 60",
        "reboot yes",
        "snapshot 20261129T061700Z-consul-1.snap",
        `metrics ${metrics}`,
        "failed consul-acl.service",
      ]),
      {
        version: serverVersion,
        certificateExpires: new Date("2027-11-29T13:40:08Z"),
        disk: { size: 1000, free: 250 },
        inodes: { size: 90, free: 80 },
        systemDisk: { size: 400, free: 0 },
        systemInodes: { size: 70, free: 60 },
        needsReboot: true,
        failedUnits: ["consul-acl.service"],
        snapshotTaken: new Date("2026-11-29T06:17:00Z"),
        snapshot: { at: new Date(1796000000_000), everyHours: 6, bytes: 10240 },
      },
    );

    deepEqual(parseServerFacts([]), {
      version: undefined,
      certificateExpires: undefined,
      disk: undefined,
      inodes: undefined,
      systemDisk: undefined,
      systemInodes: undefined,
      needsReboot: undefined,
      failedUnits: [],
      snapshotTaken: undefined,
      snapshot: undefined,
    });

    deepEqual(parseAgentSummary("failed a\nversion b 1.21.0\nmembers 9\nconsul-1\nc\n", serverNames), {
      members: 9,
      failed: ["a"],
      otherVersion: [{ name: "b", version: "1.21.0" }],
      earlierTrust: ["c"],
      withoutToken: [],
      abandoned: [],
    });
  });

  it("prints names from Consul as text, also in a command", () => {
    const id = "a\nrm -r /data\u001b[2K\u009b\u202e";
    const agents = { abandoned: [{ node: "node-1", id }], withoutToken: [id], failed: [id] };

    const text = formatStatus(evaluateHealth(stack, buildResults({ agents }), now).status);

    doesNotMatch(text, /^rm|[^\n\P{C}]/mu);
    match(text, / on node-1\. If one has stopped/);
  });

  it("sums up orphaned service instances in one line without a command, and stays healthy", () => {
    const lines = Array.from({ length: 25 }, (_, i) => `abandoned node-1 exporter-${i}\n`);
    const { abandoned } = parseAgentSummary(lines.join(""), []);
    const status = evaluateHealth(stack, buildResults({ agents: { abandoned } }), now).status;

    equal(status.ok, true);
    match(formatStatus(status), /can deregister\nexporter-0 on node-1, .*exporter-4 on node-1 and others\. .*\n\n/);
    doesNotMatch(formatStatus(status), /curl/);
  });

  it("lists the services that need a token during a migration, and stays healthy", () => {
    const agents = parseAgentSummary(
      'without-token billing\nwithout-token a \\"b\\"\nabandoned node-1 billing-1\n',
      [],
    );
    const withOverrides = (overrides: object) => ({ ...stack, settings: { ...stack.settings, ...overrides } });

    const status = evaluateHealth(
      withOverrides({ migration: { servers: [], acl: "deny", tls: "use" } }),
      buildResults({ agents }),
      now,
    ).status;

    equal(status.ok, true);
    match(status.toDo.join(), /^services without an ACL token: billing, a "b"\. Add each to consul:apps, in /);
    match(formatStatus(status), /\nTo do\n- services without an ACL token: billing, a "b"\. /);
    ok(!formatStatus(status).includes("no application token can deregister"));
    deepEqual(evaluateHealth(stack, buildResults({ agents }), now).status.toDo, []);
  });

  it("refers to the servers' stack if this one has only agents", () => {
    pulumi.runtime.setAllConfig(readConfigWithoutAddOns("prod-agents"));
    const agentsStack = { ...stack, name: "prod-agents", settings: loadSettings() };

    throws(() => createDeployment(agentsStack).servers, {
      message: /^the servers are managed by another stack: run this command on organization\/consul\/prod-servers/,
    });
  });
});

function listScripts(command: Command): string {
  return command.map(({ script }) => script).join(" ");
}

/** Healthy servers that also respond to the scripts that `status` runs. */
class StatusCloud extends FakeCloud {
  override respond(server: string, command: Command): CommandResult {
    const quorum = super.respond(server, probeQuorum());
    const scripts = listScripts(command);

    if (scripts === "remote/consul/quorum.sh remote/diagnostics/status.sh" && "output" in quorum) {
      const samples = quorum.output.split("\n").slice(0, Number(command[0]?.args[0]));
      const facts = [
        `version ${serverVersion}`,
        "certificate Nov 29 13:40:08 2027 GMT",
        "system-disk 9 5",
        "reboot no",
      ];
      return { output: [...samples, ...facts].join("\n") };
    }
    if (scripts === "remote/diagnostics/agents.sh remote/consul/outdated-nodes.sh remote/consul/without-token.sh") {
      return { output: "members 2\nconsul-1\nconsul-2\nconsul-3\n" };
    }
    return quorum;
  }
}

class CloudWithStoppedServer extends StatusCloud {
  override async machines() {
    const hosts = await super.machines();
    return hosts.map((host) => (host.name === "consul-2" ? { ...host, status: "Stopped" } : host));
  }
}

/** The quorum probe returns only after the agents have been queried. */
class CloudWithSlowProbe extends StatusCloud {
  private readonly events = new EventEmitter();

  override async run(ids: readonly string[], command: Command) {
    const scripts = listScripts(command);
    if (scripts === "remote/consul/quorum.sh") await once(this.events, "agents");
    if (scripts.startsWith("remote/diagnostics/agents.sh")) this.events.emit("agents");
    return super.run(ids, command);
  }
}

/** Has an unfinished restore. Each server sees no leader when it first reports its status. */
class CloudAfterElection extends StatusCloud {
  private readonly queried = new Set<string>();

  override respond(server: string, command: Command): CommandResult {
    const scripts = listScripts(command);
    if (scripts === "snapshots/cluster.sh") return { output: "restore {}\n" };
    if (!scripts.endsWith("status.sh") || this.queried.has(server)) return super.respond(server, command);

    this.queried.add(server);
    return { output: `${JSON.stringify({ leader: "", health: null, raft: null, self: { state: "Candidate" } })}\n` };
  }
}

describe("the status command", () => {
  const originalPath = process.env.PATH;
  const fakeServers = { names: serverNames, version: serverVersion };
  const directory = useTempDir();
  let outputs: Record<string, unknown>;
  let agentResponse: string;

  /** An API server with one agent pod. Its proxy passes the agent's status and text on. */
  const apiServer = createServer(({ url = "" }, response) => {
    if (url.includes("/proxy/")) return response.writeHead(500).end(agentResponse);

    const status = { containerStatuses: [{ name: "consul", state: { running: {} } }] };
    const agent = { metadata: { namespace: "consul", name: "consul-agent-a" }, spec: { nodeName: "node-1" }, status };
    return response.end(JSON.stringify({ metadata: {}, items: url.includes("agent") ? [agent] : [] }));
  });

  function withFakeCluster(config: Record<string, string>): Record<string, string> {
    const server = `http://127.0.0.1:${(apiServer.address() as AddressInfo).port}`;
    const kubeconfig = JSON.stringify({
      clusters: [{ name: "fake", cluster: { server } }],
      contexts: [{ name: "fake", context: { cluster: "fake" } }],
      "current-context": "fake",
    });
    return { ...config, "consul:cluster": JSON.stringify({ kubeconfig }) };
  }

  async function runStatus(args: string[], cloud = new StatusCloud(fakeServers)) {
    let [stdout, stderr] = ["", ""];
    const code = await runCommand(
      createStatusCommand(cloud, () => now),
      args,
      (text) => (stdout += text),
      (text) => (stderr += text),
    );
    return { code, stdout, stderr };
  }

  before(async () => {
    await once(apiServer.listen(0, "127.0.0.1"), "listening");
    outputs = {
      outputsVersion: 1,
      caCertificate: await createCa(1, 0),
      gossipKeys: ["key"],
      agentToken: "token",
      managementToken: "management",
      expiry: { ca: "", serverCertificate: "", gossipKey: inDays(200).toISOString() },
    };
  });
  beforeEach(() => {
    agentResponse = "No path to datacenter";
    process.env.PATH = `${directory}${delimiter}${originalPath ?? ""}`;
    fakePulumi(directory, withFakeCluster(prodConfig()), outputs);
  });
  after(() => {
    apiServer.close().closeAllConnections();
    process.env.PATH = originalPath;
    pulumi.runtime.setAllConfig({});
  });

  it("reads the stack with the Pulumi CLI, queries the servers, and exits with 0 if they are healthy", async () => {
    const json = await runStatus(["prod", "--json"]);
    equal(json.stderr, "");
    const status = JSON.parse(json.stdout) as { problems: string[]; agents: { members: number } };
    deepEqual([status.problems, status.agents.members, json.code], [[], 2, 0]);

    const text = await runStatus(["prod"], new StatusCloud({ ...fakeServers, leader: "consul-2" }));
    equal(text.code, 0, text.stdout);
  });

  it("reports on the servers of the other stack if this one has only agents", async () => {
    const serversDirectory = join(directory, "servers");
    mkdirSync(serversDirectory);
    fakePulumi(
      serversDirectory,
      { ...readConfigWithoutAddOns("prod-servers"), "consul:version": serverVersion },
      outputs,
    );
    const redirect = `case "$*" in *prod-servers*) exec '${serversDirectory}/pulumi' "$@" ;; esac`;
    fakePulumi(directory, withFakeCluster(readConfigWithoutAddOns("prod-agents")), outputs, redirect);

    const { code, stdout, stderr } = await runStatus(["prod-agents"]);

    equal(code, 0, stdout + stderr);
    match(stdout, /^prod-agents \(datacenter \S+, servers in prod-servers\): healthy, \d items to do\n/);
    match(stdout, /^- cannot check for ACL tokens whose stack is gone: /m);
  });

  it("reports the recovery point, also if the replica is stale or unreadable, or the servers are gone", async () => {
    const bucket = new FakeBucket();
    const args = ["prod", "--oss-endpoint", await bucket.listen()];
    fakePulumi(
      directory,
      { ...withFakeCluster(prodConfig()), "alicloud:accessKey": "key", "alicloud:secretKey": "secret" },
      outputs,
    );

    try {
      bucket.put("prod/20261128T120000Z-consul-1.snap", Buffer.from("snapshot"));
      const stale = await runStatus(args);
      equal(stale.code, 1);
      match(stale.stdout, /^- the newest snapshot in oss:\/\/example-consul-prod-replica\/prod\/ is 24 hours old/m);

      bucket.put("prod/20261129T103000Z-consul-1.snap", Buffer.from("snapshot"));
      match((await runStatus(args)).stdout, /^Replica +2026-11-29T10:30:00\.000Z, 1\.5 hours ago, in oss:/m);
      const json = await runStatus([...args, "--json"]);
      deepEqual((JSON.parse(json.stdout) as { replica: object }).replica, {
        url: "oss://example-consul-prod-replica/prod/",
        region: "cn-shanghai",
        last: "2026-11-29T10:30:00.000Z",
        ageHours: 1.5,
      });

      const lostRegion = Object.assign(new StatusCloud(fakeServers), {
        machines: () => Promise.reject(new Error("ECS is down")),
      });
      match((await runStatus(args, lostRegion)).stderr, /ECS is down[^]*1\.5 hours ago\. .*region-lost\.md/);

      bucket.errorCode = "AccessDenied";
      const unreadable = await runStatus(args);
      equal(unreadable.code, 0);
      match(unreadable.stdout, /^Replica +unknown: cannot list .*AccessDenied/m);
    } finally {
      bucket.stop();
    }
  });

  it("exits with 1 if the servers reject the certificate of an agent pod", async () => {
    agentResponse = "failed to decode response: remote error: tls: unknown certificate authority";

    const { code, stdout } = await runStatus(["prod"]);

    equal(code, 1);
    match(stdout, /^- the servers reject the certificates of agents.*: node-1; /m);
  });

  it("names a profile's folder that its application may not read", async () => {
    const apps = JSON.stringify([{ name: "orders", namespace: "shop", preset: "spring" }]);
    const config = { ...readMinimalProdConfig(), "consul:version": serverVersion, "consul:apps": apps };
    fakePulumi(directory, withFakeCluster(config), outputs);

    const respond = (request: Request): Response =>
      request.path.startsWith("kv/config/")
        ? { request, status: 200, text: JSON.stringify(["config/orders/", "config/orders-prod/"]) }
        : { request, status: 404, text: "" };
    const consul: ConsulClient = {
      send: (requests) => Promise.resolve(requests.map(respond)),
      runScript: () => Promise.resolve(""),
    };

    const deployment = await openDeployment("prod", { cloud: new StatusCloud(fakeServers), consul });
    const { status } = await collectStatus(deployment, { now: () => now });

    match(status.toDo.join("\n"), /^"config\/orders-prod\/" has keys that consul:apps\[orders\] may not read/m);
  });

  it("exits with 1 if a server is stopped", async () => {
    const { code, stdout } = await runStatus(["prod"], new CloudWithStoppedServer(fakeServers));

    equal(code, 1);
    match(stdout, /^- consul-2 \(i-consul-2\) is Stopped: start it/m);
  });

  it("sends its other queries while the servers take their samples", async () => {
    const cloud = new CloudWithSlowProbe(fakeServers);
    const { code, stdout } = await runStatus(["prod"], cloud);

    equal(code, 0, stdout);
    equal(cloud.commands.filter(([call]) => call?.script === "remote/diagnostics/consistency.sh").length, 1);
  });

  it("checks for an unfinished restore even if a leader is elected just after its first query", async () => {
    const { code, stdout } = await runStatus(["prod"], new CloudAfterElection(fakeServers));

    equal(code, 1);
    match(stdout, /^- .*restore/m);
    doesNotMatch(stdout, /no leader/);
  });

  for (const scripts of ["remote/consul/quorum.sh", "remote/consul/quorum.sh remote/diagnostics/status.sh"]) {
    it(`exits with 1 if only ${scripts} fails on a server`, async () => {
      const cloud = new StatusCloud(fakeServers);
      const respond = cloud.respond.bind(cloud);
      cloud.respond = (server, command) =>
        server === "consul-2" && listScripts(command) === scripts ? { problem: "Timeout" } : respond(server, command);

      const { code, stdout } = await runStatus(["prod"], cloud);

      equal(code, 1);
      match(stdout, /^- consul-2 is not responding \(Timeout\)/m);
    });
  }

  it("neither prints a secret nor sends one to the servers", async () => {
    const secrets = { managementToken: "s3cret-1", agentToken: "s3cret-2", gossipKeys: ["s3cret-3"] };
    fakePulumi(directory, withFakeCluster(prodConfig()), { ...outputs, ...secrets });

    for (const args of [["prod"], ["prod", "--json"]]) {
      for (const [cloud, expectedCode] of [
        [new StatusCloud(fakeServers), 0],
        [new CloudWithStoppedServer(fakeServers), 1],
      ] as const) {
        const { code, stdout, stderr } = await runStatus(args, cloud);

        // A command that failed early would print no secret either.
        equal(code, expectedCode, stderr);
        match(stdout, /i-consul-3/);
        doesNotMatch(stdout + stderr, /s3cret/);
        // Cloud Assistant keeps the arguments of a command in its history.
        ok(cloud.commands.length > 0);
        doesNotMatch(JSON.stringify(cloud.commands), /s3cret/);
      }
    }
  });

  describe("exits with 2 and prints why", () => {
    async function assertFails(args: string[], expectedError: RegExp): Promise<void> {
      const { code, stdout, stderr } = await runStatus(args);
      deepEqual([code, stdout], [2, ""]);
      match(stderr, expectedError);
    }

    it("if no stack is given or selected", async () => {
      await assertFails([], /^status: no stack selected\. Pass --stack NAME, or run `pulumi stack select NAME`\n$/);
    });

    it("if the stack file does not exist", async () => {
      await assertFails(["nope"], /^status: stack file Pulumi\.nope\.yaml not found; available stacks: dev, local, /);
      await rejects(readStack("nope"), /stack file Pulumi\.nope\.yaml not found/);
    });

    it("if the Pulumi backend does not have the stack", async () => {
      const script = `[ "$2" = ls ] && echo '[{"name":"dev"}]' && exit; echo "error: no stack named 'prod' found" >&2`;
      fakePulumi(directory, withFakeCluster(prodConfig()), {}, `${script}; exit 255`);
      await assertFails(["prod"], /^status: stack prod not found in the Pulumi backend; available stacks: dev\. .*\n$/);
    });

    it("if the Pulumi CLI fails", async () => {
      fakePulumi(directory, withFakeCluster(prodConfig()), {}, 'echo "error: incorrect passphrase" >&2; exit 255');
      await assertFails(["prod"], /^status: cannot read the stack prod: incorrect passphrase\n$/);
    });

    it("if the Pulumi CLI is not installed", async () => {
      process.env.PATH = "";
      await assertFails(["prod"], /^status: pulumi is not on PATH: install the Pulumi CLI to read a deployed stack/);
    });

    it("if the stack is not deployed", async () => {
      fakePulumi(directory, withFakeCluster(prodConfig()), {});
      await assertFails(["prod"], /^status: the stack is not deployed: run `pulumi up -s prod[^`]*` first\n$/);
    });

    it("if a release with other outputs deployed the stack", async () => {
      fakePulumi(directory, withFakeCluster(prodConfig()), { ...outputs, outputsVersion: 2 });
      await assertFails(["prod"], /was deployed by a different release/);
    });

    it("if kubectl fails", async () => {
      fakePulumi(directory, readConfigWithoutAddOns("dev"), outputs);
      const script = '#!/bin/sh\necho "error: context \\"dev\\" does not exist" >&2; exit 1\n';
      writeFileSync(join(directory, "kubectl"), script, { mode: 0o755 });

      await assertFails(["dev"], /^status: kubectl get: error: context "dev" does not exist\n$/);
    });

    it("if no local cluster was started", async () => {
      await assertFails(
        ["local", "--dir", directory],
        /^status: no local cluster found in .*: start one with npm start -- --stack local\n$/,
      );
    });
  });
});
