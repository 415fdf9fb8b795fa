import { defaultDrainSeconds } from "./apps";
import { isFollowed } from "./controller";
import { findOverlaps, Overlap } from "./name-overlaps";
import type { Settings } from "./schema";
import { formatNames } from "../lib/util/names";
import { groupBy } from "../lib/util/collections";

/** Entries of `apps` and `logins` that grant more, or do less, than they seem to. */
export function collectAppWarnings(settings: Settings): string[] {
  const overlapsByPrefix = groupBy(findOverlaps(settings), ({ entry, field, prefix }) => `${entry}.${field} ${prefix}`);
  const undrained = (settings.apps ?? []).filter(
    (app) => app.drainSeconds !== defaultDrainSeconds && !isFollowed(settings, app),
  );

  return [
    ...[...overlapsByPrefix].map(([subject, overlaps]) => formatOverlaps(subject, overlaps)),
    ...undrained.map(
      ({ name, drainSeconds }) =>
        `consul:apps[${name}].drainSeconds ${drainSeconds} has no effect: it needs consul:agents.controller, and an entry with a namespace and a service. Add those, or remove it`,
    ),
  ];
}

function formatOverlaps(subject: string, overlaps: readonly Overlap[]): string {
  const names = formatNames(overlaps.map(({ name, owner }) => `${name} of ${owner}`));
  return `${subject} also covers ${names}. Unless they are meant to share that, use a longer prefix or another name`;
}
