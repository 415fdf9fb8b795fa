// The comment on a pull request, in Markdown. What a reviewer must not miss comes first, and so survives truncation.

import { formatUpCommand } from "../lib/util/hints";
import type { Approval } from "./approval";
import { Change, isTokenRemoval } from "./change";
import type { Commit, MissingCommit } from "./commit";
import { countDeletions } from "./contents";
import type { Effect } from "./effects";
import { formatCell, formatCode, formatCodeBlock, formatText } from "./markdown";
import type { Risk } from "./risks";

/** What a preview found. Messages must be redacted. */
export interface Review {
  readonly stack: string;
  readonly commit?: Commit | undefined;
  readonly missingCommit?: MissingCommit | undefined;
  readonly changes: readonly Change[];
  readonly effects?: readonly Effect[];
  /** The changes to the data in Consul. */
  readonly contentsDiff?: string;
  readonly warnings?: readonly string[];
  /** The warnings that the last update ended with. */
  readonly deployedWarnings?: readonly string[];
  /** `unknown` if the settings could not be compared with the deployed ones. */
  readonly risks?: readonly Risk[] | "unknown";
  /** Set if the update changes the version of Consul. */
  readonly upgrade?: { readonly from: string; readonly to: string } | undefined;
  readonly approval?: Approval;
}

export interface Failure {
  readonly errors: readonly string[];
  readonly violatedPolicies: readonly string[];
  /** A stack that this one reads, if the preview failed because it is not deployed. */
  readonly undeployedStack?: string | undefined;
}

/** GitHub limits a comment to 65,536 characters. */
const maxReportLength = 60_000;
const maxDiffLength = 30_000;
const maxMessageLength = 1500;
const maxListedErrors = 20;
const maxUnfoldedRows = 20;

// Functions that return a list return paragraphs.

export function formatReport(review: Review): string {
  const { changes, effects = [], contentsDiff = "", risks } = review;
  const notices = formatNotices(review);
  const isEmpty = changes.length === 0 && notices.length === 0;
  const isFirstUpdate = changes.some(({ type, op }) => type === "pulumi:pulumi:Stack" && op === "create");
  const { shown, folded } = foldChanges(changes);

  return formatComment(review, [
    ...notices,
    ...(isEmpty ? [] : formatEffects([...describeUpgrade(review), ...effects])),
    formatDeletionWarning(contentsDiff) + formatVerdict(review),
    ...(risks === "unknown" && !isFirstUpdate ? [uncomparedSettings] : []),
    ...(isEmpty ? ["No resource changes."] : formatTable(shown)),
    ...formatDiff(contentsDiff),
    ...formatFoldedTable(folded),
  ]);
}

/** The comment for a preview that did not finish. */
export function formatFailureReport(review: Review, failure: Failure): string {
  // A Stash exists only in the Pulumi state.
  const { shown, folded } = foldChanges(review.changes.filter(({ type }) => type !== "pulumi:index:Stash"));

  return formatComment(review, [
    ...formatFailure(failure),
    ...formatNotices(review),
    ...formatTable(shown),
    ...formatFoldedTable(folded),
  ]);
}

/** The first line of the comment. A later run uses it to find and update the comment. */
export function formatMarker(stack: string): string {
  return `<!-- consul preview of ${stack} -->`;
}

function formatComment(review: Review, body: readonly string[]): string {
  const paragraphs = [
    `${formatMarker(review.stack)}\n### Preview of ${formatText(review.stack)}`,
    ...formatCommit(review.commit),
    ...formatMissingCommit(review.missingCommit),
    ...body,
    ...formatStandingWarnings(review),
  ];
  const text = `${paragraphs.join("\n\n")}\n`;
  if (text.length <= maxReportLength) return text;

  // A cut within a line could leave a code span open, and turn its text into markup.
  return `${text.slice(0, text.lastIndexOf("\n", maxReportLength))}\n\n... truncated; see the job log for the rest.\n`;
}

function formatCommit(commit: Commit | undefined): string[] {
  if (commit === undefined) return [];

  const { hash, branchHead, hasUncommittedChanges } = commit;
  const subject = branchHead === undefined ? hash : `${branchHead}, merged with the target branch`;
  return [`Commit ${formatText(subject)}${hasUncommittedChanges ? ", with uncommitted changes" : ""}.`];
}

function formatMissingCommit(missing: MissingCommit | undefined): string[] {
  if (missing === undefined) return [];

  const finding = missing.isCertain
    ? `**The branch is behind.** It lacks the deployed commit ${missing.hash}.`
    : `**The branch may be behind.** The job did not find the deployed commit ${missing.hash} in its history.`;
  return [
    `${finding} What was deployed since the branch started appears below as being undone. ` +
      "Merge the default branch into this one, or rebase it, to see only its own changes. " +
      "If it is up to date, the last update came from another branch.",
  ];
}

function formatFailure({ errors, violatedPolicies, undeployedStack }: Failure): string[] {
  const summary = "**The preview failed, so not all changes are known.**";
  if (undeployedStack !== undefined) {
    const command = formatCode(formatUpCommand(undeployedStack));
    return [`${summary} This stack reads ${formatCode(undeployedStack)}, which is not deployed. Run ${command} first.`];
  }
  if (errors.length === 0) return [`${summary} The job's log has the reason.`];

  const lines = errors.flatMap((error) => error.split("\n")).filter((line) => line.trim() !== "");
  const omitted = lines.length - maxListedErrors;
  return [
    `${summary} Nothing can be deployed until this is fixed:`,
    ...violatedPolicies.map((name) => `Violates the policy ${formatCode(name)}.`),
    formatList(lines.slice(0, maxListedErrors).map(formatMessage)),
    ...(omitted > 0 ? [`The job's log has ${omitted} more.`] : []),
  ];
}

const uncomparedSettings =
  "The settings were not compared with the deployed ones, because they are set in code or could not be read. " +
  "Check the diff for a change that loses data or weakens security.";

function formatNotices(review: Review): string[] {
  const { warnings = [], risks = [] } = review;
  const others = warnings.filter((warning) => !isGateWarning(warning) && !isStanding(warning, review));
  const listRisks = (kind: Risk["kind"]): string[] =>
    risks === "unknown" ? [] : risks.filter((risk) => risk.kind === kind).map(formatRisk);

  return [
    ...formatSection("Warnings", others.map(formatMessage)),
    ...formatSection("Protections that are turned off", warnings.filter(isGateWarning).map(formatMessage)),
    ...formatSection("Settings that can lose data", listRisks("data")),
    ...formatSection("Settings that affect security", listRisks("security")),
    ...formatSection("Settings that take access away", listRisks("access")),
  ];
}

function isGateWarning(warning: string): boolean {
  return warning.startsWith("consul:gate.");
}

/** A protection that an earlier change turned off does not guard this one either, so its warning is never standing. */
function isStanding(warning: string, { deployedWarnings = [] }: Review): boolean {
  const withoutCountdown = (text: string): string => text.replace(/^-?\d+ days left/, "");
  return !isGateWarning(warning) && deployedWarnings.map(withoutCountdown).includes(withoutCountdown(warning));
}

function formatStandingWarnings(review: Review): string[] {
  const standing = (review.warnings ?? []).filter((warning) => isStanding(warning, review));
  if (standing.length === 0) return [];

  const summary = `Warnings that the deployed stack already has (${standing.length})`;
  return [`<details><summary>${summary}</summary>`, formatList(standing.map(formatMessage)), "</details>"];
}

function formatRisk({ setting, change, consequence }: Risk): string {
  return `${formatCode(setting)} ${formatText(shorten(change))}. ${consequence}.`;
}

function formatMessage(message: string): string {
  return formatCode(shorten(message));
}

function shorten(text: string): string {
  return text.length > maxMessageLength ? `${text.slice(0, maxMessageLength)} ...` : text;
}

function formatSection(title: string, items: readonly string[]): string[] {
  return items.length > 0 ? [`#### ${title}`, formatList(items)] : [];
}

function formatList(items: readonly string[]): string {
  return items.map((item) => `- ${item}`).join("\n");
}

function describeUpgrade({ upgrade }: Review): Effect[] {
  return upgrade
    ? [{ subject: "Consul", effect: `its version will change from ${upgrade.from} to ${upgrade.to}` }]
    : [];
}

function formatEffects(effects: readonly Effect[]): string[] {
  const items = effects.map(({ subject, effect }) => `**${formatText(subject)}:** ${formatText(effect)}`);
  return formatSection("What the update does", items);
}

function formatDeletionWarning(contentsDiff: string): string {
  const count = countDeletions(contentsDiff);
  if (count === 0) return "";

  const items = count === 1 ? "key, config entry, query or service" : "keys, config entries, queries or services";
  return `**This deletes ${count} ${items} from Consul.** `;
}

function formatVerdict(review: Review): string {
  const { changes, contentsDiff = "" } = review;
  const destructive = changes.filter(({ destroys }) => destroys !== undefined);
  const reimaged = changes.filter(({ replacesSystemDisk }) => replacesSystemDisk);

  const [systemDisks, kept] =
    reimaged.length > 0 ? [formatSystemDisks(reimaged), "instance, data disk"] : ["", "server, disk"];
  // Next to a contents diff, "key" would be read as a KV key.
  const key = contentsDiff === "" ? "key" : "credential";
  if (destructive.length === 0) return `${systemDisks}No ${kept} or ${key} is replaced or deleted.`;

  const kinds = [...new Set(destructive.map(({ destroys }) => destroys))];
  const subject = kinds.includes("namespace") ? kinds.join(" or a ") : "server, disk, key or backup";
  const finding = destructive.every(isTokenRemoval)
    ? `**${destructive.length} of these changes would delete an ACL token.** No ${kept} or backup is replaced or deleted.`
    : `**${destructive.length} of these changes would replace or delete a ${subject}.**`;
  return `${systemDisks}${finding} ${formatApproval(review)}`;
}

function formatSystemDisks(instances: readonly Change[]): string {
  const names = instances.map(({ name }) => formatText(name)).sort();
  return (
    `**The new image replaces the system disk of ${names.join(", ")}.** ` +
    "The logs there are lost, with anything that was installed by hand. " +
    "Each server keeps its data disk, with Consul's data and the snapshots. "
  );
}

function formatApproval({ approval, missingCommit }: Review): string {
  const { label = "allow-replacement", approved = false } = approval ?? {};
  if (approved) return `Approved by the \`${label}\` label.`;
  if (missingCommit === undefined) return `If this is intended, add the \`${label}\` label.`;

  const advice = "Do not approve this before the branch is up to date.";
  return missingCommit.isCertain ? advice : `${advice} If it is, and this is intended, it needs \`${label}\`.`;
}

/** A long table shows only what loses something. */
function foldChanges(changes: readonly Change[]): Record<"shown" | "folded", readonly Change[]> {
  if (changes.length <= maxUnfoldedRows) return { shown: changes, folded: [] };

  const isShown = ({ destroys, replacesSystemDisk }: Change): boolean => Boolean(destroys ?? replacesSystemDisk);
  return { shown: changes.filter(isShown), folded: changes.filter((change) => !isShown(change)) };
}

function formatFoldedTable(changes: readonly Change[]): string[] {
  if (changes.length === 0) return [];

  const counts = [...Map.groupBy(changes, ({ op }) => op)].map(([op, { length }]) => `${length} to ${op}`).sort();
  return [`<details><summary>Resources: ${counts.join(", ")}</summary>`, ...formatTable(changes), "</details>"];
}

/** Destructive changes come first. */
function formatTable(changes: readonly Change[]): string[] {
  if (changes.length === 0) return [];

  const rank = ({ destroys }: Change): number => (destroys ? 0 : 1);
  const rows = changes
    .toSorted((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name, "en"))
    .map((change) => {
      const cells = [change.name, change.type, change.changedProperties.join(", ")].map(formatCell);
      return `| ${[formatOperation(change), ...cells].join(" | ")} |`;
    });
  return [["| Operation | Resource | Type | Changed properties |", "| --- | --- | --- | --- |", ...rows].join("\n")];
}

function formatOperation(change: Change): string {
  const { op, destroys, replacesSystemDisk } = change;
  if (replacesSystemDisk) return `**${op}: replaces the system disk**`;
  return destroys ? `**${op}: destroys a ${isTokenRemoval(change) ? "token" : destroys}**` : op;
}

function formatDiff(diff: string): string[] {
  if (diff === "") return [];

  const excerpt = diff.length > maxDiffLength ? `${diff.slice(0, maxDiffLength)}\n... truncated` : diff;
  return ["Changes to Consul contents:", formatCodeBlock("diff", excerpt)];
}
