import { deepEqual, rejects } from "assert/strict";
import { once } from "events";
import { writeFileSync } from "fs";
import { createServer as createProxy, IncomingMessage, Server } from "http";
import { createServer } from "https";
import { AddressInfo, connect, Socket } from "net";
import { join } from "path";
import { pipeline } from "stream";
import { text } from "stream/consumers";
import { fetchJson } from "../../../policy/forge";
import { createCertificate } from "../../support/alicloud/certificate";
import { useTempDir } from "../../support/runner/temp-dir";

describe("a request to the forge, behind HTTPS_PROXY", () => {
  const originalEnv = { ...process.env };
  const variables = ["HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy", "SSL_CERT_FILE"];
  const servers: Server[] = [];
  const directory = useTempDir();
  let host: string;
  let tunnels: string[];

  async function listen(server: Server): Promise<number> {
    servers.push(server);
    await once(server.listen(0, "127.0.0.1"), "listening");
    return (server.address() as AddressInfo).port;
  }

  before(async () => {
    const certificate = await createCertificate(["localhost"]);
    writeFileSync(join(directory, "ca.pem"), certificate.cert);

    const forge = createServer(certificate, (request, response) => {
      // GitHub requires a user agent.
      const status = request.headers["user-agent"] && request.headers.authorization ? 200 : 403;
      void text(request).then((body) => response.writeHead(status).end(JSON.stringify([request.method, body])));
    });
    const forgePort = await listen(forge);
    host = `localhost:${forgePort}`;

    const proxy = createProxy().on("connect", ({ url = "" }: IncomingMessage, client: Socket) => {
      tunnels.push(url);
      client.write("HTTP/1.1 200 Connection established\r\n\r\n");
      pipeline(client, connect(forgePort, "127.0.0.1"), client, () => undefined);
    });

    for (const name of variables) Reflect.deleteProperty(process.env, name);
    process.env.HTTPS_PROXY = `http://127.0.0.1:${await listen(proxy)}`;
    process.env.SSL_CERT_FILE = join(directory, "ca.pem");
  });
  beforeEach(() => (tunnels = []));
  after(() => {
    for (const name of variables) Reflect.deleteProperty(process.env, name);
    Object.assign(process.env, originalEnv);
    for (const server of servers) server.close();
  });

  it("goes through the proxy, with its method, headers and body", async () => {
    const request = { method: "PATCH", headers: { authorization: "Bearer token" }, body: "评论" };

    deepEqual(await fetchJson(`https://${host}/comments/1`, request), ["PATCH", "评论"]);
    deepEqual(tunnels, [host]);
  });

  it("reports the status of a rejected request", async () => {
    await rejects(fetchJson(`https://${host}/pulls/7`, { headers: {} }), /GET https:\S+\/pulls\/7: 403/);
  });
});
