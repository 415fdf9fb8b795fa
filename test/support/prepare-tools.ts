import { logToStderr } from "../../cli/tools/progress";
import { buildTool } from "../../hack/tools/build";
import { buildExample, examples } from "../../hack/tools/examples";
import { resolveTestedConsul } from "./consul-binary";
import { findKubeSkipReason } from "./system/kube";
import { checkMachineSupport } from "./system/machines-available";

// Usage: prepare-tools.ts [local|machines|clusters|examples]
//
// Finds or builds a suite's tools up front, so that no test measures time while a compiler runs and no two tests
// install the same tool. Prints the path of Consul, which every suite requires. Any other missing tool is only logged
// here; the tests that need it report it again.

const localTools = [
  "consul-previous",
  "coredns",
  "coredns-oldest",
  "promtool",
  "compose",
  "crane",
  "actionlint",
  "porcupine",
] as const;

/** Prepares the tools other than Consul, by command line argument. */
const toolSets: Readonly<Record<string, () => Promise<void>>> = {
  local: async () => {
    for (const tool of localTools) await buildTool(tool, logToStderr);
  },
  machines: async () => logSkipReason(await checkMachineSupport()),
  clusters: async () => logSkipReason(await findKubeSkipReason()),
  examples: async () => {
    for (const tool of [...localTools, "consul-template"] as const) await buildTool(tool, logToStderr);

    // A developer may not have the toolchain of every example.
    for (const example of examples) await buildExample(example, logToStderr).catch(logError);
  },
};

function logSkipReason(reason: string | undefined): void {
  if (reason !== undefined) logToStderr(reason);
}

function logError(error: unknown): void {
  console.error(error instanceof Error ? error.message : error);
}

resolveTestedConsul().then(
  async (consulPath) => {
    await toolSets[process.argv[2] ?? ""]?.().catch(logError);
    console.log(consulPath);
  },
  (error: unknown) => {
    console.error(`cannot run the tests without Consul: ${error instanceof Error ? error.message : String(error)}`);
    process.exitCode = 1;
  },
);
