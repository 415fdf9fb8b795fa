import type { Progress } from "../../cli/tools/progress";
import { Project } from "../../test/support/engine/project";
import { addPulumiToPath } from "../../test/support/engine/pulumi-cli";
import { apiCallMs, deliveryMs } from "../../test/support/engine/slow-region";
import { startCli } from "../../test/support/local/local-project";
import { compareTimings, timeRuns, Timing } from "./compare";

const stack = "prod-servers";

const method = `The real Pulumi engine, with fake providers and instances. An ECS call is assumed to take ${apiCallMs} ms, \
and Cloud Assistant to add ${deliveryMs} ms to a command. A real account will take longer.`;

async function measureUpdates(source: string, progress: Progress): Promise<Timing[]> {
  const project = new Project(stack, {}, { source });
  const up = (): Promise<string> => project.expectSuccess(project.up);

  async function rotate(): Promise<void> {
    const { status, stderr } = await startCli(project, "rotate", "gossip", "--yes", "--stack", stack).result;
    if (status !== 0) throw new Error(stderr);
  }

  try {
    project.useFakeServers("slow-region");
    project.useFakeServersInRotate("slow-region");
    project.editConfig((config) => (config["consul:backups"] = { enabled: false }));
    await project.expectSuccess(`pulumi stack init ${stack} && ${project.up}`);

    const noChange = await timeRuns(progress, "`up` without changes", 3, up);

    project.editConfig((config) => (config["consul:raftMultiplier"] = 3));
    const restart = await timeRuns(progress, "`up` that restarts every server", 1, up);

    const rotation = await timeRuns(progress, "`rotate gossip`", 1, rotate);
    return [noChange, restart, rotation];
  } finally {
    project.remove();
  }
}

export async function benchmarkUpdates(progress: Progress, commit: string | undefined): Promise<string> {
  await addPulumiToPath(progress);
  return `${method}\n\n${await compareTimings((source) => measureUpdates(source, progress), commit)}`;
}
