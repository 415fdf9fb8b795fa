// A minimal Consul HTTP API client for the agent on the local node (CONSUL_HTTP_ADDR).
"use strict";
const { setTimeout: sleep } = require("timers/promises");

const base = process.env.CONSUL_HTTP_ADDR ?? "http://127.0.0.1:8500";
const token = process.env.CONSUL_HTTP_TOKEN;

/** @throws if the response is not successful, with its status and body */
async function call(method, path, body, seconds = 10) {
  const response = await fetch(`${base}/v1/${path}`, {
    method,
    headers: token ? { "X-Consul-Token": token } : {},
    body: body === undefined ? undefined : JSON.stringify(body),
    signal: AbortSignal.timeout(seconds * 1000),
  }).catch((error) => {
    throw new Error(`${method} ${path}: ${error.cause?.message ?? error.message}`);
  });
  const text = await response.text();
  if (!response.ok) {
    throw Object.assign(new Error(`${method} ${path}: ${response.status} ${text}`), { status: response.status });
  }
  return { text, index: response.headers.get("x-consul-index") };
}

/** The last known instances by service. Names without instances are not stored, so the catalog bounds its size. */
const lastKnown = new Map();
/** The queries in progress by service. Concurrent lookups share one. */
const queries = new Map();

async function queryInstances(service) {
  const { text } = await call("GET", `health/service/${encodeURIComponent(service)}?passing`);
  const instances = JSON.parse(text).map(({ Node, Service }) => ({
    address: Service.Address || Node.Address,
    port: Service.Port,
  }));

  if (instances.length > 0) lastKnown.set(service, instances);
  else lastKnown.delete(service);
  return instances;
}

/** Returns the healthy instances, or the last known ones if the query fails or takes longer than 500 ms. */
async function find(name) {
  const service = name.toLowerCase();
  if (!queries.has(service)) {
    const result = queryInstances(service).finally(() => queries.delete(service));
    result.catch((error) => console.error(`failed to look up ${service}: ${error.message}`));
    queries.set(service, { result, deadline: sleep(500) });
  }

  const { result, deadline } = queries.get(service);
  await Promise.race([result, deadline]).catch(() => undefined);
  return lastKnown.get(service) ?? result;
}

/** Calls `changed` with a key's value, initially and on every change. */
async function watch(key, changed) {
  for (let index = "0"; ;) {
    try {
      // A blocking query: the agent responds when the key changes, or after a minute.
      const response = await call("GET", `kv/${key}?raw&wait=60s&index=${index}`, undefined, 90);
      if (response.index !== index) changed(response.text);
      index = response.index ?? "0";
    } catch (error) {
      console.error(`failed to read ${key}: ${error.status === 404 ? "the key does not exist" : error.message}`);
      index = "0";
      await sleep(1000);
    }
  }
}

module.exports = { call, find, watch };
