import { deepEqual, equal, match } from "assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "fs";
import { createServer, RequestListener } from "http";
import { AddressInfo } from "net";
import { tmpdir } from "os";
import { join } from "path";
import { createAdoptCommand } from "../../cli/commands/adopt/command";
import type { Cluster } from "../../cli/commands/adopt/inspect";
import { Api } from "../../cli/local-cluster/api";
import { NodeProcess } from "../../cli/local-cluster/processes";
import { stableJson } from "../../lib/consul/node";
import { testedConsul, testedVersion } from "../support/consul-binary";
import { eventually } from "../support/local/kube-cluster";
import { runCommand } from "../support/run-command";

// `npm run adopt` at servers as people have set them up by hand (docs/origins.md): one cluster with a gossip key and ACLs,
// one with nothing closed; and at servers that answer late, never or something else.

const management = "5eed0000-0000-4000-8000-000000000001";
const closed = [1, 2, 3].map((n) => `127.51.1.${n}`);
const open = [1, 2, 3].map((n) => `127.51.2.${n}`);

describe("npm run adopt", function () {
  this.timeout(300_000);
  let directory: string;
  const undo: (() => unknown)[] = [];

  /** Runs the task as its command line does. */
  async function adopt(args: readonly string[], environment: Record<string, string> = {}) {
    const said = { text: "", problem: "" };
    const status = await runCommand(
      createAdoptCommand(directory, environment),
      [...args],
      (text) => void (said.text += text),
      (text) => void (said.problem += text),
    );
    return { status, ...said };
  }
  const lookAt = async (address: string, environment?: Record<string, string>) => {
    const { text } = await adopt([address, "--json", "--stack", "json"], environment);
    return (JSON.parse(text) as { cluster: Cluster }).cluster;
  };

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), "consul-adopt-"));
    undo.push(() => rmSync(directory, { recursive: true, force: true }));
    const consul = await testedConsul();
    const start = (address: string, all: readonly string[], more: object) => {
      const name = `consul_server${address.replaceAll(".", "_")}`;
      const own = join(directory, "nodes", name);
      mkdirSync(own, { recursive: true });
      const shared = { server: true, bootstrap_expect: 3, rejoin_after_leave: true, retry_join: all };
      const config = { ...shared, node_name: name, bind_addr: address, client_addr: address, data_dir: own, ...more };
      const file = join(own, "consul.json");
      writeFileSync(file, stableJson(config), { mode: 0o600 });
      const node = new NodeProcess(consul, ["agent", `-config-file=${file}`], own, join(own, "log"));
      undo.push(() => node.terminate("SIGKILL"));
    };
    const acl = { enabled: true, default_policy: "deny", tokens: { initial_management: management } };
    const encrypt = "Qy3w6MjoXVOMvOMSkuj43+buObaHLS8p4JONwvH0RUg=";
    for (const address of closed) start(address, closed, { datacenter: "aly-consul", encrypt, acl });
    for (const address of open) start(address, open, { datacenter: "dc1" });
    for (const [address, token] of [
      [closed[0], management],
      [open[0], undefined],
    ] as const) {
      const api = new Api(`http://${address ?? ""}:8500`, token);
      await eventually("services are registered", async () => {
        await api.put("agent/service/register", { Name: "orders", Port: 80 });
        await api.put("agent/service/register", { Name: "bill\u001b[31ming", Port: 81 });
        deepEqual(Object.keys(await api.get<object>("catalog/services")).length, 3);
        equal((await api.get<unknown[]>("agent/members")).length, 3);
      });
    }
    const api = new Api(`http://${closed[0] ?? ""}:8500`, management);
    await api.put("acl/policy", { Name: "open", Rules: 'service "orders" { policy = "write" }' });
    await api.put("acl/token/00000000-0000-0000-0000-000000000002", { Policies: [{ Name: "open" }] });
  });
  after(async () => {
    for (const step of undo.reverse()) await step();
  });

  it("sees what is open in a cluster with nothing closed, and writes both stack files once", async () => {
    const { status, text } = await adopt([`http://${open[0] ?? ""}:8500`]);
    equal(status, 0);
    match(text, new RegExp(`^Versions +${testedVersion.replaceAll(".", "\\.")} on 3 servers$`, "m"));
    match(text, /^Gossip key +none/m);
    match(text, /^TLS +none, on no node$/m);
    match(text, /^ACLs +off/m);
    match(text, /^Without a token +2 of 2 may register without one: bill\\u001b\[31ming, orders$/m);
    equal(text.includes("Not seen"), false, text);
    const file = join(directory, "Pulumi.dc1.yaml");
    match(readFileSync(file, "utf8"), new RegExp(`servers: \\["${open.join('", "')}"\\]`));
    writeFileSync(file, "mine\n");
    match((await adopt([open[0] ?? ""])).text, /Pulumi\.dc1\.yaml: is there already and stays as it is/);
    equal(readFileSync(file, "utf8"), "mine\n");
  });

  it("says of a cluster with ACLs what it could not see without a token", async () => {
    const { status, text } = await adopt([closed[1] ?? "", "--stack", "blind"]);
    equal(status, 0);
    match(text, /^Servers +3: 127\.51\.1\.1, 127\.51\.1\.2, 127\.51\.1\.3$/m);
    match(text, /^ACLs +on$/m);
    match(text, /^- how the servers are configured: 403/m);
    match(text, /^- nodes and their versions: .*--token-file/m);
    match(text, /^- services: .*--token-file/m);
    match(readFileSync(join(directory, "Pulumi.blind.yaml"), "utf8"), /version: "<version of the oldest server>"/);
  });

  it("sees all of it with a token, which of its services need none, and shows no token", async () => {
    const environment = { CONSUL_HTTP_TOKEN: management };
    const cluster = await lookAt(closed[2] ?? "", environment);
    deepEqual(cluster.unseen, []);
    deepEqual([cluster.acls, cluster.config?.encrypted, cluster.config?.defaultPolicy], [true, true, "deny"]);
    deepEqual(cluster.open, ["orders"]);
    deepEqual(cluster.raftProtocols, ["3"]);
    const { text, problem } = await adopt([closed[0] ?? "", "--stack", "seen"], environment);
    for (const file of readdirSync(directory).filter((name) => name.endsWith(".yaml"))) {
      equal(readFileSync(join(directory, file), "utf8").includes(management), false, file);
    }
    equal(`${text}${problem}`.includes(management), false);
  });

  it("has changed nothing in the cluster", async () => {
    const api = new Api(`http://${closed[0] ?? ""}:8500`, management);
    const before = await api.get<{ ModifyIndex: number }[]>("acl/tokens");
    const services = await api.get("agent/services");
    await lookAt(closed[0] ?? "", { CONSUL_HTTP_TOKEN: management });
    deepEqual(await api.get("acl/tokens"), before);
    deepEqual(await api.get("agent/services"), services);
    deepEqual(await api.get("kv/?keys").catch(() => []), []);
  });

  /** A server of another kind. @returns its address */
  async function serve(answer: RequestListener): Promise<string> {
    const server = createServer(answer).listen(0, "127.0.0.1");
    undo.push(() => (server.closeAllConnections(), server.close()));
    await new Promise((listening) => server.once("listening", listening));
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  it("ends with one line where nobody answers, or somebody else does", async () => {
    const silent = await serve(() => undefined);
    const page = await serve((_, response) => response.end("<html>hello</html>"));
    const cases: readonly (readonly [string, RegExp])[] = [
      [silent, /^adopt: http:\/\/127\.0\.0\.1:\d+: no answer within 0\.5 s\n$/m],
      [page, /no answer of Consul's \(200\): is this the address of its HTTP API\?\n$/],
      ["127.51.9.9", /nobody listens there\n$/],
    ];
    for (const [address, said] of cases) {
      const { status, problem, text } = await adopt([address, "--timeout", "0.5"]);
      equal(status, 2);
      match(problem, said);
      equal(text, "");
    }
  });

  it("goes on where a server answers some questions late, and says which", async () => {
    const address = await serve(({ url = "" }, response) => {
      if (url.endsWith("status/leader")) response.end('"10.0.0.1:8300"');
      else if (url.endsWith("status/peers")) response.end('["10.0.0.1:8300"]');
      else if (url.endsWith("agent/self")) response.writeHead(500).end("rpc error\u001b[2J");
      else if (url.endsWith("agent/members")) response.end('{"not": "a list"}');
    });
    const { status, text } = await adopt([address, "--timeout", "0.5", "--stack", "late"]);
    equal(status, 0);
    match(text, /^- how the servers are configured: 500 rpc error\\u001b\[2J$/m);
    match(text, /^- nodes and their versions: the answer has another form than Consul's$/m);
    match(text, /^- services: no answer within 0\.5 s$/m);
  });
});
