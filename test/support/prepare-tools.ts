import { logToStderr as say } from "../../cli/tools/progress";
import { buildTool } from "../../hack/tools/build";
import { buildExample, examples } from "../../hack/tools/examples";
import { testedConsul } from "./consul-binary";
import { kubeUnavailable } from "./system/kube";
import { machinesUnavailable } from "./system/machines-available";

// Finds or builds what the tests of a level run, before the tests: no test is measured beside a compiler, and no two
// install the same. Prints the path of Consul, without which no test begins. What else cannot be had is said again by the
// tests that need it.

const local = [
  ...(["consul-previous", "coredns", "coredns-oldest", "promtool"] as const),
  ...(["compose", "crane", "actionlint", "porcupine"] as const),
];

/** What the tests need besides Consul, by the argument of this program. */
const others: Readonly<Record<string, () => Promise<void>>> = {
  local: async () => {
    for (const tool of local) await buildTool(tool, say);
  },
  machines: async () => reason(await machinesUnavailable()),
  clusters: async () => reason(await kubeUnavailable()),
  examples: async () => {
    for (const tool of [...local, "consul-template"] as const) await buildTool(tool, say);
    // Whoever runs the tests need not have every language.
    for (const example of examples) await buildExample(example, say).catch(complain);
  },
};

function reason(unavailable: string | undefined): void {
  if (unavailable !== undefined) say(unavailable);
}

function complain(error: unknown): void {
  console.error(error instanceof Error ? error.message : error);
}

testedConsul().then(
  async (consul) => {
    await others[process.argv[2] ?? ""]?.().catch(complain);
    console.log(consul);
  },
  (error: unknown) => {
    console.error(`no test can begin without Consul: ${error instanceof Error ? error.message : String(error)}`);
    process.exitCode = 1;
  },
);
