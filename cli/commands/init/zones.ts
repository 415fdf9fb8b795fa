import { canEncryptSystemDisk } from "../../../lib/alicloud/regions";
import { getAddressRange } from "../../../lib/util/ip";
import { Offer } from "./hardware";
import { Server, VSwitch } from "./model";

const serverCount = 3;

/** Lower is better: first a route to the internet, then no other stack's trust, then the least competition for addresses. */
function rankVswitch({ reachesInternet, shared, usedBy }: VSwitch): number {
  return (reachesInternet === false ? 8 : 0) + (shared ? 4 : 0) + (usedBy.pods ? 2 : 0) + (usedBy.nodes ? 1 : 0);
}

/** Groups the vSwitches that can take a server by zone. The best zone, and the best vSwitch of each, come first. */
export function groupUsableVswitches(vswitches: readonly VSwitch[]): Map<string, VSwitch[]> {
  const ranked = vswitches
    .filter(({ freeAddressCount, shared }) => freeAddressCount > 0 && !shared?.isExcluded)
    .sort(
      (a, b) => rankVswitch(a) - rankVswitch(b) || b.freeAddressCount - a.freeAddressCount || a.id.localeCompare(b.id),
    );
  return Map.groupBy(ranked, ({ zone }) => zone);
}

/** Returns up to three of the zones that an offer covers. Zones without encryption are a last resort. */
export function chooseZones(offer: Offer, zones: readonly string[], allowUnencrypted: boolean): string[] {
  const inStock = zones.filter((zone) => offer.zones.includes(zone));
  const unencrypted = allowUnencrypted ? inStock.filter((zone) => !canEncryptSystemDisk(zone)) : [];
  return [...inStock.filter(canEncryptSystemDisk), ...unencrypted].slice(0, serverCount).sort();
}

export function survivesZoneOutage(zones: readonly string[]): boolean {
  return new Set(zones).size >= serverCount;
}

/** Each probe is an API call, so a larger vSwitch is sampled. */
const maxProbes = 256;

/** Lists addresses to try from the top down, without the first and last three, which Alibaba Cloud reserves. */
function listCandidateAddresses(cidr: string): string[] {
  const [first, last] = getAddressRange(cidr);
  const step = Math.ceil((last - first + 1) / maxProbes);

  const addresses: string[] = [];
  for (let address = last - 3; address >= first + 3; address -= step) {
    addresses.push([24, 16, 8, 0].map((shift) => (address >>> shift) & 255).join("."));
  }
  return addresses;
}

type IsFree = (vswitch: VSwitch, address: string) => Promise<boolean>;

/**
 * Spreads the servers over the zones, and gives each a free address.
 * @returns the servers, or the first zone that has too few free addresses
 */
export async function placeServers(
  zones: readonly string[],
  vswitchesByZone: ReadonlyMap<string, readonly VSwitch[]>,
  isFree: IsFree,
): Promise<{ servers: Server[] } | { fullZone: string }> {
  const finders = zones.map((zone) => ({ zone, found: findFreeAddresses(vswitchesByZone.get(zone) ?? [], isFree) }));
  const servers: Server[] = [];

  while (servers.length < serverCount) {
    for (const { zone, found } of finders.slice(0, serverCount - servers.length)) {
      const next = await found.next();
      if (next.done) return { fullZone: zone };
      servers.push({ name: `consul-${servers.length + 1}`, ...next.value });
    }
  }
  return { servers };
}

async function* findFreeAddresses(vswitches: readonly VSwitch[], isFree: IsFree): AsyncGenerator<Omit<Server, "name">> {
  for (const vswitch of vswitches) {
    for (const address of listCandidateAddresses(vswitch.cidr)) {
      if (await isFree(vswitch, address)) yield { vswitch, address };
    }
  }
}
