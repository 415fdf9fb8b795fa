import { readFileSync, writeFileSync } from "fs";
import { parseArgs } from "util";
import { Change, Operation, operationsBySeverity, StatefulKind } from "./change";
import { countDeletions, extractContentsDiff } from "./contents";
import { Effect, listEffects } from "./effects";

const usage = `node --require sucrase/register/ts policy/check-preview.ts FILE --stack NAME [--allow] [--comment FILE]

Summarizes the output of \`pulumi preview --json\` and fails if the update would replace or delete a stateful
resource: a server, disk, key or backup. Resource property values are never printed, only the Consul contents diff.

  --allow         report replacements and deletions, but do not fail
  --comment FILE  also write the summary to FILE, for a pull request comment
Exit code: 0 on success, 1 if a stateful resource would be replaced or deleted, 2 if FILE is not a preview.
`;

/** The fields of `pulumi preview --json` that are used here (PreviewDigest in pulumi/pulumi, pkg/display/json.go). */
interface PreviewDigest {
  readonly steps?: readonly Step[];
  readonly changeSummary?: Readonly<Record<string, number>>;
}

interface Step {
  readonly op: string;
  readonly urn: string;
  readonly diffReasons?: readonly string[] | null;
  readonly replaceReasons?: readonly string[] | null;
}

/** Resource types whose data or identity is lost if they are recreated. */
const statefulTypes: readonly [pattern: RegExp, kind: StatefulKind][] = [
  [/^alicloud:ecs\/instance:Instance$/, "server"],
  [/^kubernetes:apps\/v1:StatefulSet$/, "server"],
  [/^kubernetes:core\/v1:Namespace$/, "server"],
  [/^alicloud:ecs\/ecsDisk:EcsDisk$/, "disk"],
  [/^kubernetes:core\/v1:PersistentVolume(Claim)?$/, "disk"],
  [/^tls:index\/(privateKey:PrivateKey|selfSignedCert:SelfSignedCert)$/, "key"],
  [/^random:index\/random(Password|Bytes|Uuid):/, "key"],
  [/^alicloud:kms\//, "key"],
  [/^alicloud:oss\/bucket:Bucket$/, "backup"],
];

/** Maps an engine step to its effect on the resource. A replacement has three steps, and any may appear alone. */
const stepOperations: Readonly<Record<string, Operation>> = {
  create: "create",
  import: "create",
  update: "update",
  delete: "delete",
  replace: "replace",
  "create-replacement": "replace",
  "delete-replaced": "replace",
  "import-replacement": "replace",
};

/** Steps that change nothing but the Pulumi state. */
const stateOnlySteps = [
  "same",
  "read",
  "read-replacement",
  "refresh",
  "discard",
  "discard-replaced",
  "remove-pending-replace",
];

/** GitHub limits a comment to 65,536 characters. */
const maxReportLength = 60_000;
const maxDiffLength = 30_000;

function getSeverity(op: Operation): number {
  return operationsBySeverity.indexOf(op);
}

/**
 * Merges the steps of a preview into one change per resource. Unchanged resources are omitted.
 * @throws Error if `digest` is not the output of `pulumi preview --json`
 */
export function parseChanges(digest: unknown): Change[] {
  const { steps, changeSummary } = (digest ?? {}) as PreviewDigest;
  if (!Array.isArray(steps) && changeSummary === undefined) {
    throw new Error("this is not the output of pulumi preview --json");
  }

  const changesByUrn = new Map<string, Change>();
  for (const step of steps ?? []) {
    if (typeof step.op !== "string" || typeof step.urn !== "string") {
      throw new Error("invalid preview: a step is missing op or urn");
    }
    if (stateOnlySteps.includes(step.op)) continue;
    changesByUrn.set(step.urn, mergeStep(step, changesByUrn.get(step.urn)));
  }
  return [...changesByUrn.values()];
}

/** Combines a step with the earlier steps of the same resource. The most severe operation wins. */
function mergeStep(step: Step, previous: Change | undefined): Change {
  const [, , qualifiedType = "", ...nameParts] = step.urn.split("::");
  const type = qualifiedType.split("$").at(-1) ?? "";

  let op = stepOperations[step.op] ?? "unknown";
  if (previous && getSeverity(previous.op) > getSeverity(op)) op = previous.op;

  const properties = new Set([
    ...(previous?.changedProperties ?? []),
    ...(step.replaceReasons ?? []),
    ...(step.diffReasons ?? []),
  ]);
  const change = { urn: step.urn, type, name: nameParts.join("::"), op, changedProperties: [...properties] };

  const isDestructive = getSeverity(op) >= getSeverity("delete");
  const statefulKind = statefulTypes.find(([pattern]) => pattern.test(type))?.[1];
  return isDestructive && statefulKind ? { ...change, destroys: statefulKind } : change;
}

/**
 * Formats the pull request comment as Markdown.
 * @param allowed whether destructive changes are approved
 * @param contentsDiff the changes to the data in Consul
 */
export function formatReport(
  stack: string,
  changes: readonly Change[],
  allowed: boolean,
  contentsDiff = "",
  effects: readonly Effect[] = [],
): string {
  const destructive = changes.filter(({ destroys }) => destroys !== undefined);
  const others = changes.filter(({ destroys }) => destroys === undefined);

  return formatComment(stack, [
    ...(changes.length > 0 ? formatEffects(effects) : []),
    formatDeletionWarning(contentsDiff) + formatVerdict(destructive.length, allowed, contentsDiff !== ""),
    "",
    ...formatTable([...destructive, ...others]),
    "",
    ...formatDiff(contentsDiff),
  ]);
}

/**
 * The comment for a preview that did not finish. Its errors may quote values, so they stay in the job's log.
 * @param undeployedStack a stack that this one reads, if the preview failed because it is not deployed
 */
export function formatFailureReport(
  stack: string,
  changes: readonly Change[],
  violatedPolicies: readonly string[],
  undeployedStack?: string,
): string {
  const reason =
    undeployedStack === undefined
      ? "The job's log has the reason."
      : `This stack reads \`${undeployedStack}\`, which is not deployed. Run \`pulumi up -s ${undeployedStack}\` first.`;

  return formatComment(stack, [
    `**The preview failed, so not all changes are known.** ${reason}`,
    "",
    ...violatedPolicies.flatMap((name) => [`Violates the policy \`${name}\`.`, ""]),
    ...(changes.length > 0 ? [...formatTable(changes), ""] : []),
  ]);
}

function formatComment(stack: string, lines: readonly string[]): string {
  const text = [formatMarker(stack), `### Preview of ${stack}`, "", ...lines].join("\n");

  if (text.length <= maxReportLength) return text;
  return `${text.slice(0, maxReportLength)}\n\n... truncated; see the job log for the rest.\n`;
}

/** The first line of the comment. A later run uses it to find and update the comment. */
export function formatMarker(stack: string): string {
  return `<!-- consul preview of ${stack} -->`;
}

function formatEffects(effects: readonly Effect[]): string[] {
  const lines = effects.map(({ subject, effect }) => `- **${escapeMarkdown(subject)}:** ${escapeMarkdown(effect)}`);
  return lines.length > 0 ? [...lines, ""] : [];
}

function escapeMarkdown(text: string): string {
  return text.replace(/([|\\`*_<>[\]])/g, "\\$1");
}

function formatDeletionWarning(contentsDiff: string): string {
  const count = countDeletions(contentsDiff);
  if (count === 0) return "";

  const items = count === 1 ? "key, config entry, query or service" : "keys, config entries, queries or services";
  return `**This deletes ${count} ${items} from Consul.** `;
}

function formatVerdict(destructiveCount: number, allowed: boolean, hasContentsDiff: boolean): string {
  if (destructiveCount === 0) {
    // Next to a contents diff, "key" would be read as a KV key.
    return `No server, disk or ${hasContentsDiff ? "credential" : "key"} is replaced or deleted.`;
  }

  const approval = allowed
    ? "Approved by the `allow-replacement` label."
    : "If this is intended, add the `allow-replacement` label.";
  return `**${destructiveCount} of these changes would replace or delete a server, disk, key or backup.** ${approval}`;
}

function formatTable(changes: readonly Change[]): string[] {
  if (changes.length === 0) return ["No resource changes."];

  const rows = changes.map(({ op, name, type, changedProperties, destroys }) => {
    const operation = destroys ? `**${op}: destroys a ${destroys}**` : op;
    return `| ${operation} | ${escapeMarkdown(name)} | ${escapeMarkdown(type)} | ${escapeMarkdown(changedProperties.join(", "))} |`;
  });
  return ["| Operation | Resource | Type | Changed properties |", "| --- | --- | --- | --- |", ...rows];
}

/** Wraps the diff in a code fence that is longer than any run of backticks inside it. */
function formatDiff(diff: string): string[] {
  if (diff === "") return [];

  const excerpt = diff.length > maxDiffLength ? `${diff.slice(0, maxDiffLength)}\n... truncated` : diff;
  const backtickRuns = [...excerpt.matchAll(/`+/g)].map(([run]) => run.length);
  const fence = "`".repeat(Math.max(2, ...backtickRuns) + 1);
  return ["Changes to Consul contents:", "", `${fence}diff`, excerpt.replace(/^ {4}/gm, ""), fence, ""];
}

/** @returns the exit code */
export function main(args: string[], writeOutput: (text: string) => void, writeError: (text: string) => void): number {
  try {
    const { values, positionals } = parseArgs({
      args,
      options: {
        stack: { type: "string" },
        allow: { type: "boolean" },
        comment: { type: "string" },
        help: { type: "boolean", short: "h" },
      },
      allowPositionals: true,
    });
    if (values.help) {
      writeOutput(usage);
      return 0;
    }

    const [file] = positionals;
    if (file === undefined || values.stack === undefined) throw new Error("FILE and --stack are required; see --help");

    const digest: unknown = JSON.parse(readFileSync(file, "utf8"));
    const changes = parseChanges(digest);
    const effects = listEffects(digest, changes);
    const report = formatReport(values.stack, changes, values.allow ?? false, extractContentsDiff(digest), effects);
    writeOutput(report);
    if (values.comment !== undefined) writeFileSync(values.comment, report);

    const isDestructive = changes.some(({ destroys }) => destroys);
    return isDestructive && !values.allow ? 1 : 0;
  } catch (error) {
    writeError(`check-preview: ${(error as Error).message}\n`);
    return 2;
  }
}

export function runAsScript(): void {
  process.exitCode = main(
    process.argv.slice(2),
    (text) => process.stdout.write(text),
    (text) => process.stderr.write(text),
  );
}

if (require.main === module) runAsScript();
