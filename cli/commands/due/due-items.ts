import { formatDocsPath } from "../../../lib/util/hints";
import type { Settings } from "../../../settings";
import type { Expiry } from "../../../stacks/outputs";
import { fail, Finding } from "../../report/finding";

/** A maintenance task that is due. */
export interface DueItem extends Finding {
  /** "up" if an unattended `pulumi up` handles it, "person" if an operator has to change settings or supervise. */
  readonly by: "up" | "person";
}

/** The outputs of the last `pulumi up` that determine what is due. */
export interface MaintenanceOutputs {
  readonly expiry: Expiry;
  readonly consulVersion: string;
}

type DueSettings = Pick<Settings, "version" | "certificates" | "gossip" | "servers" | "serversStack">;

const dayMs = 86_400_000;

/**
 * Lists the maintenance that is due at a given time.
 * @param patchBlocker why the schedule must not install a merged patch release
 */
export function listDueItems(
  settings: DueSettings,
  outputs: MaintenanceOutputs,
  now: Date,
  patchBlocker?: string,
): DueItem[] {
  const { certificates, gossip, servers, serversStack } = settings;
  const items = listDueUpgrades(settings.version, outputs.consulVersion, patchBlocker);

  // Certificates and keys are rotated by whoever manages the servers.
  if (serversStack !== undefined || servers?.platform === "existing") return items;

  const { serverCertificate, gossipKey, ca } = outputs.expiry;
  const isWithinDays = (date: string, days: number) => now.getTime() >= Date.parse(date) - days * dayMs;

  if (isWithinDays(serverCertificate, certificates.renewDays)) {
    items.push({ ...fail(`a server certificate expires on ${serverCertificate}`, "`pulumi up` renews it"), by: "up" });
  }

  const caStep = describeNextStep(getNextCaSettings(settings));
  if (isWithinDays(ca, 0)) {
    const fix = `run \`pulumi up\` to renew it (${formatDocsPath("runbooks/certificate-expired.md")})`;
    items.push({ ...fail(`the certificate authority expired on ${ca}`, fix), by: "person" });
  } else if (isWithinDays(ca, certificates.serverDays)) {
    // A newly issued server certificate would outlive it.
    items.push({ ...fail(`the certificate authority expires on ${ca}`, caStep), by: "person" });
  } else if (certificates.caAlsoTrusted.length > 0) {
    items.push({ ...fail("a CA rotation is in progress", caStep), by: "person" });
  }

  const gossipStep = describeNextStep(getNextGossipSettings(settings));
  if (gossip.alsoAccepted.length > 0) {
    items.push({ ...fail("a gossip key rotation is in progress", gossipStep), by: "person" });
  } else if (isWithinDays(gossipKey, 0)) {
    items.push({ ...fail(`the gossip key was due for rotation on ${gossipKey}`, gossipStep), by: "person" });
  }

  return items;
}

/** Only a patch upgrade can run unattended. Other version changes need supervision. */
function listDueUpgrades(desiredVersion: string, deployedVersion: string, patchBlocker: string | undefined): DueItem[] {
  if (desiredVersion === deployedVersion) return [];

  const message = `Consul ${desiredVersion} is configured, but ${deployedVersion} is deployed`;
  if (isPatchUpgrade(desiredVersion, deployedVersion)) {
    if (patchBlocker !== undefined) return [{ ...fail(message, patchBlocker), by: "person" }];
    return [{ ...fail(message, "`pulumi up` installs it"), by: "up" }];
  }
  return [{ ...fail(message, "deploy it manually and monitor the rollout"), by: "person" }];
}

/** Whether the desired version is a later patch release of the deployed minor version. */
export function isPatchUpgrade(desiredVersion: string, deployedVersion: string): boolean {
  const [major, minor, patch = 0] = desiredVersion.split(".").map(Number);
  const [deployedMajor, deployedMinor, deployedPatch = 0] = deployedVersion.split(".").map(Number);
  return major === deployedMajor && minor === deployedMinor && patch > deployedPatch;
}

/** A rotation has three steps: trust the new generation, switch to it, and remove the old one (docs/operations/rotate.md). */
function getNextCaSettings({ certificates }: DueSettings): string {
  const current = certificates.caGeneration;
  const [other] = certificates.caAlsoTrusted;
  if (other === undefined) return `certificates: { caGeneration: ${current}, caAlsoTrusted: [${current + 1}] }`;
  if (other > current) return `certificates: { caGeneration: ${other}, caAlsoTrusted: [${current}] }`;
  return `certificates: { caGeneration: ${current} }`;
}

function getNextGossipSettings({ gossip }: DueSettings): string {
  const current = gossip.generation;
  const [other] = gossip.alsoAccepted;
  if (other === undefined) return `gossip: { generation: ${current}, alsoAccepted: [${current + 1}] }`;
  if (other > current) return `gossip: { generation: ${other}, alsoAccepted: [${current}] }`;
  return `gossip: { generation: ${current} }`;
}

function describeNextStep(settings: string): string {
  return `the next step is to set ${settings} (${formatDocsPath("operations/rotate.md#rotate-manually")})`;
}
