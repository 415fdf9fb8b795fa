// Stored answers in a form that is ready to be sent. Parsing each request and decoding its stored answer would take most
// of the CPU that an overloaded cache saves by not querying the agent.
import answers from "./answer.mjs";
import lookups from "./lookup.mjs";
import store from "./store.mjs";

/**
 * @typedef {object} Prepared
 * @property {string} answerKey
 * @property {string} queryKey
 * @property {number} index
 * @property {string[]} markers that invalidate it
 * @property {number} position
 * @property {number} time when it was stored
 * @property {[string, string][]} headers
 * @property {string} body Consul's JSON is valid UTF-8
 */

/** @param {string} requestKey @returns {Prepared | undefined} */
function read(requestKey) {
  const answerKey = ngx.shared.answers.get(requestKey);
  const text = answerKey === undefined ? undefined : ngx.shared.answers.get(`prepared ${answerKey}`);
  if (text === undefined) return undefined;

  const end = text.indexOf("\n");
  const prepared = JSON.parse(text.slice(0, end));
  prepared.body = text.slice(end + 1);
  return store.isAnyMarkedSince(prepared.markers, prepared.position) ? undefined : prepared;
}

/** @param {NginxHTTPRequest} request @param {string} requestKey @returns {Prepared | undefined} */
function create(request, requestKey) {
  const lookup = lookups.parse(request);
  const stored = lookup === undefined || lookup.isBlocking ? undefined : store.load(lookup);
  if (stored === undefined || stored.status !== 200) return undefined;
  // Saving such an answer keeps concurrent ones out of the store, so the client may already have a newer one.
  if (answers.isFiltered(stored)) return undefined;

  const head = {
    answerKey: lookup.answerKey,
    queryKey: store.getQueryKey(lookup),
    index: Number(stored.index),
    markers: [lookup.tokenKey, lookup.pathKey, "tree /v1/"],
    position: stored.position,
    time: stored.time,
    headers: stored.headers,
  };
  const body = String(stored.body);

  // The store deletes the second entry when it saves a newer answer.
  store.write(requestKey, lookup.answerKey);
  store.write(`prepared ${lookup.answerKey}`, `${JSON.stringify(head)}\n${body}`);
  return Object.assign(head, { body });
}

/** @param {NginxHTTPRequest} request @returns {Prepared | undefined} undefined if it may not get a stored answer */
function load(request) {
  const requestKey = `request ${lookups.hashRequest(request)}`;
  return read(requestKey) || create(request, requestKey);
}

export default { load };
