import { deepEqual, equal, match } from "assert/strict";
import { execFile } from "child_process";
import { once } from "events";
import { copyFileSync, mkdirSync, writeFileSync } from "fs";
import { createServer, request, Server } from "http";
import { join } from "path";
import { promisify } from "util";
import { resolveTestedConsul } from "../support/runner/consul-binary";
import { eventually } from "../support/harness/health";
import { reservePrefix } from "../support/local/addresses";
import { aclHcl, AdoptResult, managementToken, ManualConsul, serverHcl } from "../support/local/manual-consul";

const prefix = reservePrefix();

// Gives `adopt` and the consul CLI the same environment, and compares how far each gets.

const address = `${prefix}.1`;
const proxyAddress = `${prefix}.2`;

type Environment = Readonly<Record<string, string>>;
type Outcome = "authorized" | "denied" | "failed";

describe("the CONSUL_* variables", function () {
  this.timeout(300_000);
  let manual: ManualConsul;
  let proxy: Server | undefined;

  /** A value that starts with @ is a file in the test's directory. */
  const resolvePaths = (environment: Environment) =>
    Object.fromEntries(
      Object.entries(environment).map(([name, value]) => [name, value.replace("@", `${manual.directory}/`)]),
    );

  async function runConsul(environment: Environment): Promise<Outcome> {
    try {
      await promisify(execFile)(manual.binary, ["operator", "raft", "list-peers"], { env: resolvePaths(environment) });
      return "authorized";
    } catch (error) {
      return (error as Error).message.includes("response code: 403") ? "denied" : "failed";
    }
  }

  async function runAdopt(environment: Environment): Promise<Outcome> {
    const { status, stdout } = await manual.adopt(["--json"], resolvePaths(environment));
    if (status === 2) return "failed";
    return (JSON.parse(stdout) as AdoptResult).cluster.raftProtocols.length > 0 ? "authorized" : "denied";
  }

  const http = { CONSUL_HTTP_ADDR: `${address}:8500`, CONSUL_HTTP_TOKEN: managementToken };
  const client = { CONSUL_CLIENT_CERT: "@dc1-cli-consul-0.pem", CONSUL_CLIENT_KEY: "@dc1-cli-consul-0-key.pem" };
  const https = {
    ...http,
    ...client,
    CONSUL_HTTP_ADDR: `https://${address}:8501`,
    CONSUL_CACERT: "@consul-agent-ca.pem",
    CONSUL_TLS_SERVER_NAME: "server.dc1.consul",
  };
  const unverifiable = { ...https, CONSUL_CACERT: "", CONSUL_TLS_SERVER_NAME: "" };
  const proxied = { ...http, CONSUL_HTTP_ADDR: `http://${proxyAddress}:8080/consul` };

  before(async function () {
    this.timeout("40m"); // may build Consul
    manual = new ManualConsul(await resolveTestedConsul());
    const { directory } = manual;

    manual.start("old-1", address, [
      serverHcl,
      aclHcl("deny"),
      manual.createTlsHcl({ verifyHttpsClients: true }),
      `ports { https = 8501 }\naddresses { http = "${address} unix://${directory}/http.sock" }`,
    ]);
    manual.createCertificate(["-cli"]);
    writeFileSync(join(directory, "token"), `${managementToken}\r\n`);
    writeFileSync(join(directory, "wrong"), "5eed0000-0000-4000-8000-00000000dead\n");
    writeFileSync(join(directory, "empty"), "\n");
    mkdirSync(join(directory, "cas/nested"), { recursive: true });
    copyFileSync(manual.getCaFile(), join(directory, "cas/nested/ca.crt"));

    proxy = createServer(({ url = "", method, headers, socket }, response) => {
      const authorized = headers.authorization === `Basic ${btoa("me:pass:word")}` && url.startsWith("/consul/");
      if (!authorized) return void response.writeHead(401).end();

      const upstream = request(`http://${address}:8500${url.slice("/consul".length)}`, { method, headers }, (reply) => {
        reply.pipe(response.writeHead(reply.statusCode ?? 502));
      });
      response.req.pipe(upstream).on("error", () => socket.destroy());
    }).listen(8080, proxyAddress);
    await once(proxy, "listening");

    await eventually("the server accepts the token", async () => equal(await runConsul(http), "authorized"));
  });
  after(async () => {
    proxy?.closeAllConnections();
    proxy?.close();
    await manual.stop();
  });

  // Every case sets CONSUL_HTTP_ADDR, so that neither program falls back to a Consul on this host.
  const cases: Readonly<Record<string, readonly [Environment & { CONSUL_HTTP_ADDR: string }, Outcome]>> = {
    "an address without a scheme": [http, "authorized"],
    "an unknown scheme": [{ ...http, CONSUL_HTTP_ADDR: `tcp://${address}:8500` }, "failed"],
    "a Unix socket": [{ ...http, CONSUL_HTTP_ADDR: "unix://@http.sock" }, "authorized"],
    "no token": [{ ...http, CONSUL_HTTP_TOKEN: "" }, "denied"],
    "a token file": [{ ...http, CONSUL_HTTP_TOKEN: "", CONSUL_HTTP_TOKEN_FILE: "@token" }, "authorized"],
    "a token file and a token": [{ ...http, CONSUL_HTTP_TOKEN_FILE: "@wrong" }, "denied"],
    "an empty token file and a token": [{ ...http, CONSUL_HTTP_TOKEN_FILE: "@empty" }, "authorized"],
    "a missing token file": [{ ...http, CONSUL_HTTP_TOKEN_FILE: "@missing" }, "failed"],
    "a proxy with a path and a password": [{ ...proxied, CONSUL_HTTP_AUTH: "me:pass:word" }, "authorized"],
    "a proxy without the password": [{ ...proxied, CONSUL_HTTP_AUTH: "me" }, "failed"],
    "mutual TLS": [https, "authorized"],
    "SSL=1 without a scheme": [{ ...https, CONSUL_HTTP_ADDR: `${address}:8501`, CONSUL_HTTP_SSL: "1" }, "authorized"],
    "SSL=true with http://": [
      { ...https, CONSUL_HTTP_ADDR: `http://${address}:8501`, CONSUL_HTTP_SSL: "true" },
      "authorized",
    ],
    "SSL=false with https://": [{ ...https, CONSUL_HTTP_SSL: "false" }, "authorized"],
    "SSL=yes": [{ ...http, CONSUL_HTTP_SSL: "yes" }, "authorized"],
    "no client certificate": [{ ...https, CONSUL_CLIENT_CERT: "", CONSUL_CLIENT_KEY: "" }, "failed"],
    "a client certificate without its key": [{ ...http, CONSUL_CLIENT_CERT: client.CONSUL_CLIENT_CERT }, "failed"],
    "the key of another certificate": [{ ...https, CONSUL_CLIENT_KEY: "@consul-agent-ca-key.pem" }, "failed"],
    "no CA": [{ ...https, CONSUL_CACERT: "" }, "failed"],
    "a CA directory": [{ ...https, CONSUL_CACERT: "", CONSUL_CAPATH: "@cas" }, "authorized"],
    "a CA file and a missing directory": [{ ...https, CONSUL_CAPATH: "@missing" }, "authorized"],
    "no server name": [{ ...https, CONSUL_TLS_SERVER_NAME: "" }, "failed"],
    "a server name with a port": [{ ...https, CONSUL_TLS_SERVER_NAME: "server.dc1.consul:8501" }, "authorized"],
    "an IP address as the server name": [{ ...https, CONSUL_TLS_SERVER_NAME: "127.0.0.1" }, "authorized"],
    "SSL_VERIFY=false": [{ ...unverifiable, CONSUL_HTTP_SSL_VERIFY: "false" }, "authorized"],
    "SSL_VERIFY=no": [{ ...unverifiable, CONSUL_HTTP_SSL_VERIFY: "no" }, "authorized"],
    "SSL_VERIFY=T": [{ ...unverifiable, CONSUL_HTTP_SSL_VERIFY: "T" }, "failed"],
  };
  for (const [description, [environment, outcome]] of Object.entries(cases)) {
    it(`mean the same as for the consul CLI: ${description}`, async () => {
      deepEqual([await runConsul(environment), await runAdopt(environment)], [outcome, outcome]);
    });
  }

  it("lead to a hint if the server requires a client certificate", async () => {
    const { stderr } = await manual.adopt(
      [],
      resolvePaths({ ...https, CONSUL_CLIENT_CERT: "", CONSUL_CLIENT_KEY: "" }),
    );
    match(stderr, /--client-cert/);
  });
});
