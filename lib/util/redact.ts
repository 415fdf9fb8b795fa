import { createSearch } from "./text-search";

/** Matches the JSON fields in which Consul reports UUIDs that are not credentials, such as node and accessor IDs. */
const publicIdPattern =
  /"(?:ID|NodeID|AccessorID|CreateID|Address)":\s*"([0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12})"/g;

/** Matches the accessor ID in the log line of a denied request. */
const loggedAccessorPattern = /\bAccessorID(?: '|=)([0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12})/gi;

const uuidPattern = /\b[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}\b/gi;

const secretPatterns: readonly RegExp[] = [
  // PEM private keys, including those on a single line in JSON.
  /-----BEGIN [A-Z ]*PRIVATE KEY-----[^]*?(?:-----END [A-Z ]*PRIVATE KEY-----|$)/g,
  // A full line of a PEM key whose first line was cut off. Unlike a hex digest, it has both cases.
  /(?<=^|\s)(?=\S{0,63}[a-z])(?=\S{0,63}[A-Z])[A-Za-z0-9+/]{64}$/gm,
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
  const redactFile = createRedactor([...files.values()], knownSecrets);
  return new Map([...files].map(([name, text]) => [name, redactFile(text)]));
}

/** Like `redact`, for the lines of a log. Returns one line for each. */
export function redactLines(lines: readonly string[], knownSecrets: readonly string[]): string[] {
  const redactLine = createRedactor(lines, knownSecrets);
  let isInKey = false;

  return lines.map((line) => {
    const isKeyLine = isInKey && /(?:^|\s)[A-Za-z0-9+/=]+$/.test(line);
    isInKey = isKeyLine || /-----BEGIN [A-Z ]*PRIVATE KEY-----$/.test(line);
    return isKeyLine ? replacement : redactLine(line);
  });
}

/** What to replace in a text to remove these secrets, longest first. A very short one would match unrelated text. */
export function listSecretForms(knownSecrets: readonly string[]): string[] {
  return [...new Set(knownSecrets.flatMap(listEncodings))]
    .filter((secret) => secret.length >= minSecretLength)
    .sort((a, b) => b.length - a.length);
}

function createRedactor(texts: readonly string[], knownSecrets: readonly string[]): (text: string) => string {
  const secrets = listSecretForms(knownSecrets);

  const publicIds = new Set(texts.flatMap(findPublicIds));
  for (const secret of secrets) publicIds.delete(secret);

  const findSecrets = createSearch(secrets);
  return (text) => redactText(text, findSecrets(text), publicIds);
}

function redactText(text: string, secrets: readonly string[], publicIds: ReadonlySet<string>): string {
  let redacted = text;
  for (const secret of secrets) redacted = redacted.replaceAll(secret, replacement);
  for (const pattern of secretPatterns) redacted = redacted.replace(pattern, replacement);
  return redacted.replace(uuidPattern, (id) => (publicIds.has(id) ? id : replacement));
}

function findPublicIds(text: string): string[] {
  return [...text.matchAll(publicIdPattern), ...text.matchAll(loggedAccessorPattern)].map(([, id = ""]) => id);
}

/** Lists the forms in which a secret can appear: plain, JSON-escaped, base64, and line by line for a PEM key. */
function listEncodings(secret: string): string[] {
  const encodings = [secret, JSON.stringify(secret).slice(1, -1), Buffer.from(secret).toString("base64")];
  if (!secret.includes("\n")) return encodings;

  const keyLines = secret.split("\n").filter((line) => line !== "" && !line.startsWith("-----"));
  return [...encodings, ...keyLines];
}
