// A fake of the Cloud Assistant agent. Its rules come from the agent's source and the API metadata
// (docs/contributing/assumptions/cloud.md), not from lib/alicloud.
import { spawn } from "child_process";
import { InvocationResult } from "../../../lib/alicloud/ecs-client";
import { CommandResult } from "../../../lib/transport/transport";

/** The strictest reading of "24 KB of output": 24,000 characters in base64. */
const outputQuota = 18_000;

/** Returns what DescribeInvocationResults reports for a finished script. The agent drops the start of long output. */
export function reportInvocation(exitCode: number | "timeout", output: Buffer): InvocationResult {
  const Dropped = Math.max(0, output.length - outputQuota);
  const common = { Dropped, Output: output.subarray(Dropped).toString("base64") };

  if (exitCode === 0) return { ...common, InvocationStatus: "Success", ExitCode: 0 };
  if (exitCode === "timeout") return { ...common, InvocationStatus: "Timeout", ErrorCode: "ExecutionTimeout" };
  return { ...common, InvocationStatus: "Failed", ExitCode: exitCode, ErrorCode: "ExitCodeNonzero" };
}

/**
 * Runs a script in a local shell as the agent would, with one stream for stdout and stderr. A timeout kills that shell,
 * but none of its children.
 */
export function runAsAgent(script: string, timeoutSeconds: number): Promise<InvocationResult> {
  return new Promise((resolve) => {
    // Under libfaketime, `find -mmin` would take every new file for an old one.
    const env = { ...process.env, LD_PRELOAD: undefined };
    const child = spawn("sh", ["-c", "exec sh 2>&1"], { env, stdio: ["pipe", "pipe", "ignore"], detached: true });
    const chunks: Buffer[] = [];
    const timeout = setTimeout(() => {
      child.kill("SIGKILL");
      resolve(reportInvocation("timeout", Buffer.concat(chunks)));
    }, timeoutSeconds * 1000);

    child.stdout.on("data", (data: Buffer) => chunks.push(data));
    child.on("close", (code) => {
      clearTimeout(timeout);
      resolve(reportInvocation(code ?? -1, Buffer.concat(chunks)));
    });

    // The shell may exit before it has read the whole script.
    child.stdin.on("error", () => undefined).end(script);
  });
}

/** Reports a command that was simulated instead of run. Its output is whole, as capture.sh would have delivered it. */
export function reportSimulatedResult(result: CommandResult): InvocationResult {
  if ("output" in result) {
    return { InvocationStatus: "Success", ExitCode: 0, Output: Buffer.from(result.output).toString("base64") };
  }
  if (result.ran) return reportInvocation(1, Buffer.from(result.problem));
  return { InvocationStatus: "Error", ErrorInfo: result.problem };
}
