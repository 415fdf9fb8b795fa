import { styleText } from "util";
import { escapeControlCharacters } from "../../../lib/util/escape";
import { formatNames } from "../../../lib/util/names";
import { formatTable } from "../../framework/output";
import type { Report } from "../../report/define-report";
import { Check, FindingStatus, hasFailure } from "../../report/finding";

/** The hops, in the order in which they are reported. */
export const hops = [
  "servers",
  "agents",
  "agent-to-servers",
  "gossip",
  "pods",
  "pod-to-agent",
  "register",
  "http-lookup",
  "agent-dns",
  "cluster-dns",
  "kv",
  "acl",
  "cleanup",
] as const;

/** These are reported last, and only for a deployment that has them. */
const optionalHops = ["controller", "injection", "applications", "alerts"] as const;

export type Hop = (typeof hops)[number] | (typeof optionalHops)[number];

/** A result for one hop. A hop can have several. */
export type HopCheck = Check<Hop>;

/** What `verify` prints for each status. */
const statusNames = { ok: "ok", warn: "warning", fail: "failed", unknown: "skipped" } as const;

export type StatusName = (typeof statusNames)[FindingStatus];

interface PrintedCheck extends Pick<Check, "message" | "fix"> {
  readonly hop: Hop;
  readonly status: StatusName;
}

/** The output of `verify --json`. */
export interface VerifyResult {
  /** True if no check failed and the run was not interrupted. */
  readonly ok: boolean;
  readonly interrupted: boolean;
  readonly stack: string;
  readonly component?: string | undefined;
  readonly datacenter: string;
  readonly checks: readonly PrintedCheck[];
}

export const pass = (hop: Hop, message: string): HopCheck => ({ id: hop, status: "ok", message });
const skip = (hop: Hop, message: string): HopCheck => ({ id: hop, status: "unknown", message });
export const warn = (hop: Hop, message: string, fix: string): HopCheck => ({ id: hop, status: "warn", message, fix });
export const fail = (hop: Hop, message: string, fix: string): HopCheck => ({ id: hop, status: "fail", message, fix });

export function toReport(
  subject: Pick<VerifyResult, "stack" | "component" | "datacenter">,
  findings: readonly HopCheck[],
  interruptedBy?: NodeJS.Signals,
): Report<VerifyResult> {
  const interrupted = interruptedBy !== undefined;
  const checks = findings.map(({ id, status, ...text }) => ({ hop: id, status: statusNames[status], ...text }));
  const json = { ok: !interrupted && !hasFailure(findings), interrupted, ...subject, checks };

  // A hop is skipped because of another finding, which decides the exit code.
  return {
    findings,
    tolerated: ["unknown"],
    interruptedBy,
    json,
    formatText: (colours) => formatResult(json, colours),
  };
}

/** Sorts the checks by hop, and adds a skipped one for each hop that was not reached. */
export function completeChecks(checks: readonly HopCheck[], reason: string): HopCheck[] {
  const completed = hops.flatMap((hop) => {
    const ofHop = checks.filter((check) => check.id === hop);
    return ofHop.length > 0 ? ofHop : [skip(hop, reason)];
  });
  return [...completed, ...optionalHops.flatMap((hop) => checks.filter(({ id }) => id === hop))];
}

const maxListedNames = 5;

/** Lists distinct names. One fault can affect hundreds of nodes. */
export function formatDistinctNames(names: readonly string[]): string {
  return formatNames([...new Set(names)], maxListedNames);
}

export function formatCount(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

const colors = { ok: "green", warning: "yellow", failed: "red", skipped: "dim" } as const;

function formatResult(report: VerifyResult, useColor: boolean): string {
  const paint = (status: StatusName, text: string): string =>
    useColor ? styleText(colors[status], text, { validateStream: false }) : text;

  // Messages quote text from the cluster.
  const toLine = (text: string): string => escapeControlCharacters(text.replace(/\s+/g, " ").trim());
  const rows = report.checks.flatMap(({ hop, status, message, fix }) => [
    [status, hop, toLine(message)],
    ...(fix === undefined ? [] : [["", "", `Fix: ${toLine(fix)}`]]),
  ]);
  const lines = formatTable(rows, 2).map((line) =>
    line.replace(/^\w+/, (status) => paint(status as StatusName, status)),
  );

  return [...lines, "", paint(report.ok ? "ok" : "failed", formatSummary(report)), ""].join("\n");
}

function formatSummary({ ok, interrupted, stack, component, datacenter, checks }: VerifyResult): string {
  const name = `${component === undefined ? stack : `${stack}, ${component}`} (datacenter ${datacenter})`;
  if (interrupted) return `${name}: interrupted`;

  const brokenHops = new Set(checks.filter(({ status }) => status === "failed").map(({ hop }) => hop));
  if (!ok) return `${name}: FAILED at ${[...brokenHops].join(", ")}`;

  const warnings = checks.filter(({ status }) => status === "warning").length;
  return warnings === 0 ? `${name}: verified` : `${name}: verified, with ${formatCount(warnings, "warning")}`;
}
