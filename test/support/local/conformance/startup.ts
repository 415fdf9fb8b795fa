import { equal, match, ok } from "assert/strict";
import { setTimeout as sleep } from "timers/promises";
import { httpGet } from "../app-pod";
import { Instance } from "./example";
import { Fixture, initialGreeting, printDuration, servers, tokens } from "./fixture";

/** Defines the tests of an instance that starts while something is wrong. */
export function testStartup(fixture: Fixture): void {
  /** Waits until the instance logs a line that matches. Fails if it reports ready before that, or right afterwards. */
  async function assertUnreadyUntilLogged(instance: Instance, pattern: RegExp): Promise<void> {
    const readiness: boolean[] = [];
    const probe = async () => readiness.push(fixture.has("server") && (await fixture.isReady(instance)));

    await fixture.waitFor(`the log does not match ${pattern}`, async () => {
      await probe();
      ok(readiness.includes(true) || pattern.test(instance.process.logs));
    });
    await sleep(1000);
    await probe();

    ok(!readiness.includes(true), "the instance reported ready");
  }

  async function assertRecovers(instance: Instance): Promise<void> {
    const startedAt = Date.now();
    await fixture.startStoppedNodes();
    await fixture.waitUntilServing(instance);
    printDuration("serving after Consul was started", startedAt);

    if (!fixture.has("server")) return;
    equal(await fixture.fetchGreeting(instance), initialGreeting, "the instance is ready without its configuration");
    equal((await httpGet(instance.address, fixture.probes.liveness)).status, 200);
  }

  it("recovers if its agent is down when it starts", async () => {
    await fixture.cluster.stopNode("agent-1");
    const instance = fixture.start();

    await assertUnreadyUntilLogged(instance, /refused|connect|I\/O error/i);
    await assertRecovers(instance);
  });

  if (fixture.has("server")) {
    it("exits or stays unready if it starts without a leader, and then loads its configuration", async () => {
      const leader = await fixture.cluster.waitForLeader();
      const follower = servers.find((name) => name !== leader) ?? "";
      await Promise.all([leader, follower].map((name) => fixture.cluster.kill(name)));
      const instance = fixture.start();

      await assertUnreadyUntilLogged(instance, /leader|rpc error|\b500\b|timed? ?out|deadline/i);
      await assertRecovers(instance);
    });
  }

  it("is not ready if its token cannot register its name, and logs the cause and the fix", async () => {
    const instance = fixture.start({ token: tokens.otherService });

    await assertUnreadyUntilLogged(instance, /consul:(apps|logins)/);
    match(instance.process.logs, /\b403\b|denied/i);
    equal(await fixture.findServiceId(instance), undefined);
  });
}
