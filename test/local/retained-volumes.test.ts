// Runs the steps that an update of server pods runs, against a local server whose data outlives each stack.

import { deepEqual, equal, match } from "assert/strict";
import { randomUUID } from "crypto";
import { rmSync } from "fs";
import { join } from "path";
import { ApiError } from "../../cli/local-cluster/api";
import { createLocalRunner } from "../../cli/local-cluster/local-runner";
import { ensureManagementToken } from "../../cli/local-cluster/management-token";
import { aclOwners } from "../../lib/consul/acl/objects";
import { applyAclObjects } from "../../lib/consul/commands";
import { ports } from "../../lib/consul/config/node-config";
import { podLayout } from "../../lib/pod/pod";
import { QuorumGate } from "../../lib/transport/quorum-gate";
import type { Transport } from "../../lib/transport/transport";
import { createLineLog } from "../../lib/update/log";
import { runStep } from "../../lib/update/run";
import { retireCredentials } from "../../lib/update/servers";
import { steps } from "../../lib/update/steps";
import type { ServersUpdate } from "../../lib/update/update";
import { TestCluster, useCluster } from "../support/local/cluster";

const server = "server-1";

/** Like that of a pod, with the server's data directory as its volume. */
function createTransport(cluster: TestCluster): Transport {
  const run = createLocalRunner(cluster.nodes, cluster.tokenFile);
  const toLocalPath = (arg: string): string => arg.replace(podLayout.dataDir, join(cluster.dir, server, "data"));

  return {
    names: [server],
    list: () => Promise.resolve([{ id: server, name: server, status: "Running" }]),
    run: (hosts, command) =>
      run(
        hosts,
        command.map((call) => ({ ...call, args: call.args.map(toLocalPath) })),
      ),
  };
}

/** @returns the update's messages about management tokens */
async function up(cluster: TestCluster, { failsOnAgents = false } = {}): Promise<string[]> {
  const messages: string[] = [];
  const settings = { ...cluster.readSettings(), servers: { platform: "kubernetes" } };
  const args = { transport: createTransport(cluster), settings, pollIntervalMs: 100 };
  const update: ServersUpdate = {
    ...args,
    log: createLineLog((line) => messages.push(line)),
    gate: new QuorumGate({ ...args, onProgress: () => undefined }),
    getCredentials: () => Promise.resolve(cluster.spec),
  };

  await runStep(update, steps.applyServerAcl, cluster.acl);
  if (!failsOnAgents) await retireCredentials(update, applyAclObjects(aclOwners.agents, cluster.acl));
  return messages.filter((message) => message.includes("management token"));
}

async function isValid(cluster: TestCluster, token: string): Promise<boolean> {
  try {
    await cluster.api(server, token).put("kv/probe", "1");
    return true;
  } catch (error) {
    if (error instanceof ApiError && error.status === 403) return false;
    throw error;
  }
}

/** Consul's own snapshot and restore. */
async function copyState(from: TestCluster, to: TestCluster): Promise<void> {
  const request = (cluster: TestCluster, init: RequestInit): Promise<Response> =>
    fetch(`http://${cluster.node(server).address}:${ports.http}/v1/snapshot`, {
      ...init,
      headers: { "X-Consul-Token": cluster.managementToken },
    });

  const body = await (await request(from, {})).arrayBuffer();
  equal((await request(to, { method: "PUT", body })).status, 200);
  await to.waitFor("the leader has not recreated its token", () => to.api(server).get("acl/token/self?consistent"));
}

describe("the management token of a destroyed stack, on its retained volumes", function () {
  this.timeout(180_000);
  // Before the hook that removes the directory of `first`, which the later stacks use.
  after(() => cluster.stop());
  const first = useCluster({ servers: 1 });
  const standby = useCluster({ servers: 1 });
  let cluster = first;

  /** Starts a stack with new secrets on the same data. */
  async function recreateStack(tokens: object = {}): Promise<void> {
    const { dir, config, consul } = first;
    await cluster.stop();
    for (const path of ["state.json", `${server}/keys`, "agent-1"]) rmSync(join(dir, path), { recursive: true });

    cluster = new TestCluster({
      servers: 1,
      dir,
      binary: consul,
      config: { ...config, "consul:tokens": JSON.stringify(tokens) },
    });
    await cluster.boot();
  }

  async function rotate(tokens: object): Promise<void> {
    await cluster.update({ "consul:tokens": JSON.stringify(tokens) });
    await ensureManagementToken(cluster);
    await up(cluster);
  }

  it("is revoked once, although that stack's update had failed, and the data stays", async () => {
    await up(cluster, { failsOnAgents: true });
    await cluster.api(server).put("kv/kept", "1");
    const old = cluster.managementToken;

    await recreateStack();
    equal(await isValid(cluster, old), true);
    const messages = await up(cluster);

    equal(await isValid(cluster, old), false);
    match(messages.join("\n"), /^[^\n]*revoked the management token of a destroyed stack, with accessor ID \S+$/);
    equal(await cluster.api(server).get("kv/kept?raw"), "1");
    deepEqual(await up(cluster), []);
  });

  it("is revoked in both generations if that stack was in a rotation, which keeps its own", async () => {
    const previous = cluster.managementToken;
    const rotation = { managementGeneration: 2, keepOldManagementToken: true };
    await rotate(rotation);
    const rotated = cluster.managementToken;
    equal(await isValid(cluster, previous), true);

    await recreateStack({ managementGeneration: 2 });
    await up(cluster);

    deepEqual(
      {
        previous: await isValid(cluster, previous),
        rotated: await isValid(cluster, rotated),
        current: await isValid(cluster, cluster.managementToken),
      },
      { previous: false, rotated: false, current: true },
    );
  });

  it("is the only one revoked: that of legacy servers and a standby's own stay, also after Consul's restore", async () => {
    const legacy = randomUUID();
    const Policies = [{ Name: "global-management" }];
    await standby.api(server).put("acl/token", { SecretID: legacy, Description: "Initial Management Token", Policies });
    await up(standby);
    await copyState(standby, cluster);
    await up(cluster);
    const old = cluster.managementToken;

    await recreateStack();
    await up(cluster);

    deepEqual(
      {
        old: await isValid(cluster, old),
        legacy: await isValid(cluster, legacy),
        standby: await isValid(cluster, standby.managementToken),
      },
      { old: false, legacy: true, standby: true },
    );
  });
});
