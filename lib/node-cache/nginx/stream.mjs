// The filters for lookups that nginx proxies itself, which lets a client cancel them and needs little memory.
import answers from "./answer.mjs";
import catchUp from "./catch-up.mjs";
import hiddenFolders from "./hidden-folder.mjs";
import lookups from "./lookup.mjs";
import metrics from "./metrics.mjs";
import store from "./store.mjs";

/** The response that is passing through. Concurrent requests never share a VM. */
let response;

/** Replaces an answer that is behind with the stored one. @param {NginxHTTPRequest} request */
function filterHeaders(request) {
  const lookup = lookups.parse(request);
  const answer = answers.create(Number(request.variables.position), request.status, Object.entries(request.headersOut));
  const isBehind = !lookup.isConsistent && store.isBehind(lookup, answer);
  const replacement = isBehind ? store.load(lookup) : undefined;
  response = { lookup, answer, replacement, chunks: [], bytes: 0 };

  // A filter has no other way to close the connection.
  if (hiddenFolders.reject(request, replacement || answer)) throw new Error("the folder is hidden");

  // A filter cannot query the leader. The client's next request does.
  if (isBehind) store.dispute(lookup, answer);

  if (replacement === undefined) {
    const isLocal = request.variables.upstream_addr.split(" ").pop() === request.variables.agent_address;
    const source = isLocal ? "local" : "other";
    metrics.countLookup(answers.isFailure(answer) ? "failed" : source);

    const index = catchUp.takeIndex(lookup, answer);
    if (index !== undefined) request.headersOut["X-Consul-Index"] = index;
  } else {
    metrics.countLookup("stale");
    answers.setHeaders(request, replacement);
  }
}

/** Stores the answer once it is complete. @param {NginxHTTPRequest} request @param {Buffer} chunk @param {{ last: boolean }} flags */
function filterBody(request, chunk, flags) {
  if (response.replacement !== undefined) {
    if (flags.last) request.sendBuffer(response.replacement.body, flags);
    return;
  }

  request.sendBuffer(chunk, flags);
  response.bytes += chunk.length;
  response.chunks.push(chunk);

  const isTooLarge = response.bytes > store.maxBodyBytes;
  if (!flags.last && !isTooLarge) return;

  // Otherwise njs would keep a copy of every remaining chunk.
  if (isTooLarge) request.done();
  else response.answer.body = Buffer.concat(response.chunks);

  const isCurrent = response.lookup.isConsistent || !store.isBehind(response.lookup, response.answer);
  if (isCurrent && answers.hasData(response.answer)) store.save(response.lookup, response.answer);
}

export default { filterHeaders, filterBody };
