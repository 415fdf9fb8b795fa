import { renderScript } from "../render-script";
import { LogLine, LogRange, LogReader, splitLines, toUtc } from "./reader";

/** The server waits this long for a new entry, so that following a quiet log adds few commands to the history. */
const waitSeconds = 20;

const cursorPrefix = "-- cursor: ";

/** @param runScript runs a script on the server */
export function createJournalReader(
  runScript: (script: string) => Promise<string>,
  unit: string,
  { lines, since }: LogRange,
): LogReader {
  const sinceSeconds = Math.floor((since?.getTime() ?? 0) / 1000);
  let cursor: string | undefined;

  return async () => {
    // Without a cursor, the range is still empty.
    const args =
      cursor === undefined
        ? ["tail", unit, String(lines), String(sinceSeconds)]
        : ["next", unit, cursor, String(waitSeconds)];

    const journal = parseJournal(await runScript(renderScript("remote/diagnostics/journal.sh", args)));
    cursor = journal.cursor ?? cursor;
    return journal.lines;
  };
}

/** Parses `journalctl --output short-iso --show-cursor`, which indents the further lines of a message. */
export function parseJournal(output: string): { lines: LogLine[]; cursor: string | undefined } {
  const lines: LogLine[] = [];
  let cursor: string | undefined;

  for (const text of splitLines(output)) {
    if (text.startsWith(cursorPrefix)) cursor = text.slice(cursorPrefix.length);
    // Also "-- Boot … --" and "-- No entries --".
    if (text.startsWith("-- ")) continue;

    const [, time, source, message = ""] = /^(\d{4}-\S+) \S+ (.+?): ?(.*)$/s.exec(text) ?? [];
    const previous = lines.at(-1);
    lines.push(
      time === undefined
        ? { time: previous?.time, source: previous?.source, message: text.trimStart() }
        : { time: toUtc(time), source, message },
    );
  }
  return { lines, cursor };
}
