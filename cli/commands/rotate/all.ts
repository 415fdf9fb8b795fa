// Which rotations `rotate all` still has to run. The settings show how far one rotation has come, but not whether a
// credential was replaced by this run or a year ago. So the stack file records the generations that the run will reach.

import { formatCommand } from "../../../lib/util/hints";
import { formatStackOptions } from "../../deployment/hints";
import type { DeployTargets } from "../../operation/targets";
import { parseConfigValue, targetGenerationsKey } from "../../project/stack-file";
import { listAppRotations } from "./app-token";
import { mergeApps } from "./app-tokens";
import { clusterCredentials } from "./credentials";
import { inspectManagementToken } from "./management-token";
import { isNewRotation, Rotation } from "./phases";
import { inspectClusterCredential, Subject } from "./subject";

/** By the name of the credential, which for an application's token is `STACK/APPLICATION`. */
type TargetGenerations = Readonly<Record<string, number | undefined>>;

interface RemainingRotations {
  readonly subjects: readonly Subject[];
  /** What a new run has to record. Undefined if it resumes an earlier one. */
  readonly record?: TargetGenerations;
}

interface Candidate {
  readonly key: string;
  readonly rotation: Rotation;
  /** The arguments of `rotate` for this credential alone. */
  readonly args: string;
}

/** @throws if a new run finds another rotation under way, whose new credential may have leaked too */
export async function inspectAll(targets: DeployTargets): Promise<RemainingRotations> {
  const [{ deployment }] = targets;

  const cluster: (Candidate & { subject: Subject })[] = [];
  for (const key of clusterCredentials) {
    const subject = await (key === "management-token"
      ? inspectManagementToken(targets)
      : inspectClusterCredential(key, targets));
    cluster.push({ key, subject, rotation: subject.rotation, args: `${key} ${formatStackOptions(deployment)}` });
  }
  const apps = (await Promise.all(targets.map(listAppRotations))).flat().map((entry) => ({
    ...entry,
    key: `${entry.target.deployment.name}/${entry.app.name}`,
    args: `app-tokens ${formatStackOptions(entry.target.deployment)}`,
  }));

  const recorded = parseConfigValue(deployment.pulumiConfig ?? {}, targetGenerationsKey) as
    TargetGenerations | undefined;
  const generations = recorded ?? planGenerations([...cluster, ...apps]);
  const remains = ({ key, rotation }: Candidate): boolean => (rotation.generation ?? 0) <= (generations[key] ?? 0);

  const subjects = cluster.filter(remains).map(({ subject }) => subject);
  for (const [target, entries] of Map.groupBy(apps.filter(remains), (entry) => entry.target)) {
    subjects.push(await mergeApps(target, entries, false));
  }
  return recorded === undefined ? { subjects, record: generations } : { subjects };
}

function planGenerations(candidates: readonly Candidate[]): TargetGenerations {
  const unfinished = candidates.filter(({ rotation }) => !isNewRotation(rotation));
  if (unfinished.length > 0) {
    const commands = new Set(unfinished.map(({ args }) => `\`${formatCommand("rotate", args)}\``));
    throw new Error(
      `another rotation is under way. Finish it with ${[...commands].join(" and ")}, then run this command again`,
    );
  }
  return Object.fromEntries(candidates.map(({ key, rotation }) => [key, rotation.generation]));
}
