// Answers discovery from the store while the cache lacks CPU. A late answer would multiply the load, because each call
// of a Spring service sends its own lookup until one has been answered, and heartbeats would then expire.
import lookups from "./lookup.mjs";
import metrics from "./metrics.mjs";
import preparedAnswers from "./prepared.mjs";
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
const refreshAfterMs = 1500;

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

/**
 * One token's query confirms the index for all. Once the index has changed, each token needs its own new answer.
 * @param {import("./prepared.mjs").Prepared} answer @param {number} ageMs @returns {boolean} whether this lookup refreshes it
 */
function claimRefresh(answer, ageMs) {
  // Answers that were stored together must not expire together.
  const expiresSoon = Date.now() - answer.time > maxStoredMs * (1 - Math.random() / 3);
  const needsOwnAnswer = expiresSoon || store.getConfirmedIndex(answer.queryKey) !== answer.index;
  if (!needsOwnAnswer && ageMs <= refreshAfterMs) return false;

  const claim = `refresh ${needsOwnAnswer ? answer.answerKey : answer.queryKey}`;
  if (ngx.shared.trials.has(claim)) return false;

  ngx.shared.trials.set(claim, 1, refreshAfterMs);
  return true;
}

/** @param {NginxHTTPRequest} request @returns {boolean} whether it has responded */
function respond(request) {
  if (!lacksCpu(request) || request.method !== "GET" || !store.indexedPath.test(request.uri)) return false;

  const answer = preparedAnswers.load(request);
  const ageMs = answer === undefined ? NaN : store.getIndexAgeMs(answer.queryKey, answer.index);
  const storedLimitMs = Math.min(maxStoredMs, 1000 * Number(request.variables.max_age_seconds));
  if (!(ageMs <= maxAgeMs) || Date.now() - answer.time > storedLimitMs) return false;

  // The client does not wait for this.
  if (claimRefresh(answer, ageMs)) {
    const lookup = lookups.parse(request);
    queries.saveAnswer(lookup, queries.start(request, "local", lookup));
  }

  answer.headers.forEach((header) => (request.headersOut[header[0]] = header[1]));
  request.headersOut.Age = String(Math.floor(ageMs / 1000));
  metrics.countLookup("overload");
  request.return(200, answer.body);
  return true;
}

export default { respond };
