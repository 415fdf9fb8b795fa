// A program cannot read its own state through the SDK, so this asks the CLI (docs/contributing/assumptions/pulumi.md).
import * as pulumi from "@pulumi/pulumi";
import { execFile } from "child_process";
import { promisify } from "util";
import type { StoredResource } from "../../lib/update/guards/state";

const timeoutMs = 120_000;

/**
 * Returns the resources of the stack that is being updated. Secrets stay encrypted.
 * @throws if the CLI is not on PATH, or is not logged in to the stack's backend
 */
export async function exportStack(): Promise<readonly StoredResource[]> {
  const stack = `${pulumi.getOrganization()}/${pulumi.getProject()}/${pulumi.getStack()}`;
  const { stdout } = await promisify(execFile)("pulumi", ["stack", "export", "--stack", stack, "--non-interactive"], {
    env: { ...process.env, PULUMI_SKIP_UPDATE_CHECK: "true" },
    timeout: timeoutMs,
    maxBuffer: Infinity,
  });

  const { deployment } = JSON.parse(stdout) as { deployment?: { resources?: StoredResource[] } | null };
  return deployment?.resources ?? [];
}
