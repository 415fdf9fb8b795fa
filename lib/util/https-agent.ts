// The connections of every HTTPS client that has no CA of its own (docs/reference/proxies.md).

import { existsSync, readFileSync } from "fs";
import * as http from "http";
import * as https from "https";
import { isIP, isIPv6 } from "net";
import { unescape } from "querystring";
import { Duplex } from "stream";
import * as tls from "tls";
import { connectOptions, nameFailedAddresses } from "./connect";
import { findProxy, stripBrackets } from "./proxy";

export const connectTimeoutMs = 10_000;

/** As in Node's global agent. */
const maxIdleMs = 5000;

/** Node's CAs, and those in the two variables, in PEM format. Undefined if Node trusts all of them by default. */
export function readTrustedCas(): string | undefined {
  // Like Go and Node, ignore a file that does not exist.
  const readFile = (file = "") => (existsSync(file) ? readFileSync(file, "utf8") : "");

  const bundle = readFile(process.env.SSL_CERT_FILE);
  if (bundle === "") return undefined;

  // Any `ca` option replaces all defaults. Those can include the system's CAs.
  return [...tls.getCACertificates(), readFile(process.env.NODE_EXTRA_CA_CERTS), bundle].join("\n");
}

let shared: { readonly ca: string | undefined; readonly agent: https.Agent } | undefined;

/** Returns an agent that trusts `readTrustedCas`, and connects through the proxy that applies to each host. */
export function getHttpsAgent(): https.Agent {
  const ca = readTrustedCas();

  if (shared === undefined || shared.ca !== ca) {
    // With `ca` in place of a context, every connection would parse the certificates again. As in Go, a CA in
    // the bundle may be an intermediate.
    const secureContext = tls.createSecureContext({ ca, allowPartialTrustChain: ca !== undefined });
    shared = {
      ca,
      agent: new TunnelingAgent(findProxy, { ...connectOptions, secureContext, keepAlive: true, timeout: maxIdleMs }),
    };
  }
  return shared.agent;
}

export class TunnelingAgent extends https.Agent {
  constructor(
    private readonly selectProxy: (url: string) => URL | undefined,
    options?: https.AgentOptions,
  ) {
    super(options);
  }

  override createConnection(
    options: https.RequestOptions,
    callback: (error: Error | null, socket?: Duplex) => void,
  ): Duplex | null | undefined {
    const { host, port } = options as { host: string; port: number };
    const target = `${isIPv6(host) ? `[${host}]` : host}:${port}`;

    // Go ignores ALL_PROXY, which is where a SOCKS proxy usually is.
    const proxy = this.selectProxy(`https://${target}`);
    if (proxy === undefined || proxy.protocol.startsWith("socks")) return super.createConnection(options);

    // The options keep their `host`, against which the certificate is checked.
    openTunnel(proxy, target)
      .then((tunnel) => super.createConnection({ ...options, socket: delayHandshake(tunnel) } as https.RequestOptions))
      .then((socket) => callback(null, socket ?? undefined), callback);
    return undefined;
  }
}

/**
 * Node destroys a connected socket that has unread bytes when a request gets it, even if they belong to the TLS handshake.
 * So the tunnel counts as connecting until then, as a direct connection does.
 */
function delayHandshake(tunnel: Duplex): Duplex {
  setImmediate(() => Object.assign(tunnel, { connecting: false }).emit("connect"));
  return Object.assign(tunnel, { connecting: true });
}

/** @param target HOST:PORT */
function openTunnel(proxy: URL, target: string): Promise<Duplex> {
  const host = stripBrackets(proxy.hostname);
  const credentials = Buffer.from(unescape(`${proxy.username}:${proxy.password}`)).toString("base64");
  const options = {
    ...connectOptions,
    method: "CONNECT",
    host,
    port: proxy.port,
    path: target,
    headers: { host: target, ...(proxy.username === "" ? {} : { "proxy-authorization": `Basic ${credentials}` }) },
    // The default is the name in the Host header.
    servername: isIP(host) === 0 ? host : "",
    // Also for a client that trusts only its own CA.
    secureContext: getHttpsAgent().options.secureContext,
    agent: false,
    timeout: connectTimeoutMs,
  };

  return new Promise((resolve, reject) => {
    const fail = ({ message, code }: Pick<NodeJS.ErrnoException, "message" | "code">) => {
      const hint = "Check HTTPS_PROXY, or add the host to NO_PROXY";
      reject(Object.assign(new Error(`cannot connect through the proxy ${proxy.host}: ${message}. ${hint}`), { code }));
    };

    const request = (proxy.protocol === "https:" ? https : http).request(options);
    request.on("timeout", () => request.destroy(new Error(`no response within ${connectTimeoutMs / 1000} s`)));
    request.on("error", (error) => fail(nameFailedAddresses(error)));
    request.on("connect", ({ statusCode, statusMessage }, socket) => {
      if (statusCode === 200) {
        resolve(socket.setTimeout(0));
      } else {
        socket.destroy();
        fail({ message: `HTTP ${statusCode} ${statusMessage}` });
      }
    });
    request.end();
  });
}
