// Pipelines call this path. See "Verify on a schedule" in docs/operations/multi-region.md.
//   node --require ./lib/typescript-loader.js hack/verify-snapshots.ts --list   prints the stacks with backups, as JSON
//   node --require ./lib/typescript-loader.js hack/verify-snapshots.ts STACK    runs `snapshot verify --backups`

import { runCliAndExit } from "../cli/framework/command";
import { createProgram, subcommands } from "../cli/main";
import { listStackNames, parseConfigValue, readStackFile } from "../cli/project/stack-file";

function hasBackups(stack: string): boolean {
  const backups = parseConfigValue(readStackFile(stack).config, "consul:backups") as { enabled?: boolean } | undefined;
  return backups !== undefined && backups.enabled !== false;
}

function verify(stack: string): void {
  const { BUCKET_ENDPOINT, REPLICA_ENDPOINT } = process.env;
  const argv = ["snapshot", "verify", "--backups", "--stack", stack];
  if (BUCKET_ENDPOINT) argv.push("--oss-endpoint", BUCKET_ENDPOINT);
  if (REPLICA_ENDPOINT) argv.push("--replica-endpoint", REPLICA_ENDPOINT);

  runCliAndExit(createProgram(), subcommands, argv);
}

try {
  const argument = process.argv[2];
  if (argument === undefined) throw new Error("pass a stack name, or --list");

  if (argument === "--list") console.log(JSON.stringify(listStackNames().filter(hasBackups)));
  else if (hasBackups(argument)) verify(argument);
  else console.log(`${argument} has no consul:backups: skipping`);
} catch (error) {
  console.error(`verify-snapshots: ${(error as Error).message}`);
  process.exitCode = 2;
}
