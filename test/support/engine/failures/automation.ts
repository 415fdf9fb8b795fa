// A user's deployment script. It does not call `process.exit`, so the test also notices what keeps it running.
import { LocalWorkspace, Stack } from "@pulumi/pulumi/automation";
import { readLockStore } from "./lock-store";
import { readScenario, Scenario } from "./scenario";

const envVars = { PULUMI_BACKEND_URL: process.env.PULUMI_BACKEND_URL ?? "" };

async function update(stack: Stack, scenario: Scenario): Promise<void> {
  const program = async () => (await import("./program")).runProgram(scenario);
  await stack.up({ ...scenario.options, ...(scenario.host === "inline" && { program }) });
}

/** Does `work` in the middle of the update of a stack that has no Consul. */
async function duringOtherUpdate(work: () => Promise<void>): Promise<void> {
  let start = (): void => undefined;
  const finished = new Promise<void>((resolve) => (start = resolve)).then(work);
  const program = (): Promise<void> => {
    start();
    return finished;
  };

  const other = await LocalWorkspace.createStack({ projectName: "other", stackName: "other", program }, { envVars });
  await other.up();
  console.log("the other stack succeeded");
}

async function main(scenario: Scenario): Promise<void> {
  const stack = await LocalWorkspace.selectStack({ stackName: process.argv[2] ?? "", workDir: "." }, { envVars });
  try {
    await update(stack, scenario);
  } catch (error) {
    console.log(`up() failed: ${(error as Error).message}`);
    console.log(`the lock was written ${readLockStore().writes} times`);
    process.exitCode = 1;
  }

  if (scenario.retryArgs) {
    if (scenario.fault?.signalsCli === "SIGKILL") await stack.cancel();
    await update(stack, { ...scenario, args: scenario.retryArgs, behavior: undefined });
    console.log("the second update succeeded");
  }
}

// An inline program that survives Ctrl-C could still report that it has finished.
process.on("SIGINT", () => undefined);
process.on("unhandledRejection", (reason) => console.log(`the host got a rejection: ${String(reason)}`));

const scenario = readScenario();
if (scenario.hostBackend) process.env.PULUMI_BACKEND_URL = scenario.hostBackend;
void (scenario.hasOtherStack ? duringOtherUpdate(() => main(scenario)) : main(scenario));
