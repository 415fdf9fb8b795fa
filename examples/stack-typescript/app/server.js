// A plain Node equivalent of the Spring services. It registers with the agent on its node, serves requests, discovers
// other services, loads and watches its configuration in Consul KV, and deregisters before it stops.
"use strict";
const { Resolver } = require("dns").promises;
const { createServer } = require("http");
const { setTimeout: sleep } = require("timers/promises");
const { call, find, watch } = require("./consul");

const { SERVICE_NAME: name = "orders", POD_IP: address = "127.0.0.1" } = process.env;
const port = Number(process.env.PORT ?? 8080);
/** Seconds between deregistering and stopping: longer than DNS responses are cached (5 s). */
const drain = Number(process.env.DRAIN_SECONDS ?? 6);
const id = `${name}-${address.replaceAll(".", "-")}-${port}`;
/** `registered` stays true, so that readiness does not depend on the agent. */
const state = { configuration: undefined, heartbeats: undefined, registered: false };
const shutdown = new AbortController();

const resolver = new Resolver();
if (process.env.DNS_SERVER) resolver.setServers([process.env.DNS_SERVER]);

const routes = {
  "/": async () => ({ name, id, greeting: setting("greeting") ?? "" }),
  /** Liveness: the process responds. */
  "/health/live": async () => ({ id }),
  /** Readiness: configured, registered and not shutting down. */
  "/health": async () => {
    if (state.configuration === undefined) throw new Error("no configuration yet");
    if (!state.registered) throw new Error("not registered yet");
    if (shutdown.signal.aborted) throw new Error("stopping");
    return { id, registered: state.registered };
  },
  /** Discovers a service through the HTTP API. */
  "/find/": find,
  /** Calls a random instance of a service and returns its response. */
  "/call/": async (service) => {
    const instances = await find(service);
    const instance = instances[Math.floor(Math.random() * instances.length)];
    if (!instance) throw new Error(`${service} has no healthy instance`);
    const response = await fetch(`http://${instance.address}:${instance.port}/`, { signal: AbortSignal.timeout(5000) });
    return response.json();
  },
  /** Discovers a service through DNS. */
  "/resolve/": async (service) => {
    const [instances, addresses] = await Promise.all([
      resolver.resolveSrv(`${service}.service.consul`),
      resolver.resolve4(`${service}.service.consul`),
    ]);
    return { addresses, ports: instances.map((instance) => instance.port) };
  },
};

/** Returns one configuration value. Unlike Spring, this example parses only flat YAML. */
function setting(key) {
  return new RegExp(`^${key}: *(.*)$`, "m").exec(state.configuration ?? "")?.[1];
}

async function sendHeartbeat() {
  try {
    await call("PUT", `agent/check/pass/service:${id}`);
  } catch (error) {
    // The check is not registered: either the instance is new or the agent has lost its data.
    if (error.status !== 404) throw error;
    const Check = { TTL: "30s", Status: "passing", DeregisterCriticalServiceAfter: "10m" };
    await call("PUT", "agent/service/register", { ID: id, Name: name, Address: address, Port: port, Check });
    console.log(`registered ${id}`);
  }
  state.registered = true;
}

async function sendHeartbeats() {
  while (!shutdown.signal.aborted) {
    await sendHeartbeat().catch((error) => {
      const denied = error.status === 403;
      const hint = denied ? `. Check that the token is current and that consul:apps lists ${name} in its services` : "";
      console.error(`failed to register or send a heartbeat: ${error.message}${hint}`);
    });
    await sleep(3000, undefined, { signal: shutdown.signal }).catch(() => undefined);
  }
}

/** Retries for 10 s, because the agent may be restarting. */
async function deregister() {
  for (const deadline = Date.now() + 10_000; Date.now() < deadline; await sleep(500)) {
    try {
      await call("PUT", `agent/service/deregister/${id}`);
      return;
    } catch (error) {
      if (error.status === 404) return;
      console.error(`failed to deregister: ${error.message}`);
    }
  }
}

async function stop(signal) {
  if (shutdown.signal.aborted) return;
  shutdown.abort();
  console.log(`${signal}: deregistering ${id}, then draining for ${drain} s`);

  await state.heartbeats; // a heartbeat in progress could register the instance again
  await deregister();
  await sleep(drain * 1000);
  server.close(() => process.exit(0));
  server.closeIdleConnections();
}

const server = createServer((request, response) => {
  const url = request.url ?? "/";
  const [, path, argument] = /^(\/(?:find|call|resolve)\/)([\w.-]+)$/.exec(url) ?? [url, url, ""];
  const route = Object.hasOwn(routes, path) ? routes[path] : undefined;
  Promise.resolve()
    .then(() => (route ? route(argument) : Promise.reject(Object.assign(new Error("not found"), { status: 404 }))))
    .then((body) => send(200, body))
    .catch((error) => send(error.status === 404 ? 404 : 503, { error: error.message }));
  const send = (status, body) => {
    response.writeHead(status, { "content-type": "application/json" }).end(`${JSON.stringify(body)}\n`);
  };
});

server.listen(port, address, () => {
  console.log(`${id} is listening on ${address}:${port}`);
  void watch(`config/${name}/data`, (text) => {
    state.configuration = text;
    state.heartbeats ??= sendHeartbeats();
  });
});
process.on("SIGTERM", stop);
process.on("SIGINT", stop);
