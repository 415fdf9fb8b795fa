// How long a lookup waits for each source: longer if it is slow, and hardly at all once it has timed out.

/**
 * @typedef {import("./lookup.mjs").Lookup} Lookup
 * @typedef {import("./agent.mjs").Source} Source
 */

const defaultMs = { local: 1000, other: 1500 };
const maxMs = 3000;
/** Enough for a source that has recovered. */
const trialMs = 150;

/** Reads that need a leader can hang while others work. @param {Source} source @param {Lookup} lookup @returns {string} */
function getKey(source, lookup) {
  return `${source} ${lookup.isKv || !lookup.allowsStored}`;
}

/** @param {Source} source @param {Lookup} lookup @returns {number} in milliseconds */
function get(source, lookup) {
  return ngx.shared.timeouts.get(getKey(source, lookup)) || defaultMs[source];
}

/** @param {Source} source @param {Lookup} lookup @returns {boolean} */
function hasTimedOut(source, lookup) {
  return get(source, lookup) === trialMs;
}

/** @param {Source} source @param {Lookup} lookup */
function recordTimeout(source, lookup) {
  ngx.shared.timeouts.set(getKey(source, lookup), trialMs);
}

/** @param {Source} source @param {Lookup} lookup @param {number} elapsedMs */
function recordResponse(source, lookup, elapsedMs) {
  if (elapsedMs >= maxMs) return;
  ngx.shared.timeouts.set(getKey(source, lookup), Math.min(maxMs, Math.max(defaultMs[source], 2 * elapsedMs)));
}

export default { get, hasTimedOut, recordTimeout, recordResponse };
