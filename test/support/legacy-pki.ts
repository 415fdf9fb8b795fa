import { execFileSync } from "child_process";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";

/** The paths of a certificate and its key, under the names of Consul's configuration. */
export interface KeyPair {
  readonly cert_file: string;
  readonly key_file: string;
}

export interface CertificateOptions {
  /** Self-signed if unset. */
  readonly issuer?: KeyPair;
  /** The arguments of `openssl req -newkey`. Defaults to ECDSA P-256. */
  readonly key?: string;
  readonly days?: number;
  readonly extensions?: readonly string[];
}

const caExtensions = ["basicConstraints=critical,CA:true", "keyUsage=critical,keyCertSign"];

/** Creates a certificate with OpenSSL, as the operator of a legacy cluster would. By default it is a root CA. */
export function createCertificate(directory: string, name: string, options: CertificateOptions = {}): KeyPair {
  const { issuer, key = "ec -pkeyopt ec_paramgen_curve:P-256", days = 365, extensions = caExtensions } = options;
  const path = (suffix: string) => join(directory, `${name}${suffix}`);
  const openssl = (...args: string[]) => execFileSync("openssl", args, { stdio: "pipe" });
  const pair = { cert_file: path(".pem"), key_file: path("-key.pem") };

  const request = ["-nodes", "-subj", `/CN=${name}`, "-keyout", pair.key_file, "-out", path(".csr")];
  openssl("req", "-new", "-newkey", ...key.split(" "), ...request);

  writeFileSync(path(".ext"), extensions.join("\n"));
  const signer = issuer
    ? ["-CA", issuer.cert_file, "-CAkey", issuer.key_file, "-CAcreateserial"]
    : ["-signkey", pair.key_file];
  openssl(
    "x509",
    "-req",
    "-in",
    path(".csr"),
    "-extfile",
    path(".ext"),
    "-days",
    String(days),
    ...signer,
    "-out",
    pair.cert_file,
  );
  return pair;
}

export const readCertificate = (pair: KeyPair): string => readFileSync(pair.cert_file, "utf8");
export const readKey = (pair: KeyPair): string => readFileSync(pair.key_file, "utf8");

/** The text as Windows Notepad saves it. */
export function toWindowsText(text: string): string {
  return `\ufeff${text.replaceAll("\n", "\r\n")}`;
}
