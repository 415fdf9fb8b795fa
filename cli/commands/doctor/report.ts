import { styleText } from "util";
import type { Money } from "../../../lib/alicloud/account-queries";
import { escapeControlCharacters } from "../../../lib/util/escape";
import { formatDocsPath, formatUpCommand } from "../../../lib/util/hints";
import { getExitCode, Report } from "../../report/define-report";
import { Check, FindingStatus } from "../../report/finding";

/** The output of `--json`. */
export interface DoctorResult {
  /** Whether the exit code is 0. */
  readonly ok: boolean;
  readonly stack: string;
  readonly checks: readonly (Check & { readonly docs: string })[];
  /** The number of results with each status. */
  readonly summary: Readonly<Record<FindingStatus, number>>;
  readonly skipped: readonly string[];
  /** Of the ECS servers. Null if the stack has none, or if the price is unknown. */
  readonly monthlyCost: Money | null;
}

interface Results {
  readonly stack: string;
  readonly checks: readonly Check[];
  readonly skip: readonly string[];
  readonly allowUnknown: boolean;
  readonly monthlyCost: Money | undefined;
  /** Masked wherever they occur. */
  readonly secrets: readonly string[];
}

/** A shorter secret would also match parts of ordinary words. */
const minSecretLength = 4;

export function createResult({ stack, checks, skip, allowUnknown, monthlyCost, secrets }: Results): DoctorResult {
  const masked = secrets.filter(({ length }) => length >= minSecretLength).sort((a, b) => b.length - a.length);
  const clean = (text: string) => masked.reduce((result, secret) => result.replaceAll(secret, "[secret]"), text);

  const count = (wanted: FindingStatus) => checks.filter(({ status }) => status === wanted).length;
  const summary = { ok: count("ok"), warn: count("warn"), fail: count("fail"), unknown: count("unknown") };

  return {
    ok: getExitCode({ findings: checks, tolerated: listTolerated(allowUnknown) }) === 0,
    stack,
    checks: checks.map(({ id, status, message, fix, permission, advisory }) => ({
      id,
      status,
      message: clean(message),
      ...(fix === undefined ? {} : { fix: clean(fix) }),
      ...(permission === undefined ? {} : { permission }),
      ...(advisory === undefined ? {} : { advisory }),
      docs: formatDocsPath(`reference/checks.md#${id}`),
    })),
    summary,
    skipped: skip,
    monthlyCost: monthlyCost ?? null,
  };
}

export function toReport(result: DoctorResult, allowUnknown = false): Report {
  return {
    findings: result.checks,
    tolerated: listTolerated(allowUnknown),
    json: result,
    formatText: (colours) => formatResult(result, colours),
  };
}

function listTolerated(allowUnknown: boolean): FindingStatus[] {
  return allowUnknown ? ["unknown"] : [];
}

const statusColours = { ok: "green", warn: "yellow", fail: "red", unknown: "cyan" } as const;
const statusWidth = "unknown  ".length;
const maxAlikeRows = 3;

/** A result in the text report. It stands for one check, or for several. */
interface Row extends Pick<Check, "id" | "status" | "message"> {
  readonly fix?: string | undefined;
  readonly docs?: string;
}

function formatResult(report: DoctorResult, colours: boolean): string {
  const rows = foldBlockedChecks(report.checks);
  const idWidth = Math.max(...rows.map(({ id }) => id.length), 0) + 2;
  const indent = " ".repeat(statusWidth + idWidth);

  const lines = rows.flatMap(({ id, status, message, fix, docs }, i) => {
    const label = status.padEnd(statusWidth);
    const result = `${colours ? styleText(statusColours[status], label) : label}${id.padEnd(idWidth)}${escape(message)}`;

    // One cause often blocks several checks in a row. Its fix is printed once.
    const next = rows[i + 1];
    const isRepeated = status === "unknown" && next?.status === status && next.fix === fix;
    if (fix === undefined || isRepeated) return [result];
    return [result, `${indent}Fix: ${escape(fix)}`, ...(docs === undefined ? [] : [`${indent}See ${docs}`])];
  });

  return `${[...lines, "", formatSummary(report)].join("\n")}\n`;
}

/** Replaces the checks that are unknown for the same reason by one row, if there are many. */
function foldBlockedChecks(checks: DoctorResult["checks"]): Row[] {
  return checks.flatMap((check): Row[] => {
    const { status, message, fix } = check;
    const alike = checks.filter((other) => other.status === "unknown" && other.message === message);
    if (status !== "unknown" || alike.length <= maxAlikeRows) return [check];

    return check === alike[0] ? [{ id: `${alike.length} checks`, status, message, fix }] : [];
  });
}

/** Names and messages come from the cloud and the cluster. */
function escape(text: string): string {
  return escapeControlCharacters(text, "");
}

function formatSummary({ stack, summary, skipped }: DoctorResult): string {
  const counts = `${summary.ok} ok, ${summary.fail} failed, ${summary.warn} with warnings, ${summary.unknown} unknown`;
  const skippedNote = skipped.length > 0 ? `, skipped ${skipped.join(", ")}` : "";

  let advice = `Next: ${formatUpCommand(stack)}`;
  if (summary.fail > 0) advice = "Fix the failures before you run `pulumi up`.";
  else if (summary.unknown > 0) advice = "Nothing failed, but not everything could be checked.";
  return `${stack}: ${counts}${skippedNote}. ${advice}`;
}
