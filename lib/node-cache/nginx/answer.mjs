/**
 * @typedef {object} Answer
 * @property {number} position when Consul was queried, from sequence.mjs
 * @property {number} status
 * @property {string | undefined} index
 * @property {[string, string][]} headers
 * @property {Buffer | undefined} body undefined if it is too large to read
 */

/** These describe one message or one connection. */
const transportHeaders = ["connection", "content-length", "date", "keep-alive", "server", "transfer-encoding"];

/** @param {number} position @param {number} status @param {[string, string][]} headers @param {Buffer} [body] @returns {Answer} */
function create(position, status, headers, body) {
  const kept = headers.filter((header) => !transportHeaders.includes(header[0].toLowerCase()));
  return { position, status, index: getHeader(kept, "x-consul-index"), headers: kept, body };
}

/** @param {[string, string][]} headers @param {string} name in lower case @returns {string | undefined} */
function getHeader(headers, name) {
  const header = headers.find((candidate) => candidate[0].toLowerCase() === name);
  return header && header[1];
}

/** @param {Answer} answer @returns {number} NaN if it has none, which is neither higher nor lower than any index */
function getIndex(answer) {
  return Number(answer.index);
}

/** @param {Answer} answer @returns {boolean} */
function hasData(answer) {
  return answer.status === 200 || answer.status === 404;
}

/** @param {Answer} answer @returns {boolean} whether another agent might do better */
function isFailure(answer) {
  return answer.status >= 500 || answer.status === 429;
}

/** Consul denies a list by leaving out its entries. @param {Answer} answer @returns {boolean} */
function isFiltered(answer) {
  return getHeader(answer.headers, "x-consul-results-filtered-by-acls") !== undefined;
}

/** @param {Answer} answer @param {string} index @returns {Answer} */
function replaceIndex(answer, index) {
  const others = answer.headers.filter((header) => header[0].toLowerCase() !== "x-consul-index");
  return create(answer.position, answer.status, others.concat([["X-Consul-Index", index]]), answer.body);
}

/** @param {NginxHTTPRequest} request @param {Answer} answer */
function setHeaders(request, answer) {
  request.status = answer.status;
  answer.headers.forEach((header) => (request.headersOut[header[0]] = header[1]));
  request.headersOut["Content-Length"] = answer.body.length;
}

export default { create, getHeader, getIndex, hasData, isFailure, isFiltered, replaceIndex, setHeaders };
