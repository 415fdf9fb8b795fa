import { equal, match, ok, rejects } from "assert/strict";
import { spawn } from "child_process";
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { request } from "http";
import { AddressInfo, connect } from "net";
import { tmpdir } from "os";
import { delimiter, join } from "path";
import { decodeFrame, encodeFrame } from "../../cli/commands/ui/cloud-assistant-session";
import { createUiCommand } from "../../cli/commands/ui/command";
import { startProxy } from "../../cli/commands/ui/proxy";
import { findUiRoutes, UiRouteOptions } from "../../cli/commands/ui/routes";
import { readStack, Stack } from "../../cli/deployment/stack";
import { Cluster, loopbackConfig, startCluster } from "../../cli/local-cluster/supervisor";
import { programDir } from "../../cli/project/paths";
import { logToStderr } from "../../cli/tools/progress";
import { runCommand } from "../support/run-command";

const config = loopbackConfig("127.67.0");
const server = "127.67.0.11";

/** The part of the library `ws` that the played cloud uses. */
interface SocketServer {
  on(event: "connection", listener: (socket: PlayedSocket) => void): void;
  on(event: "listening", listener: () => void): void;
  address(): AddressInfo;
  close(): void;
}
interface PlayedSocket {
  on(event: "message", listener: (data: Buffer) => void): void;
  on(event: "close", listener: () => void): void;
  send(data: Buffer): void;
  close(): void;
}
const { WebSocketServer } = require("ws") as { WebSocketServer: new (options: object) => SocketServer };

/** Cloud Assistant's relay and a machine's agent: what comes before the agent has reached the port is dropped. */
async function playSessions(address: string, port: number) {
  const sockets = new WebSocketServer({ host: "127.0.0.1", port: 0 });
  const ended: number[] = [];
  sockets.on("connection", (socket) => {
    let sequence = 0;
    let target: ReturnType<typeof connect> | undefined;
    setTimeout(() => {
      const reached = connect({ host: address, port }, () => (target = reached));
      reached.on("data", (data) => {
        for (let at = 0; at < data.length; at += 2048) {
          socket.send(encodeFrame(1, sequence++, data.subarray(at, at + 2048)));
        }
      });
      reached.on("error", () => socket.close());
      socket.on("close", () => reached.destroy());
    }, 100);
    socket.on("message", (data) => {
      const { kind = -1, payload = Buffer.alloc(0) } = decodeFrame(data) ?? {};
      ok(payload.length <= 2048, "a message that the cloud refuses");
      if (kind === 0) target?.write(payload);
      if (kind === 3) ended.push(sequence);
    });
  });
  await new Promise<void>((resolve) => sockets.on("listening", resolve));
  return { url: `ws://127.0.0.1:${sockets.address().port}/`, ended, stop: () => sockets.close() };
}

/** kubectl, as far as a port is forwarded: to the plain HTTP of one server. */
const kubectl = `#!${process.execPath}
const { connect, createServer } = require("net");
const args = process.argv.slice(2);
if (args.at(-1) !== ":8500" || !args.includes("--context=played")) { console.error("error: " + args.join(" ")); process.exit(1); }
if (args.includes("pod/consul-server-0")) { console.error("error: pod consul-server-0 is not running"); process.exit(1); }
const forward = createServer((socket) => socket.pipe(connect(8500, "${server}").on("error", () => socket.destroy())).pipe(socket));
forward.listen(0, "127.0.0.1", () => console.log("Forwarding from 127.0.0.1:" + forward.address().port + " -> 8500"));
`;

function ask(url: string, headers: Record<string, string> = {}): Promise<{ status: number; text: string }> {
  return new Promise((resolve, reject) => {
    const asked = request(url, { headers }, (answer) => {
      let text = "";
      answer.on("data", (data: Buffer) => (text += data.toString()));
      answer.on("end", () => resolve({ status: answer.statusCode ?? 0, text }));
    });
    asked.on("error", reject).end();
  });
}

describe("npm run ui", function () {
  this.timeout(600_000);
  const directory = mkdtempSync(join(tmpdir(), "ui-"));
  const dir = join(directory, "run");
  const options = ["--dir", dir, ...Object.entries(config).flatMap(([key, value]) => ["--config", `${key}=${value}`])];
  const path = process.env.PATH;
  let cluster: Cluster;
  let stack: Stack;

  before(async function () {
    this.timeout(1_800_000); // the first build of Consul
    cluster = await startCluster({ dir, config }, logToStderr);
    stack = await readStack("local", { dir, config });
    writeFileSync(join(directory, "kubectl"), kubectl);
    chmodSync(join(directory, "kubectl"), 0o755);
  });
  after(async () => {
    process.env.PATH = path;
    await (cluster as Cluster | undefined)?.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  /** Asks for the page and for what only a token may see, by the ways to a stack. */
  async function opens(settings: object, more: UiRouteOptions = {}, own = stack): Promise<string> {
    const other = { ...own, settings: { ...own.settings, ...settings } } as Stack;
    const [first, ...others] = await findUiRoutes(other, more, () => undefined);
    ok(first);
    const proxy = await startProxy([first, ...others], 0);
    try {
      const page = await ask(proxy.url);
      equal(page.status, 200, page.text);
      match(page.text, /<title>Consul/);
      const acl = new URL("/v1/acl/tokens", proxy.url).href;
      equal((await ask(acl)).status, 403);
      equal((await ask(acl, { "x-consul-token": cluster.managementToken })).status, 200);
      return proxy.getCurrentRoute().description;
    } finally {
      proxy.close();
    }
  }

  it("shows the page of a cluster of this machine until Ctrl-C, and prints no token", async () => {
    const child = spawn(process.execPath, ["local/task.js", "operate/ui", "local", ...options, "--json"], {
      cwd: programDir,
    });
    let said = "";
    child.stderr.on("data", (data: Buffer) => (said += data.toString()));
    const line = await new Promise<string>((resolve, reject) => {
      child.stdout.on("data", (data: Buffer) => resolve(data.toString()));
      child.once("close", () => reject(new Error(said)));
    });
    const { url, token } = JSON.parse(line) as Record<string, string>;
    ok(!`${line}${said}`.includes(cluster.managementToken));
    match(token ?? "", /^cat '.*management-token'$/);
    const page = url ?? "";
    match((await ask(page)).text, /<title>Consul/);
    equal((await ask(page, { host: "evil.example.com" })).status, 403);
    equal((await ask(page, { origin: "http://evil.example.com" })).status, 403);
    const ended = new Promise((resolve) => child.once("close", resolve));
    child.kill("SIGINT");
    equal(await ended, 0);
    await rejects(ask(page), /ECONNREFUSED/);
  });

  it("goes through Cloud Assistant where no machine is reached, with TLS to the server itself", async () => {
    const played = await playSessions(server, 8501);
    const nodes = ["consul-1", "consul-2"].map((name, i) => ({ name, address: i === 0 ? "127.67.0.98" : server }));
    const machines = nodes.map(({ name }, i) => ({ id: `i-${i}`, name, status: i === 0 ? "Stopped" : "Running" }));
    const asked: unknown[] = [];
    // The address of the machine that runs is this machine's own: it counts as one that is not reached.
    const settings = { servers: { platform: "ecs", nodes, vpcId: "vpc-1" } };
    const about = await opens(settings, {
      cloud: { machines: () => Promise.resolve(machines), run: () => Promise.reject(new Error("nothing is run")) },
      startSession: (...args) => (asked.push(args), Promise.resolve(played.url)),
      forceCloudAssistant: true,
    });
    equal(about, "consul-2, through Cloud Assistant");
    equal(JSON.stringify(asked[0]), JSON.stringify(["i-1", server, 8501]));
    played.stop();
  });

  it("goes through kubectl to servers in a cluster, to the next pod where one does not run", async () => {
    process.env.PATH = [directory, path].join(delimiter);
    const cluster = { namespace: "consul", context: "played" };
    const about = await opens({ servers: { platform: "kubernetes", count: 3 }, cluster });
    equal(about, "consul-server-1, through kubectl");
  });

  it("goes straight to existing servers, with TLS to the name that their certificates have", async () => {
    const settings = { servers: { platform: "existing", addresses: ["127.67.0.98", server] } };
    equal(await opens(settings), `${server}:8501`);
    const plain = { ...stack, outputs: { ...stack.outputs, caCertificate: "" } };
    equal(await opens(settings, {}, plain), `${server}:8500`);
  });

  it("says what is wrong in one line", async () => {
    const run = async (...args: string[]) => {
      let said = "";
      const status = await runCommand(
        createUiCommand({}, () => Promise.resolve()),
        args,
        () => undefined,
        (text) => (said += text),
      );
      return `${status} ${said}`;
    };
    match(await run(), /^2 ui: one stack is needed, such as: npm run ui -- prod\n$/);
    match(await run("local", ...options, "--port", "web"), /^2 ui: --port web: a port is wanted/);
    match(await run("local", ...options, "--port", "99999"), /^2 ui: --port 99999: a port is wanted/);
  });
});
