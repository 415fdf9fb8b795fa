import * as pulumi from "@pulumi/pulumi";
import { setTimeout as sleep } from "timers/promises";
import { consulOutputs } from "../../../../stacks/outputs";
import { readLockStore } from "./lock-store";
import { readScenario, Scenario } from "./scenario";

type Cluster = Record<"retryJoin" | "consulVersion", pulumi.Output<unknown>>;

// The program that calls the plugin must not load the component.
if (readScenario().host !== "plugin") (require("./faults") as typeof import("./faults")).injectFaults(readScenario());

/** The inline program of docs/operations/library.md, with resources of the user's own. */
export function runProgram(scenario = readScenario()): Partial<Cluster> {
  const { isFirst, behavior } = scenario;
  if (scenario.blocksMessages) {
    const waiting = new pulumi.Stash("waiting", { input: new Promise(() => undefined) });
    void pulumi.log.info("a message waits for its resource", waiting);
  }
  if (isFirst) new pulumi.Stash("obsolete", { input: "" });
  new pulumi.Stash("application", { input: readApplicationInput(scenario) });
  if (behavior === "has a failing resource") void failDuringRollout();

  try {
    const { retryJoin, consulVersion } = createCluster(scenario);
    new pulumi.Stash("dependent", { input: consulVersion });
    return { retryJoin };
  } catch (error) {
    if (behavior !== "catches errors") throw error;
    return {};
  }
}

async function failDuringRollout(): Promise<void> {
  while (readLockStore().entry === undefined) await sleep(20);

  const { Instance } = await import("@pulumi/alicloud/ecs/instance");
  new Instance("own", { imageId: "withdrawn" });
}

function readApplicationInput({ behavior }: Scenario): pulumi.Input<string> {
  if (behavior !== "reads a missing output" && behavior !== "recovers") return "";

  const { datacenter } = consulOutputs(new pulumi.StackReference(`organization/consul/${pulumi.getStack()}`));
  return behavior === "recovers" ? pulumi.recover(datacenter, () => "") : datacenter;
}

function createCluster({ host, args: plainArgs, behavior }: Scenario): Cluster {
  const args = { ...plainArgs };
  if (behavior === "passes an invalid output") {
    const { output } = new pulumi.Stash("security-group", { input: "not an ID" });
    args.servers = { ...(args.servers as object), nodeSecurityGroupId: output };
  }

  if (host === "plugin") {
    const props = { ...args, retryJoin: undefined, consulVersion: undefined };
    return new pulumi.ComponentResource("consul-alicloud:index:ConsulCluster", "consul", props, {}, true) as never;
  }
  const { ConsulCluster } = require("../../../../stacks/component") as typeof import("../../../../stacks/component");
  return new ConsulCluster("consul", args as never);
}
