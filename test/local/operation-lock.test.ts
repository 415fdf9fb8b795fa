import { deepEqual, doesNotMatch, equal, match, notEqual, ok, rejects } from "assert/strict";
import { once } from "events";
import { hostname } from "os";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { ApiError } from "../../cli/local-cluster/api";
import { connectToSupervisor, Supervisor } from "../../cli/local-cluster/control";
import { createLocalRunner } from "../../cli/local-cluster/local-runner";
import { useCleanups } from "../support/runner/cleanup";
import { eventually } from "../support/harness/health";
import type { Send } from "../../lib/consul/api/client";
import {
  createOperationLock,
  holdIfAvailable,
  LockArgs,
  LockedError,
  OperationLock,
  operationLockKey,
} from "../../lib/consul/lock/operation-lock";
import { createServerSend } from "../../lib/transport/server-requests";
import { writeFiles } from "../support/project/files";
import { CliResult, LocalProject, RunningCli, startCli, startLocalProject } from "../support/local/local-project";

const servers = ["server-1", "server-2", "server-3"];
const lockPath = `kv/${operationLockKey}`;

describe("the operation lock", function () {
  this.timeout(600_000);
  let local: LocalProject;
  let directory: string;
  let supervisor: Supervisor;
  let send: Send;
  const defer = useCleanups();
  const opened: OperationLock[] = [];

  const api = () => local.api("agent-1");
  const start = (...args: string[]): RunningCli => startCli(local.project, ...args, "--stack", "local");
  const run = (...args: string[]): Promise<CliResult> => start(...args).result;
  const put = (path: string, value: unknown) => eventually("no leader", () => api().put(path, value));

  function readPids(): (number | undefined)[] {
    const { nodes } = JSON.parse(local.readFile("run.json")) as { nodes: Record<string, { pid: number }> };
    return servers.map((name) => nodes[name]?.pid);
  }

  function readKey(path: string): Promise<string | undefined> {
    return eventually("no leader", async () => {
      try {
        const [entry] = await api().get<{ Value: string }[]>(`${path}?consistent`);
        return Buffer.from(entry?.Value ?? "", "base64").toString();
      } catch (error) {
        if (error instanceof ApiError && error.status === 404) return undefined;
        throw error;
      }
    });
  }

  /** A lease as a process on another host stores it, whose clock is off by this much. */
  function describeRemoteHolder(clockOffsetMs = 0): object {
    const now = new Date(Date.now() + clockOffsetMs).toISOString();
    return { id: "remote", user: "ana", host: "laptop", pid: 7, activity: "rotate ca", since: now, renewed: now };
  }

  function open(args: Partial<LockArgs> = {}): OperationLock {
    const lock = createOperationLock({
      send,
      cluster: "local",
      activity: "test",
      onProgress: () => undefined,
      ...args,
    });
    opened.push(lock);
    return lock;
  }

  const take = (lock: OperationLock): Promise<void> =>
    eventually("the cluster cannot store the lock", async () => equal(await holdIfAvailable(lock), undefined));

  const assertLocked = (lock: OperationLock, holder: RegExp): Promise<void> =>
    eventually("the lock was not denied", () =>
      rejects(lock.hold(), (error) => error instanceof LockedError && holder.test(error.message)),
    );

  before(async function () {
    this.timeout(1_800_000); // Consul may have to be built first
    local = await startLocalProject({ agents: 1 });
    defer(() => local.stop());

    directory = join(local.project.workDir, ".local/cluster-local");
    supervisor = connectToSupervisor(directory, () => undefined);
    send = createServerSend({
      list: () => Promise.resolve(servers.map((name) => ({ id: name, name, status: "Running" }))),
      run: createLocalRunner(
        servers.map((name) => ({ name, address: local.addresses[name] ?? "" })),
        join(directory, "management-token"),
      ),
    });
  });
  afterEach(async () => {
    for (const lock of opened.splice(0)) await lock.release();
    await eventually("no leader", () => api().delete(lockPath));
  });

  describe("as a lease", () => {
    it("has one holder, whom it names, until that releases it", async () => {
      const locks = [open(), open(), open()];
      const results = await Promise.allSettled(locks.map((lock) => lock.hold()));
      ok(results.filter(({ status }) => status === "fulfilled").length <= 1);
      for (const lock of locks) await lock.release();

      const first = open({ activity: "server replace server-2" });
      await take(first);
      const holder = `${hostname()} \\(pid ${process.pid}\\), running \`server replace server-2\` since 2`;
      await assertLocked(open(), new RegExp(`^local is locked by .+@${holder}`));

      await first.release();
      await take(open());
    });

    it("expires whatever the holder's clock or the stored text says", async () => {
      const day = 86_400_000;
      const garbled = { activity: "\x1b[2Jrotate", pid: "x", renewed: {} };

      for (const value of [describeRemoteHolder(-day), describeRemoteHolder(day), garbled, "not JSON"]) {
        await put(lockPath, value);
        const lines: string[] = [];
        const lock = open({ leaseMs: 500, onProgress: (line) => lines.push(line) });

        const startedAt = performance.now();
        await take(lock);
        ok(performance.now() - startedAt >= 500);
        match(lines.join(), /looks abandoned/);
        ok(!lines.join().includes("\x1b"));
        await lock.release();
      }
    });

    it("stays with a holder whose clock is wrong, as long as that renews it", async () => {
      await put(lockPath, describeRemoteHolder(-86_400_000));

      // The holder renews between any two requests of the contender.
      let offset = -86_400_000;
      const renewing: Send = async (requests) => {
        await put(lockPath, describeRemoteHolder(offset++));
        return send(requests);
      };
      await assertLocked(open({ send: renewing, leaseMs: 1000 }), /ana@laptop/);
    });

    it("is renewed, and tells a holder that has lost it", async () => {
      const lock = open({ leaseMs: 6000 });
      await take(lock);
      const first = await readKey(lockPath);
      await eventually("no renewal", async () => notEqual(await readKey(lockPath), first));

      const lost = once(lock.lost, "abort");
      await put(lockPath, describeRemoteHolder());
      await lost;
      await rejects(lock.hold(), /after losing the lock of local: it is locked by ana@laptop/);

      await lock.release();
      match((await readKey(lockPath)) ?? "", /laptop/);
    });

    it("is lost if it cannot be renewed in time, except by a repair", async () => {
      let isReachable = true;
      const unreliable: Send = (requests) => (isReachable ? send(requests) : Promise.reject(new Error("no route")));

      for (const isRepair of [false, true]) {
        const lock = open({ send: unreliable, leaseMs: 500, isRepair });
        await take(lock);

        isReachable = false;
        await sleep(600);
        if (isRepair) await lock.hold();
        else await rejects(lock.hold(), /it has expired: no route/);

        isReachable = true;
        await lock.release();
        await eventually("no leader", () => api().delete(lockPath));
      }
    });

    it("is written again after a restore has replaced it", async () => {
      const lock = open({ activity: "snapshot restore" });
      await take(lock);

      await lock.keepAcross(() => put(lockPath, describeRemoteHolder()));
      await assertLocked(open(), /snapshot restore/);
      await lock.hold();
    });
  });

  describe("in commands", () => {
    it("denies every change while it is held, but no dry run, and does not block recover", async () => {
      writeFiles(local.project.workDir, { "data/kv/locked": "1" });
      const before = readPids();

      for (const args of [
        ["server", "restart", "--yes"],
        ["rotate", "gossip", "--yes"],
        ["contents", "push", "data", "kv/locked"],
      ]) {
        await put(lockPath, describeRemoteHolder());
        const { status, stderr } = await run(...args);
        match(stderr, /local is locked by ana@laptop \(pid 7\), running `rotate ca` since /);
        equal(status, 2);
      }

      await put(lockPath, describeRemoteHolder());
      await rejects(supervisor.up(), /local is locked by ana@laptop/);
      equal((await run("server", "restart", "--dry-run")).status, 0);
      match((await run("recover", "--yes")).stderr, /cannot force quorum/);

      deepEqual(readPids(), before);
      equal(await readKey("kv/locked"), undefined);
    });

    it("can be waited for by an update, which its command can cancel", async () => {
      await put(lockPath, describeRemoteHolder(-86_400_000));
      const interrupted = new AbortController();
      const waiting = connectToSupervisor(directory, (line) => {
        if (line.includes("looks abandoned")) interrupted.abort();
      });

      await rejects(waiting.up({ signal: interrupted.signal }), /aborted/);
      match((await readKey(lockPath)) ?? "", /laptop/);
    });

    it("is kept and released while the management token is rotated", async () => {
      const token = local.readFile("management-token");

      const { status, stderr } = await run("rotate", "management-token", "--yes");
      equal(status, 0, stderr);
      notEqual(local.readFile("management-token"), token);
      equal(await readKey(lockPath), undefined);
    });

    it("lets one of two concurrent replacements run", async () => {
      const before = readPids();
      const first = start("server", "replace", "server-1", "--yes");
      await first.waitForOutput(/Step 1 of 3/);

      // Suspended, so that it cannot finish before the second one has started.
      first.child.kill("SIGSTOP");
      const second = await run("server", "replace", "server-2", "--yes").finally(() => first.child.kill("SIGCONT"));
      match(second.stderr, new RegExp(`is locked by .*pid ${first.child.pid}\\), running \`server replace server-1\``));
      equal(second.status, 2);

      const { status, stderr } = await first.result;
      equal(status, 0, stderr);
      deepEqual(readPids().slice(1), before.slice(1));
      equal(await readKey(lockPath), undefined);
    });

    it("runs no plan that has changed since it was confirmed, and no step after the lock is lost", async () => {
      const envVars = {
        ...local.project.envVars,
        NODE_OPTIONS: "--import data:text/javascript,process.stdin.isTTY=true",
      };
      const asking = startCli({ workDir: local.project.workDir, envVars }, "server", "restart", "--stack", "local");
      await asking.waitForOutput(/Continue\?/);
      await supervisor.stopNode("server-3");
      // It may have been the leader, and a repair that starts during an election has no lock to lose.
      for (const name of servers.slice(0, 2)) {
        await eventually("no leader", () => local.api(name).get("catalog/nodes?consistent"));
      }
      const before = readPids();

      asking.child.stdin?.write("y\n");
      const changed = await asking.result;
      match(changed.stderr, /the plan has changed since it was shown/);
      equal(changed.status, 2);
      deepEqual(readPids(), before);

      const restart = start("server", "restart", "--yes");
      await restart.waitForOutput(/Step 1 of 3: Start server-3/);
      await put(lockPath, describeRemoteHolder());

      const robbed = await restart.result;
      match(robbed.stderr, /stopped after losing the lock of local: it is locked by ana@laptop/);
      equal(robbed.status, 1);
      deepEqual(readPids().slice(0, 2), before.slice(0, 2));
    });

    it("is released on Ctrl-C and taken over after a kill, and the restart resumes", async () => {
      await eventually("no leader", () => api().delete("kv/consul-operation/restart"));
      const before = readPids();
      const countRestarted = (): number => readPids().filter((pid, index) => pid !== before[index]).length;

      const interrupted = start("server", "restart", "--yes");
      await interrupted.waitForOutput(/Step 2 of 3/);
      interrupted.child.kill("SIGINT");
      equal((await interrupted.result).status, 130);
      equal(await readKey(lockPath), undefined);
      equal(countRestarted(), 1);
      const afterFirst = readPids();
      const firstIndex = afterFirst.findIndex((pid, index) => pid !== before[index]);

      const killed = start("server", "restart", "--yes");
      await killed.waitForOutput(/Step 1 of/);
      killed.child.kill("SIGKILL");
      await killed.result;
      match((await readKey(lockPath)) ?? "", /server restart/);

      const { status, stdout, stderr } = await run("server", "restart", "--yes");
      equal(status, 0, stderr);
      match(stdout, new RegExp(`^Resume the restart .* Already restarted: ${servers[firstIndex]}`));
      doesNotMatch(stderr, /looks abandoned/);
      equal(countRestarted(), 3);
      equal(readPids()[firstIndex], afterFirst[firstIndex]);
      equal(await readKey("kv/consul-operation/restart"), undefined);
    });

    it("does not block the repair that replace names when two servers are stopped", async () => {
      await put(lockPath, describeRemoteHolder());
      for (const server of ["server-1", "server-2"]) await supervisor.stopNode(server);
      await eventually("there is a leader", async () => equal(await local.api("server-3").get("status/leader"), ""));

      const replace = await run("server", "replace", "server-1", "--yes");
      match(replace.stderr, /Start it with `npm run server -- restart server-1 server-2 --stack local`/);
      equal(replace.status, 2);

      const { status, stderr } = await run("server", "restart", "server-1", "server-2", "--yes");
      match(stderr, /continuing without the lock/);
      equal(status, 0, stderr);
    });
  });
});
