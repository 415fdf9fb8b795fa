import { readFileSync } from "fs";
import { caCertificatePem } from "../../../settings/existing-servers";
import { UsageError } from "../../framework/command";

// The address, token and CA with which `adopt` connects to an existing cluster.

export type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Returns the base URL of a Consul API. Accepts a bare host, or a URL copied from the UI.
 * @throws UsageError if the address is invalid or contains credentials
 */
export function parseApiUrl(address: string): string {
  const withScheme = /^\w+:\/\//.test(address) ? address : `http://${address}`;
  const url = URL.canParse(withScheme) ? new URL(withScheme) : undefined;

  if (!url || !["http:", "https:"].includes(url.protocol) || url.hostname === "") {
    throw new UsageError(`${address}: expected the address of a server's HTTP API, such as http://10.16.190.28:8500`);
  }
  if (url.username !== "" || url.password !== "") {
    throw new UsageError("the address must not contain credentials. Pass a token with --token-file");
  }

  // URL drops an explicit :80 or :443, but an address without a port means Consul's port, not the scheme's.
  const explicitPort = url.port || /:(80|443)(\/|$)/.exec(address)?.[1];
  const port = explicitPort ?? (url.protocol === "https:" ? "8501" : "8500");

  return `${url.protocol}//${url.hostname}:${port}`;
}

/**
 * Returns the ACL token, or "" if there is none. As in the Consul CLI, a token file takes precedence.
 * @throws UsageError if the file cannot be read or holds more than a token
 */
export function readToken(file: string | undefined, environment: Environment): string {
  const path = file ?? environment.CONSUL_HTTP_TOKEN_FILE;
  const text = path ? readUserFile(path, "token file") : (environment.CONSUL_HTTP_TOKEN ?? "");

  const token = stripBom(text).trim();
  if (/[^\x21-\x7e]/.test(token)) {
    throw new UsageError(`${path ?? "CONSUL_HTTP_TOKEN"}: expected only a token, as one line of ASCII text`);
  }
  return token;
}

/** @throws UsageError if the file holds no PEM certificate */
export function readCaFile(path: string): string {
  const pem = stripBom(readUserFile(path, "CA file")).replace(/\r\n/g, "\n");

  const { data, error } = caCertificatePem.safeParse(pem);
  if (data === undefined) throw new UsageError(`${path}: ${error.issues[0]?.message ?? ""}`);
  return data;
}

function stripBom(text: string): string {
  return text.replace(/^\ufeff/, "");
}

function readUserFile(path: string, description: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch (cause) {
    const { code = "" } = cause as NodeJS.ErrnoException;
    throw new UsageError(`cannot read the ${description} ${path} (${code})`, { cause });
  }
}
