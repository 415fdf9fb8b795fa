import { deepEqual, equal, notEqual, ok, rejects } from "assert/strict";
import { ChildProcess, spawn, spawnSync } from "child_process";
import { existsSync, readFileSync, rmSync, symlinkSync } from "fs";
import { access, readFile, writeFile } from "fs/promises";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { Member } from "../../cli/local-cluster/api";
import { eventually } from "../support/harness/health";
import { ports } from "../../lib/consul/config/node-config";
import { readScript } from "../../lib/consul/scripts";
import { useCluster } from "../support/local/cluster";
import { createSmallDisk, skipWithoutSmallDisks } from "../support/local/small-disk";
import { useCleanups } from "../support/runner/cleanup";

// The tests share one cluster and depend on their order. test/system/machines.test.ts covers the systemd units.
describe("the watchdog of a server whose disk is full", function () {
  this.timeout(600_000);
  before(function () {
    skipWithoutSmallDisks(this);
  });
  const cluster = useCluster();
  const { tempDir: directory } = cluster;
  const [survivor, peer, victim] = ["server-1", "server-2", "server-3"];
  const defer = useCleanups();
  const children: ChildProcess[] = [];

  const getMarker = (name: string) => join(directory, `${name}.stopped`);
  const getDataDir = (name: string) => join(cluster.dir, name, "data");
  const listRunning = () => [survivor, peer, victim].filter((name) => cluster.pid(name) !== undefined);
  const readStale = (name: string) => cluster.api(name).get<string>("kv/address?raw&stale");

  function startWatchdog(name: string, marker = getMarker(name)): void {
    const { address, files } = cluster.node(name);
    const secretsFile = files.find(({ path }) => path.endsWith("/secrets.json"))?.path ?? "";
    const args = ["-c", readScript("host/shared/watchdog.sh"), "watchdog", name, getDataDir(name), secretsFile];
    const env = {
      PATH: process.env.PATH,
      CONSUL_HTTP_ADDR: `http://${address}:${ports.http}`,
      CONSUL_PID: String(cluster.pid(name)),
    };
    children.push(spawn("sh", [...args, marker], { cwd: cluster.dir, env, stdio: "ignore", detached: true }));
  }

  before(async function () {
    const { path: disk, remove } = await createSmallDisk(join(directory, "disk"));
    defer(remove);
    await cluster.stopNode(victim);
    equal(spawnSync("cp", ["-a", `${getDataDir(victim)}/.`, disk]).status, 0);
    rmSync(getDataDir(victim), { recursive: true });
    symlinkSync(disk, getDataDir(victim));
    await cluster.waitForLeader();
    cluster.start(victim);
    await cluster.waitUntilReady();
  });

  after(() => {
    for (const { pid, exitCode } of children) {
      if (pid !== undefined && exitCode === null) process.kill(-pid, "SIGKILL");
    }
  });

  it("is needed, because Consul keeps serving its frozen data", async () => {
    await cluster.api(survivor).put("kv/address", "old");
    await eventually("the write was not replicated", async () => equal(await readStale(victim), "old"));

    spawnSync("dd", ["if=/dev/zero", `of=${getDataDir(victim)}/filler`, "bs=1M"]);
    // Raft's files have unused space, so the server falls behind only after some writes.
    await eventually("no append has failed", async () => {
      await cluster.api(survivor).put("kv/large", "x".repeat(400_000));
      ok(cluster.logs(victim).includes("no space left on device"));
    });
    await eventually("writes fail", () => cluster.api(survivor).put("kv/address", "new"));

    await eventually("the write was not replicated", async () => equal(await readStale(peer), "new"));
    equal(await readStale(victim), "old");
  });

  it("does not stop the server while the others have no quorum without it", async () => {
    await cluster.kill(peer);
    await eventually("the peer was not marked as failed", async () => {
      for (const name of listRunning()) {
        const members = await cluster.api(name).get<Member[]>("agent/members");
        notEqual(members.find(({ Name }) => Name === peer)?.Status, 1);
      }
    });

    startWatchdog(victim);
    startWatchdog(survivor);
    // Longer than the watchdog takes to act.
    await sleep(15_000);

    deepEqual(listRunning(), [survivor, victim]);
  });

  it("stops only that server once the others have quorum", async () => {
    const startedAt = Date.now();
    cluster.start(peer);
    startWatchdog(peer);

    await eventually("the server is still running", () => rejects(cluster.api(victim).get("agent/self")));
    console.log(`      stopped ${((Date.now() - startedAt) / 1000).toFixed(1)} s after the peer started`);

    await eventually("writes fail", () => cluster.api("agent-1").put("kv/address", "newer"));
    await eventually("the agent reads old data", async () => equal(await readStale("agent-1"), "newer"));
    equal((await cluster.api(survivor).get<string[]>("status/peers")).length, 3, "it must not leave the cluster");
  });

  it("goes back to watching Consul if an operator removes the marker", async () => {
    const marker = getMarker("operator");
    await writeFile(marker, "");
    startWatchdog(victim, marker);
    await eventually("the disk was not probed", async () => equal(await readFile(marker, "utf8"), "disk-full\n"));

    rmSync(marker);
    // Longer than the watchdog takes to probe the disk again.
    await sleep(7000);

    equal(existsSync(marker), false);
    process.kill(-(children.pop()?.pid ?? NaN), "SIGKILL");
  });

  it("releases the server only once there is space, and lets it catch up", async () => {
    // Longer than the watchdog takes to probe the disk again.
    await sleep(7000);
    deepEqual(listRunning(), [survivor, peer]);
    equal(readFileSync(getMarker(victim), "utf8"), "disk-full\n");

    rmSync(join(getDataDir(victim), "filler"));
    await eventually("the marker still exists", () => rejects(access(getMarker(victim))));

    cluster.start(victim);
    await eventually("the server has not caught up", async () => equal(await readStale(victim), "newer"));
    deepEqual([victim, peer, survivor].map(getMarker).filter(existsSync), []);
  });
});
