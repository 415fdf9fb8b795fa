// The service that the probes call. It sends what examples/spring-stock sends in the same environment, and has its
// weaknesses: it registers once, and closes its port before it deregisters. test/local/spring-discovery.test.ts compares them.
"use strict";
const { createServer } = require("http");
const { setTimeout: sleep } = require("timers/promises");
const { SpringClient } = require("./spring-client");

const { CONSUL_HTTP_ADDR, CONSUL_HTTP_TOKEN, GREETING, POD_IP } = process.env;
const consul = new SpringClient(CONSUL_HTTP_ADDR, CONSUL_HTTP_TOKEN, 60_000);

// SIGUSR2 starts and ends a hang of every request thread. As in Spring, the heartbeats go on.
let isHung = false;
process.on("SIGUSR2", () => (isHung = !isHung));

const server = createServer(async ({ url }, response) => {
  while (isHung) await sleep(100);
  if (url === "/actuator/health") await consul.checkHealth().catch(() => (response.statusCode = 503));
  response.end(GREETING);
});

/** Spring ignores an error response, and exits if it gets none. */
function ignoreErrorResponse(error) {
  if (error.status === undefined) throw error;
}

async function main() {
  await consul.readFolders().catch(ignoreErrorResponse);
  server.listen(8080, POD_IP);
  await consul.register(POD_IP).catch(ignoreErrorResponse);
  consul.startBackgroundTasks(console.error);
}

process.on("SIGTERM", async () => {
  server.close().closeAllConnections();
  await consul.deregister().catch(console.error);
  process.exit(143);
});

void main();
