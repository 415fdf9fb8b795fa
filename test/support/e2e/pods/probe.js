// probe.js TIMEOUT_SECONDS: behaves like an unchanged Spring Cloud Consul service, in a pod on every node. Twice a second
// it looks up `stock` over HTTP and DNS, calls an instance, reads its configuration, and checks which instances really
// respond. Appends a JSON line for each round, in order.
"use strict";
const { lookup } = require("dns/promises");
const { appendFileSync } = require("fs");
const { createServer } = require("http");
const { repeat, send, SpringClient } = require("./spring-client");

const { CONSUL_HTTP_ADDR, CONSUL_HTTP_TOKEN, POD_IP } = process.env;
const timeoutMs = 1000 * Number(process.argv[2]);
const periodMs = 500;
const forgetAfterMs = 120_000;
/** For an address that lookups no longer return. One that never responds delays the recording of every round. */
const unlistedTimeoutMs = Math.min(timeoutMs, 5000);
/** Spring on WebFlux waits this long for its configuration. The cache may hold a stored folder for 6 s. */
const configTimeoutMs = Math.max(timeoutMs, 10_000);
const startPauseMs = 1500;
/** No caller waits for a start or a background request. */
const patientTimeoutMs = 60_000;

const consul = new SpringClient(CONSUL_HTTP_ADDR, CONSUL_HTTP_TOKEN, timeoutMs);
const configReader = new SpringClient(CONSUL_HTTP_ADDR, CONSUL_HTTP_TOKEN, configTimeoutMs);
const background = new SpringClient(CONSUL_HTTP_ADDR, CONSUL_HTTP_TOKEN, patientTimeoutMs);

/** When each address last appeared in a lookup. */
const lastSeen = new Map();
const backgroundErrors = [];
let nextStartTime = 0;

const describe = (error) => error.code ?? error.message;

/** Uses getaddrinfo, with the resolver's default timeouts and the pod's search path. */
async function lookUpDns() {
  const records = await lookup("stock.service.consul", { all: true });
  return records.map(({ address }) => address);
}

function listPassing(entries) {
  const passing = entries.filter(({ Checks }) => Checks.every(({ Status }) => Status === "passing"));
  return passing.map(({ Service }) => Service.Address);
}

async function getStatus(address, limitMs = timeoutMs) {
  const { body } = await send(`http://${address}:8080/`, { timeoutMs: limitMs });
  const [service, id] = String(body).split(" ");
  if (service !== "stock") throw new Error("wrong service");
  return { id };
}

/** Calls one random instance of a lookup, without retrying. */
async function call(entries) {
  if (entries.length === 0) throw new Error("no instances");
  await getStatus(entries[Math.floor(Math.random() * entries.length)].Service.Address);
}

/** Sends the requests of a starting pod, over new connections. One start runs at a time. */
async function start() {
  nextStartTime = Infinity;
  const client = new SpringClient(CONSUL_HTTP_ADDR, CONSUL_HTTP_TOKEN, patientTimeoutMs);
  try {
    await client.start(POD_IP);
  } finally {
    client.close();
    nextStartTime = Date.now() + startPauseMs;
  }
}

async function toOutcome(operation) {
  try {
    const addresses = await operation;
    for (const address of addresses ?? []) lastSeen.set(address, Date.now());
    return { addresses, endTime: Date.now() };
  } catch (error) {
    return { error: describe(error) };
  }
}

/** Returns the status of every recently seen address, or null for one that does not respond. */
async function checkInstances() {
  const addresses = [...lastSeen].filter(([, time]) => Date.now() - time < forgetAfterMs).map(([address]) => address);
  const getLimit = (address) => (Date.now() - lastSeen.get(address) < 4 * periodMs ? timeoutMs : unlistedTimeoutMs);
  const check = async (address) => [address, await getStatus(address, getLimit(address)).catch(() => null)];
  return Object.fromEntries(await Promise.all(addresses.map(check)));
}

async function runRound() {
  const time = Date.now();
  const errors = backgroundErrors.splice(0);
  const entries = consul.findInstances("stock");

  const [instances, dns, http, called, kv, started] = await Promise.all([
    checkInstances(),
    toOutcome(lookUpDns()),
    toOutcome(entries.then(listPassing)),
    toOutcome(entries.then(call)),
    toOutcome(configReader.readConfig()),
    time >= nextStartTime ? toOutcome(start()) : undefined,
  ]);
  return { time, instances, dns, http, call: called, kv, start: started, backgroundErrors: errors };
}

const recordError = (message) => backgroundErrors.push(message);
background.startBackgroundTasks(recordError);
// On a timer, because each start resets the agent's HTTP check, which would trigger it.
void repeat("health", 10_000, () => background.checkHealth(), recordError);
createServer((_, response) => response.end()).listen(8080);

let recorded = Promise.resolve();
setInterval(() => {
  const round = runRound();
  recorded = recorded.then(async () => appendFileSync("/samples/samples.jsonl", `${JSON.stringify(await round)}\n`));
}, periodMs);

process.on("SIGTERM", () => process.exit(0));
