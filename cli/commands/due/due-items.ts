import { formatCommand, formatDocsPath } from "../../../lib/util/hints";
import type { Settings } from "../../../settings";
import type { Expiry } from "../../../stacks/outputs";
import { formatDeployHint, formatStackOptions, StackIdentity } from "../../deployment/hints";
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

type DueSettings = Pick<Settings, "version" | "certificates" | "gossip" | "tokens" | "servers" | "serversStack">;

const dayMs = 86_400_000;

/**
 * Lists the maintenance that is due at a given time.
 * @param patchBlocker why the schedule must not install a merged patch release
 */
export function listDueItems(
  stack: StackIdentity & { readonly settings: DueSettings },
  outputs: MaintenanceOutputs,
  now: Date,
  patchBlocker?: string,
): DueItem[] {
  const { version, certificates, gossip, tokens, servers, serversStack } = stack.settings;
  const items = listDueUpgrades(version, outputs.consulVersion, patchBlocker);

  // Certificates and keys are rotated by whoever manages the servers.
  if (serversStack !== undefined || servers?.platform === "existing") return items;

  const { serverCertificate, gossipKey, ca } = outputs.expiry;
  const isWithinDays = (date: string, days: number) => now.getTime() >= Date.parse(date) - days * dayMs;

  const renewal = `${formatDeployHint(stack)} to renew it`;
  if (isWithinDays(serverCertificate, certificates.renewDays)) {
    const message = `a server certificate ${isWithinDays(serverCertificate, 0) ? "expired" : "expires"} on ${serverCertificate}`;
    // No pipeline updates a local cluster.
    if (stack.directory === undefined) items.push({ ...fail(message, "`pulumi up` renews it"), by: "up" });
    else items.push({ ...fail(message, renewal), by: "person" });
  }

  const rotateCa = suggestRotation("ca", stack);
  if (isWithinDays(ca, 0)) {
    const fix = `${renewal} (${formatDocsPath("runbooks/certificate-expired.md")})`;
    items.push({ ...fail(`the certificate authority expired on ${ca}`, fix), by: "person" });
  } else if (isWithinDays(ca, certificates.serverDays)) {
    // A newly issued server certificate would outlive it.
    items.push({ ...fail(`the certificate authority expires on ${ca}`, rotateCa), by: "person" });
  } else if (certificates.caAlsoTrusted.length > 0) {
    items.push({ ...fail("a CA rotation is in progress", rotateCa), by: "person" });
  }

  const rotateGossip = suggestRotation("gossip", stack);
  if (gossip.alsoAccepted.length > 0) {
    items.push({ ...fail("a gossip key rotation is in progress", rotateGossip), by: "person" });
  } else if (isWithinDays(gossipKey, 0)) {
    items.push({ ...fail(`the gossip key was due for rotation on ${gossipKey}`, rotateGossip), by: "person" });
  }

  if (tokens.keepOldManagementToken && tokens.managementGeneration > 1) {
    const message = "a management token rotation is in progress, so the old token is still valid";
    items.push({ ...fail(message, suggestRotation("management-token", stack)), by: "person" });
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

/** The command also finishes a rotation that was started by editing the stack file. */
function suggestRotation(credential: "ca" | "gossip" | "management-token", stack: StackIdentity): string {
  const command = formatCommand("rotate", `${credential} ${formatStackOptions(stack)}`);
  return `run \`${command}\` (${formatDocsPath("operations/rotate.md")})`;
}
