import { existsSync, readFileSync } from "fs";
import { join } from "path";
import { unescape } from "querystring";
import type { PlainSettings } from "../../settings";
import type { Stack } from "../deployment/stack";

/** The secrets in the stack's outputs and settings and, for a local cluster, in its state file. */
export function listKnownSecrets({ outputs, settings, directory }: Stack): string[] {
  const secrets = [...outputs.gossipKeys, outputs.agentToken, outputs.managementToken, ...listSecretSettings(settings)];

  const stateFile = directory === undefined ? undefined : join(directory, "state.json");
  if (stateFile !== undefined && existsSync(stateFile)) {
    secrets.push(...findGeneratedSecrets(JSON.parse(readFileSync(stateFile, "utf8"))));
  }
  return secrets;
}

export function listSecretSettings({
  gossip,
  servers,
  migration,
  cluster,
  registryCredentials,
  alerts,
}: PlainSettings): string[] {
  const existing = servers?.platform === "existing" ? servers : undefined;

  return [
    gossip.existingKey,
    existing?.gossipKey,
    existing?.otherGossipKey,
    existing?.agentToken,
    existing?.managementToken,
    migration?.legacyTls?.caKey,
    cluster?.kubeconfig,
    registryCredentials?.password,
    // A pull secret holds this in base64.
    registryCredentials && `${registryCredentials.username}:${registryCredentials.password}`,
    alerts?.signingSecret,
    ...listUrlSecrets(alerts?.webhookUrl),
    ...listUrlSecrets(alerts?.heartbeatUrl),
    ...listProxySecrets(alerts?.proxyUrl),
  ].filter((secret) => secret !== undefined);
}

/** A secret URL, and those of its parts that are long enough to be its token. */
function listUrlSecrets(url: string | undefined): string[] {
  if (url === undefined) return [];

  const { password, pathname, searchParams } = new URL(url);
  const parts = [password, ...pathname.split("/"), ...searchParams.values()];
  return [url, ...parts.filter((part) => part.length >= 16)];
}

/** A proxy's URL, its password, and what its `Proxy-Authorization` header holds in base64. */
function listProxySecrets(url: string | undefined): string[] {
  if (url === undefined) return [];

  const { username, password } = new URL(url);
  if (password === "") return listUrlSecrets(url);
  return [url, password, unescape(password), unescape(`${username}:${password}`)];
}

/** Finds the outputs of RandomPassword and PrivateKey resources. */
function findGeneratedSecrets(value: unknown, key = ""): string[] {
  if (typeof value === "string") return /^(result|.*privateKeyPem.*)$/i.test(key) ? [value] : [];
  if (value === null || typeof value !== "object") return [];

  return Object.entries(value).flatMap(([name, entry]) => findGeneratedSecrets(entry, name));
}
