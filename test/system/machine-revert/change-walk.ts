// The rows of the table in docs/operations/change-and-upgrade.md, with the real engine, booted servers and the
// protection of prod. No test depends on another. Agents and monitoring need Kubernetes nodes
// (e2e/first-deployment). The other steps of a migration need legacy servers (local/migration). Growing a mounted
// file system needs CAP_SYS_RESOURCE (system/disk) or a guest with its own kernel (system/virtual-machine).
import { deepEqual, equal, match, notEqual } from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { serverPlacements } from "../../support/e2e/cluster";
import { setDaysLeft } from "../../support/engine/certificates";
import { failNextCall, updateRegion } from "../../support/engine/region";
import { resolveTestedConsul, testedVersion } from "../../support/runner/consul-binary";
import { isWeeklyRun, itWeekly } from "../../support/runner/scope";
import { EcsStack } from "../../support/system/ecs-stack";
import { withManagementToken } from "../../support/system/prod-servers";
import {
  applySettings,
  assertOnAll,
  assertSettled,
  Change,
  editSettings,
  Effect,
  listMachines,
} from "../../support/system/stack-changes";
import { patchVersion, pickNewerVersion } from "../../support/system/versions";

const newImage = "debian_13_x64_20G_alibase_20261115.vhd";
const newAddresses = serverPlacements.map(({ address }) => address.replace(/\d+$/, "77"));

const revertibleChanges: Readonly<Record<string, readonly [Effect, Change]>> = {
  "Raft timing, metrics, the UI, gRPC and other configuration": [
    "restarts Consul",
    {
      raftMultiplier: 2,
      telemetryRetention: "4h",
      "servers.ui": true,
      "servers.allowedCidrs.api": ["10.18.2.0/24"],
      "servers.grpc": true,
      "servers.extraConfig.gossip_lan.probe_timeout": "600ms",
    },
  ],
  "the last step of a migration": ["restarts Consul", { migration: { acl: "allow", tls: "use" } }],
  "the log level, the mirror, snapshots and reloadable configuration": [
    "keeps running",
    {
      logLevel: "warn",
      downloadMirror: "https://mirror.example.com/consul",
      "backups.everyHours": 12,
      "servers.extraConfig.limits.rpc_rate": 5000,
    },
  ],
  "the certificate settings": [
    "keeps running",
    {
      "certificates.caDays": 2000,
      "certificates.serverDays": 200,
      "certificates.renewDays": 40,
      "certificates.warnDays": 20,
    },
  ],
  "CIDRs, tags, the RAM role, metadata, applications and the gate": [
    "keeps running",
    {
      "servers.allowedCidrs.api": ["10.18.3.0/24"],
      "servers.tags.team": "platform",
      "servers.roleName": "consul-servers",
      "servers.metadataTokens": "optional",
      apps: [{ name: "billing" }],
      "gate.waitMinutes": 12,
    },
  ],
  "the image, the instance type and the key pair": [
    "boots",
    { "servers.imageId": newImage, "servers.instanceType": "ecs.g7.xlarge", "servers.keyName": "operators" },
  ],
  "every address": [
    "boots",
    Object.fromEntries(newAddresses.map((address, index) => [`servers.nodes.${index}.address`, address])),
  ],
};

function mergeChanges(effect: Effect): readonly [Effect, Change] {
  const changes = Object.values(revertibleChanges).filter(([candidate]) => candidate === effect);
  return [effect, Object.fromEntries(changes.flatMap(([, change]) => Object.entries(change)))];
}

/** The walk of the release tier. system/machine-changes restarts Consul. */
const mergedChanges = {
  "every change that keeps Consul running, at once": mergeChanges("keeps running"),
  "every change that needs a boot, at once": mergeChanges("boots"),
};

/** None of these restarts a server. Each element is one update. */
const finalChanges: Readonly<Record<string, readonly Change[]>> = {
  "larger disks and a subscription": [
    { "servers.dataDisk.size": 200, "servers.systemDisk.size": 80, "servers.subscription.months": 1 },
  ],
  "new agent and management tokens": [{ "tokens.agentGeneration": 2, "tokens.managementGeneration": 2 }],
  "a new gossip key and a new CA": [
    { "gossip.alsoAccepted": [2], "certificates.caAlsoTrusted": [2] },
    { gossip: { generation: 2, alsoAccepted: [1] }, certificates: { caGeneration: 2, caAlsoTrusted: [1] } },
    { gossip: { generation: 2 }, certificates: { caGeneration: 2 } },
  ],
};

/** @param getStack returns a deployed stack */
export function defineChangeWalk(getStack: () => EcsStack): void {
  let stack: EcsStack;

  const up = (): Promise<string> => stack.project.expectSuccess(stack.project.up);
  const failUp = (): Promise<string> => stack.project.expectFailure(stack.project.up);
  const setUnavailable = (...values: string[]): void =>
    void updateRegion(stack.project.regionFile, (region) => (region.unavailable = values));

  before(async () => {
    stack = getStack();
    // In prod, a revert must not remove the whole list.
    editSettings(stack, { apps: [], springDiscovery: "none" });
    await stack.getMachine("consul-1").run(`${withManagementToken} consul kv put walk/key value`);
  });

  afterEach(async function () {
    if (this.currentTest?.state !== "passed") return;

    await assertSettled(stack);
    equal(await stack.getMachine("consul-1").run(`${withManagementToken} consul kv get walk/key`), "value\n");
  });

  describe("fails on the first server, and a revert repairs it", () => {
    it("after an address that is in use", async () => {
      setUnavailable(...newAddresses);
      const revert = editSettings(stack, { "servers.nodes.1.address": newAddresses[1] });
      match(await failUp(), /InvalidPrivateIpAddress.Duplicated/);
      match(await failUp(), /InvalidPrivateIpAddress.Duplicated/, "a retry must reach the provider");

      revert();
      match(await up(), /starting consul-2 \(\S+\), which an update has left stopped/);
      setUnavailable();
    });

    itWeekly("after an instance type that is out of stock", async () => {
      setUnavailable("ecs.g7.xlarge");
      const revert = editSettings(stack, { "servers.instanceType": "ecs.g7.xlarge" });
      match(await failUp(), /NoStock/);

      revert();
      match(await up(), /starting consul-1 \(\S+\), which an update has left stopped/);
      setUnavailable();
    });

    itWeekly("after an image on which Consul cannot run", async () => {
      const { imageAdditions } = stack.network.sandbox;
      const dropIn = "/etc/systemd/system/consul.service.d/image.conf";
      imageAdditions.set(dropIn, "[Service]\nInaccessiblePaths=/etc/consul.d/ca.pem\n");
      const revert = editSettings(stack, { "servers.imageId": newImage });
      match(await failUp(), /cannot update consul-2[^]*consul-1 has Consul in a restart loop \(.*ca\.pem/);

      imageAdditions.delete(dropIn);
      revert();
      deepEqual(await applySettings(stack), ["boots", "keeps running", "keeps running"]);
    });

    it("after a reload that would crash Consul at its next start", async () => {
      const revert = editSettings(stack, { "servers.extraConfig.watches": [{ type: "key", handler_type: "other" }] });
      match(await failUp(), /failed to update consul-1 .*Consul failed to reload/);

      revert();
      assertOnAll(await applySettings(stack), "keeps running");
      await stack.getMachine("consul-1").run("! grep -q handler_type /etc/consul.d/consul.json");
    });

    it("after a restart that leaves Consul running without a leader, with gate.skip", async () => {
      const revert = editSettings(stack, { "servers.extraConfig.rpc.enable_streaming": true, "gate.waitMinutes": 1 });
      const machine = stack.getMachine("consul-1");
      // The fault is tied to the configuration, so that only a revert ends it.
      const dropIn = [
        "[Service]",
        "ExecStartPre=-+/usr/sbin/nft delete table ip fault",
        "ExecStartPre=-+/bin/sh -c 'grep -q enable_streaming /etc/consul.d/consul.json && nft -f /run/fault.nft'",
      ];
      const table = "table ip fault { chain input { type filter hook input priority 0; iifname eth0 drop; }; }\n";
      await machine.run("cat >/run/fault.nft", { input: table });
      await machine.run("cd /run/systemd/system && mkdir consul.service.d && cat >consul.service.d/fault.conf", {
        input: dropIn.join("\n"),
      });
      match(await failUp(), /failed to update consul-1 .*has no leader.*add consul-1 to consul:gate.skip/);

      revert();
      const clearSkip = editSettings(stack, { "gate.skip": ["consul-1"] });
      deepEqual(await applySettings(stack), ["restarts Consul", "keeps running", "keeps running"]);

      clearSkip();
      await up();
    });

    itWeekly("after a change without an effect on Consul", async () => {
      failNextCall(stack.project.regionFile, "AddTags", "Throttling");
      const revert = editSettings(stack, { "servers.tags.team": "platform" });
      match(await failUp(), /Throttling/);

      revert();
      assertOnAll(await applySettings(stack), "keeps running");
    });
  });

  itWeekly("repairs a later server that a change has crashed, before it reverts the first", async () => {
    const logDir = "/opt/consul/logs";
    await stack.getMachine("consul-1").run(`install -d -o consul ${logDir}`);
    const revert = editSettings(stack, { "servers.extraConfig.log_file": `${logDir}/consul.log` });
    match(await failUp(), /failed to update consul-2 .*Consul exits .*no such file or directory/);

    revert();
    deepEqual(await applySettings(stack), ["restarts Consul", "restarts Consul", "keeps running"]);
  });

  for (const [name, [effect, change]] of Object.entries(isWeeklyRun ? revertibleChanges : mergedChanges)) {
    it(`applies and reverts ${name}`, async () => {
      const revert = editSettings(stack, change);
      assertOnAll(await applySettings(stack), effect);
      await assertSettled(stack);

      revert();
      assertOnAll(await applySettings(stack), effect);
    });
  }

  itWeekly("reverts the first step of a rotation of the gossip key and the CA", async () => {
    const revert = editSettings(stack, { "gossip.alsoAccepted": [9], "certificates.caAlsoTrusted": [9] });
    assertOnAll(await applySettings(stack), "keeps running");

    revert();
    assertOnAll(await applySettings(stack), "keeps running");
  });

  itWeekly("renews the server certificates", async () => {
    const readCertificate = () => stack.getMachine("consul-3").run("cat /etc/consul.d/server.pem");
    const certificate = await readCertificate();
    await setDaysLeft(stack.project, /-consul-\d-cert$/, 10);

    assertOnAll(await applySettings(stack), "keeps running");
    notEqual(await readCertificate(), certificate);
  });

  for (const [name, changes] of Object.entries(finalChanges)) {
    itWeekly(`applies ${name}`, async () => {
      for (const change of changes) {
        editSettings(stack, change);
        assertOnAll(await applySettings(stack), "keeps running");
      }
    });
  }

  itWeekly("applies a new Consul version, and rejects its revert even without a preview", async () => {
    const version = pickNewerVersion(testedVersion);
    const binary = patchVersion(readFileSync(await resolveTestedConsul()), testedVersion, version);
    const revert = editSettings(stack, { version, downloadSha256: stack.network.mirror.publish(version, binary) });

    assertOnAll(await applySettings(stack), "restarts Consul");
    for (const machine of listMachines(stack)) match(await machine.run("consul version"), new RegExp(version));

    const upgraded = readFileSync(stack.project.stackFile);
    revert();
    match(await failUp(), /cannot downgrade Consul/);
    writeFileSync(stack.project.stackFile, upgraded);
  });
}
