import { deepEqual, equal, match, ok } from "assert/strict";
import { execFileSync } from "child_process";
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../cli/project/paths";
import { renderPlainCommand } from "../../lib/consul/commands";
import { stableJson } from "../../lib/consul/node";
import { sync } from "../../lib/contents/sync";
import { getKeys } from "../../lib/contents/transactions";
import { execLimits } from "../../lib/transport/batch-requests";
import { createRemoteClient } from "../../lib/transport/consul-client";
import { runOnEachHost } from "../../lib/transport/pod-transport";
import type { Transport } from "../../lib/transport/transport";
import { testedConsul, testedVersion } from "../support/consul-binary";
import { loadStack } from "../support/contents-project";
import {
  clusterProviders,
  eventually,
  namespace,
  skipWithoutPods,
  succeeded,
  Wanted,
} from "../support/local/kube-cluster";
import { Pod, PodSpec, World } from "../support/local/pods";

// Servers as people have set them up by hand (docs/origins.md), and agents' pods as the program describes them for a stack
// with `servers: { platform: existing }`: with and without TLS, a gossip key and ACLs.

const publishedKey = "Qy3w6MjoXVOMvOMSkuj43+buObaHLS8p4JONwvH0RUg=";
const management = "5eed0000-0000-4000-8000-000000000001";
const agentToken = "5eed0000-0000-4000-8000-000000000002";

interface Case {
  readonly tls?: boolean;
  readonly gossip?: boolean;
  /** Who makes the agents' token: whoever set the servers up, or this program by their management token. */
  readonly acl?: "theirs" | "ours";
  readonly count?: number;
}

const cases: readonly Case[] = [
  {},
  { gossip: true },
  { tls: true },
  { tls: true, gossip: true },
  { acl: "ours" },
  { gossip: true, acl: "theirs", count: 3 },
  { tls: true, acl: "theirs" },
  { tls: true, gossip: true, acl: "ours" },
];

const nameOf = ({ tls, gossip, acl, count = 1 }: Case) =>
  [
    `${count === 1 ? "one server" : `${count} servers`} with`,
    [tls && "TLS", gossip && "a gossip key", acl && `ACLs and agents' token ${acl}`].filter(Boolean).join(", ") ||
      "nothing closed",
  ].join(" ");

describe("agents at existing servers", function () {
  this.timeout(600_000);
  let world: World;
  let consul: string;
  let nodes = 0;

  before(async function () {
    this.timeout("40m"); // a first build of Consul and CoreDNS
    await skipWithoutPods(this);
    consul = await testedConsul();
    world = await World.start(consul);
  });
  after(async () => {
    await (world as World | undefined)?.stop();
  });

  /** Starts servers that were configured by hand. @returns their addresses, and the directory with their files */
  async function startServers({ tls, gossip, acl, count = 1 }: Case) {
    const directory = join(world.directory, `old-${++nodes}`);
    mkdirSync(directory);
    chmodSync(directory, 0o755);
    if (tls) {
      const make = (...args: string[]) => execFileSync(consul, ["tls", ...args], { cwd: directory, stdio: "pipe" });
      make("ca", "create");
      make("cert", "create", "-server", "-dc=aly-consul");
    }
    const names = Array.from({ length: count }, (_, i) => `aly-consul-${nodes}-${i}`);
    const addresses: string[] = [];
    for (const name of names) addresses.push(await world.addNode(name));
    names.forEach((name, i) => {
      const config = {
        datacenter: "aly-consul",
        node_name: name,
        server: true,
        bootstrap_expect: count,
        bind_addr: addresses[i],
        client_addr: "0.0.0.0",
        data_dir: join(directory, name),
        retry_join: addresses,
        ...(gossip ? { encrypt: publishedKey } : {}),
        ...(acl
          ? { acl: { enabled: true, default_policy: "deny", tokens: { initial_management: management } } }
          : { acl: { enabled: false } }),
        ...(tls
          ? {
              ports: { https: 8501, http: 8500 },
              auto_encrypt: { allow_tls: true },
              tls: {
                defaults: {
                  ca_file: join(directory, "consul-agent-ca.pem"),
                  cert_file: join(directory, "aly-consul-server-consul-0.pem"),
                  key_file: join(directory, "aly-consul-server-consul-0-key.pem"),
                  verify_incoming: true,
                  verify_outgoing: true,
                },
                internal_rpc: { verify_server_hostname: true },
                https: { verify_incoming: false },
              },
            }
          : {}),
      };
      const file = join(directory, `${name}.json`);
      writeFileSync(file, stableJson(config), { mode: 0o600 });
      const log = join(directory, `${name}.log`);
      world.spawn("ip", [
        "netns",
        "exec",
        name,
        "sh",
        "-c",
        `exec '${consul}' agent -config-file=${file} >${log} 2>&1`,
      ]);
    });
    return { addresses, directory };
  }

  /** Asks a server's API from within the network. */
  const ask = (address: string, method: string, path: string, body?: object) =>
    world.run("curl", [
      ...["-sS", "--fail-with-body", "-X", method, "-H", `X-Consul-Token: ${management}`],
      ...(body ? ["-d", JSON.stringify(body)] : []),
      `http://${address}:8500/v1/${path}`,
    ]);

  for (const one of cases) {
    it(`join ${nameOf(one)}: DNS answers, and a service registers`, async () => {
      const { addresses, directory } = await startServers(one);
      const [server = ""] = addresses;
      await eventually("a server leads", async () => match(await ask(server, "GET", "status/leader"), /:8300/));
      if (one.acl) {
        const read = 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }';
        await eventually("policies are taken", () => ask(server, "PUT", "acl/policy", { Name: "find", Rules: read }));
        const anonymous = "acl/token/00000000-0000-0000-0000-000000000002";
        await ask(server, "PUT", anonymous, { Policies: [{ Name: "find" }] });
      }
      if (one.acl === "theirs") {
        const Rules = 'node_prefix "" { policy = "write" } service_prefix "" { policy = "write" }';
        await ask(server, "PUT", "acl/policy", { Name: "agent", Rules });
        await ask(server, "PUT", "acl/token", { SecretID: agentToken, Policies: [{ Name: "agent" }] });
      }

      const wanted = await Wanted.of("existing", configOf(one, addresses, directory), clusterProviders());
      const node = `cn-hangzhou-${nodes}`;
      await world.addNode(node);
      const place = { namespace, objects: wanted.objects, node };
      const job = wanted.program.resources.find(({ name }) => name === "consul-agents-access-job");
      equal(job !== undefined, one.acl === "ours");
      if (job) {
        const { spec } = job.inputs as { spec: { template: { spec: PodSpec } } };
        succeeded(await (await world.startPod({ name: "access", spec: spec.template.spec, ...place })).finished());
      }
      const agent = await world.startPod({ name: `consul-agent-${nodes}`, spec: wanted.agent, ...place });
      await eventually("the agent is ready", async () => ok(await agent.isReady(), agent.log().slice(-1500)), 60);
      await registerAndFind(agent, one.acl ? management : undefined);
      await writeThrough(agent, one.acl ? management : "");
      const members = await ask(server, "GET", `catalog/node/${node}`);
      match(members, /"consul-members"/, "what the agent's own token registers");
      await agent.delete();
    });
  }

  /** The settings of a stack that has these servers. */
  function configOf({ tls, gossip, acl }: Case, addresses: readonly string[], directory: string) {
    const servers = {
      platform: "existing",
      addresses,
      ...(gossip ? { gossipKey: publishedKey } : {}),
      ...(tls ? { caCertificate: readFileSync(join(directory, "consul-agent-ca.pem"), "utf8") } : {}),
      ...(acl === "theirs" ? { agentToken } : {}),
      ...(acl === "ours" ? { managementToken: management } : {}),
    };
    return {
      "consul:environment": "prod",
      "consul:datacenter": "aly-consul",
      "consul:version": testedVersion,
      "consul:cluster": JSON.stringify({ context: "prod" }),
      "consul:servers": JSON.stringify(servers),
      "consul:agents": "{}",
    };
  }

  /** Writes a key as `consul:contents` does, through the agent's pod. */
  async function writeThrough(agent: Pod, token: string) {
    const way: Pick<Transport, "list" | "run"> = {
      list: () => Promise.resolve([{ id: agent.name, name: agent.name, status: "Running" }]),
      run: (pods, command) =>
        runOnEachHost(pods, async () => succeeded(await agent.exec(["sh"], { input: renderPlainCommand(command) }))),
    };
    const client = createRemoteClient({ transport: way, limits: execLimits, token });
    const desired = loadStack(programDir, "existing", { contents: "examples/contents" });
    equal((await sync(client, desired)).written.length, desired.items.length);
    deepEqual((await sync(client, desired)).written, []);
    equal((await getKeys(client.send, ["config/edge/timeout"]))[0]?.value, "30s");
    equal(succeeded(await agent.exec(["ls", "/dev/shm"])), "");
  }

  async function registerAndFind(agent: Pod, token: string | undefined) {
    const header = token === undefined ? "" : `-H 'X-Consul-Token: ${token}'`;
    const service = `{"name": "orders", "port": 8080, "address": "10.9.8.7"}`;
    await eventually("a service registers", async () =>
      succeeded(
        await agent.exec([
          "sh",
          "-c",
          `curl -sS --fail-with-body ${header} -X PUT -d '${service}' $CONSUL_HTTP_ADDR/v1/agent/service/register`,
        ]),
      ),
    );
    const lookup = `const resolver = new (require("dns").promises.Resolver)();
      resolver.setServers(["${agent.address}:8600"]);
      resolver.resolve4("orders.service.consul").then((found) => console.log(found.join()));`;
    await eventually("DNS finds it", async () =>
      equal(await world.run(process.execPath, ["-e", lookup]), "10.9.8.7\n"),
    );
  }
});
