// Decides which requests are lookups.
import crypto from "crypto";
import urls from "./url.mjs";

/**
 * The keys start with a hash of the credentials, so the store contains no token.
 * @typedef {object} Lookup
 * @property {import("./url.mjs").Url} url
 * @property {string} client its address
 * @property {string} tokenKey
 * @property {string} pathKey
 * @property {string} answerKey
 * @property {boolean} isKv
 * @property {boolean} isFollowerRead
 * @property {boolean} isBlocking
 * @property {number} seenIndex the index that a watch waits to pass, or 0
 * @property {boolean} isConsistent
 * @property {boolean} allowsStored
 * @property {number} maxAgeMs of an old answer
 */

/** Spring Cloud Consul reports the application as unhealthy if it cannot look up the leader. */
const discoveryPath = /^\/v1\/(health\/|catalog\/|status\/leader|query\/.+\/execute$)/;
const configFilePath = /\.(ya?ml|properties)$/;
const identityHeaders = ["authorization", "x-consul-namespace", "x-consul-partition"];

/** With these, the caller limits how old the answer may be. */
const freshnessParameters = ["consistent", "leader", "max_stale", "hash"];
/** These do not select data. So a watch refreshes the answer that a starting pod asks for. */
const timingParameters = ["index", "wait", "stale", "cached"].concat(freshnessParameters);

/** @param {unknown} value @returns {string} */
function hash(value) {
  return crypto.createHash("sha256").update(JSON.stringify(value)).digest("base64");
}

/** @param {NginxHTTPRequest} request @returns {string[]} `keyPrefixes` as paths of the API */
function listKvPrefixes(request) {
  const prefixes = request.variables.key_prefixes.split(",").filter(Boolean);
  return prefixes.map((prefix) => `/v1/kv/${decodeURIComponent(prefix)}`);
}

/** @param {NginxHTTPRequest} request @returns {Lookup | undefined} undefined if only the local agent may answer */
function parse(request) {
  // Bytes that are not UTF-8 would not survive as a string.
  if (request.method !== "GET" || request.variables.request_uri.includes("\ufffd")) return undefined;

  const url = urls.parse(request.variables.agent_uri || request.variables.request_uri);
  const isKv = url.path.startsWith("/v1/kv/") && listKvPrefixes(request).some((prefix) => url.path.startsWith(prefix));
  if (!isKv && !discoveryPath.test(url.path)) return undefined;
  if (url.path.split("/").includes("..")) return undefined;

  // Those that token.mjs could not move.
  const tokens = url.parameters.filter((parameter) => parameter.name === "token");
  const tokenKey = hash([
    tokens,
    request.variables.agent_token,
    identityHeaders.map((name) => request.headersIn[name]),
  ]);
  // A follower may lack a write that other readers of the key expect to see.
  const isFollowerRead = isKv && urls.hasAny(url, ["stale", "max_stale"]);
  const cacheControl = request.headersIn["cache-control"];
  const index = url.parameters.find((parameter) => parameter.name === "index");
  const limitsAge = cacheControl !== undefined && /no-cache|max-age|must-revalidate/i.test(cacheControl);

  return {
    url,
    client: request.remoteAddress,
    tokenKey,
    pathKey: `${tokenKey} path ${url.path}`,
    answerKey: `${tokenKey} ${isFollowerRead} ${urls.formatWithout(url, timingParameters.concat("token"))}`,
    isKv,
    isFollowerRead,
    isBlocking: url.parameters.some((parameter) => parameter.name === "index" && !/^index=0?$/.test(parameter.text)),
    seenIndex: index === undefined ? 0 : Number(index.text.split("=")[1]),
    isConsistent: urls.hasAny(url, ["consistent"]),
    allowsStored: !limitsAge && !urls.hasAny(url, freshnessParameters),
    maxAgeMs: 1000 * Number(request.variables.max_age_seconds),
  };
}

/** @param {NginxHTTPRequest} request @returns {string} equal for two reads only if they are the same lookup */
function hashRequest(request) {
  const headers = identityHeaders.concat("x-consul-token", "cache-control").map((name) => request.headersIn[name]);
  return hash([request.variables.request_uri, headers]);
}

/**
 * A new leader answers these before it has applied its log, so the cache sends them as consistent reads.
 * @param {Lookup} lookup @returns {boolean} whether it reads or watches keys in the default consistency mode
 */
function isLeaderRead(lookup) {
  return lookup.isKv && !lookup.isFollowerRead && !lookup.isConsistent;
}

/** @param {Lookup} lookup @returns {boolean} whether it reads keys at once, and accepts an old answer */
function isPlainKeyRead(lookup) {
  return isLeaderRead(lookup) && lookup.allowsStored && !lookup.isBlocking;
}

/** @param {Lookup} lookup @returns {boolean} whether it reads every key with a prefix */
function isList(lookup) {
  return urls.hasAny(lookup.url, ["recurse", "keys"]);
}

/** @param {Lookup} lookup @returns {boolean} whether it reads a folder or a file, as Spring Cloud Consul does at startup */
function isConfigRead(lookup) {
  return isPlainKeyRead(lookup) && (urls.hasAny(lookup.url, ["recurse"]) || configFilePath.test(lookup.url.path));
}

/** @param {Lookup} lookup @returns {string} */
function formatNonBlocking(lookup) {
  return urls.formatWithout(lookup.url, lookup.isBlocking ? ["index"] : []);
}

/** @param {Lookup} lookup @param {"consistent" | "stale"} mode @returns {string} */
function formatWithMode(lookup, mode) {
  return urls.append(urls.formatWithout(lookup.url, timingParameters), mode);
}

/** Unlike `formatWithMode`, keeps a watch blocking. @param {Lookup} lookup @returns {string} */
function formatConsistent(lookup) {
  return urls.append(urls.formatWithout(lookup.url, ["cached"]), "consistent");
}

export default {
  listKvPrefixes,
  parse,
  hashRequest,
  isLeaderRead,
  isPlainKeyRead,
  isList,
  isConfigRead,
  formatNonBlocking,
  formatWithMode,
  formatConsistent,
};
