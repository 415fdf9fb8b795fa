// Sends a lookup to one agent, and decides whether to believe the answer.
import agents from "./agent.mjs";
import answers from "./answer.mjs";
import hiddenFolders from "./hidden-folder.mjs";
import lookups from "./lookup.mjs";
import quorum from "./quorum.mjs";
import store from "./store.mjs";
import tasks from "./tasks.mjs";

/**
 * @typedef {import("./answer.mjs").Answer} Answer
 * @typedef {import("./lookup.mjs").Lookup} Lookup
 * @typedef {import("./agent.mjs").Source} Source
 * @typedef {import("./tasks.mjs").Task<{ source: Source, startedAt: number, answer: Answer | undefined, isUsable: boolean }>} Query
 */

/** Only a leader that has applied its whole log answers this. It needs no permission. */
const leaderProbeUrl = "/v1/catalog/service/consul?consistent";

/**
 * A server that is replaying its log answers with old data, and denies tokens that it has not reached yet. A revoked
 * token or a rebuilt cluster looks the same, and only a consistent read can tell them apart.
 * @param {NginxHTTPRequest} request @param {Source} source @param {Lookup} lookup @param {[string, string][]} headers
 * @returns {Promise<Answer | undefined>}
 */
async function fetchFromLeader(request, source, lookup, headers) {
  // The leader checks the token before it checks that it is ready for a consistent read.
  const probe = await agents.fetch(request, source, leaderProbeUrl, agents.anonymous);
  if (probe === undefined || probe.status !== 200) return undefined;

  return await agents.fetch(request, source, lookups.formatWithMode(lookup, "consistent"), headers);
}

/** @param {Lookup} lookup @param {Answer} answer @returns {boolean} */
function mayBeOutdated(lookup, answer) {
  const isDenied = answer.status === 403 || (lookups.isLeaderRead(lookup) && answers.isFiltered(answer));
  return isDenied || store.isBehind(lookup, answer);
}

/** @param {NginxHTTPRequest} request @param {Lookup} lookup @param {Query} query */
async function run(request, lookup, query) {
  const headers = agents.listForwardedHeaders(request);
  const isLeaderRead = lookups.isLeaderRead(lookup);
  const url = isLeaderRead ? lookups.formatWithMode(lookup, "consistent") : lookups.formatNonBlocking(lookup);

  query.answer = await agents.fetch(request, query.source, url, headers);
  if (agents.hasFailed(query.answer)) return;
  if (isLeaderRead && answers.hasData(query.answer)) quorum.recordLeader();

  if (mayBeOutdated(lookup, query.answer)) {
    const confirmed = await fetchFromLeader(request, query.source, lookup, headers);
    if (agents.hasFailed(confirmed)) return;
    query.answer = confirmed;
    if (!(await hiddenFolders.checkSharedAccess(request, lookup, query))) return;
  }

  query.isUsable = true;
}

/** @param {NginxHTTPRequest} request @param {Source} source @param {Lookup} lookup @returns {Query} */
function start(request, source, lookup) {
  const state = { source, startedAt: Date.now(), answer: undefined, isUsable: false };
  return tasks.start(state, (query) => run(request, lookup, query));
}

/** Stores the answer, even if it arrives after the client has got another. @param {Lookup} lookup @param {Query} query */
async function saveAnswer(lookup, query) {
  await query.done;
  if (!query.isUsable) return;

  store.save(lookup, query.answer);
  store.confirmIndex(lookup, query.answer, query.startedAt);
}

export default { start, saveAnswer };
