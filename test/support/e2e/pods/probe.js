// Runs beside examples/node-app in a pod on every node. Twice a second it looks up `stock` over DNS and over HTTP, calls
// an instance that the example finds, and checks which instances really respond. Appends a JSON line for each round.
"use strict";
const { lookup } = require("dns/promises");
const { appendFileSync } = require("fs");
const { get } = require("http");
const { json } = require("stream/consumers");

const { CONSUL_HTTP_ADDR, CONSUL_HTTP_TOKEN, POD_IP } = process.env;
const periodMs = 500;
const timeoutMs = 5000;
const forgetAfterMs = 120_000;

/** When each address last appeared in a lookup. */
const lastSeen = new Map();

async function getJson(url, headers = {}) {
  const response = await new Promise((resolve, reject) => {
    get(url, { headers, agent: false, signal: AbortSignal.timeout(timeoutMs) }, resolve).on("error", reject);
  });
  if (response.statusCode === 200) return json(response);

  response.resume();
  throw new Error(`HTTP ${response.statusCode}`);
}

/** Uses getaddrinfo, with the resolver's default timeouts and the pod's search path. */
async function lookUpDns() {
  const records = await lookup("stock.service.consul", { all: true });
  return records.map(({ address }) => address);
}

async function lookUpHttp() {
  const url = `${CONSUL_HTTP_ADDR}/v1/health/service/stock?passing`;
  const entries = await getJson(url, { "X-Consul-Token": CONSUL_HTTP_TOKEN });
  return entries.map(({ Service }) => Service.Address);
}

/** Calls one random instance, without retrying. */
async function call() {
  const instances = await getJson(`http://${POD_IP}:8080/find/stock`).catch((error) => {
    throw new Error(`find: ${error.code ?? error.message}`);
  });
  if (instances.length === 0) throw new Error("no instances");

  const { address, port } = instances[Math.floor(Math.random() * instances.length)];
  await getJson(`http://${address}:${port}/`);
  return [address];
}

async function attempt(operation) {
  try {
    const addresses = await operation();
    for (const address of addresses) lastSeen.set(address, Date.now());
    return { addresses };
  } catch (error) {
    return { error: error.code ?? error.message };
  }
}

/** Returns the status of every recently seen address, or null for one that does not respond. */
async function checkInstances() {
  const addresses = [...lastSeen].filter(([, time]) => Date.now() - time < forgetAfterMs).map(([address]) => address);
  const check = async (address) => [address, await getJson(`http://${address}:9090/`).catch(() => null)];
  return Object.fromEntries(await Promise.all(addresses.map(check)));
}

setInterval(async () => {
  const time = Date.now();
  const [instances, dns, http, called] = await Promise.all([
    checkInstances(),
    attempt(lookUpDns),
    attempt(lookUpHttp),
    attempt(call),
  ]);
  appendFileSync("/samples/samples.jsonl", `${JSON.stringify({ time, instances, dns, http, call: called })}\n`);
}, periodMs);

process.on("SIGTERM", () => process.exit(0));
