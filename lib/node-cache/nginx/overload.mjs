// Answers discovery from the store while the cache lacks CPU. A late answer would multiply the load, because each call
// of a Spring service sends its own lookup until one has been answered, and heartbeats would then expire.
import store from "./store.mjs";

const longTurnMs = 50;
/** A burst of requests makes a few turns long on an idle node too. */
const minOverloadMs = 1000;
/**
 * A pod drains for 10 s by default, and Spring keeps an answer for 2 s. That leaves 2 s to hide the instance and to
 * deliver the answer. A random age between the two spreads out the lookups that refresh the store.
 */
const maxAgeMs = { lowest: 4000, highest: 6000 };

/** nginx sets $msec once in each turn of its event loop. @param {NginxHTTPRequest} request @returns {boolean} */
function lacksCpu(request) {
  const now = Date.now();
  if (now - 1000 * Number(request.variables.msec) < longTurnMs) return false;

  // Each long turn keeps this from expiring.
  const since = ngx.shared.overload.get("since") || now;
  ngx.shared.overload.set("since", since);
  return now - since >= minOverloadMs;
}

/**
 * @param {NginxHTTPRequest} request @param {import("./lookup.mjs").Lookup} lookup
 * @returns {import("./answer.mjs").Answer | undefined} undefined if an agent has to answer
 */
function findRecentAnswer(request, lookup) {
  if (!lacksCpu(request) || lookup.isKv || lookup.isBlocking) return undefined;

  const allowedMs = maxAgeMs.lowest + Math.random() * (maxAgeMs.highest - maxAgeMs.lowest);
  return store.load(Object.assign({}, lookup, { maxAgeMs: Math.min(lookup.maxAgeMs, allowedMs) }));
}

export default { findRecentAnswer };
