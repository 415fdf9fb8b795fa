import { deepEqual, equal, ok } from "assert/strict";
import { setTimeout as sleep } from "timers/promises";
import { httpGet } from "../app-pod";
import { Instance } from "./example";
import { Fixture, servers } from "./fixture";

/** The ports of the two instances of `billing`. They have no address of their own, so they use their node's. */
const billingPorts = [9001, 9002];

/** Defines the tests of `/find/NAME`. */
export function testLookups(fixture: Fixture): void {
  let healthyPorts: readonly number[] = [];

  async function assertFinds({ address }: Instance, name: string, ports: readonly number[]): Promise<void> {
    const { status, body } = await httpGet(address, `/find/${name}`);
    equal(status, 200, body);
    deepEqual(
      JSON.parse(body),
      ports.map((port) => ({ address: fixture.cluster.node("agent-2").address, port })),
    );
  }

  /** Makes only the given instances of `billing` healthy, and waits until the example returns exactly those. */
  async function setHealthy(instance: Instance, ports: readonly number[]): Promise<void> {
    const agent = fixture.cluster.api("agent-2");
    healthyPorts = ports;

    await fixture.waitFor("the lookup does not return exactly the healthy instances", async () => {
      for (const port of billingPorts) {
        await agent.put(`agent/check/${ports.includes(port) ? "pass" : "fail"}/service:billing-${port}`);
      }
      await assertFinds(instance, "billing", ports);
    });
  }

  const failOver = (instance: Instance) =>
    setHealthy(instance, billingPorts.filter((port) => !healthyPorts.includes(port)).slice(0, 1));

  /** Consul does not recover during this time, so an example that waits for it runs into the timeout of `httpGet`. */
  async function assertUnaffectedFor(seconds: number, instance: Instance, fault: string): Promise<void> {
    const end = Date.now() + seconds * 1000;
    let slowestMs = 0;

    do {
      const startedAt = Date.now();
      await assertFinds(instance, "billing", healthyPorts);
      slowestMs = Math.max(slowestMs, Date.now() - startedAt);
      ok(await fixture.isReady(instance), `the instance is not ready while ${fault}`);
      await sleep(100);
    } while (Date.now() < end);

    console.log(`        slowest lookup while ${fault}: ${(slowestMs / 1000).toFixed(1)} s`);
  }

  describe("lookups", () => {
    before(async () => {
      for (const port of billingPorts) {
        const registration = { ID: `billing-${port}`, Name: "billing", Port: port, Check: { TTL: "1h" } };
        await fixture.cluster.api("agent-2").put("agent/service/register", registration);
      }
    });

    it("returns no dead instances, even if none is healthy", async () => {
      const instance = await fixture.getSharedInstance();
      await setHealthy(instance, [9001]);
      await setHealthy(instance, [9002]);
      await setHealthy(instance, []);
    });

    it("remembers nothing about names without instances, so arbitrary names use no memory", async () => {
      const instance = await fixture.getSharedInstance();
      await setHealthy(instance, [9001]);
      await setHealthy(instance, []);
      await assertFinds(instance, "unknown", []);

      await fixture.cluster.stopNode("agent-1");
      for (const name of ["billing", "unknown"]) {
        const { status, body } = await httpGet(instance.address, `/find/${name}`);
        ok(status >= 500, `${name}: ${status} ${body}`);
      }
    });

    for (const [subject, nodes, downSeconds] of [
      // Longer than the interval between heartbeats.
      ["its agent", ["agent-1"], 4],
      // Longer than the 7 s for which an agent retries a request before it returns 500.
      ["every server", servers, 8],
    ] as const) {
      it(`returns the last known instances while ${subject} hangs or is down, and fresh ones afterwards`, async () => {
        const instance = await fixture.getSharedInstance();
        await failOver(instance);

        try {
          for (const name of nodes) fixture.cluster.pause(name);
          await assertUnaffectedFor(2, instance, `${subject} hangs`);
        } finally {
          await Promise.all(nodes.map((name) => fixture.cluster.kill(name)));
        }
        await assertUnaffectedFor(downSeconds, instance, `${subject} is down`);

        await fixture.startStoppedNodes();
        await failOver(instance);
      });
    }
  });
}
