import type { LogQuery } from "../../../lib/kubernetes/kubectl";
import { LogLine, LogRange, LogReader, splitLines, toUtc } from "./reader";

/** Polls instead of running `kubectl logs --follow`, which ends when the container restarts or the pod is replaced. */
export function createPodLogReader(
  readLog: (query: LogQuery) => Promise<string>,
  { lines, since }: LogRange,
): LogReader {
  let last: TimedLine | undefined;

  return async () => {
    const query = { tail: last ? -1 : lines, sinceTime: last?.time ?? since?.toISOString() };

    // The API server rounds --since-time down to a second.
    const logged = splitLines(await readLog(query)).map(parseLine);
    const unseen = logged.filter(({ nanoseconds }) => last === undefined || nanoseconds > last.nanoseconds);
    last = unseen.at(-1) ?? last;

    return unseen.map(({ time, message }) => ({ time, message }));
  };
}

interface TimedLine extends LogLine {
  readonly nanoseconds: bigint;
}

/** @throws for a line without a time: the kubelet sends "unable to retrieve container logs" as if it were the log */
function parseLine(text: string): TimedLine {
  const [, seconds, fraction = "", zone = "", message = ""] =
    /^(\d{4}-\d\d-\d\dT[\d:]{8})(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d) ?(.*)$/s.exec(text) ?? [];
  if (seconds === undefined) throw new Error("the kubelet cannot read the container's log at the moment");

  const nanoseconds = BigInt(Date.parse(seconds + zone)) * 1_000_000n + BigInt(fraction.padEnd(9, "0"));
  return { time: toUtc(`${seconds}.${fraction.padEnd(3, "0").slice(0, 3)}${zone}`), nanoseconds, message };
}
