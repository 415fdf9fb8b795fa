// Consul reports a folder as missing if the token may read none of its keys. Spring would then start without them, for
// example in production with the values of the default profile.
import fs from "fs";
import agents from "./agent.mjs";
import answers from "./answer.mjs";
import lookups from "./lookup.mjs";
import store from "./store.mjs";

/** Other clients read a whole prefix, such as `config/`, and rely on Consul to leave out the keys of other services. */
const springFolder = /^\/v1\/kv\/.+\/(?!application\/$)[^/]+\/$/;
/** Every Spring service reads these. One whose token may not read `application/` is meant to run without them. */
const sharedProfileFolder = /\/application[^A-Za-z0-9/][^/]*\/$/;

/** @param {import("./lookup.mjs").Lookup} lookup @returns {boolean} */
function isSpringFolder(lookup) {
  return lookups.isConfigRead(lookup) && springFolder.test(lookup.url.path);
}

/**
 * Stores whether the token may read `application/`, if `reject` needs that, so that it also knows in an outage.
 * @param {NginxHTTPRequest} request @param {import("./lookup.mjs").Lookup} lookup @param {import("./query.mjs").Query} query
 * @returns {Promise<boolean>} false if the agent has failed to tell
 */
async function checkSharedAccess(request, lookup, query) {
  if (query.answer.status !== 404 || !isSpringFolder(lookup) || !sharedProfileFolder.test(lookup.url.path)) return true;

  // Unlike a list, a single key is denied whether or not it exists.
  const url = lookup.url.encodedPath.replace(/[^/]+\/$/, "application/");
  const probe = await agents.fetch(request, query.source, url, agents.listForwardedHeaders(request));
  if (agents.hasFailed(probe)) return false;

  store.write(`reads shared ${lookup.pathKey}`, String(probe.status !== 403));
  return true;
}

/**
 * Logs the folder if it is hidden.
 * @param {NginxHTTPRequest} request @param {import("./answer.mjs").Answer} answer @returns {boolean} whether the read must fail
 */
function reject(request, answer) {
  if (answer.status !== 404 || !answers.isFiltered(answer)) return false;

  const lookup = lookups.parse(request);
  const readsShared = ngx.shared.answers.get(`reads shared ${lookup.pathKey}`) === "true";
  if (!isSpringFolder(lookup) || (sharedProfileFolder.test(lookup.url.path) && !readsShared)) return false;

  // nginx's own log is off, because it quotes tokens.
  const folder = JSON.stringify(lookup.url.path.slice("/v1/kv/".length));
  const cause = `a read of ${folder} from ${lookup.client} has failed: the folder has keys that its token may not read`;
  fs.writeSync(2, `${cause}. Add the folder to kv.read of the application\n`);
  return true;
}

export default { checkSharedAccess, reject };
