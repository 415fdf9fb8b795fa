// Merges a stack's exports into the exported-services config entry, which may also hold exports of other owners.

import { isManaged, Labels, managedLabel, Peer } from "./model";

interface Consumer {
  readonly Peer?: string;
}

interface ExportedService {
  readonly Name: string;
  readonly Consumers?: readonly Consumer[] | null;
}

/** Fields that are not listed here are preserved. */
export interface ExportsEntry {
  readonly Kind: string;
  readonly Name: string;
  readonly Services?: readonly ExportedService[] | null;
  readonly Meta?: Labels | null;
  readonly ModifyIndex?: number;
}

export type Exports = readonly Pick<Peer, "name" | "exportedServices">[];

/**
 * @param previous what the stack may have exported before
 * @returns `live` itself if the stack has no part in it, and undefined if there is to be no entry
 */
export function mergeExports(
  live: ExportsEntry | undefined,
  previous: Exports,
  desired: Exports,
): ExportsEntry | undefined {
  const hasExports = desired.some(({ exportedServices }) => exportedServices.length > 0);
  // Without the label, someone has replaced the entry, and everything in it is theirs.
  const isShared = live !== undefined && isManaged(live);
  if (!hasExports && !isShared) return live;

  const isObsolete = (service: string, { Peer }: Consumer): boolean =>
    isShared && includesExport(previous, service, Peer) && !includesExport(desired, service, Peer);
  const remaining = (live?.Services ?? [])
    .map((service) => ({
      ...service,
      Consumers: (service.Consumers ?? []).filter((consumer) => !isObsolete(service.Name, consumer)),
    }))
    .filter(({ Consumers }) => Consumers.length > 0);

  const Services = addExports(remaining, desired);
  if (Services.length === 0) return undefined;

  const otherLabels = Object.entries(live?.Meta ?? {}).filter(([key]) => key !== managedLabel.key);
  const ownLabels = hasExports ? [[managedLabel.key, managedLabel.value] as const] : [];
  const Meta = Object.fromEntries([...otherLabels, ...ownLabels]);
  return { Kind: "exported-services", Name: "default", ...live, Services, Meta };
}

function includesExport(exports: Exports, service: string, peer: string | undefined): boolean {
  return exports.some(({ name, exportedServices }) => name === peer && exportedServices.includes(service));
}

function addExports(existing: readonly { Name: string; Consumers: Consumer[] }[], desired: Exports): ExportedService[] {
  const services = existing.map((service) => ({ ...service, Consumers: [...service.Consumers] }));

  for (const { name: peer, exportedServices } of desired) {
    for (const name of exportedServices) {
      const matches = services.filter(({ Name }) => Name === name);
      if (matches.some(({ Consumers }) => Consumers.some(({ Peer }) => Peer === peer))) continue;

      if (matches[0]) matches[0].Consumers.push({ Peer: peer });
      else services.push({ Name: name, Consumers: [{ Peer: peer }] });
    }
  }
  return services;
}
