/** Matches the JSON fields in which Consul reports UUIDs that are not credentials, such as node and accessor IDs. */
const publicIdPattern =
  /"(?:ID|NodeID|AccessorID|CreateID|Address)":\s*"([0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12})"/g;

const uuidPattern = /\b[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}\b/gi;

const secretPatterns: readonly RegExp[] = [
  // PEM private keys, including those on a single line in JSON.
  /-----BEGIN [A-Z ]*PRIVATE KEY-----[^]*?(?:-----END [A-Z ]*PRIVATE KEY-----|$)/g,
  // 32-byte and 16-byte gossip keys.
  /(?<![A-Za-z0-9+/])(?:[A-Za-z0-9+/]{43}=|[A-Za-z0-9+/]{22}==)(?![A-Za-z0-9+/=])/g,
  // Alibaba Cloud access key IDs.
  /\b(?:LTAI|STS\.)[A-Za-z0-9]{12,}\b/g,
  // JWTs, such as service account tokens.
  /\beyJ[A-Za-z0-9_-]{10,}\.[A-Za-z0-9_-]{10,}\.[A-Za-z0-9_-]{10,}/g,
  // The values of fields and headers that hold credentials.
  /(?<=(?:access_?key_?secret|security_?token|x-consul-token|secret_?id|password)["']?\s*[:=]\s*["']?)[^\s"',;]{8,}/gi,
];

const replacement = "[secret]";
const minSecretLength = 8;

/**
 * Removes known secrets, and anything that looks like a secret, from files that will be shared. Any UUID could be an
 * ACL token, so a UUID is kept only if one of the files identifies it as a public ID.
 * @param files contents by file name
 * @param knownSecrets removed in plain, JSON-escaped and base64 form
 */
export function redact(
  files: ReadonlyMap<string, string>,
  knownSecrets: readonly string[],
): ReadonlyMap<string, string> {
  const secrets = [...new Set(knownSecrets.flatMap(listEncodings))]
    .filter((secret) => secret.length >= minSecretLength)
    .sort((a, b) => b.length - a.length);

  const publicIds = new Set([...files.values()].flatMap(findPublicIds));
  for (const secret of secrets) publicIds.delete(secret);

  return new Map([...files].map(([name, text]) => [name, redactText(text, secrets, publicIds)]));
}

function redactText(text: string, secrets: readonly string[], publicIds: ReadonlySet<string>): string {
  let redacted = text;
  for (const secret of secrets) redacted = redacted.replaceAll(secret, replacement);
  for (const pattern of secretPatterns) redacted = redacted.replace(pattern, replacement);
  return redacted.replace(uuidPattern, (id) => (publicIds.has(id) ? id : replacement));
}

function findPublicIds(text: string): string[] {
  return [...text.matchAll(publicIdPattern)].map(([, id = ""]) => id);
}

/** Lists the forms in which a secret can appear: plain, JSON-escaped, base64, and line by line for a PEM key. */
function listEncodings(secret: string): string[] {
  const encodings = [secret, JSON.stringify(secret).slice(1, -1), Buffer.from(secret).toString("base64")];
  if (!secret.includes("\n")) return encodings;

  const keyLines = secret.split("\n").filter((line) => line !== "" && !line.startsWith("-----"));
  return [...encodings, ...keyLines];
}
