// The stack that most users run: what `init` writes, with an application and alerts. The stack files in the project's
// root lack some of its settings, so its snapshot is where a reviewer sees their effect.

import { execFile } from "child_process";
import { join } from "path";
import { promisify } from "util";
import type { InitReport } from "../../cli/commands/init/report";
import { FixtureRun, runFixture } from "../../cli/offline/fixtures";
import { programDir } from "../../cli/project/paths";
import { stackConfig } from "../../cli/project/stack-file";
import { ackClusterId, createAccount } from "../../test/support/alicloud/account";
import { startFakeAlicloud } from "../../test/support/alicloud/server";

export const initStack = "init-prod";

const directory = "test/stacks";
export const initStackFile = `${directory}/Pulumi.${initStack}.yaml`;

const region = "ap-southeast-5";

const additions = `  # Added by \`npm run expected\`, which generates this file (hack/generate/init-stack.ts).
  consul:apps:
    - name: orders
      namespace: shop
      preset: spring
  consul:alerts:
    webhookUrl: https://alerts.example/consul
`;

/** Runs `init` against the fake account. */
export async function listInitStackFiles(stack: string, ...flags: string[]): Promise<InitReport["stacks"]> {
  const fake = await startFakeAlicloud(createAccount(region));
  const options = ["--region", region, "--cluster", ackClusterId, ...flags, "--dry-run", "--json"];

  try {
    const { stdout } = await promisify(execFile)(process.execPath, ["cli/bin.js", "init", stack, ...options], {
      cwd: programDir,
      env: { ...process.env, ...fake.env },
    });
    return (JSON.parse(stdout) as InitReport).stacks;
  } finally {
    fake.stop();
  }
}

export async function generateInitStackFile(): Promise<string> {
  const stacks = await listInitStackFiles(initStack, "--environment", "prod");
  return stacks.map(({ content }) => content).join("") + additions;
}

/** Runs the program with the committed file. */
export function runInitStack(editConfig?: (config: Record<string, string>) => void): Promise<FixtureRun> {
  return runFixture(initStack, editConfig, undefined, stackConfig(initStack, join(programDir, directory)));
}
