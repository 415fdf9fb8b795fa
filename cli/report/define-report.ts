import type { Command, OptionValues } from "@commander-js/extra-typings";
import { constants } from "os";
import { escapeControlCharacters } from "../../lib/util/escape";
import { defineCommand, Invocation, Subcommand } from "../framework/command";
import { stdoutHasColours } from "../framework/output";
import { Finding, FindingStatus, hasFailure } from "./finding";

/** What a command found, and its two output formats. */
export interface Report<Json = unknown> {
  readonly findings: readonly Finding[];
  /** Findings with these statuses do not affect the exit code. */
  readonly tolerated?: readonly FindingStatus[];
  readonly interruptedBy?: NodeJS.Signals | undefined;
  /** The output of `--json`. Its field names are part of the public API. */
  readonly json: Json;
  readonly formatText: (colours: boolean) => string;
}

type ReportOptions = OptionValues & { readonly json?: boolean | undefined };

/** Defines a command that inspects something. This owns `--json`, printing and the exit code. */
export function defineReport<Args extends unknown[], Options extends ReportOptions>(
  create: () => Command<Args, Options>,
  inspect: (invocation: Omit<Invocation<Args, Options>, "write">) => Promise<Report>,
): Subcommand {
  return defineCommand(create, async (invocation) => printReport(await inspect(invocation), invocation));
}

/** @returns the exit code */
export function printReport(report: Report, { options, write }: Invocation<unknown, ReportOptions>): number {
  write(options.json ? formatEscapedJson(report.json) : report.formatText(stdoutHasColours()));
  return getExitCode(report);
}

/** Exit code 2 is that of a UsageError. */
export function getExitCode({ findings, tolerated = [], interruptedBy }: Omit<Report, "json" | "formatText">): number {
  if (interruptedBy !== undefined) return 128 + constants.signals[interruptedBy];

  const counted = findings.filter(({ status, advisory }) => !advisory && !tolerated.includes(status));
  if (hasFailure(counted)) return 1;
  return counted.some(({ status }) => status === "unknown") ? 3 : 0;
}

/** Formats a value as JSON, escaping characters that a terminal would interpret. */
export function formatEscapedJson(value: unknown): string {
  return `${escapeControlCharacters(JSON.stringify(value, null, 2))}\n`;
}
