// A service that registers with the agent on its node, using the consul npm package.
"use strict";
const Consul = require("consul");
const { createServer } = require("http");
const { setTimeout: sleep } = require("timers/promises");
const { parse } = require("yaml");

const name = "orders";
const address = process.env.POD_IP;
const port = 8080;
const key = `config/${name}/data`;
const id = `${name}-${address.replaceAll(".", "-")}`;
/** The preStop sleep drains a pod. Without one, set DRAIN_SECONDS=6, because DNS is cached for 5 s. */
const drain = 1000 * Number(process.env.DRAIN_SECONDS ?? 0);

// This client ignores environment variables, so pass the host, port and token explicitly.
const { hostname, port: agentPort } = new URL(process.env.CONSUL_HTTP_ADDR);
const consul = new Consul({
  host: hostname,
  port: agentPort,
  defaults: { token: process.env.CONSUL_HTTP_TOKEN, timeout: 10_000 },
});

let configuration; // undefined until first loaded
let registered = false; // stays true, so that readiness does not depend on the agent
let heartbeats; // starts once the configuration is loaded
const shutdown = new AbortController();

async function sendHeartbeat() {
  try {
    await consul.agent.check.pass(`service:${id}`);
  } catch (error) {
    // The check is not registered: either the instance is new or the agent has lost its data.
    if (error.response?.statusCode !== 404) throw error;
    const check = { ttl: "30s", status: "passing", deregistercriticalserviceafter: "10m" };
    await consul.agent.service.register({ name, id, address, port, check });
    console.log(`registered ${id}`);
  }
  registered = true;
}

async function sendHeartbeats() {
  while (!shutdown.signal.aborted) {
    await sendHeartbeat().catch((error) => {
      const hint = `Check that the token is current and that consul:apps lists ${name} in its services`;
      const cause = error.response?.statusCode === 403 ? `403 ${error.response.body}. ${hint}` : error.message;
      console.error(`failed to register or send a heartbeat: ${cause}`);
    });
    await sleep(3000, undefined, { signal: shutdown.signal }).catch(() => undefined);
  }
}

function applyConfiguration(entry) {
  if (!entry) throw new Error("the key does not exist");
  // A value that is empty or only a comment is valid, and sets nothing.
  const parsed = parse(entry.Value ?? "") ?? {};
  if (typeof parsed !== "object" || Array.isArray(parsed)) throw new Error("the value is not a YAML mapping");
  configuration = parsed;
  heartbeats ??= sendHeartbeats();
}

const watch = consul.watch({
  method: consul.kv.get,
  // By default, the watch backs off for up to 30 s after an agent outage.
  backoffMax: 2000,
  options: { key, wait: "60s", timeout: 70_000 },
});
watch.on("change", (entry) => {
  try {
    applyConfiguration(entry);
  } catch (error) {
    console.error(`ignoring ${key}: ${error.message}`);
  }
});
watch.on("error", (error) => console.error(`failed to read ${key}: ${error.message}`));

async function find(service) {
  const entries = await consul.health.service({ service, passing: true });
  return entries.map(({ Node, Service }) => ({ address: Service.Address || Node.Address, port: Service.Port }));
}

async function route(url) {
  if (url === "/health/live") return [200, { id }];
  if (url === "/health/ready") return [registered && !shutdown.signal.aborted ? 200 : 503, { id }];
  if (url === "/") return [200, { name, greeting: configuration?.greeting ?? "" }];

  const service = /^\/find\/([\w.-]+)$/.exec(url)?.[1];
  return service ? [200, await find(service)] : [404, {}];
}

const server = createServer((request, response) => {
  void route(request.url)
    .catch((error) => [503, { error: error.message }])
    .then(([status, body]) => {
      response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
    });
});
server.listen(port, address);

/** Retries for 10 s, because the agent may be restarting. */
async function deregister() {
  for (const deadline = Date.now() + 10_000; Date.now() < deadline; await sleep(500)) {
    try {
      await consul.agent.service.deregister(id);
      console.log(`deregistered ${id}`);
      return;
    } catch (error) {
      if (error.response?.statusCode === 404) return;
      console.error(`failed to deregister: ${error.message}`);
    }
  }
}

/** Deregisters, waits for cached DNS responses to expire, then closes the port. */
async function stop() {
  if (shutdown.signal.aborted) return;
  shutdown.abort();
  await heartbeats; // a heartbeat in progress could register the instance again
  await deregister();
  await sleep(drain);
  server.close(() => process.exit(0)); // lets in-flight requests finish
  server.closeIdleConnections();
}
process.on("SIGTERM", stop);
process.on("SIGINT", stop);
