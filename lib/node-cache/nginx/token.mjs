// Moves a token from the query to the header. From 1.15, Consul logs a warning for each request with the parameter.
import urls from "./url.mjs";

/** A header would not carry other characters unchanged. Consul rejects a query with a semicolon or an invalid escape. */
const movableParameter = /^[^=]+(=([\w.~=/:@-]|%(2[1-9a-f]|[3-6][0-9a-f]|7[0-9a-e]))*)?$/i;

/** @param {NginxHTTPRequest} request @returns {{ uri: string, token: string } | undefined} undefined to change nothing */
function extract(request) {
  const uri = request.variables.request_uri;
  if (!uri.includes("token") && !uri.includes("%")) return undefined;
  // Bytes that are not UTF-8 would not survive as a string.
  if (!uri.startsWith("/v1/") || uri.includes("\ufffd")) return undefined;

  const url = urls.parse(uri);
  const texts = url.parameters.filter((parameter) => parameter.name === "token").map((parameter) => parameter.text);
  if (texts.length === 0 || !texts.every((text) => movableParameter.test(text))) return undefined;

  const value = texts[0].split("=").slice(1).join("=");
  return { uri: urls.formatWithout(url, ["token"]), token: decodeURIComponent(value) };
}

/**
 * Sets $agent_token, and $agent_uri unless the agent gets the client's URI. Consul uses the first token that is not empty:
 * the first parameter, the first X-Consul-Token, then Authorization.
 * @param {NginxHTTPRequest} request @returns {string} nothing, for `js_set`
 */
function move(request) {
  const extracted = extract(request) || { uri: "", token: "" };
  const header = request.rawHeadersIn.find((candidate) => candidate[0].toLowerCase() === "x-consul-token");

  request.variables.agent_uri = extracted.uri;
  request.variables.agent_token = extracted.token || (header === undefined ? "" : header[1]);
  return "";
}

export default { move };
