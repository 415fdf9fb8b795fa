import { match, ok } from "assert/strict";
import { ToolchainMissingError } from "../../../../hack/tools/examples";
import { testConfiguration } from "./configuration";
import { ConformingExample } from "./example";
import { Fixture, tokens } from "./fixture";
import { testLookups } from "./lookups";
import { testRegistration } from "./registration";
import { testCrash, testShutdown } from "./shutdown";
import { testStartup } from "./startup";

/**
 * Defines the conformance tests for an example's capabilities. They share one real cluster and use a token like those
 * that `consul:apps` creates. Each can run alone, with --grep.
 * @param ownTests defines further tests that use the same cluster
 */
export function describeConformance(example: ConformingExample, ownTests?: (fixture: Fixture) => void): void {
  describe(`examples/${example.title}`, function () {
    this.timeout(600_000);
    const fixture = new Fixture(example);

    before(async function () {
      this.timeout(1_800_000); // Consul and the example may have to be built first
      try {
        await fixture.setUp();
      } catch (error) {
        if (!(error instanceof ToolchainMissingError)) throw error;
        console.log(`      skipped: ${error.message}`);
        this.skip();
      }
    });
    afterEach(async function () {
      if (this.currentTest?.state === "failed") {
        for (const { address, process } of fixture.instances) console.log(`${address}: ${process.logs.slice(-3000)}`);
      }
      await fixture.reset();
    });
    after(() => fixture.tearDown());

    describe("startup", () => testStartup(fixture));
    testCrash(fixture, () => {
      describe("shutdown", () => testShutdown(fixture));
      if (fixture.has("server")) testConfiguration(fixture);
    });
    describe("registration", () => testRegistration(fixture));
    if (fixture.has("lookup")) testLookups(fixture);
    if (ownTests) describe("this example only", () => ownTests(fixture));

    describe("logs", () => {
      it("never contain a token", async () => {
        await fixture.getSharedInstance();
        const logs = fixture.instances.map(({ process }) => process.logs).join("\n");

        match(logs, /regist/i);
        for (const token of Object.values(tokens)) ok(!logs.includes(token));
      });
    });
  });
}
