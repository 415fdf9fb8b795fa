/** Turns the samples that pods/probe.js records into the figures of the availability table. */
import { existsSync, readFileSync } from "fs";
import { join } from "path";
import { KubeNode } from "./node";

export const secondsPerSample = 0.5;

export interface Outcome {
  readonly addresses?: readonly string[];
  /** When it succeeded. */
  readonly endTime?: number;
  readonly error?: string;
}

/** One round of a probe. */
export interface Sample {
  readonly time: number;
  /** The status of each recently seen address. Null if it does not respond, or another service does. */
  readonly instances: Readonly<Record<string, { readonly id: string } | null>>;
  readonly dns: Outcome;
  /** Lists only the instances whose checks pass. */
  readonly http: Outcome;
  readonly call: Outcome;
  readonly kv: Outcome;
  /** The requests of a starting pod. Only some rounds send them. */
  readonly start?: Outcome;
  /** The errors of the watches and the health indicator since the previous round. */
  readonly backgroundErrors: readonly string[];
}

export interface Figures {
  /** The number of rounds. Each has one call, one DNS lookup, one HTTP lookup and one KV read. */
  readonly samples: number;
  readonly failedCalls: number;
  /** Includes NXDOMAIN. */
  readonly failedDns: number;
  readonly failedHttp: number;
  readonly failedKv: number;
  readonly failedBackground: number;
  readonly starts: number;
  /** Starts that did not get their configuration, or could not register. */
  readonly failedStarts: number;
  /** Seconds in which a lookup succeeded but lacked a responding instance that it had returned before. */
  readonly missingSeconds: number;
  /** Seconds in which a lookup found no instance at all. */
  readonly emptySeconds: number;
  /** Seconds in which a lookup returned an address that does not respond. */
  readonly deadSeconds: number;
  /** The same without DNS, whose answers are cached. */
  readonly deadHttpSeconds: number;
}

/** Returns a node's samples that started at or after `since`, in order. */
export function readSamples(node: KubeNode, since: number): Sample[] {
  const file = join(node.varLib, "probe/samples.jsonl");
  if (!existsSync(file)) return [];

  // The last line is empty or still being written.
  const lines = readFileSync(file, "utf8").split("\n").slice(0, -1);
  const samples: Sample[] = [];
  for (const line of lines.reverse()) {
    const sample = JSON.parse(line) as Sample;
    if (sample.time < since) break;
    samples.push(sample);
  }
  return samples.reverse();
}

/** Computes the figures of one probe. */
export function summarize(samples: readonly Sample[]): Figures {
  const count = (predicate: (sample: Sample) => boolean) => samples.filter(predicate).length;
  const missing = new Set([...listMissing(samples, "dns"), ...listMissing(samples, "http")]);

  const isEmpty = ({ dns, http }: Sample) => dns.error === "ENOTFOUND" || http.addresses?.length === 0;
  const hasDead = (sample: Sample, kind: "dns" | "http") =>
    (sample[kind].addresses ?? []).some((address) => sample.instances[address] === null);

  return {
    samples: samples.length,
    failedCalls: count(({ call }) => call.error !== undefined),
    failedDns: count(({ dns }) => dns.error !== undefined),
    failedHttp: count(({ http }) => http.error !== undefined),
    failedKv: count(({ kv }) => kv.error !== undefined),
    failedBackground: samples.flatMap(({ backgroundErrors }) => backgroundErrors).length,
    starts: count(({ start }) => start !== undefined),
    failedStarts: count(({ start }) => start?.error !== undefined),
    missingSeconds: missing.size * secondsPerSample,
    emptySeconds: count(isEmpty) * secondsPerSample,
    deadSeconds: count((sample) => hasDead(sample, "dns") || hasDead(sample, "http")) * secondsPerSample,
    deadHttpSeconds: count((sample) => hasDead(sample, "http")) * secondsPerSample,
  };
}

/** An instance that leaves discovery for good and then stops is draining, not missing. */
function listMissing(samples: readonly Sample[], kind: "dns" | "http"): Sample[] {
  /** For each instance that was found, the samples that have lacked it since. */
  const gaps = new Map<string, Sample[]>();
  const missing: Sample[] = [];

  for (const sample of samples) {
    const addresses = sample[kind].error === "ENOTFOUND" ? [] : sample[kind].addresses;

    for (const [address, status] of Object.entries(sample.instances)) {
      if (status === null || addresses === undefined) continue;

      if (addresses.includes(address)) {
        missing.push(...(gaps.get(status.id) ?? []));
        gaps.set(status.id, []);
      } else {
        gaps.get(status.id)?.push(sample);
      }
    }
  }

  const running = Object.values(samples.at(-1)?.instances ?? {});
  return [...missing, ...running.flatMap((status) => gaps.get(status?.id ?? "") ?? [])];
}

/** Combines the figures of several probes: counts are added, and durations are those of the worst probe. */
export function combine(all: readonly Figures[]): Figures {
  const sum = (key: keyof Figures) => all.reduce((total, figures) => total + figures[key], 0);
  const max = (key: keyof Figures) => Math.max(0, ...all.map((figures) => figures[key]));

  return {
    samples: sum("samples"),
    failedCalls: sum("failedCalls"),
    failedDns: sum("failedDns"),
    failedHttp: sum("failedHttp"),
    failedKv: sum("failedKv"),
    failedBackground: sum("failedBackground"),
    starts: sum("starts"),
    failedStarts: sum("failedStarts"),
    missingSeconds: max("missingSeconds"),
    emptySeconds: max("emptySeconds"),
    deadSeconds: max("deadSeconds"),
    deadHttpSeconds: max("deadHttpSeconds"),
  };
}

/** Whether every operation succeeded, and both lookups returned exactly these addresses. */
export function isCorrect({ dns, http, call, kv, start }: Sample, addresses: readonly string[]): boolean {
  const expected = [...addresses].sort().join();
  return (
    [call, kv, start].every((outcome) => outcome?.error === undefined) &&
    [dns, http].every((lookup) => [...(lookup.addresses ?? [])].sort().join() === expected)
  );
}

/** Lists each change in a probe's results, for a failure report. */
export function formatChanges(samples: readonly Sample[]): string[] {
  const format = ({ addresses, error }: Outcome) => error ?? `[${[...(addresses ?? [])].sort().join()}]`;
  const firstTime = samples[0]?.time ?? 0;
  let previous = "";

  return samples.flatMap(({ time, dns, http, call, kv, start, backgroundErrors }) => {
    const state = [
      `dns ${format(dns)}, http ${format(http)}, call ${call.error ?? "ok"}, kv ${kv.error ?? "ok"}`,
      ...(start?.error === undefined ? [] : [`start ${start.error}`]),
      ...backgroundErrors,
    ].join(", ");
    const changed = state !== previous;
    previous = state;
    return changed ? [`${((time - firstTime) / 1000).toFixed(1)} s: ${state}`] : [];
  });
}
