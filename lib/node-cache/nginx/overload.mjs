// Answers discovery from the store while the cache lacks CPU. A late answer would multiply the load, because each call
// of a Spring service sends its own lookup until one has been answered, and heartbeats would then expire.
import answers from "./answer.mjs";
import failover from "./failover.mjs";
import queries from "./query.mjs";
import store from "./store.mjs";

/** Answers from the store make the turns shorter, which must not end the overload. */
const longTurnMs = { toStart: 50, toContinue: 15 };
/** A burst of requests makes a turn long on an idle node too. */
const minOverloadMs = 250;
const maxGapMs = 1000;
/** A pod drains for 10 s by default, and Spring keeps an answer for 2 s. That leaves 2 s to hide the instance. */
const maxAgeMs = 6000;
/** As long as an agent caches a token's permissions. */
const maxStoredMs = 30000;
/** The share of lookups that refresh an answer before it is half as old as it may be. */
const refreshShare = 0.1;

/**
 * nginx sets $msec once in each turn of its event loop. An overload ends when its key expires, 5 s after the last long turn.
 * @param {NginxHTTPRequest} request @returns {boolean}
 */
function lacksCpu(request) {
  const state = ngx.shared.overload;
  const now = Date.now();
  const isActive = state.has("active");
  const turnMs = now - 1000 * Number(request.variables.msec);
  if (turnMs < (isActive ? longTurnMs.toContinue : longTurnMs.toStart)) return isActive;

  const since = state.get("slow since") || now;
  state.set("slow since", since, maxGapMs);
  if (!isActive && now - since < minOverloadMs) return false;

  state.set("active", 1);
  return true;
}

/** @param {NginxHTTPRequest} request @param {import("./lookup.mjs").Lookup} lookup @returns {boolean} whether it has responded */
function respond(request, lookup) {
  if (!lacksCpu(request) || lookup.isBlocking) return false;

  const stored = store.load(Object.assign({}, lookup, { maxAgeMs: Math.min(lookup.maxAgeMs, maxStoredMs) }));
  const ageMs = stored === undefined ? NaN : store.getIndexAgeMs(lookup, stored);
  if (!(ageMs <= maxAgeMs)) return false;

  // The client does not wait for this.
  const needsRefresh = ageMs > maxAgeMs / 2 || Math.random() < refreshShare;
  if (needsRefresh) queries.saveAnswer(lookup, queries.start(request, "local", lookup));

  failover.send(request, "overload", answers.markAsOld(stored, ageMs));
  return true;
}

export default { respond };
