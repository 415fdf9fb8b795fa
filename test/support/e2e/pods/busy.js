// busy.js PODS SERVICES SECONDS: uses all the CPU that it gets, and sends what that many Spring pods would. Prints JSON.
"use strict";
const { spawn } = require("child_process");
const { availableParallelism, setPriority } = require("os");
const { setTimeout: sleep } = require("timers/promises");
const { PodClient, registerInstance, runBackgroundTasks, runCalls, warmUp } = require("./spring-load.ts");

const [podCount, serviceCount, seconds] = process.argv.slice(2).map(Number);
const { hostname, port } = new URL(process.env.CONSUL_HTTP_ADDR);
const warmUpMs = 6000;

// Consul ignores the second header, and the cache takes it for another token. So the pods share no stored answer.
const pods = Array.from({ length: podCount }, (_, number) => {
  const headers = { "X-Consul-Token": process.env.CONSUL_HTTP_TOKEN, Authorization: `pod ${number}` };
  return new PodClient({ host: hostname, port: Number(port), headers });
});
// Consul also ignores the parameter, so each of these has real instances.
const lookups = Array.from(
  { length: serviceCount },
  (_, number) => `/v1/health/service/stock?passing=true&n=${number}`,
);

/** Its priority is low only within this container, whose request decides its share of the node. */
function burnCpu() {
  const child = spawn("sh", ["-c", "while :; do :; done"]);
  setPriority(child.pid, 19);
  return child;
}

async function main() {
  const [calls, heartbeats] = [new AbortController(), new AbortController()];
  for (const [number, pod] of pods.entries()) {
    await registerInstance(pod, "orders", `busy-${number}`);
    void runBackgroundTasks(pod, `busy-${number}`, heartbeats.signal);
  }

  const replies = [];
  await warmUp(pods, lookups);
  void runCalls(pods, { lookups, callsPerSecond: 2 }, calls.signal, { onLookup: (reply) => replies.push(reply) });
  await sleep(warmUpMs);

  const burners = Array.from({ length: 2 * availableParallelism() }, burnCpu);
  replies.length = 0;
  await sleep(1000 * seconds);
  calls.abort();
  for (const burner of burners) burner.kill();

  for (const [number, pod] of pods.entries()) await pod.send("PUT", `/v1/agent/service/deregister/busy-${number}`);
  const answers = replies.filter(({ status }) => status === 200);
  const counts = { failed: replies.length - answers.length, old: answers.filter(({ isOld }) => isOld).length };
  console.log(JSON.stringify({ answers: answers.length, ...counts }));
  process.exit(0);
}

void main();
