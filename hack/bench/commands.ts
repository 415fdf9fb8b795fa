import { writeFileSync } from "fs";
import type { Progress } from "../../cli/tools/progress";
import { Project } from "../../test/support/engine/project";
import { eventually } from "../../test/support/harness/health";
import { readStackFileAt, superviseProject } from "../../test/support/local/local-project";
import { compareTimings, timeRuns, Timing } from "./compare";

const commands: readonly { readonly words: string; readonly flags: readonly string[]; readonly runs: number }[] = [
  { words: "status", flags: [], runs: 3 },
  { words: "rotate gossip", flags: ["--yes"], runs: 1 },
  { words: "rotate ca", flags: ["--yes"], runs: 1 },
  { words: "rotate agent-token", flags: ["--yes"], runs: 1 },
];

async function measureCommands(source: string, binary: string, progress: Progress): Promise<Timing[]> {
  const project = new Project("local", {}, { source });
  project.envVars.CONSUL_BIN = binary;
  writeFileSync(project.stackFile, readStackFileAt(project, "127.247.0"));

  const local = await superviseProject(project, "local");
  try {
    await eventually("the cluster is not healthy", () => local.run("status", "local"));

    const timings: Timing[] = [];
    for (const { words, flags, runs } of commands) {
      timings.push(
        await timeRuns(progress, `\`${words}\``, runs, () =>
          local.run(...words.split(" "), ...flags, "--stack", "local"),
        ),
      );
    }
    return timings;
  } finally {
    await local.stop();
  }
}

export function benchmarkCommands(binary: string, progress: Progress, commit: string | undefined): Promise<string> {
  return compareTimings((source) => measureCommands(source, binary, progress), commit);
}
