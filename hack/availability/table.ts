import { Figures, secondsPerSample } from "../../test/support/e2e/samples";
import { removalNote, ScenarioResult } from "../../test/support/scenarios/pods/scenario";
import { formatMarkdownTable } from "../bench/markdown";
import { findHeading, headings } from "./groups";

/** The label of each deployment by its field in a row, in the order of the figures in a cell. */
const deploymentLabels = { result: "cache on", withoutCache: "cache off", baseline: "hand-built" } as const;

export type DeploymentKey = keyof typeof deploymentLabels;

export const deploymentKeys = Object.keys(deploymentLabels) as DeploymentKey[];

/** `withoutController` is the deployment of `result` again, with the hooks in place of the controller. */
export type ResultKey = DeploymentKey | "withoutController";

export const resultLabels = { ...deploymentLabels, withoutController: "controller off" } as const;

const resultKeys = Object.keys(resultLabels) as ResultKey[];

interface Result extends ScenarioResult {
  readonly host: string;
  /** The host's load average when the event ended. Durations are too long if it exceeds the number of cores. */
  readonly load: number;
}

/** A deployment has no result if it does not support the event, or if it has an error. */
export interface Row extends Partial<Record<ResultKey, Result>> {
  readonly event: string;
  /** Why the event could not be measured. */
  errors?: Partial<Record<ResultKey, string>>;
}

const columns: readonly (readonly [title: string, key: keyof Figures])[] = [
  ["Failed calls", "failedCalls"],
  ["Failed DNS lookups", "failedDns"],
  ["Failed HTTP lookups", "failedHttp"],
  ["Failed KV reads", "failedKv"],
  ["Failed pod starts", "failedStarts"],
  ["Failed background requests", "failedBackground"],
  ["Healthy instance missing (s)", "missingSeconds"],
  ["Dead instance served (s)", "deadSeconds"],
];

/** Formats the availability table. Each cell has a figure for each deployment. */
export function formatTable(rows: readonly Row[]): string {
  const header = ["Event", ...columns.map(([title]) => title), "Notes"];
  return formatMarkdownTable(header, rows.map(formatRow));
}

function formatRow(row: Row): string[] {
  const formatCell = (figure: keyof Figures): string =>
    deploymentKeys.map((key) => row[key]?.figures[figure] ?? (row.errors?.[key] ? "?" : "–")).join("/");

  const notes = resultKeys.flatMap((key) => {
    const calls = key === "withoutController" && row[key] && `traffic lost: ${formatCalls(row, key)}`;
    const missed = listMissedTargets(row, key).map((target) => `**target missed: ${target}**`);
    const parts = [calls, row[key]?.note, row.errors?.[key] && "**not measured**", ...missed].filter(Boolean);
    return parts.length > 0 ? [`${resultLabels[key]}: ${parts.join(", ")}`] : [];
  });
  return [row.event, ...columns.map(([, figure]) => formatCell(figure)), notes.join("; ")];
}

/** The results that serve as a comparison have no targets. */
function listMissedTargets(row: Row, key: ResultKey): readonly string[] {
  return key === "baseline" || key === "withoutController" ? [] : (row[key]?.missedTargets ?? []);
}

/** Lists the figures in which this program, with the cache and the controller, is worse than another result. */
export function listWorseFigures(rows: readonly Row[], other: ResultKey): string[] {
  return rows.flatMap(({ event, result, [other]: compared }) =>
    columns
      .filter(([, key]) => result && compared && result.figures[key] > compared.figures[key])
      .map(([title]) => `${event}: ${title}`),
  );
}

/** Lists each missed target, and each event that could not be measured. */
export function listFailures(rows: readonly Row[]): string[] {
  return rows.flatMap((row) =>
    resultKeys.flatMap((key) => {
      const missed = listMissedTargets(row, key).map((target) => `target missed: ${target}`);
      const failures = row.errors?.[key] === undefined ? missed : ["not measured"];
      return failures.map((failure) => `${row.event} (${resultLabels[key]}): ${failure}`);
    }),
  );
}

/** Each of the testbed's three nodes has a probe. */
const callsPerSecond = 3 / secondsPerSample;

/** How long a total outage would take to fail as many calls. Unlike a percentage, it does not depend on how long we watch. */
function getSecondsLost(row: Row, key: ResultKey = "result"): number {
  return (row[key]?.figures.failedCalls ?? 0) / callsPerSecond;
}

function formatCalls(row: Row, key: ResultKey): string {
  const result = row[key];
  if (result === undefined) return "–";

  const { failedCalls, samples } = result.figures;
  const seconds = Number(getSecondsLost(row, key).toFixed(1));
  const parts = [`${seconds} s (${failedCalls} of ${samples})`];
  if (!result.hasRecovered) parts.push(describeLastingFault(result.figures));
  if (listMissedTargets(row, key).length > 0) parts.push("**misses a target**");
  return parts.join(", ");
}

/** A missing instance need not fail a call, because the other instance gets them all. */
function describeLastingFault({ missingSeconds, deadSeconds }: Figures): string {
  return missingSeconds > deadSeconds
    ? "but **a healthy instance stays unlisted**"
    : "and **a dead instance stays listed**";
}

/** Formats the manual's tables: the traffic lost in each event, worst first, beside the hand-built deployment's. */
export function formatSummary(rows: readonly Row[]): string {
  const worstFirst = rows.filter((row) => !isUneventful(row)).sort((a, b) => getSecondsLost(b) - getSecondsLost(a));

  const sections = headings.flatMap((heading) => {
    const cells = worstFirst
      .filter(({ event }) => findHeading(event) === heading)
      .map((row) => [row.event, formatCalls(row, "result"), formatCalls(row, "baseline")]);
    if (cells.length === 0) return [];

    return `## ${heading}\n\n${formatMarkdownTable(["Event", "Traffic lost", "Hand-built"], cells)}`;
  });

  const omitted = rows.length - worstFirst.length;
  const rest = `In ${omitted} more events, which have no hand-built comparison, no call failed. [availability.json](availability.json) lists them.`;
  return [...(omitted > 0 ? [rest] : []), ...sections].join("\n\n");
}

/** Whether its row would only say that no call has failed. */
function isUneventful(row: Row): boolean {
  const isClean = row.result?.hasRecovered === true && listMissedTargets(row, "result").length === 0;
  return isClean && getSecondsLost(row) === 0 && row.baseline === undefined;
}

/** Formats the manual's table of how soon a dead instance leaves discovery. */
export function formatRemovalTimes(rows: readonly Row[]): string {
  const cells = rows.flatMap(({ event, result }) =>
    result?.note.startsWith(removalNote) ? [[event, result.note.slice(removalNote.length), String(result.load)]] : [],
  );
  return formatMarkdownTable(["Event", "Gone from HTTP lookups", "Load average"], cells);
}

/** Formats the manual's table of the events that were also measured without the controller. */
export function formatComparison(rows: readonly Row[]): string {
  const formatCells = (row: Row, key: ResultKey): string[] => [
    formatCalls(row, key),
    `${row[key]?.figures.missingSeconds ?? "–"} s`,
  ];

  return formatMarkdownTable(
    ["Event", "Traffic lost", "Healthy instance missing", "Traffic lost, hooks", "Healthy instance missing, hooks"],
    rows
      .filter((row) => row.withoutController !== undefined)
      .map((row) => [row.event, ...formatCells(row, "result"), ...formatCells(row, "withoutController")]),
  );
}
