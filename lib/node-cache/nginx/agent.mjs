// Sends a request to the local agent, or to any ready agent.
import answers from "./answer.mjs";
import sequence from "./sequence.mjs";
import store from "./store.mjs";

/**
 * @typedef {import("./answer.mjs").Answer} Answer
 * @typedef {"local" | "other"} Source
 * @typedef {[string, string][]} Headers
 */

/** @type {Source[]} */
const sources = ["local", "other"];
/** @type {Headers} */
const anonymous = [["X-Consul-Token", "anonymous"]];

const unforwardedHeaders = [
  "accept-encoding",
  "connection",
  "content-length",
  "expect",
  "http2-settings",
  "keep-alive",
  "te",
  "transfer-encoding",
  "upgrade",
  "x-consul-token",
];

/** The Service routes each connection to any ready agent, which may be the one that has just failed. */
const maxAttempts = { local: 1, other: 3 };
const retryWithinMs = 500;
const maxServers = 7;

/** @param {NginxHTTPRequest} request @returns {Headers} */
function listForwardedHeaders(request) {
  const headers = request.rawHeadersIn.filter((header) => !unforwardedHeaders.includes(header[0].toLowerCase()));
  if (request.variables.agent_token) headers.push(["X-Consul-Token", request.variables.agent_token]);
  return headers;
}

/** In njs, an empty body is a detached buffer. @param {ArrayBuffer} body @returns {Buffer} */
function toBuffer(body) {
  try {
    return Buffer.from(body);
  } catch (error) {
    if (error.name !== "TypeError") throw error;
    return Buffer.alloc(0);
  }
}

/** @param {string} url @param {Headers} headers @returns {Promise<Answer | undefined>} */
async function fetchOnce(url, headers) {
  const position = sequence.next();
  try {
    const response = await ngx.fetch(url, { headers, max_response_body_size: store.maxBodyBytes });
    const body = await response.arrayBuffer();

    const received = Object.keys(response.headers).map((name) => [name, response.headers.get(name)]);
    return answers.create(position, response.status, received, toBuffer(body));
  } catch (error) {
    return /large/.test(error.message) ? answers.create(position, 200, [], undefined) : undefined;
  }
}

/** @param {Answer | undefined} answer @returns {boolean} */
function hasFailed(answer) {
  return answer === undefined || answers.isFailure(answer);
}

/**
 * @param {NginxHTTPRequest} request @param {Source} source @param {string} url @param {Headers} headers
 * @returns {Promise<Answer | undefined>} undefined if there was no response
 */
async function fetch(request, source, url, headers) {
  const address = source === "local" ? request.variables.agent_address : request.variables.any_agent_address;
  const deadline = Date.now() + retryWithinMs;

  for (let attempt = 1; ; attempt++) {
    const answer = await fetchOnce(`http://${address}${url}`, headers);
    const isLast = attempt === maxAttempts[source] || Date.now() > deadline;
    if (isLast || !hasFailed(answer)) return answer;
  }
}

/** @param {Answer | undefined} answer @returns {boolean} */
function isServerError(answer) {
  return answer !== undefined && answer.status === 500 && !String(answer.body).includes("No known Consul servers");
}

/**
 * For a request that any server can answer. After an error, an agent moves on to its next server, which may be down.
 * @param {NginxHTTPRequest} request @param {Source} source @param {string} url @param {Headers} headers
 * @returns {Promise<Answer | undefined>} undefined if there was no response
 */
async function fetchFromAnyServer(request, source, url, headers) {
  for (let count = 0; ; count++) {
    const answer = await fetch(request, source, url, headers);
    if (!isServerError(answer) || (count + 1) * maxAttempts[source] >= maxServers) return answer;
  }
}

export default { sources, anonymous, listForwardedHeaders, hasFailed, fetch, fetchFromAnyServer };
