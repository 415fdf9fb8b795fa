import { equal, ok } from "assert/strict";
import { setTimeout as sleep } from "timers/promises";
import { Instance } from "./example";
import { Fixture, initialGreeting, printDuration } from "./fixture";
import { itWeekly } from "../../runner/scope";

const unusableValues = {
  empty: "",
  "only a comment": "# greeting: hi\n",
  "a list": "- greeting\n",
  "a scalar": "greeting\n",
  "invalid YAML": 'greeting: "unterminated\n',
};

/** Defines the tests of the configuration watch. */
export function testConfiguration(fixture: Fixture): void {
  async function changeGreeting(instance: Instance, greeting: string): Promise<void> {
    await fixture.writeConfiguration(`greeting: ${greeting}\n`);
    await fixture.waitFor("the change was not applied", async () => {
      equal(await fixture.fetchGreeting(instance), greeting);
    });
  }

  describe("configuration", () => {
    after(() => fixture.writeConfiguration(`greeting: ${initialGreeting}\n`));

    it("applies a change", async () => {
      const instance = await fixture.getSharedInstance();
      const startedAt = Date.now();
      await changeGreeting(instance, "changed");
      printDuration("applied after", startedAt);
    });

    for (const [description, value] of Object.entries(unusableValues)) {
      const test = ["empty", "invalid YAML"].includes(description) ? it : itWeekly;

      test(`keeps serving, sending heartbeats and watching if the value is ${description}`, async () => {
        const instance = await fixture.getSharedInstance();
        const { starts } = instance.process;

        await fixture.writeConfiguration(value);
        // Nothing shows that the value has been read. A slower instance makes this test weaker, but cannot fail it.
        await sleep(1000);
        await fixture.waitForHeartbeat(instance);
        ok(await fixture.isReady(instance), "the instance is not ready");
        equal(typeof (await fixture.fetchGreeting(instance)), "string");

        await changeGreeting(instance, `after ${description}`);
        equal(instance.process.starts, starts, "the instance was restarted");
      });
    }
  });
}
