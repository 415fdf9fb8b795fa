import { createPrivateKey, X509Certificate } from "crypto";
import { readdirSync, readFileSync, statSync } from "fs";
import { join } from "path";
import { decodeText, toUnixLineEndings } from "../../lib/util/text";
import { UsageError } from "../framework/command";
import type { ApiEndpoint } from "./http-client";

// The address and credentials with which a command connects to a cluster without a stack. The CONSUL_* variables have
// the same meaning and precedence as in Consul's Go client (api/api.go). An empty variable counts as unset.

export type Environment = Readonly<Record<string, string | undefined>>;

export interface ConnectionOptions {
  readonly tokenFile?: string;
  readonly caFile?: string;
  readonly caPath?: string;
  readonly clientCert?: string;
  readonly clientKey?: string;
  readonly tlsServerName?: string;
  /** Seconds. */
  readonly timeout: number;
}

type Location = Pick<ApiEndpoint, "url" | "socketPath">;

const defaultAddress = "127.0.0.1:8500";

/**
 * Combines the command line with the environment.
 * @throws UsageError if a value is invalid or a file cannot be read
 */
export function resolveEndpoint(
  address: string | undefined,
  options: ConnectionOptions,
  environment: Environment,
  warn: (message: string) => void,
): ApiEndpoint {
  const get = (name: string) => (environment[name] === "" ? undefined : environment[name]);
  const getFlag = (name: string) => parseGoBoolean(name, get(name), warn);

  const location = resolveLocation(address, get("CONSUL_HTTP_ADDR"), getFlag("CONSUL_HTTP_SSL") === true);
  const skipVerify = getFlag("CONSUL_HTTP_SSL_VERIFY") === false;
  if (skipVerify && location.url.startsWith("https:")) {
    warn("CONSUL_HTTP_SSL_VERIFY disables certificate verification");
  }

  const query = new URLSearchParams();
  for (const [key, value] of Object.entries({ ns: get("CONSUL_NAMESPACE"), partition: get("CONSUL_PARTITION") })) {
    if (value !== undefined) query.set(key, value);
  }

  const basicAuth = get("CONSUL_HTTP_AUTH");
  return {
    ...location,
    token: readToken(options.tokenFile, environment),
    basicAuth: basicAuth === undefined || basicAuth.includes(":") ? basicAuth : `${basicAuth}:`,
    ca: readCa(options.caFile ?? get("CONSUL_CACERT"), options.caPath ?? get("CONSUL_CAPATH")),
    client: readKeyPair(options.clientCert ?? get("CONSUL_CLIENT_CERT"), options.clientKey ?? get("CONSUL_CLIENT_KEY")),
    serverNames: parseServerName(options.tlsServerName ?? get("CONSUL_TLS_SERVER_NAME")),
    skipVerify,
    query: query.toString(),
    timeout: options.timeout * 1000,
  };
}

/** Like Go's strconv.ParseBool. Consul warns about any other value and reads it as false. */
function parseGoBoolean(name: string, value: string | undefined, warn: (message: string) => void): boolean | undefined {
  if (value === undefined) return undefined;
  if (["1", "t", "T", "true", "True", "TRUE"].includes(value)) return true;

  if (!["0", "f", "F", "false", "False", "FALSE"].includes(value)) {
    warn(`${name} is neither true nor false. Like the consul CLI, this command reads it as false`);
  }
  return false;
}

function resolveLocation(argument: string | undefined, variable: string | undefined, forceTls: boolean): Location {
  const address = argument ?? variable ?? defaultAddress;
  if (/^unix:\/\/./.test(address)) {
    return { url: `${forceTls ? "https" : "http"}://localhost`, socketPath: address.slice("unix://".length) };
  }

  // CONSUL_HTTP_SSL overrides an explicit http://, too.
  const withScheme = forceTls ? address.replace(/^(http:\/\/|(?!\w+:\/\/))/, "https://") : address;
  if (argument !== undefined) return { url: parseApiUrl(withScheme) };

  // In the variable, a missing port is the scheme's default, and a path is the prefix of a reverse proxy.
  const { origin, pathname } = parseUrl(withScheme);
  return { url: origin + pathname.replace(/\/+$/, "") };
}

/**
 * Returns the base URL of a Consul API. Accepts a bare host, or a URL copied from the UI.
 * @throws UsageError if the address is invalid or contains credentials
 */
export function parseApiUrl(address: string): string {
  const url = parseUrl(address);

  // URL drops an explicit :80 or :443, but an address without a port means Consul's port, not the scheme's.
  const explicitPort = url.port || /:(80|443)(\/|$)/.exec(address)?.[1];
  const port = explicitPort ?? (url.protocol === "https:" ? "8501" : "8500");

  return `${url.protocol}//${url.hostname}:${port}`;
}

function parseUrl(address: string): URL {
  const withScheme = /^\w+:\/\//.test(address) ? address : `http://${address}`;
  if (/^\w+:\/\/[^/]*@/.test(withScheme)) {
    throw new UsageError("the address must not contain credentials. Use --token-file or CONSUL_HTTP_AUTH");
  }

  const url = URL.canParse(withScheme) ? new URL(withScheme) : undefined;
  if (!url || !["http:", "https:"].includes(url.protocol) || url.hostname === "") {
    throw new UsageError(`${address}: expected the address of a server's HTTP API, such as http://10.16.190.28:8500`);
  }
  return url;
}

/** Consul ignores a port in the name. */
function parseServerName(name: string | undefined): string[] {
  if (name === undefined) return [];

  const [, bracketed, plain] = /^(?:\[(.+)\]|([^:]+)):\d*$/.exec(name) ?? [];
  return [bracketed ?? plain ?? name];
}

/**
 * Returns the ACL token, or "" if there is none. A token file takes precedence unless it is empty.
 * @throws UsageError if the file cannot be read or holds more than a token
 */
export function readToken(file: string | undefined, environment: Environment): string {
  const path = file ?? environment.CONSUL_HTTP_TOKEN_FILE ?? "";
  const fromFile = path === "" ? "" : readUserFile(path, "token file").trim();
  const token = fromFile || (environment.CONSUL_HTTP_TOKEN ?? "").trim();

  if (/[^\x21-\x7e]/.test(token)) {
    throw new UsageError(`${fromFile ? path : "CONSUL_HTTP_TOKEN"}: expected only a token, as one line of ASCII text`);
  }
  return token;
}

/** A CA file takes precedence over a directory, of which every file must hold a certificate. */
function readCa(file: string | undefined, directory: string | undefined): string | undefined {
  if (file !== undefined) return readCertificates(file, "CA file");
  if (directory === undefined) return undefined;

  const files = describeFileErrors(directory, "CA directory", () => listFiles(directory));
  if (files.length === 0) throw new UsageError(`the CA directory ${directory} is empty`);
  return [...new Set(files.map((path) => readCertificates(path, "CA file")))].join("");
}

function listFiles(path: string): string[] {
  if (!statSync(path).isDirectory()) return [path];
  return readdirSync(path)
    .sort()
    .flatMap((name) => listFiles(join(path, name)));
}

/** Returns only the certificates of a PEM file, so that a key or comment in it never reaches a stack file. */
function readCertificates(path: string, description: string): string {
  const blocks = readUserFile(path, description).matchAll(
    /-----BEGIN CERTIFICATE-----([^-]*)-----END CERTIFICATE-----/g,
  );

  const certificates = [...blocks].map(([, base64 = ""], index) => {
    try {
      return new X509Certificate(Buffer.from(base64, "base64")).toString();
    } catch (cause) {
      throw new UsageError(`${path}: certificate ${index + 1} is damaged. Copy the file again`, { cause });
    }
  });
  if (certificates.length === 0) {
    throw new UsageError(`${path}: must be one or more PEM certificates, starting with -----BEGIN CERTIFICATE-----`);
  }
  return certificates.join("");
}

function readKeyPair(certPath: string | undefined, keyPath: string | undefined): ApiEndpoint["client"] {
  if (certPath === undefined && keyPath === undefined) return undefined;
  if (certPath === undefined || keyPath === undefined) {
    throw new UsageError("set both --client-cert and --client-key, or both CONSUL_CLIENT_CERT and CONSUL_CLIENT_KEY");
  }

  const cert = readCertificates(certPath, "client certificate");
  const key = readUserFile(keyPath, "client key").replace(/[ \t]*(\r\n?|\n)\s*/g, "\n");

  let matches: boolean;
  try {
    // Without a passphrase, OpenSSL would prompt for one.
    matches = new X509Certificate(cert).checkPrivateKey(createPrivateKey({ key, passphrase: "" }));
  } catch (cause) {
    throw new UsageError(`${keyPath}: must be an unencrypted private key in PEM format`, { cause });
  }
  if (!matches) throw new UsageError(`${keyPath} is not the key of the client certificate ${certPath}`);

  return { cert, key };
}

function readUserFile(path: string, description: string): string {
  const text = describeFileErrors(path, description, () => toUnixLineEndings(decodeText(readFileSync(path))));
  if (text.includes("\0")) throw new UsageError(`the ${description} ${path} is binary: expected text, such as PEM`);
  return text;
}

function describeFileErrors<T>(path: string, description: string, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    throw new UsageError(`cannot read the ${description} ${path} (${code ?? message})`, { cause });
  }
}
