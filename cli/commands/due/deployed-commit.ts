import { execFileSync } from "child_process";
import { mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { Job, runTool, ToolResult } from "../../pipeline/job";
import { planInstallation } from "../../project/packages";

/**
 * Runs `work` in a temporary checkout of a commit, with its packages installed.
 * @throws if the commit is not on this branch, because nobody may have reviewed it
 */
export async function withDeployedCommit<T>(
  job: Job,
  commit: string | undefined,
  work: (deployed: Job) => Promise<T>,
): Promise<T> {
  const git = (...args: string[]): Promise<ToolResult> => runTool(job, ["git", ...args], { quiet: true });

  if (commit === undefined || (await git("merge-base", "--is-ancestor", commit, "HEAD")).status !== 0) {
    throw new Error(
      `the last deployed commit (${commit ?? "none"}) is not on this branch. Deploy this branch first, or fetch its ` +
        "full history",
    );
  }

  const projectPath = (await git("rev-parse", "--show-prefix")).stdout.trim();
  const checkout = mkdtempSync(join(tmpdir(), "consul-deployed-"));
  let isCheckedOut = false;
  try {
    const { status, stderr } = await git("worktree", "add", "--quiet", "--detach", checkout, commit);
    isCheckedOut = status === 0;
    if (!isCheckedOut) throw new Error(`cannot check out ${commit}: ${stderr.trim()}`);

    const deployed = { ...job, directory: join(checkout, projectPath) };
    const { directory, command } = planInstallation(deployed.directory);
    const quiet = command[0] === "npm" ? ["--no-audit", "--no-fund"] : [];
    const install = await runTool({ ...job, directory }, [...command, ...quiet]);
    if (install.status !== 0) {
      throw new Error(`\`${command.join(" ")}\` failed in the deployed commit ${commit}. See the errors above`);
    }

    return await work(deployed);
  } finally {
    if (isCheckedOut) execFileSync("git", ["worktree", "remove", "--force", checkout], { cwd: job.directory });
    rmSync(checkout, { recursive: true, force: true });
  }
}
