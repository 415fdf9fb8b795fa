import { deepEqual, equal, ok } from "assert/strict";
import { once } from "events";
import { connect, createServer, Socket } from "net";
import { pipeline } from "stream";
import { setTimeout as sleep } from "timers/promises";
import { ports, serviceTtl } from "../../../../lib/consul/config/node-config";
import { LoadGenerator } from "../../harness/load";
import { httpGet, runHook } from "../app-pod";
import { Instance } from "./example";
import { Fixture, printDuration } from "./fixture";

/**
 * Calls an instance continuously, like a client that caches each lookup for the full DNS TTL.
 * @returns once a call has succeeded: a function that stops the client and returns its first failure, if any
 */
async function startClient(fixture: Fixture, instance: Instance): Promise<() => Promise<string[]>> {
  await fixture.fetchGreeting(instance);

  let expiresAt = 0;
  const call = async () => {
    const lookedUpAt = Date.now();
    if (await fixture.isDiscoverable(instance)) expiresAt = lookedUpAt + serviceTtl * 1000;

    const result = await httpGet(instance.address, "/").then(({ status }) => String(status), String);
    // Checked after the call, so that a slow host cannot delay a call beyond the TTL.
    if (Date.now() < expiresAt) equal(result, "200");
  };
  const load = new LoadGenerator(100, call, { clients: 1 });
  return () => load.stop().then(({ failed, error }) => (failed > 0 ? [error] : []));
}

/** Forwards the HTTP port to an agent. Unlike an agent, it returns immediately. @returns a function that stops it */
async function startProxy(address: string, agent: string): Promise<() => void> {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket);
    pipeline(socket, connect(ports.http, agent), socket, () => socket.destroy());
  });
  await once(server.listen(ports.http, address), "listening");

  return () => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
}

/** Defines the tests of a graceful shutdown. */
export function testShutdown(fixture: Fixture): void {
  it("deregisters when stopped, even if its agent is briefly away, and can restart at that address", async () => {
    const placement = { proxy: fixture.allocateAddress(), pod: fixture.allocateAddress() };
    const agent = fixture.cluster.node("agent-1").address;
    let stopProxy = await startProxy(placement.proxy, agent);

    try {
      const instance = fixture.start(placement);
      await fixture.waitUntilServing(instance);
      const stopClient = fixture.has("server") ? await startClient(fixture, instance) : undefined;

      stopProxy();
      const exited = instance.process.stop("SIGTERM");
      await sleep(1000);
      stopProxy = await startProxy(placement.proxy, agent);
      const exitCode = await exited;
      const failedCalls = (await stopClient?.()) ?? [];

      equal(await fixture.findServiceId(instance), undefined, "the instance is still registered");
      deepEqual(failedCalls, []);
      equal(exitCode, fixture.example.exitCode ?? 0);

      await fixture.waitUntilUndiscoverable(instance);
      await fixture.waitUntilServing(fixture.start(placement));
    } finally {
      stopProxy();
    }
  });

  if (fixture.has("hooks")) {
    it("fails no call with the preStop hook, and is discoverable after a container restart", async () => {
      const pod = fixture.allocateAddress();
      const first = fixture.start({ pod });
      await fixture.waitFor("the startup probe fails", () => runHook("startupProbe", first.env));
      await fixture.waitUntilServing(first);
      const stopClient = await startClient(fixture, first);

      // Like an application without shutdown code, it neither deregisters nor drains.
      await runHook("preStop", first.env).finally(() => first.process.stop("SIGKILL"));
      deepEqual(await stopClient(), []);

      await runHook("startupProbe", first.env).catch(() => undefined);
      ok(!(await fixture.isDiscoverable(first)), "the instance is discoverable before it listens");

      const second = fixture.start({ pod });
      await fixture.waitFor("the startup probe fails", () => runHook("startupProbe", second.env));
      await fixture.waitUntilServing(second);
    });
  }
}

/**
 * Defines the test of a killed instance. Its check takes up to 30 s to expire, so it is killed first and `otherTests`
 * run in the meantime.
 */
export function testCrash(fixture: Fixture, otherTests: () => void): void {
  describe("while an instance on another node is dead", () => {
    const impostor = createServer((socket) => socket.on("error", () => undefined).end("HTTP/1.0 200 OK\r\n\r\n"));
    let placement: { agentName: string; pod: string };
    let killed: Instance;
    let undiscoverable: Promise<void>;

    before(async () => {
      placement = { agentName: "agent-2", pod: fixture.allocateAddress() };
      killed = fixture.start(placement);
      await fixture.waitUntilServing(killed);
      await killed.process.stop("SIGKILL");
      const killedAt = Date.now();

      // A TTL check must expire even if another process takes over the address.
      if (fixture.has("heartbeat")) await once(impostor.listen(killed.port, killed.address), "listening");
      undiscoverable = fixture
        .waitUntilUndiscoverable(killed)
        .then(() => printDuration("the killed instance left discovery after", killedAt));
      undiscoverable.catch(() => undefined); // reported by the test below
    });
    after(() => void impostor.close());

    otherTests();

    describe("the dead instance", () => {
      it("leaves discovery, and returns when it is restarted at the same address", async () => {
        await undiscoverable;
        impostor.close();
        await fixture.waitUntilServing(fixture.start(placement));
      });
    });
  });
}
