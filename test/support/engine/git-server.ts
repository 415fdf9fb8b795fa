import { execFileSync, spawn } from "child_process";
import { once } from "events";
import { writeFileSync } from "fs";
import type { IncomingMessage, ServerResponse } from "http";
import { createServer, Server } from "https";
import { AddressInfo } from "net";
import { join } from "path";
import { generatePrivateKey, issueSelfSignedCert } from "../../../cli/local-cluster/certificates";
import { programDir } from "../../../cli/project/paths";

const address = "127.96.0.1";

/** Serves a repository's HEAD on a loopback address. Uses HTTPS, because Pulumi accepts no other git URL. */
export class GitServer {
  private constructor(
    private readonly server: Server,
    /** The URL of the repository, ending in `.git`. */
    readonly url: string,
    /** The CA certificate that verifies the server, for SSL_CERT_FILE. */
    readonly caFile: string,
  ) {}

  /**
   * @param directory where to create the bare repository
   * @param source the repository to serve; defaults to this one
   * @param port defaults to a free port
   */
  static async start(directory: string, tag: string, source = programDir, port = 0): Promise<GitServer> {
    const repository = "/team/consul-alicloud.git";
    const git = (...args: string[]) => execFileSync("git", ["-C", join(directory, repository), ...args]);
    execFileSync("git", ["init", "--quiet", "--bare", join(directory, repository)]);
    // Pulumi looks for a branch of this name.
    git("fetch", "--quiet", source, "HEAD:refs/heads/main");
    git("symbolic-ref", "HEAD", "refs/heads/main");
    git("tag", tag, "main");

    const { privateKeyPem } = generatePrivateKey({ algorithm: "ECDSA", ecdsaCurve: "P256" }).outputs;
    const inputs = {
      privateKeyPem,
      isCaCertificate: true,
      subject: { commonName: "forge" },
      ipAddresses: [address],
      allowedUses: ["cert_signing", "digital_signature", "server_auth"],
      validityPeriodHours: 24,
    };
    const cert = String((await issueSelfSignedCert(inputs, new Date())).outputs.certPem);
    const caFile = join(directory, "ca.pem");
    writeFileSync(caFile, cert);

    const server = createServer({ key: String(privateKeyPem), cert }, (request, response) => {
      serveGitRequest(directory, request, response);
    });
    server.listen(port, address);
    await once(server, "listening");
    const host = port === 443 ? address : `${address}:${(server.address() as AddressInfo).port}`;
    return new GitServer(server, `https://${host}${repository}`, caFile);
  }

  stop(): void {
    this.server.closeAllConnections();
    this.server.close();
  }
}

/** Forwards a request to git's CGI program. */
function serveGitRequest(root: string, request: IncomingMessage, response: ServerResponse): void {
  const { pathname, search } = new URL(request.url ?? "", "https://forge");
  const {
    "content-type": type = "",
    "content-encoding": encoding = "",
    "git-protocol": protocol = "",
  } = request.headers;
  const env = {
    ...process.env,
    GIT_PROJECT_ROOT: root,
    GIT_HTTP_EXPORT_ALL: "1",
    PATH_INFO: pathname,
    QUERY_STRING: search.slice(1),
    REQUEST_METHOD: request.method,
    CONTENT_TYPE: type,
    HTTP_CONTENT_ENCODING: encoding,
    GIT_PROTOCOL: String(protocol),
  };

  const backend = spawn("git", ["http-backend"], { env, stdio: ["pipe", "pipe", "inherit"] });
  request.pipe(backend.stdin);
  const parts: Buffer[] = [];
  backend.stdout.on("data", (part: Buffer) => parts.push(part));
  backend.on("close", () => {
    const output = Buffer.concat(parts);
    const end = output.indexOf("\r\n\r\n");
    const headers = output
      .subarray(0, end)
      .toString()
      .split("\r\n")
      .map((line) => line.split(/: (.*)/s));
    const status = headers.find(([name]) => name === "Status")?.[1] ?? "200";
    for (const [name = "", value = ""] of headers) if (name !== "Status") response.setHeader(name, value);
    response.writeHead(parseInt(status)).end(output.subarray(end + 4));
  });
}
