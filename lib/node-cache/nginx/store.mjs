// The last answer to each lookup, and markers for the denials and writes that invalidate earlier answers. All are in one
// shared dictionary that expires and evicts its oldest entries first, so a marker outlasts the answers before it.
import answers from "./answer.mjs";
import lookups from "./lookup.mjs";
import sequence from "./sequence.mjs";
import urls from "./url.mjs";

/**
 * @typedef {import("./answer.mjs").Answer} Answer
 * @typedef {import("./lookup.mjs").Lookup} Lookup
 * @typedef {Answer & { savedPosition: number, time: number, isLarge: boolean, hasLock: boolean }} Entry its body is
 * stored separately, because njs keeps every copy of a string until the request ends
 */

const maxBodyBytes = 1024 * 1024;
/** A held key, or a key with the flags of a lock or a semaphore of Consul's Go client. */
const lockPattern = /"Session":\s*"|"Flags":\s*(3304740253564472344|16210313421097356768)/;
/** The index of these changes whenever their data does, and is the same for every token. */
const indexedPath = /^\/v1\/(health|catalog)\//;
/** When the dictionary is full, each attempt evicts a few entries. */
const maxWriteAttempts = 1000;
/** Paths that differ only after this many characters invalidate each other. */
const maxMarkedLength = 200;

/** @param {string} key @param {string} value */
function write(key, value) {
  ngx.shared.answers.delete(key);
  for (let attempt = 0; attempt < maxWriteAttempts; attempt++) {
    try {
      ngx.shared.answers.set(key, value);
      return;
    } catch (error) {
      if (error.name !== "SharedMemoryError") throw error;
    }
  }
}

/** @param {string} marker @returns {number} its position */
function mark(marker) {
  const position = sequence.next();
  write(marker, String(position));
  ngx.shared.counters.set("last marker", position);
  return position;
}

/** @param {string} marker @param {number} position @returns {boolean} */
function isMarkedSince(marker, position) {
  return Number(ngx.shared.answers.get(marker)) > position;
}

/** A fast check that saves building and reading the markers. @param {number} position @returns {boolean} */
function hasMarkerSince(position) {
  return ngx.shared.counters.get("last marker") > position;
}

/** @param {string[]} markers @param {number} position @returns {boolean} */
function isAnyMarkedSince(markers, position) {
  return hasMarkerSince(position) && markers.some((marker) => isMarkedSince(marker, position));
}

/** A KV prefix can end anywhere, not only at a slash. @param {string} path @returns {string[]} the longest first */
function listPrefixes(path) {
  const prefixes = [];
  for (let end = Math.min(path.length, maxMarkedLength); end >= "/v1/".length; end--) prefixes.push(path.slice(0, end));
  return prefixes;
}

/** Invalidates the answers that include a path, for every token. @param {import("./writes.mjs").Change} change */
function invalidate(change) {
  const prefixes = listPrefixes(change.path);
  mark(`${change.isTree ? "tree" : "key"} ${prefixes[0]}`);
  prefixes.forEach((prefix) => mark(`list ${prefix}`));
}

/** @param {Lookup} lookup @param {number} position @returns {boolean} */
function isInvalidatedSince(lookup, position) {
  if (!hasMarkerSince(position)) return false;

  const prefixes = listPrefixes(lookup.url.path);
  const kind = lookups.isList(lookup) ? "list" : "key";
  const trees = prefixes.map((prefix) => `tree ${prefix}`);
  const markers = [lookup.tokenKey, lookup.pathKey, `${kind} ${prefixes[0]}`].concat(trees);

  return markers.some((marker) => isMarkedSince(marker, position));
}

/** @param {Lookup} lookup @returns {Entry | undefined} even if it may not be served */
function readEntry(lookup) {
  const text = ngx.shared.answers.get(lookup.answerKey);
  return text === undefined ? undefined : JSON.parse(text);
}

/** @param {Lookup} lookup @param {Answer} answer @returns {boolean} whether Consul has given a higher index before */
function isBehind(lookup, answer) {
  const entry = readEntry(lookup);
  return entry !== undefined && answers.hasData(answer) && answers.getIndex(answer) < answers.getIndex(entry);
}

/**
 * Notes that an answer was behind, and that the leader has yet to settle which one is right. An answer that was requested
 * before the entry was saved may only be late, as many are on a busy node.
 * @param {Lookup} lookup @param {Answer} answer
 */
function dispute(lookup, answer) {
  const entry = readEntry(lookup);
  if (entry !== undefined && answer.position > entry.savedPosition) mark(`disputed ${lookup.answerKey}`);
}

/** @param {Lookup} lookup @param {Entry} entry @returns {boolean} */
function isDisputed(lookup, entry) {
  return isMarkedSince(`disputed ${lookup.answerKey}`, entry.position);
}

/** Responses can arrive out of order. @param {Lookup} lookup @param {Answer} answer @returns {boolean} */
function isOvertaken(lookup, answer) {
  const entry = readEntry(lookup);
  if (entry === undefined || answers.getIndex(answer) > answers.getIndex(entry)) return false;
  return entry.position > answer.position;
}

/**
 * @param {Lookup} lookup @param {Answer} answer a denial or an answer that is behind only if that has been confirmed
 * @param {number} [ageMs] of a server's copy
 */
function save(lookup, answer, ageMs) {
  if (answer.status === 403) mark(String(answer.body).includes("ACL not found") ? lookup.tokenKey : lookup.pathKey);
  if (!answers.hasData(answer) || isOvertaken(lookup, answer) || isInvalidatedSince(lookup, answer.position)) return;

  const position = answers.isFiltered(answer) ? mark(lookup.pathKey) : answer.position;

  // An answer that is not stored still replaces the previous one.
  ngx.shared.answers.delete(`prepared ${lookup.answerKey}`);
  const isLarge = answer.body === undefined || answer.body.length > maxBodyBytes;
  const hasLock = lookup.isKv && !isLarge && lockPattern.test(String(answer.body));
  if (isLarge || hasLock) ngx.shared.answers.delete(`content ${lookup.answerKey}`);
  else write(`content ${lookup.answerKey}`, answer.body.toString("base64"));

  const entry = {
    position,
    savedPosition: sequence.next(),
    status: answer.status,
    index: answer.index,
    headers: answer.headers,
    time: Date.now() - (ageMs || 0),
    isLarge,
    hasLock,
  };
  write(lookup.answerKey, JSON.stringify(entry));
}

/** @param {Lookup} lookup @returns {(Answer & { time: number }) | undefined} with the headers that show it to be old */
function load(lookup) {
  const entry = readEntry(lookup);
  if (!lookup.allowsStored || entry === undefined || isInvalidatedSince(lookup, entry.position)) return undefined;
  // The client can have a newer answer, from another cache pod or from an agent.
  if (answers.getIndex(entry) < lookup.seenIndex) return undefined;

  // A server's copy was already old when it was saved, so the dictionary keeps it for too long.
  const ageMs = Date.now() - entry.time;
  const content = ngx.shared.answers.get(`content ${lookup.answerKey}`);
  if (content === undefined || ageMs > lookup.maxAgeMs) return undefined;

  const ageHeaders = Object.entries({ "X-Consul-Cache": "stale", Age: String(Math.max(0, Math.floor(ageMs / 1000))) });
  const headers = entry.headers.concat(ageHeaders);
  const answer = answers.create(entry.position, entry.status, headers, Buffer.from(content, "base64"));
  return Object.assign(answer, { time: entry.time });
}

/** @param {Lookup} lookup @param {string | undefined} index @returns {boolean} whether it can serve an answer with that index */
function servesIndex(lookup, index) {
  const stored = load(lookup);
  return stored !== undefined && stored.index === index;
}

/** @param {Lookup} lookup @returns {string} the same for every token */
function getQueryKey(lookup) {
  return lookup.answerKey.slice(lookup.tokenKey.length);
}

/**
 * One token's answer shows that the answers of other tokens are still current, if they have the same index.
 * @param {Lookup} lookup @param {Answer} answer @param {number} time when the query was sent
 */
function confirmIndex(lookup, answer, time) {
  // The agent's own cache can lag.
  if (!answer.index || !indexedPath.test(lookup.url.path) || urls.hasAny(lookup.url, ["cached"])) return;

  ngx.shared.indexes.set(getQueryKey(lookup), answers.getIndex(answer));
  ngx.shared.indexes.set(`${answer.index}${getQueryKey(lookup)}`, time);
}

/** @param {string} queryKey @returns {number | undefined} the index that was confirmed last */
function getConfirmedIndex(queryKey) {
  return ngx.shared.indexes.get(queryKey);
}

/** @param {string} queryKey @param {number} index @returns {number} since it was confirmed; NaN if that is not known */
function getIndexAgeMs(queryKey, index) {
  return Date.now() - ngx.shared.indexes.get(`${index}${queryKey}`);
}

/** Applies the rules for stored answers to a follower's copy. @param {Lookup} lookup @param {Answer} answer @returns {boolean} */
function allowsCopy(lookup, answer) {
  const entry = readEntry(lookup) || { position: 0, hasLock: false };
  if (entry.hasLock || lockPattern.test(String(answer.body))) return false;

  return !isInvalidatedSince(lookup, entry.position);
}

export default {
  maxBodyBytes,
  indexedPath,
  write,
  isAnyMarkedSince,
  invalidate,
  readEntry,
  isBehind,
  dispute,
  isDisputed,
  save,
  load,
  servesIndex,
  getQueryKey,
  confirmIndex,
  getConfirmedIndex,
  getIndexAgeMs,
  allowsCopy,
};
