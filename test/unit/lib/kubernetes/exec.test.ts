import { rejects } from "assert/strict";
import { once } from "events";
import { createServer } from "http";
import { AddressInfo } from "net";
import { hasStatus } from "../../../../lib/kubernetes/api";
import { connectToPods } from "../../../../lib/kubernetes/exec";

// test/e2e runs scripts through a real API server and kubelet. These are the responses that it cannot provoke.
describe("connectToPods", () => {
  let respond: [status: number, body: string];
  const server = createServer((_, response) => response.writeHead(respond[0]).end(respond[1]));

  async function runScript(): Promise<string> {
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const kubeconfig = JSON.stringify({
      clusters: [{ name: "test", cluster: { server: url, "insecure-skip-tls-verify": true } }],
      users: [{ name: "test", user: { token: "test" } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
    });

    const shell = await connectToPods({ kubeconfig, context: "test" });
    return shell({ namespace: "consul", pod: "agent", container: "consul" }, "true");
  }

  before(() => once(server.listen(0, "127.0.0.1"), "listening"));
  after(() => void server.close());

  it("reports the API server's reason for denying the request", async () => {
    respond = [403, JSON.stringify({ message: 'cannot get resource "pods/exec"' })];
    await rejects(runScript(), (error) => hasStatus(error, 403) && error.message.includes("pods/exec"));
  });

  it("fails if a proxy responds without upgrading the connection", async () => {
    respond = [200, "<html>"];
    await rejects(runScript(), /does not support WebSockets/);
  });
});
