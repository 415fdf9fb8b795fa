// Uses all the CPU that it gets, and sends the lookups of 40 Spring pods.
"use strict";
const { availableParallelism } = require("os");
const { Worker } = require("worker_threads");

const { CONSUL_HTTP_ADDR, CONSUL_HTTP_TOKEN } = process.env;
const lookupsPerSecond = 100;

for (let count = 0; count < availableParallelism(); count++) new Worker("for (;;);", { eval: true });

// The probes count the failures.
setInterval(() => {
  const options = { headers: { "X-Consul-Token": CONSUL_HTTP_TOKEN }, signal: AbortSignal.timeout(5000) };
  fetch(`${CONSUL_HTTP_ADDR}/v1/health/service/stock?passing`, options)
    .then((response) => response.arrayBuffer())
    .catch(() => undefined);
}, 1000 / lookupsPerSecond);
