import { equal, match, ok, rejects } from "assert/strict";
import { spawn } from "child_process";
import { chmodSync, writeFileSync } from "fs";
import { request } from "http";
import { AddressInfo, connect } from "net";
import { delimiter, join } from "path";
import { createUiCommand } from "../../cli/commands/ui/command";
import { startProxy } from "../../cli/commands/ui/proxy";
import { createDeployment, DeploymentOptions, openDeployment } from "../../cli/deployment/deployment";
import type { Stack } from "../../cli/deployment/stack";
import { findTunnels } from "../../cli/deployment/tunnels/find";
import type { TunnelOptions } from "../../cli/deployment/tunnels/tunnel";
import { programDir } from "../../cli/project/paths";
import { useCluster } from "../support/local/cluster";
import { runCommand } from "../support/cli/run-command";

/** The part of the `ws` API that the fake Cloud Assistant uses. */
interface SocketServer {
  on(event: "connection", listener: (socket: SessionSocket) => void): void;
  on(event: "listening", listener: () => void): void;
  address(): AddressInfo;
  close(): void;
}
interface SessionSocket {
  on(event: "message", listener: (data: Buffer) => void): void;
  on(event: "close", listener: () => void): void;
  send(data: Buffer): void;
  close(): void;
}
const { WebSocketServer } = require("ws") as { WebSocketServer: new (options: object) => SocketServer };

/** The header of an output frame with both IDs, as Alibaba Cloud's client reads it. Only the payload length follows. */
const outputHeader = Buffer.from("01000000312e303103732d3104692d32330068e5cf8b0100000100000000000000", "hex");

function createOutputFrame(payload: Buffer): Buffer {
  const length = Buffer.alloc(4);
  length.writeUInt32LE(payload.length);
  return Buffer.concat([outputHeader, length, payload]);
}

/** Fakes the Cloud Assistant relay and instance agent. Data sent before the agent connects to the port is dropped. */
async function startFakeCloudAssistant(address: string, port: number) {
  const sockets = new WebSocketServer({ host: "127.0.0.1", port: 0 });
  sockets.on("connection", (socket) => {
    let target: ReturnType<typeof connect> | undefined;
    setTimeout(() => {
      const connection = connect({ host: address, port }, () => (target = connection));
      connection.on("data", (data: Buffer) => {
        for (let offset = 0; offset < data.length; offset += 2048) {
          socket.send(createOutputFrame(data.subarray(offset, offset + 2048)));
        }
      });
      connection.on("error", () => socket.close());
      socket.on("close", () => connection.destroy());
    }, 100);
    socket.on("message", (data) => {
      const payload = data.subarray(30);
      ok(payload.length <= 2048, "Cloud Assistant would reject a message of this size");
      if (data.toString("hex", 0, 10) === "00000000312e30310000") target?.write(payload);
    });
  });
  await new Promise<void>((resolve) => sockets.on("listening", resolve));
  return { url: `ws://127.0.0.1:${sockets.address().port}/`, stop: () => sockets.close() };
}

/** Implements only `kubectl port-forward`, to the HTTP port of one server. */
const formatFakeKubectl = (server: string): string => `#!${process.execPath}
const { connect, createServer } = require("net");
const args = process.argv.slice(2);
if (args.at(-1) !== ":8500" || !args.includes("--context=fake")) {
  console.error("error: " + args.join(" "));
  process.exit(1);
}
if (args.includes("pod/consul-server-0")) {
  console.error("error: pod consul-server-0 is not running");
  process.exit(1);
}
const forward = createServer((socket) => {
  const upstream = connect(8500, "${server}").on("error", () => socket.destroy());
  socket.pipe(upstream).pipe(socket);
});
forward.listen(0, "127.0.0.1", () => console.log("Forwarding from 127.0.0.1:" + forward.address().port + " -> 8500"));
`;

function httpGet(url: string, headers: Record<string, string> = {}): Promise<{ status: number; text: string }> {
  return new Promise((resolve, reject) => {
    const outgoing = request(url, { headers }, (response) => {
      let text = "";
      response.on("data", (data: Buffer) => (text += data.toString()));
      response.on("end", () => resolve({ status: response.statusCode ?? 0, text }));
    });
    outgoing.on("error", reject).end();
  });
}

describe("npm run ui", function () {
  this.timeout(600_000);
  const originalPath = process.env.PATH;
  const cluster = useCluster({ servers: 1 });
  const { dir, cliOptions: options, tempDir: directory, config } = cluster;
  const [server, unreachable] = [`${cluster.prefix}.11`, `${cluster.prefix}.98`];
  let stack: Stack;

  before(async function () {
    stack = await openDeployment("local", { dir, config });
    writeFileSync(join(directory, "kubectl"), formatFakeKubectl(server));
    chmodSync(join(directory, "kubectl"), 0o755);
  });
  after(() => {
    process.env.PATH = originalPath;
  });

  /**
   * Starts the proxy for a stack with these settings, and checks the UI page and an endpoint that requires a token.
   * @returns the description of the tunnel that the proxy used
   */
  async function verifyProxy(settings: object, fakes: DeploymentOptions & TunnelOptions = {}): Promise<string> {
    const modified = { ...stack, settings: { ...stack.settings, ...settings } } as Stack;
    const [first, ...others] = await findTunnels(createDeployment(modified, fakes), fakes);
    ok(first);

    const proxy = await startProxy([first, ...others], 0);
    try {
      const page = await httpGet(proxy.url);
      equal(page.status, 200, page.text);
      match(page.text, /<title>Consul/);
      const acl = new URL("/v1/acl/tokens", proxy.url).href;
      equal((await httpGet(acl)).status, 403);
      equal((await httpGet(acl, { "x-consul-token": cluster.managementToken })).status, 200);
      return proxy.getCurrentTunnel().description;
    } finally {
      proxy.close();
    }
  }

  it("serves the UI of a local cluster until Ctrl-C, and prints no token", async () => {
    const child = spawn(process.execPath, ["cli/bin.js", "ui", "local", ...options, "--json"], {
      cwd: programDir,
    });
    let stderr = "";
    child.stderr.on("data", (data: Buffer) => (stderr += data.toString()));
    const line = await new Promise<string>((resolve, reject) => {
      child.stdout.on("data", (data: Buffer) => resolve(data.toString()));
      child.once("close", () => reject(new Error(stderr)));
    });

    const { url, token } = JSON.parse(line) as Record<string, string>;
    ok(!`${line}${stderr}`.includes(cluster.managementToken));
    match(token ?? "", /^cat '.*management-token'$/);

    const page = url ?? "";
    match((await httpGet(page)).text, /<title>Consul/);
    equal((await httpGet(page, { host: "evil.example.com" })).status, 403);
    equal((await httpGet(page, { origin: "http://evil.example.com" })).status, 403);

    // Through `ssh -L`, the browser names its own end of the tunnel.
    for (const host of ["localhost:9500", "127.0.0.1:9500", "[::1]:9500", "localhost"]) {
      equal((await httpGet(page, { host, origin: `http://${host}` })).status, 200, host);
    }
    for (const headers of [
      { host: "localhost:9500", origin: "http://localhost:3000" },
      { host: "localhost:9500", origin: "null" },
      { host: "localhost.example.com:9500", origin: "http://localhost.example.com:9500" },
    ]) {
      equal((await httpGet(page, headers)).status, 403, JSON.stringify(headers));
    }

    const exited = new Promise((resolve) => child.once("close", resolve));
    child.kill("SIGINT");
    equal(await exited, 0);
    await rejects(httpGet(page), /ECONNREFUSED/);
  });

  it("connects through Cloud Assistant if no instance is reachable, with end-to-end TLS", async () => {
    const cloudAssistant = await startFakeCloudAssistant(server, 8501);
    const nodes = ["consul-1", "consul-2"].map((name, i) => ({ name, address: i === 0 ? unreachable : server }));
    const instances = nodes.map(({ name }, i) => ({ id: `i-${i}`, name, status: i === 0 ? "Stopped" : "Running" }));
    const sessionRequests: unknown[] = [];
    const reject = () => Promise.reject(new Error("unexpected request"));

    // The running instance has a loopback address, so forceCloudAssistant has to simulate that it is unreachable.
    const settings = { servers: { platform: "ecs", nodes, vpcId: "vpc-1" } };
    const tunnel = await verifyProxy(settings, {
      cloud: { machines: () => Promise.resolve(instances), run: reject, power: reject },
      startSession: (...args) => (sessionRequests.push(args), Promise.resolve(cloudAssistant.url)),
      forceCloudAssistant: true,
    });

    equal(tunnel, "consul-2, through Cloud Assistant");
    equal(JSON.stringify(sessionRequests[0]), JSON.stringify(["i-1", server, 8501]));
    cloudAssistant.stop();
  });

  it("connects to Kubernetes servers through kubectl, and skips a pod that is not running", async () => {
    process.env.PATH = [directory, originalPath].join(delimiter);
    const cluster = { namespace: "consul", context: "fake" };
    const tunnel = await verifyProxy({ servers: { platform: "kubernetes", count: 3 }, cluster });
    equal(tunnel, "consul-server-1, through kubectl");
  });

  it("connects directly to existing servers, and verifies the server name in their certificates", async () => {
    const servers = { platform: "existing", addresses: [unreachable, server], api: {}, domain: "consul" };
    const { caCertificate } = stack.outputs;
    equal(await verifyProxy({ servers: { ...servers, caCertificate } }), `${server}:8501`);
    equal(await verifyProxy({ servers }), `${server}:8500`);
  });

  it("reports usage errors, and exits with 2", async () => {
    const run = async (...args: string[]) => {
      let stderr = "";
      const status = await runCommand(
        createUiCommand(() => Promise.resolve()),
        args,
        () => undefined,
        (text) => (stderr += text),
      );
      return `${status} ${stderr}`;
    };

    // Hide the Pulumi CLI, so that the command cannot pick up the developer's selected stack.
    process.env.PATH = directory;
    const withoutStack = await run().finally(() => (process.env.PATH = originalPath));

    match(withoutStack, /^2 ui: no stack selected\. Pass --stack NAME, or run `pulumi stack select NAME`\n$/);
    match(await run("local", ...options, "--port", "web"), /^2 ui: .*--port.* 'web' is invalid\. Expected a port/);
    match(await run("local", ...options, "--port", "99999"), /^2 ui: .*--port.* '99999' is invalid\. Expected a port/);
  });
});
