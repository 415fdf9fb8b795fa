// The handlers of nginx.conf. Each location runs them in a new VM, so only nginx variables carry state to the next.
// The njs engine has no destructuring, spread syntax or for-of, and no `await` in arguments.
import catchUp from "./catch-up.mjs";
import failover from "./failover.mjs";
import lookups from "./lookup.mjs";
import metrics from "./metrics.mjs";
import overload from "./overload.mjs";
import registration from "./registration.mjs";
import sequence from "./sequence.mjs";
import store from "./store.mjs";
import timeouts from "./timeouts.mjs";
import token from "./token.mjs";
import writes from "./writes.mjs";

/** The shortest pause of a watch that is polled. A random part of as much again spreads the polls out. */
const pollIntervalMs = 1000;

/** @param {NginxHTTPRequest} request @returns {string} */
function selectForwardLocation(request) {
  if (request.method === "PUT" && request.uri.startsWith("/v1/agent/")) return registration.admit(request);

  const changes = writes.listChanges(request);
  request.variables.changes = JSON.stringify(changes);
  return changes.length > 0 ? "@write" : "@forward";
}

/** @param {import("./lookup.mjs").Lookup} lookup @returns {string | undefined} undefined if failover.mjs answers it */
function selectStreamLocation(lookup) {
  const entry = store.readEntry(lookup) || {};

  // A lock holder must notice that its own agent is down, before its session expires.
  if (lookup.isKv && (lookup.isConsistent || (lookup.isBlocking && entry.hasLock))) return "@local";

  // Without a stored answer, the client has seen the lower index, and its watch must block as usual.
  if (store.isDisputed(lookup, entry) && (!lookup.isBlocking || store.load(lookup) !== undefined)) return undefined;
  if (lookup.isBlocking) return "@watch";
  if (entry.isLarge) return timeouts.hasTimedOut("local", lookup) ? "@large_other" : "@large";
  return undefined;
}

/**
 * Some clients, such as Dubbo, end a watch for good at its first error. A watch of a key must get the error, because the
 * key may be a lock.
 * @param {import("./lookup.mjs").Lookup} lookup @returns {boolean}
 */
function survivesOutage(lookup) {
  return lookup.isBlocking && !lookup.isKv && lookup.allowsStored;
}

/**
 * Spring Cloud Consul 5 takes an error status for an empty configuration, and starts without it.
 * @param {import("./lookup.mjs").Lookup} lookup @returns {boolean}
 */
function closesOnError(lookup) {
  return lookups.isConfigRead(lookup) && !(store.readEntry(lookup) || {}).hasLock;
}

/** @param {NginxHTTPRequest} request */
async function route(request) {
  request.variables.position = sequence.next();
  token.move(request);
  if (overload.respond(request)) return;

  const lookup = lookups.parse(request);
  // The store must be able to read the answer.
  if (lookup !== undefined) request.variables.agent_encoding = "";
  if (lookup !== undefined && survivesOutage(lookup)) request.variables.watch_fallback = "@discovery_watch_other";
  if (lookup !== undefined && closesOnError(lookup)) request.variables.local_location = "@local_config";
  if (lookup !== undefined && lookups.isLeaderRead(lookup)) {
    request.variables.lookup_uri = lookups.formatConsistent(lookup);
  }

  const pauseMs = lookup === undefined ? 0 : catchUp.getPauseMs(lookup);
  if (pauseMs > 0) await new Promise((resolve) => setTimeout(resolve, pauseMs));

  const location = lookup === undefined ? selectForwardLocation(request) : selectStreamLocation(lookup);

  if (location === undefined) await failover.respond(request, lookup);
  else request.internalRedirect(location);
}

/** @param {NginxHTTPRequest} request */
async function confirmDenial(request) {
  await failover.respond(request, lookups.parse(request));
}

/**
 * Answers a watch that no agent can hold open. A blocking query may return without a change, and the client then repeats
 * it.
 * @param {NginxHTTPRequest} request
 */
async function pollInsteadOfWatching(request) {
  await new Promise((resolve) => setTimeout(resolve, Math.round(pollIntervalMs * (1 + Math.random()))));
  await failover.respond(request, lookups.parse(request));
}

/** @param {NginxHTTPRequest} request */
function handleLargeTimeout(request) {
  timeouts.recordTimeout("local", lookups.parse(request));
  request.internalRedirect("@large_other");
}

/** A write that fails must not take answers away during an outage. @param {NginxHTTPRequest} request */
function recordWrite(request) {
  if (request.status === 200) JSON.parse(request.variables.changes).forEach(store.invalidate);
}

/** @param {NginxHTTPRequest} request */
function recordRestore(request) {
  if (request.method === "PUT" && request.status === 200) store.invalidate({ path: "/v1/", isTree: true });
}

/** Clients treat this like a refused connection, whereas some ignore an error status. @param {NginxHTTPRequest} request */
function close(request) {
  const mayBeApplied = /[1-9]/.test(request.variables.upstream_bytes_sent);
  if (mayBeApplied) JSON.parse(request.variables.changes).forEach(store.invalidate);
  if (lookups.parse(request) !== undefined) metrics.countLookup("failed");

  request.return(444);
}

export default { route, confirmDenial, pollInsteadOfWatching, handleLargeTimeout, recordWrite, recordRestore, close };
