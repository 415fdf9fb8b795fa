// Judges the messages and heartbeats of a timeline by what a client has seen.

import { History, isServerFault, Message, sampleSeconds, Timeline } from "./timeline";

type Sample = History["samples"][number];
type Measure = (sample: Sample) => number;

/** The servers check every 15 seconds, and a run that waits for timeouts takes as long again. */
const graceSeconds = 30;
/** Twice the heartbeat's interval. */
const stoppedSeconds = 120;
/** A fault that returns after the cluster has been healthy for this long is a new incident. */
const healthySeconds = 300 - graceSeconds;

const isAboutWrites = ({ alert }: Message): boolean => ["ConsulNoLeader", "ConsulWritesFailing"].includes(alert);
const getIncident = (message: Message): string =>
  `${isAboutWrites(message) ? "writes" : message.alert}/${message.server}`;
const failedWrites: Measure = ({ failed }) => failed;
const absenceOf =
  (server: string): Measure =>
  ({ absent }) =>
    Number(absent.includes(server));

export function findViolations(timeline: Timeline, history: History): string[] {
  const isUpdate = timeline.faults.some(({ kind }) => kind === "update");
  const servers = Array.from({ length: timeline.servers }, (_, i) => `server-${i + 1}`);

  const findUnreported = (server: string) =>
    findSilence(timeline, history, `${server} is mostly absent`, 300, absenceOf(server), server);
  const unexpected = history.messages.filter(({ alert }) => alert !== "ConsulSnapshotOld" || !hasWrongClock(timeline));

  return [
    ...findSilence(timeline, history, "most writes fail", 180, failedWrites),
    ...(isUpdate
      ? unexpected.map(({ at, summary }) => `${at}: an update sent "${summary}"`)
      : servers.flatMap(findUnreported)),
    ...(isUpdate && hasFalseAlarm(timeline, history) ? ["an update stopped the heartbeat"] : []),
    ...findFloods(timeline, history),
    ...findFalseMessages(history),
  ];
}

/** Whether the heartbeat pauses for the five minutes that the manual allows, although messages can be sent. */
function hasFalseAlarm({ faults, seconds }: Timeline, { heartbeats }: History): boolean {
  const times = [0, ...heartbeats.toSorted((a, b) => a - b), seconds];
  const isUndisturbed = faults.every((fault) => isServerFault(fault) || fault.kind === "update");
  return isUndisturbed && times.some((at, i) => (times[i + 1] ?? at) - at >= 300);
}

/** Such a server takes the last snapshot for an old one, which is an incident like any other. */
function hasWrongClock({ faults }: Timeline): boolean {
  return faults.some(({ offset = 0 }) => offset > 86_400);
}

function getMean({ samples }: History, measure: Measure, start: number, end: number): number {
  const getIndex = (at: number): number => Math.max(Math.ceil(at / sampleSeconds), 0);
  const values = samples.slice(getIndex(start), getIndex(end)).map(measure);
  return values.reduce((sum, value) => sum + value, 0) / Math.max(values.length, 1);
}

/** Returns the first period in which the fault was mostly present, and neither a message nor the heartbeat showed it. */
function findSilence(
  timeline: Timeline,
  history: History,
  fault: string,
  seconds: number,
  measure: Measure,
  server = "",
): string[] {
  const relevant = history.messages.filter((message) => isAboutWrites(message) || message.server === server);

  for (let start = 0; start + seconds + graceSeconds <= timeline.seconds; start += 15) {
    const deadline = start + seconds + graceSeconds;
    if (getMean(history, measure, start, start + seconds) <= 0.5) continue;
    if (isOpen(relevant, start, deadline)) continue;

    if (!hasHeartbeatStopped(timeline, history, start, deadline)) {
      return [`${start}: ${fault} for ${seconds} s, with no message, and the heartbeat continues`];
    }
    if (isMessageRequired(timeline)) return [`${start}: ${fault} for ${seconds} s, and only the heartbeat shows it`];
  }
  return [];
}

/** Not everybody has a heartbeat, so it is no substitute for a message about a single fault and a working receiver. */
function isMessageRequired({ faults }: Timeline): boolean {
  return faults.filter(({ kind }) => kind !== "clock").length === 1 && faults.some(isServerFault);
}

/** Whether an incident was reported before `end`, and not resolved before `start`. */
function isOpen(messages: readonly Message[], start: number, end: number): boolean {
  const isResolved = (firing: Message): boolean =>
    messages.some(
      (message) =>
        message.status === "resolved" &&
        getIncident(message) === getIncident(firing) &&
        firing.at < message.at &&
        message.at < start,
    );
  return messages.some((message) => message.status === "firing" && message.at <= end && !isResolved(message));
}

function hasHeartbeatStopped({ seconds }: Timeline, { heartbeats }: History, start: number, end: number): boolean {
  const times = [0, ...heartbeats.toSorted((a, b) => a - b), seconds];
  return times.some((at, i) => at <= end && (times[i + 1] ?? at) - Math.max(at, start) >= stoppedSeconds);
}

function findFloods({ faults }: Timeline, history: History): string[] {
  // No server can learn what was sent on the other side of a complete partition, so each side counts separately.
  const isCutOff = (sender: string) =>
    faults.some(({ kind, server }) => kind === "cut" && `server-${server}` === sender);
  const getSource = (message: Message): string =>
    getIncident(message) + (isAboutWrites(message) && isCutOff(message.sender) ? ` from ${message.sender}` : "");

  return [...new Set(history.messages.map(getSource))].flatMap((incident) => {
    const messages = history.messages.filter((message) => getSource(message) === incident);
    const countInHour = (first: Message) => messages.filter(({ at }) => first.at <= at && at < first.at + 3600);

    // A recovery that findFalseMessages accepts ends an incident. The next one must then stay open for the hour.
    const isFlood = (hour: readonly Message[]): boolean => {
      const recovery = hour.findIndex(({ status }) => status === "resolved") + 1;
      return recovery === 0 ? hour.length > 2 : recovery > 2 || hour.length - recovery > 2;
    };
    const flood = messages.map(countInHour).find(isFlood);
    return flood === undefined
      ? []
      : [`${incident}: ${flood.map(({ status, at }) => `${status} at ${at}`).join(", ")}`];
  });
}

/** Finds servers that were blamed although present, and recoveries that were reported while the fault went on. */
function findFalseMessages(history: History): string[] {
  const isFalse = (message: Message): boolean => {
    const { at, status, alert, server } = message;
    if (alert === "ConsulServerDown") {
      const absence = getMean(history, absenceOf(server), at - healthySeconds, at);
      return status === "resolved" ? absence > 0.2 : absence === 0;
    }

    const isOutageResolved = isAboutWrites(message) && server === "" && status === "resolved";
    return isOutageResolved && getMean(history, ({ failed }) => Number(failed > 0.5), at - healthySeconds, at) > 0.2;
  };
  return history.messages.filter(isFalse).map(({ at, status, summary }) => `${at}: false ${status}: ${summary}`);
}
