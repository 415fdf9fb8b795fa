import { canEncryptSystemDisk } from "../../../lib/alicloud/regions";
import { UsageError } from "../../framework/command";
import { Offer } from "./hardware";
import { Environment, Hardware, InitOptions, Network, Server, VSwitch, Warn } from "./model";
import { chooseZones, groupUsableVswitches, placeServers, survivesZoneOutage } from "./zones";

export interface PlacementArgs {
  readonly network: Network;
  readonly environment: Environment;
  readonly zones: InitOptions["zones"];
  /** In order of preference. */
  readonly offers: () => AsyncIterable<Offer>;
  readonly isFree: (vswitch: VSwitch, address: string) => Promise<boolean>;
  /** Called only if the servers cannot span three zones without this one. */
  readonly allowUnencrypted: (zone: string) => Promise<boolean>;
  readonly warn: Warn;
}

interface Choice {
  readonly offer: Offer;
  readonly zones: readonly string[];
}

/**
 * Chooses the zones, the hardware and the addresses of the servers.
 * @throws if no zone is usable, or if `prod` would not survive a zone outage
 */
export async function planPlacement(args: PlacementArgs): Promise<{ hardware: Hardware; servers: Server[] }> {
  const vswitchesByZone = groupUsableVswitches(selectVswitches(args));

  for (;;) {
    const choice = await chooseOffer(args, [...vswitchesByZone.keys()]);
    if (choice === undefined) throw createZoneError("no zone can host a server", args, vswitchesByZone, undefined);

    const placed = await placeServers(choice.zones, vswitchesByZone, args.isFree);
    if ("fullZone" in placed) {
      vswitchesByZone.delete(placed.fullZone);
      continue;
    }

    if (!survivesZoneOutage(choice.zones)) reportTooFewZones(args, vswitchesByZone, choice);
    warnAboutEncryption(placed.servers, args.warn);
    const { instanceType, diskCategory, imageId } = choice.offer;
    return { hardware: { instanceType, diskCategory, imageId }, servers: placed.servers };
  }
}

function warnAboutEncryption(servers: readonly Server[], warn: Warn): void {
  for (const { name, vswitch } of servers.filter((server) => !canEncryptSystemDisk(server.vswitch.zone))) {
    warn(`the system disk of ${name} in ${vswitch.zone} is not encrypted. It stores the server's TLS key and tokens`);
  }
}

function selectVswitches({ network, zones }: PlacementArgs): readonly VSwitch[] {
  if (zones === undefined) return network.vswitches;

  const available = listZones(network.vswitches);
  const missing = zones.filter((zone) => !available.includes(zone));
  if (missing.length > 0) {
    throw new UsageError(
      `--zones: ${network.vpcId} has no vSwitch in ${missing.join(", ")}. Its zones are ${available.join(", ")}`,
    );
  }
  return network.vswitches.filter(({ zone }) => zones.includes(zone));
}

function listZones(vswitches: readonly VSwitch[]): string[] {
  return [...new Set(vswitches.map(({ zone }) => zone))].sort();
}

/** Prefers three zones with encryption, then three with the user's consent, then fewer with encryption. */
async function chooseOffer(args: PlacementArgs, usableZones: readonly string[]): Promise<Choice | undefined> {
  const attainable = Math.min(3, usableZones.filter(canEncryptSystemDisk).length);
  let encrypted: Choice | undefined;
  let unencrypted: Choice | undefined;

  for await (const offer of args.offers()) {
    const zones = chooseZones(offer, usableZones, false);
    if (zones.length > (encrypted?.zones.length ?? 0)) encrypted = { offer, zones };

    const allZones = chooseZones(offer, usableZones, true);
    if (survivesZoneOutage(allZones)) unencrypted ??= { offer, zones: allZones };

    // Each further offer costs API calls.
    const canImprove = zones.length < attainable || (usableZones.length >= 3 && unencrypted === undefined);
    if (!canImprove) break;
  }
  if (survivesZoneOutage(encrypted?.zones ?? [])) return encrypted;

  const zone = unencrypted?.zones.find((candidate) => !canEncryptSystemDisk(candidate));
  return zone !== undefined && (await args.allowUnencrypted(zone)) ? unencrypted : encrypted;
}

function reportTooFewZones(args: PlacementArgs, usable: ReadonlyMap<string, unknown>, choice: Choice): void {
  const problem = `only ${choice.zones.join(" and ")} can host servers, so one zone outage can break quorum`;
  if (args.environment !== "prod") {
    args.warn(createZoneError(problem, args, usable, choice).message);
    return;
  }

  const alternative = "If the region has no third zone, pass --environment staging and set consul:servers.protect";
  throw new Error(
    `${createZoneError(`prod needs three zones, but ${problem}`, args, usable, choice).message}\n${alternative}`,
  );
}

/** Says why each zone of the VPC was left out, and what would make it usable. */
function createZoneError(
  problem: string,
  args: PlacementArgs,
  usable: ReadonlyMap<string, unknown>,
  choice: Choice | undefined,
): Error {
  const explain = (zone: string): string => {
    if (args.zones?.includes(zone) === false) return "not in --zones";
    if (!usable.has(zone)) {
      const excluded = args.network.vswitches.find((vswitch) => vswitch.zone === zone && vswitch.shared?.isExcluded);
      return `${excluded?.shared?.reason ?? "too few free addresses in its vSwitches"}. Create another vSwitch there`;
    }

    const isInStock = choice?.offer.zones.includes(zone) ?? true;
    if (isInStock && !canEncryptSystemDisk(zone)) {
      return "cannot encrypt system disks. To use it as the third zone, pass --allow-unencrypted-system-disk";
    }
    return `${choice?.offer.instanceType ?? "the instance type"} or its disks are out of stock. Try --instance-type`;
  };

  const zones = listZones(args.network.vswitches);
  const reasons = zones.filter((zone) => !choice?.zones.includes(zone)).map((zone) => `${zone}: ${explain(zone)}`);
  if (zones.length < 3) reasons.push(`other zones: ${args.network.vpcId} has no vSwitch there. Create one`);

  return new Error([problem, ...reasons.map((reason) => `  ${reason}`)].join("\n"));
}
