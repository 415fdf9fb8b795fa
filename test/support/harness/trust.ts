import assert from "assert/strict";
import { X509Certificate } from "crypto";
import { connect, PeerCertificate } from "tls";
import type { Cluster } from "../../../cli/local-cluster/supervisor";
import { ports } from "../../../lib/consul/config/node-config";
import { eventually } from "./health";

interface Keyring {
  readonly Keys: Readonly<Record<string, number>>;
  readonly PrimaryKeys: Readonly<Record<string, number>>;
  readonly NumNodes: number;
}

/** Lists the gossip keys of all nodes. Retries, because the request fails if any node is down or misses the query. */
export function fetchKeyring(cluster: Pick<Cluster, "api">): Promise<Keyring> {
  return eventually("could not list the gossip keys of every node", async () => {
    const [lanKeyring] = await cluster.api("server-1").get<Keyring[]>("operator/keyring");
    assert(lanKeyring, "the response contains no keyring");
    return lanKeyring;
  });
}

/** Returns the keys that any member accepts, sorted. */
export async function listGossipKeys(cluster: Pick<Cluster, "api">): Promise<string[]> {
  return Object.keys((await fetchKeyring(cluster)).Keys).sort();
}

/** Returns the time from which all certificates and CAs in the PEM bundles are valid, as components/trust.ts does. */
export function findLatestValidFrom(pemBundles: readonly string[]): string {
  const certificates = pemBundles.flatMap((bundle) => bundle.match(/-----BEGIN[^]*?-----END.*\n/g) ?? []);
  const validFromTimes = certificates.map((pem) => Date.parse(new X509Certificate(pem).validFrom));
  return new Date(Math.max(...validFromTimes)).toISOString();
}

/** Returns the certificate that a server presents, verified against the cluster's CA bundle. */
export function fetchServerCertificate(cluster: Cluster, server: string): Promise<PeerCertificate> {
  return new Promise((resolve, reject) => {
    const options = { host: cluster.node(server).address, port: ports.https, ca: cluster.caCertificate };
    const socket = connect(options, () => {
      resolve(socket.getPeerCertificate());
      socket.destroy();
    });
    socket.on("error", reject);
  });
}
