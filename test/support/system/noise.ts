import { createHash } from "crypto";

/** Returns a shell command that prints what a new encrypted disk reads as: zeros, decrypted with its key. */
export function printNoise(seed: string, sizeMiB: number): string {
  const key = createHash("sha256").update(seed).digest("hex").slice(0, 32);
  return `head -c ${sizeMiB}M /dev/zero | openssl enc -d -aes-128-ctr -bufsize 1048576 -K ${key} -iv ${key}`;
}

/** Returns node metadata within Consul's limits, whose values are this many characters of noise in base64. */
export function createNoisyNodeMeta(characters: number): Record<string, string> {
  const noise = createHash("shake256", { outputLength: characters }).digest("base64").slice(0, characters);
  const values = noise.match(/.{1,500}/g) ?? [];
  return Object.fromEntries(values.map((value, index) => [`noise${index}`, value]));
}
