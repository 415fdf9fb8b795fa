// Consul, Pulumi and Kubernetes are Go programs. These variables make them use less CPU time.

import { isWeeklyRun } from "./scope";

const rareCollections = { GOGC: "300" };

/** Dozens of mostly idle processes share the cores. With more threads, each spends time on waking its others. */
const oneThread = { GOMAXPROCS: "1" };

/** For the programs that the tests start themselves. */
export const goEnv: Readonly<Record<string, string>> = { ...rareCollections, ...(isWeeklyRun ? {} : oneThread) };

/** `NAME=VALUE` entries for pods and instances. The weekly run and the measurements leave them as they are in production. */
export const guestGoEnv: readonly string[] = isWeeklyRun ? [] : Object.entries(goEnv).map((entry) => entry.join("="));
