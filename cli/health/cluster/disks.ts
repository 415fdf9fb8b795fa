// The servers' data disks, and the system disks of instances.

import { formatDocsPath } from "../../../lib/util/hints";
import type { Stack } from "../../deployment/stack";
import { Finding, withRunbook } from "../../report/finding";
import type { Capacity, QueriedServer } from "./query";

/**
 * Raft and a snapshot need this fraction of the data disk to be free. snapshot.sh reserves the same amount, and the
 * alerts use it for both disks.
 */
const minFree = 0.1;

/** The errors of a Cloud Assistant agent that cannot store a command (docs/contributing/assumptions/cloud.md). */
const noSpacePattern = /NoEnoughSpace|no space left on device/i;

const systemDiskHint = "delete files there, before an update or a reboot needs the room";

export function getFreeFraction(capacity: Capacity | undefined): number | undefined {
  return capacity && capacity.free / capacity.size;
}

export function lacksSpaceForCommands({ view }: Pick<QueriedServer, "view">): boolean {
  return view !== undefined && "problem" in view && noSpacePattern.test(view.problem);
}

export function findDiskProblems(server: QueriedServer, { settings }: Stack): Finding[] {
  const runbook = formatDocsPath("runbooks/disk-full.md");
  const isInstance = settings.servers?.platform === "ecs";

  return [
    ...withRunbook(runbook, findDataDiskProblems(server)),
    ...withRunbook(`${runbook}#free-the-system-disk`, isInstance ? findSystemDiskProblems(server) : []),
  ];
}

function findDataDiskProblems({ name, facts }: QueriedServer): string[] {
  const shortage = describeShortage(facts?.disk, facts?.inodes);
  return shortage === undefined ? [] : [`${name} is low on ${shortage}: expand the data disk or keep fewer snapshots`];
}

function findSystemDiskProblems({ name, view, facts }: QueriedServer): string[] {
  if (lacksSpaceForCommands({ view })) {
    return [`${name} cannot run commands, because its system disk or /run is full: ${systemDiskHint}`];
  }
  if (facts === undefined) return [];
  if (facts.systemDisk === undefined) return [`${name} does not report the size of its system disk: run \`df\` there`];

  const shortage = describeShortage(facts.systemDisk, facts.systemInodes);
  return shortage === undefined ? [] : [`the system disk of ${name} is low on ${shortage}: ${systemDiskHint}`];
}

function describeShortage(space: Capacity | undefined, inodes: Capacity | undefined): string | undefined {
  const shortages = Object.entries({ "disk space": space, inodes }).flatMap(([resource, capacity]) => {
    const free = getFreeFraction(capacity);
    return free !== undefined && free < minFree ? [`${resource} (${Math.round(free * 100)}% free)`] : [];
  });
  return shortages.length === 0 ? undefined : shortages.join(" and ");
}
