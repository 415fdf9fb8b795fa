import { createConnection } from "net";
import { connect, PeerCertificate } from "tls";
import type { ApiReader } from "./api-reader";
import { Certificate, Cluster, listServerConfigs, ServerCertificates, usesTls } from "./cluster";
import { ApiEndpoint, describeConnectionError } from "../../http-api/http-client";

/** A Raft peer. */
export interface Peer {
  readonly address: string;
  readonly port: number;
}

/**
 * The first byte with which an auto_encrypt agent asks the RPC port for TLS without a client certificate
 * (RPCTLSInsecure in Consul's agent/pool/conn.go).
 */
const rpcTlsPreamble = Buffer.from([7]);

/** Reads the certificates that agents and API clients would see. Only completes a handshake, and sends no request. */
export function inspectCertificates(
  api: ApiReader,
  peers: readonly Peer[],
  cluster: Pick<Cluster, "members" | "agents" | "config">,
): Promise<ServerCertificates[]> {
  if (usesTls(cluster) !== true) return Promise.resolve([]);

  const probe = (what: string, peer: Peer, preamble?: Buffer) =>
    fetchCertificate(api.endpoint, peer, preamble).catch((error: unknown) => {
      api.addGap(what, `${peer.address}:${peer.port}: ${describeConnectionError(error as Error)}`);
      return undefined;
    });

  const https = listServerConfigs(cluster)[0]?.https;
  const httpsPort = https?.exposed && !https.verifyIncoming ? https.port : undefined;

  return Promise.all(
    peers.map(async ({ address, port }) => ({
      address,
      rpc: await probe("RPC certificate", { address, port }, rpcTlsPreamble),
      https: httpsPort === undefined ? undefined : await probe("HTTPS certificate", { address, port: httpsPort }),
    })),
  );
}

function fetchCertificate(
  { ca, timeout }: ApiEndpoint,
  { address, port }: Peer,
  preamble?: Buffer,
): Promise<Certificate> {
  return new Promise((resolve, reject) => {
    const socket = createConnection({ host: address.replace(/^\[|\]$/g, ""), port });
    const timer = setTimeout(() => {
      reject(new Error(`handshake timed out after ${timeout / 1000} s`));
      socket.destroy();
    }, timeout);

    const startHandshake = () => {
      // The point is to see certificates that fail verification, too. Names are checked later, by Go's rules.
      const options = { ca, allowPartialTrustChain: true, rejectUnauthorized: false };
      const secure = connect({ ...options, socket, checkServerIdentity: () => undefined }, () => {
        const trustError = secure.authorized ? "" : String(secure.authorizationError);
        resolve(toCertificate(secure.getPeerCertificate(), ca === undefined ? undefined : trustError));
        secure.end(() => secure.destroy());
      });
      secure.on("error", reject);
    };

    socket.on("error", reject).once("close", () => clearTimeout(timer));
    socket.once("connect", () => (preamble ? socket.write(preamble, startHandshake) : startHandshake()));
  });
}

function toCertificate(
  { subjectaltname = "", valid_to }: PeerCertificate,
  trustError: string | undefined,
): Certificate {
  // Go ignores the common name.
  const names = subjectaltname.split(", ").flatMap((entry) => /^(?:DNS|IP Address):(.+)$/.exec(entry)?.[1] ?? []);
  const expires = new Date(valid_to);

  return {
    names: names.map((name) => name.toLowerCase()),
    expires: expires.toJSON(),
    expired: expires.getTime() < Date.now(),
    trustError,
  };
}
