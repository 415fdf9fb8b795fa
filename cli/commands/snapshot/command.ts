import { Command, Option, OptionValues } from "@commander-js/extra-typings";
import { formatDocsPath } from "../../../lib/util/hints";
import type { DeploymentOptions } from "../../deployment/deployment";
import { defineCommand, formatExamples, Subcommand } from "../../framework/command";
import { withPlanOptions } from "../../framework/confirm";
import { defineGroup } from "../../framework/group";
import { withDeploymentOptions, withStackArgument } from "../../framework/options";
import { collectValues } from "../../framework/repeated-options";
import { parseSince } from "../../framework/times";
import type { ActionName, ActionOptions } from "./run";

const snapshotHelp = `an ID from \`list\`, a file, or \`latest\`, which is never a safety snapshot or one of a cluster \
that had lost its data`;

const restoreHelp = `Bring back a snapshot's keys, config entries, prepared queries and external services. With \
--from, restore another stack's data into a standby; the argument then names the standby stack.

A restore shows its plan and takes a safety snapshot. It leaves tokens, the CA, agents, locks and peerings as they \
are. The restore's writes are not atomic: if the restore is interrupted, run it again.`;

const exitCodes =
  "Exit code: 0 on success, 1 if it failed, is incomplete or was cancelled, 2 on a usage error, 130 after Ctrl-C.";

const sinceOption = (description: string) =>
  new Option("--since <time>", description).argParser((text) => parseSince(text, new Date()));

const createSave = () =>
  createAction("save", ["before.snap"])
    .summary("take a snapshot")
    .description("Take a snapshot into a file, or onto the leader and into the bucket.")
    .argument("[file]", "the file to create")
    .option("--stale", "with a file: work without a leader, and keep the most recent state of the running servers");

const createList = () =>
  withSourceOptions(withStackArgument(createAction("list", ["--stack prod"])))
    .summary("list the stored snapshots")
    .description("List the snapshots on all servers and in the bucket. Needs no quorum.");

const createDownload = () =>
  createAction("download", ["latest --output latest.snap"])
    .summary("copy a snapshot to this machine")
    .description("Copy a listed snapshot, by default the latest, to this machine. Needs no quorum.")
    .argument("[snapshot]", snapshotHelp)
    .option("--output <file>", "the file to create; required");

const getHelp = `Print a key's value as it was in a snapshot, or list the keys under a prefix that ends in a slash. \
Needs no quorum, and keeps no copy of the snapshot.

A pipe or a file gets the value byte for byte, with no line break added. A value that is not UTF-8 needs --json.

With --history, read the key from every stored snapshot and from the cluster. It prints the first value, then each \
change as a diff, with the times at which it was seen. Secrets are masked, except with --json.`;

const getExamples = [
  "latest config/orders/db",
  "20270601T061700Z-consul-1 config/orders/",
  "--history config/orders/db --since 7d",
];

const createGet = () =>
  withSourceOptions(createAction("get", getExamples))
    .summary("print a key as it was in a snapshot, or its history")
    .usage("[options] <snapshot> <key> | [options] --history <key>")
    .description(getHelp)
    .argument("[snapshot]", snapshotHelp)
    .argument("[key]", "a key, or a prefix")
    .option("--keys", "list the keys that start with <key>, even without a final slash")
    .addOption(new Option("--history <key>", "in place of the arguments: list this key's values").conflicts("keys"))
    .addOption(sinceOption("with --history: start at a time ago, such as 2d, or at an RFC 3339 time"));

const diffHelp = `Name every key, config entry, prepared query, external node, service and ACL object that was added, \
changed or removed since a snapshot. Prints no value and no secret, and keeps no copy of a snapshot.

Comparing two snapshots needs no quorum, and comparing two files needs no stack.`;

const createDiff = () =>
  createAction("diff", [
    "latest",
    "--since 2h",
    "20270601T061700Z-consul-1 20270602T061700Z-consul-1",
    "before.snap after.snap",
  ])
    .summary("name what has changed since a snapshot")
    .description(diffHelp)
    .argument("[snapshot]", snapshotHelp)
    .argument("[later]", "the snapshot to compare it with (default: the cluster as it is now)")
    .addOption(
      sinceOption("in place of the arguments: the last snapshot before a time ago, such as 2h, or an RFC 3339 time"),
    );

const restoreExamples = [
  "latest --dry-run",
  "20270601T061700Z-consul-1 --kv-prefix config/orders --only-missing",
  "prod-standby --from oss://example-consul-prod-replica/prod/",
];

const createRestore = () =>
  withSourceOptions(withPlanOptions(createAction("restore", restoreExamples)))
    .summary("bring back a snapshot's data")
    .description(restoreHelp)
    .argument("[snapshot]", snapshotHelp)
    .option("--with-user-tokens", "with --from: also restore the tokens and auth methods that users created")
    .option("--ignore-datacenter", "with --from: accept a snapshot of a datacenter with another name")
    .option("--kv-prefix <prefix>", "only the keys with this prefix, and delete none; repeatable", collectValues)
    .option("--only-missing", "with --kv-prefix: bring back deleted keys, and overwrite none")
    .option("--restore-deleted-acls", "also bring back the tokens, policies and roles deleted since")
    .option("--full-state", "use Consul's own restore, which also rolls back the CA, catalog and sessions");

const createVerify = () =>
  withSourceOptions(createAction("verify", ["before.snap", "--backups --stack prod"]))
    .summary("check that a snapshot can be restored")
    .description("Restore a snapshot, by default the latest, into a throwaway local Consul, and report what it holds.")
    .argument("[snapshot]", snapshotHelp)
    .option("--backups", "verify the latest snapshot of the bucket and of its replica, and fail if one is overdue")
    .option("--replica-endpoint <url>", "with --backups: where this machine reaches the replica");

const createAcceptLoss = () =>
  withPlanOptions(withStackArgument(createAction("accept-loss", ["--stack prod"])))
    .summary("keep an empty cluster")
    .description("Keep the empty cluster that formed after all disks were lost.");

/** @param overrides replace the ECS API and the servers' OSS endpoint in tests */
export function createSnapshotCommand(
  overrides: Pick<DeploymentOptions, "cloud" | "serverOssEndpoint"> = {},
): Subcommand {
  const define = <Args extends (string | undefined)[], Options extends OptionValues & ActionOptions>(
    name: ActionName,
    create: () => Command<Args, Options>,
  ) =>
    defineCommand(create, async ({ args: [operand, secondOperand], options, write }) => {
      const { runAction } = await import("./run");
      return runAction(name, operand, { ...options, ...overrides, secondOperand }, write);
    });

  return defineGroup(
    () =>
      new Command("snapshot")
        .summary("save, list, read, compare, restore and verify snapshots")
        .description(
          `Save, list, read, compare, restore and verify snapshots. See ${formatDocsPath("operations/snapshots.md")}.`,
        ),
    [
      define("save", createSave),
      define("list", createList),
      define("get", createGet),
      define("diff", createDiff),
      define("download", createDownload),
      define("restore", createRestore),
      define("verify", createVerify),
      define("accept-loss", createAcceptLoss),
    ],
  );
}

/** @param examples the words that follow the action */
function createAction(name: ActionName, examples: readonly string[]) {
  const lines = examples.map((words) => `consul-alicloud snapshot ${name} ${words}`);

  return withDeploymentOptions(new Command(name))
    .option("--oss-endpoint <url>", "where this machine reaches the bucket (default: the public endpoint)")
    .option("--json", "print JSON")
    .addHelpText("after", formatExamples(lines, exitCodes));
}

function withSourceOptions<Options extends OptionValues>(command: Command<[], Options>) {
  return command
    .option(
      "--from <source>",
      "in place of the stack's snapshots: oss://BUCKET/PREFIX/, oss://BUCKET/PREFIX/ID.snap or a file",
    )
    .option("--from-region <region>", "the region of that bucket (default: the stack's)")
    .option("--from-endpoint <url>", "where this machine reaches that bucket");
}
