import { formatDocsPath } from "../../util/hints";
import { NodeLayout } from "../node";
import { digest, shortDigest } from "./secrets";

/** Base64 gossip encryption keys: the primary key, followed by the keys that are only accepted. */
export type GossipKeys = readonly string[];

export interface GossipGenerations {
  readonly generation: number;
  readonly alsoAccepted: readonly number[];
  /** A user-supplied key to use as generation 1 instead of a generated one. Secret. */
  readonly existingKey?: string | undefined;
}

export interface KeyringPaths {
  /** The keyring that this stack provisions. */
  readonly provisioned: string;
  /** The keyring in Consul's data directory. It takes precedence over the config, so every start overwrites it. */
  readonly live: string;
}

export function getKeyringPaths({ secretDir, dataDir }: NodeLayout): KeyringPaths {
  return { provisioned: `${secretDir}/gossip.keyring`, live: `${dataDir}/serf/local.keyring` };
}

export function formatKeyring(keys: GossipKeys): string {
  return `${JSON.stringify(keys)}\n`;
}

export function formatKeyDigests(keys: GossipKeys): string {
  return keys.map(digest).join(",");
}

/** Returns a command that installs the keyring. Run it as the Consul user, since Consul writes to that directory. */
export function buildKeyringInstallCommand(layout: NodeLayout): string {
  const paths = getKeyringPaths(layout);
  return `install -D -m 0600 ${paths.provisioned} ${paths.live}`;
}

/**
 * Returns a pattern for remote/consul/outdated-nodes.sh that matches `node_meta.trust` on nodes that can gossip with these
 * keys:
 * the node's primary key is one of `keys`, and the node accepts the first of `keys`.
 */
export function buildGossipPattern(keys: GossipKeys): string {
  const [primary = "", ...secondaries] = keys.map(shortDigest);
  const keyrings = [`${primary}[^.]*`, ...secondaries.map((secondary) => `${secondary}[^.]*${primary}[^.]*`)];
  return `(${keyrings.join("|")})[.][^"]*`;
}

/**
 * Formats the key generations as a tag value, primary key first: `1`, `1+2` or `2+1`. A user-supplied key is labelled
 * `existing-<digest>` instead of `1`.
 */
export function formatGossipTag({ generation, alsoAccepted, existingKey }: GossipGenerations): string {
  const labels = [generation, ...alsoAccepted].map((keyGeneration) => {
    if (keyGeneration === 1 && existingKey !== undefined) return `existing-${shortDigest(existingKey)}`;
    return String(keyGeneration);
  });
  return labels.join("+");
}

function isFirstGeneration(label: string): boolean {
  return label === "1" || label.startsWith("existing");
}

function toGeneration(label: string): string {
  return isFirstGeneration(label) ? "1" : label;
}

/** Whether a change of the gossip tag keeps the primary key and removes no key. */
export function onlyAddsKeys(currentTag: string, desiredTag: string): boolean {
  const current = currentTag.split("+");
  const desired = desiredTag.split("+");
  return current[0] === desired[0] && current.every((label) => desired.includes(label));
}

/** Returns an error message if a change of the gossip tag would leave nodes unable to decrypt each other's traffic. */
export function validateGossipKeyChange(currentTag: string, desiredTag: string): string | undefined {
  const current = currentTag.split("+");
  const desired = desiredTag.split("+");

  const currentFirst = current.find(isFirstGeneration);
  const desiredFirst = desired.find(isFirstGeneration);
  const replacesFirstKey = currentFirst !== undefined && desiredFirst !== undefined && currentFirst !== desiredFirst;
  if (replacesFirstKey) {
    const fix =
      currentFirst === "1"
        ? "remove consul:gossip.existingKey"
        : "restore the previous value of consul:gossip.existingKey";
    return (
      `gossip key 1 would be replaced by a key that is not installed on any node: ${fix}. ` +
      `To rotate the key, add a new generation (${formatDocsPath("operations/rotate.md#rotate-manually")})`
    );
  }

  // A generated key is deleted with its generation, but this one is still in the history of the stack file.
  if (currentFirst === undefined && desiredFirst !== undefined && desiredFirst !== "1") {
    return (
      "a rotation has removed consul:gossip.existingKey from the nodes, and this update would bring it back: " +
      "use the stack file that the rotation edited"
    );
  }

  const [currentPrimary = ""] = current;
  const [desiredPrimary = ""] = desired;
  const currentGeneration = toGeneration(currentPrimary);
  const desiredGeneration = toGeneration(desiredPrimary);

  if (!current.includes(desiredPrimary)) {
    return (
      `gossip key ${desiredGeneration} is not installed on any node yet: ` +
      `first set consul:gossip to generation ${currentGeneration} with alsoAccepted [${desiredGeneration}] ` +
      "and run `pulumi up`, then switch to the new generation"
    );
  }
  if (!desired.includes(currentPrimary)) {
    return (
      `gossip key ${currentGeneration} is still the nodes' primary key: ` +
      "keep it in consul:gossip.alsoAccepted and run `pulumi up`, then remove it"
    );
  }
  return undefined;
}
