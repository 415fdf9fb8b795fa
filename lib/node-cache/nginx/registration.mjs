// Lets a registration wait for an agent that is restarting. Only the node's latest change to its services and checks
// can wait, so that none is applied out of order.

const maxWaitMs = 10000;
const probeIntervalMs = 125;

const registrationPath = /^\/v1\/agent\/(service|check)\/register$/;
const heartbeatPath = /^\/v1\/agent\/check\/(pass|warn|fail|update)\//;

/** Routes a write to `/v1/agent/`. @param {NginxHTTPRequest} request @returns {string} a location */
function admit(request) {
  // Other pods send heartbeats all the time, for their own checks.
  const isHeartbeat = heartbeatPath.test(request.uri);
  const scope = isHeartbeat ? request.remoteAddress : "node";
  if (ngx.shared.registrations.has(`resending ${scope}`)) return "@close";

  ngx.shared.registrations.set(`latest ${scope}`, Number(request.variables.position));
  if (isHeartbeat) return "@heartbeat";
  return registrationPath.test(request.uri) ? "@register" : "@forward";
}

/** @param {NginxHTTPRequest} request @returns {string[]} */
function listScopes(request) {
  return ["node", request.remoteAddress];
}

/** @param {NginxHTTPRequest} request @returns {boolean} */
function isLatest(request) {
  const position = Number(request.variables.position);
  const lastHeartbeat = ngx.shared.registrations.get(`latest ${request.remoteAddress}`) || 0;
  return ngx.shared.registrations.get("latest node") === position && lastHeartbeat < position;
}

/** Until it reaches a server, an agent cannot resolve tokens. @param {NginxHTTPRequest} request @returns {Promise<boolean>} */
function isAgentReady(request) {
  return ngx.fetch(`http://${request.variables.agent_address}/v1/status/leader`).then(
    (response) => response.ok,
    () => false,
  );
}

/** Handles a registration that could not reach the agent. @param {NginxHTTPRequest} request */
async function wait(request) {
  const deadline = Date.now() + maxWaitMs;

  while (isLatest(request) && Date.now() < deadline) {
    await new Promise((resolve) => setTimeout(resolve, probeIntervalMs));

    const isReady = await isAgentReady(request);
    if (isReady && isLatest(request)) {
      const position = Number(request.variables.position);
      listScopes(request).forEach((scope) => ngx.shared.registrations.set(`resending ${scope}`, position));
      request.internalRedirect("@resend");
      return;
    }
  }
  request.internalRedirect("@close");
}

/** As it starts and stops, an agent denies every token that it has not cached. @param {NginxHTTPRequest} request */
async function handleDenial(request) {
  const isReady = await isAgentReady(request);

  if (!isReady) await wait(request);
  // nginx has discarded the agent's explanation.
  else if (isLatest(request)) request.internalRedirect("@forward");
  else request.return(403, "Permission denied");
}

/** Runs when a request ends, even if its client has left. @param {NginxHTTPRequest} request @returns {string} */
function finish(request) {
  if (ngx.shared.registrations.get("resending node") === Number(request.variables.position)) {
    listScopes(request).forEach((scope) => ngx.shared.registrations.delete(`resending ${scope}`));
  }
  return "";
}

export default { admit, wait, handleDenial, finish };
