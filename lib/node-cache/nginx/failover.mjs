// Answers a lookup from the local agent, another agent, or with an old answer, in that order.
import agents from "./agent.mjs";
import answers from "./answer.mjs";
import catchUp from "./catch-up.mjs";
import copies from "./copies.mjs";
import hiddenFolders from "./hidden-folder.mjs";
import lookups from "./lookup.mjs";
import metrics from "./metrics.mjs";
import queries from "./query.mjs";
import quorum from "./quorum.mjs";
import store from "./store.mjs";
import tasks from "./tasks.mjs";
import timeouts from "./timeouts.mjs";

/**
 * @typedef {import("./answer.mjs").Answer} Answer
 * @typedef {import("./lookup.mjs").Lookup} Lookup
 * @typedef {import("./query.mjs").Query} Query
 * @typedef {import("./agent.mjs").Source} Source
 */

/** For both sources together. */
const maxWaitMs = 3500;
/** A client repeats its blocking query at once. */
const minBlockingMs = 1000;
/** A leader may be replaying a long log. */
const maxLeaderWaitMs = 30000;
/** From the start of the request. Spring on WebFlux gives up after 10 s, and then runs without the folder for good. */
const maxStoredWaitMs = 6000;
const retryPauseMs = { first: 250, max: 2000 };

/** @param {Query[]} started @returns {Query | undefined} */
function findUsable(started) {
  return started.find((query) => query.isUsable);
}

/** @param {Query[]} started @returns {boolean} */
function hasAnswer(started) {
  return findUsable(started) !== undefined;
}

/**
 * A source that has timed out gets one trial at a time for each lookup, which keeps the stored answer fresh. While the
 * local agent is still working on it, the others share one trial, because slow servers must not get twice the load.
 * @param {Source} source @param {Lookup} lookup @param {Query[]} started @returns {string}
 */
function getTrialKey(source, lookup, started) {
  const isShared = source === "other" && !started.some((query) => query.isDone);
  return `${source} ${isShared ? lookup.isKv : lookup.answerKey}`;
}

/**
 * Adds a query to `started`, and waits until it ends or times out, or an earlier one succeeds.
 * @param {NginxHTTPRequest} request @param {Source} source @param {Lookup} lookup @param {Query[]} started @param {number} deadline
 */
async function trySource(request, source, lookup, started, deadline) {
  const trialKey = getTrialKey(source, lookup, started);
  const isTrial = timeouts.hasTimedOut(source, lookup);
  if (isTrial && ngx.shared.trials.has(trialKey)) return;
  if (isTrial) ngx.shared.trials.set(trialKey, 1);

  const startedAt = Date.now();
  const query = queries.start(request, source, lookup);
  started.push(query);
  query.done.then(() => {
    if (isTrial) ngx.shared.trials.delete(trialKey);
    timeouts.recordResponse(source, lookup, Date.now() - startedAt);
  });

  const isOver = () => query.isDone || hasAnswer(started);
  await tasks.waitUntil(isOver, started, Math.min(timeouts.get(source, lookup), deadline - startedAt));
  if (!isOver()) timeouts.recordTimeout(source, lookup);
}

/** @param {NginxHTTPRequest} request @param {Lookup} lookup @param {Query[]} started @param {number} deadline */
async function trySources(request, lookup, started, deadline) {
  if (!hasAnswer(started)) await trySource(request, "local", lookup, started, deadline);
  if (!hasAnswer(started)) await trySource(request, "other", lookup, started, deadline);
}

/** Like `proxy_redirect` in nginx.conf. @param {NginxHTTPRequest} request */
function restoreQuery(request) {
  const location = request.headersOut.Location;
  if (location === undefined) return;

  request.headersOut.Location = `${location.split("?")[0]}${request.variables.is_args}${request.variables.args || ""}`;
}

/** @param {NginxHTTPRequest} request @param {string} source @param {Answer} answer */
function send(request, source, answer) {
  if (answer.body === undefined) {
    request.internalRedirect(source === "local" ? "@large" : "@large_other");
    return;
  }
  if (hiddenFolders.reject(request, answer)) {
    request.internalRedirect("@close");
    return;
  }

  metrics.countLookup(answers.isFailure(answer) ? "failed" : source);
  // `return` would replace the empty body of a 404 with nginx's error page.
  answers.setHeaders(request, answer);
  if (answer.status >= 300 && answer.status < 400) restoreQuery(request);
  request.sendHeader();
  request.send(answer.body);
  request.finish();
}

/** @param {NginxHTTPRequest} request @param {Answer | undefined} answer of the local agent */
function sendLocalResult(request, answer) {
  const location = request.variables.local_location;

  // `ngx.fetch` has a time limit, and uses the connection limit of the node's address. The proxy uses the client's.
  if (answer === undefined || answer.status === 429) request.internalRedirect(location);
  else if (location === "@local_config" && !answers.hasData(answer)) request.internalRedirect("@close");
  else send(request, "local", answer);
}

/**
 * With nothing stored, gives both sources until the deadline, even if they have timed out before.
 * @param {NginxHTTPRequest} request @param {Lookup} lookup @param {Query[]} started @param {number} deadline
 */
async function tryBothSources(request, lookup, started, deadline) {
  const skipped = agents.sources.filter((source) => !started.some((query) => query.source === source));
  skipped.forEach((source) => started.push(queries.start(request, source, lookup)));

  await tasks.waitUntil(() => hasAnswer(started) || tasks.areDone(started), started, deadline - Date.now());
}

/**
 * Repeats a read of keys while the servers have or can regain quorum.
 * @param {NginxHTTPRequest} request @param {Lookup} lookup @param {Query[]} started @param {number} deadline
 * @returns {Promise<boolean>} whether it stopped because quorum is lost
 */
async function retryWhileQuorumIsPossible(request, lookup, started, deadline) {
  for (let round = 0; !hasAnswer(started); round++) {
    if (await quorum.isLost(request)) return true;
    if (Date.now() > deadline || (round === 0 && !quorum.admitWaitingRead())) return false;

    const pauseMs = Math.min(retryPauseMs.first * 2 ** round, retryPauseMs.max, quorum.getRemainingMs());
    await tasks.waitUntil(() => hasAnswer(started), started, pauseMs);
    if (Date.now() > deadline) return false;
    await trySources(request, lookup, started, Date.now() + maxWaitMs);
  }
  return false;
}

/**
 * Waits for a leader until the deadline. The servers' copies are read shortly before, so that they add no delay.
 * @param {NginxHTTPRequest} request @param {Lookup} lookup @param {Query[]} started @param {number} deadline
 * @returns {Promise<Answer | undefined>}
 */
async function findOldKeysInTime(request, lookup, started, deadline) {
  const retries = tasks.start({ isQuorumLost: false }, async (task) => {
    task.isQuorumLost = await retryWhileQuorumIsPossible(request, lookup, started, deadline);
  });
  const isOver = () => hasAnswer(started) || retries.isQuorumLost;

  await tasks.waitUntil(isOver, started.concat(retries), deadline - copies.maxDurationMs - Date.now());
  if (hasAnswer(started)) return undefined;

  const refresh = tasks.start({}, () => copies.loadNewest(request, lookup));
  await tasks.waitUntil(
    () => hasAnswer(started) || (isOver() && refresh.isDone),
    started.concat(retries, refresh),
    deadline - Date.now(),
  );
  return store.load(lookup);
}

/** @param {Lookup} lookup @param {Answer | undefined} answer @returns {boolean} whether it can report no key as missing */
function hasEveryKey(lookup, answer) {
  return answer !== undefined && answer.status === 200 && !lookups.isList(lookup);
}

/** @param {Query} query @returns {boolean} whether no leader would help */
function hasUnknownDatacenter(query) {
  return query.answer !== undefined && String(query.answer.body).includes("No path to datacenter");
}

/**
 * Spring takes a missing key for an empty configuration, and ignores the headers of an old answer. So an old answer that
 * may lack a key is served only without quorum, or in place of a stored folder or file whose client would give up.
 * @param {NginxHTTPRequest} request @param {Lookup} lookup @param {Query[]} started @param {Answer | undefined} stored
 * @param {number} startedAt
 * @returns {Promise<Answer | undefined>}
 */
async function findOldKeys(request, lookup, started, stored, startedAt) {
  if (started.some(hasUnknownDatacenter)) return stored;

  const newest = hasEveryKey(lookup, stored) ? await copies.loadNewest(request, lookup) : undefined;
  if (hasEveryKey(lookup, newest)) return newest;

  if (stored !== undefined && lookups.isConfigRead(lookup)) {
    return await findOldKeysInTime(request, lookup, started, startedAt + maxStoredWaitMs);
  }

  const isQuorumLost = await retryWhileQuorumIsPossible(request, lookup, started, Date.now() + maxLeaderWaitMs);
  return isQuorumLost ? await copies.loadNewest(request, lookup) : undefined;
}

/**
 * @param {NginxHTTPRequest} request @param {Lookup} lookup @param {Query[]} started @param {number} startedAt
 * @returns {Promise<Answer | undefined>} undefined if none may be served. One of the queries may succeed meanwhile
 */
async function findOldAnswer(request, lookup, started, startedAt) {
  const stored = store.load(lookup);
  if (stored === undefined) await tryBothSources(request, lookup, started, startedAt + maxWaitMs);

  return lookups.isLeaderRead(lookup) ? await findOldKeys(request, lookup, started, stored, startedAt) : stored;
}

/** Without an old answer, the client gets whatever the local agent gives. @param {NginxHTTPRequest} request @param {Query[]} started */
async function sendLastResort(request, started) {
  const local = started.filter((query) => query.source === "local").pop();
  const isOver = () => hasAnswer(started) || tasks.areDone(started) || local.answer !== undefined;
  if (local !== undefined) await tasks.waitUntil(isOver, started);

  const query = findUsable(started);
  if (query !== undefined) send(request, query.source, query.answer);
  else sendLocalResult(request, local && local.answer);
}

/** @param {NginxHTTPRequest} request @param {Lookup} lookup @param {Query[]} started */
async function sendBestAnswer(request, lookup, started) {
  const startedAt = Date.now();

  await trySources(request, lookup, started, startedAt + maxWaitMs);
  if (lookup.isBlocking) await tasks.waitUntil(() => hasAnswer(started), started, minBlockingMs);
  const old = hasAnswer(started) ? undefined : await findOldAnswer(request, lookup, started, startedAt);

  const query = findUsable(started);
  if (query !== undefined) {
    const index = catchUp.takeIndex(lookup, query.answer);
    send(request, query.source, index === undefined ? query.answer : answers.replaceIndex(query.answer, index));
  } else if (old !== undefined) {
    if (lookups.isConfigRead(lookup)) catchUp.recordOldAnswer(lookup, old);
    send(request, "stale", old);
  } else {
    await sendLastResort(request, started);
  }
}

/** @param {NginxHTTPRequest} request @param {Lookup} lookup */
async function respond(request, lookup) {
  const started = [];
  try {
    await sendBestAnswer(request, lookup, started);
  } finally {
    // The client need not wait for this. An answer that was sent is stored before nginx reads the next request.
    started.forEach((query) => queries.saveAnswer(lookup, query));
  }
}

export default { respond };
