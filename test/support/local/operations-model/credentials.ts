// Which credentials must work and which must not, and how to try each kind.

import { ok } from "assert/strict";
import { once } from "events";
import { connect } from "net";
import { connect as connectTls } from "tls";
import { Api, ApiError } from "../../../../cli/local-cluster/api";
import { eventually } from "../../harness/health";
import { listGossipKeys } from "../../harness/trust";
import { ports } from "../../../../lib/consul/config/node-config";
import { ModelCluster, servers, Token } from "./cluster";

export const credentialKinds = ["gossip", "agent-token", "management-token", "ca"] as const;
export type CredentialKind = (typeof credentialKinds)[number];

interface Credential {
  readonly kind: CredentialKind | "user-token";
  readonly secret: string;
  /** Shown instead of the secret. */
  readonly label: string;
}

export interface Credentials {
  readonly current: Record<CredentialKind, string>;
  readonly userTokens: Token[];
  readonly revoked: Credential[];
}

/** For the CA, returns a certificate that it has issued, and its key. */
function readCredential(cluster: ModelCluster, kind: CredentialKind): string {
  switch (kind) {
    case "gossip":
      return (JSON.parse(cluster.readFile("agent-1/secrets/gossip.keyring")) as string[]).join();
    case "agent-token":
      return (JSON.parse(cluster.readFile("agent-1/secrets/secrets.json")) as { acl: { tokens: { agent: string } } })
        .acl.tokens.agent;
    case "management-token":
      return cluster.readFile("management-token");
    case "ca":
      return cluster.readFile("server-1/secrets/server.pem") + cluster.readFile("server-1/secrets/server-key.pem");
  }
}

export function readCredentials(cluster: ModelCluster): Credentials["current"] {
  const entries = credentialKinds.map((kind) => [kind, readCredential(cluster, kind)]);
  return Object.fromEntries(entries) as Credentials["current"];
}

/** Records that a rotation has succeeded. */
export function recordRotation(cluster: ModelCluster, { current, revoked }: Credentials, kind: CredentialKind): void {
  const secret = readCredential(cluster, kind);
  ok(secret !== current[kind], `the ${kind} has not changed`);

  const count = revoked.filter((credential) => credential.kind === kind).length;
  revoked.push({ kind, secret: current[kind], label: `revoked ${kind} ${count + 1}` });
  current[kind] = secret;
}

export async function checkCredentials(cluster: ModelCluster, credentials: Credentials): Promise<void> {
  const { current, userTokens, revoked } = credentials;
  const valid: Credential[] = [
    ...credentialKinds.map((kind) => ({ kind, secret: current[kind], label: `current ${kind}` })),
    ...userTokens.map(({ AccessorID, SecretID }) => ({
      kind: "user-token" as const,
      secret: SecretID,
      label: `token ${AccessorID}`,
    })),
  ];
  for (const kind of credentialKinds) ok(readCredential(cluster, kind) === current[kind], `the ${kind} has changed`);

  // Only the queries are retried. A credential that works once too often is a failure.
  const gossipKeys = await listGossipKeys(cluster);
  for (const credential of [...valid, ...revoked]) {
    const { kind, secret, label } = credential;
    const works = (server: string): Promise<boolean> => {
      if (kind === "gossip") return Promise.resolve(gossipKeys.includes(secret));
      return kind === "ca" ? acceptsCertificate(cluster, server, secret) : acceptsToken(cluster, server, credential);
    };

    for (const server of servers) {
      const isAccepted = await eventually(`the ${label} cannot be tried on ${server}`, () => works(server));
      ok(isAccepted === valid.includes(credential), `${server} ${isAccepted ? "accepts" : "rejects"} the ${label}`);
    }
  }
}

/** Uses the server's own copy of the tokens. Agents cache a token for 30 s by design. */
async function acceptsToken(cluster: ModelCluster, server: string, { kind, secret }: Credential): Promise<boolean> {
  // A revoked management token remains without permissions, so that Consul does not create it again.
  const path = kind === "management-token" ? "acl/policies" : "acl/token/self";
  try {
    await new Api(cluster.api(server).address, secret).get(`${path}?stale`);
    return true;
  } catch (error) {
    if (error instanceof ApiError && error.status === 403) return false;
    throw error;
  }
}

/** Tries the certificate on the RPC port. In TLS 1.2, unlike 1.3, its rejection fails the handshake. */
async function acceptsCertificate(cluster: ModelCluster, server: string, pem: string): Promise<boolean> {
  const socket = connect(ports.rpc, cluster.addresses[server]);
  try {
    await once(socket, "connect");
    const switchToTls = Buffer.of(3);
    await new Promise((resolve) => socket.write(switchToTls, resolve));

    const options = { socket, cert: pem, key: pem, maxVersion: "TLSv1.2", rejectUnauthorized: false } as const;
    await once(connectTls(options), "secureConnect");
    return true;
  } catch (error) {
    if (/alert (bad certificate|unknown ca)/.test(String(error))) return false;
    throw error;
  } finally {
    socket.destroy();
  }
}
