// Tells an election from a loss of quorum. Until a leader is elected, a server's copy can lack the last writes.
import agents from "./agent.mjs";
import tasks from "./tasks.mjs";

/**
 * @typedef {import("./agent.mjs").Source} Source
 * @typedef {"leader" | "election" | "lost"} State `election` also if it is unknown
 */

/** An agent moves on from a server after 7 s without a leader, and gossip finds a hung server in about as long. */
const maxElectionMs = 12000;
const maxProbeMs = 1000;
/** All requests share a result for this long. */
const reuseMs = 500;
const pollIntervalMs = 25;
/** A request keeps the memory of each attempt until it ends. */
const maxWaitingReads = 300;

const membersUrl = `/v1/agent/members?filter=${encodeURIComponent('Tags.role == "consul"')}`;
const memberStatus = { alive: 1, left: 3 };

/**
 * @param {{ Status: number, Tags: Record<string, string> }[]} members
 * @returns {boolean} false if no server is listed, as for a token that may not read nodes
 */
function isMajorityDown(members) {
  const servers = members.filter((member) => member.Tags.role === "consul" && member.Status !== memberStatus.left);
  // An agent does not learn of the servers that failed before it started.
  const total = servers.reduce((most, server) => Math.max(most, Number(server.Tags.expect) || 0), servers.length);
  const alive = servers.filter((server) => server.Status === memberStatus.alive);

  return total > 0 && alive.length <= total / 2;
}

/** @param {NginxHTTPRequest} request @param {Source} source @returns {Promise<State | undefined>} undefined if the agent is down */
async function probe(request, source) {
  const leader = await agents.fetchFromAnyServer(request, source, "/v1/status/leader", []);
  if (leader === undefined) return undefined;
  if (leader.status === 500) return "lost";
  if (leader.status === 200 && String(leader.body).includes(":")) return "leader";

  const members = await agents.fetch(request, source, membersUrl, agents.anonymous);
  const isListed = members !== undefined && members.status === 200 && members.body !== undefined;
  return isListed && isMajorityDown(JSON.parse(members.body.toString())) ? "lost" : "election";
}

/** @param {NginxHTTPRequest} request @returns {Promise<State>} the better of the two agents' views */
async function probeAgents(request) {
  const probes = agents.sources.map((source) =>
    tasks.start({ state: undefined }, async (task) => {
      task.state = await probe(request, source);
    }),
  );
  const isSeen = (state) => probes.some((task) => task.state === state);
  await tasks.waitUntil(() => tasks.areDone(probes) || isSeen("leader"), probes, maxProbeMs);

  // An agent whose only server hangs does not know whether the others do.
  return ["leader", "election", "lost"].find(isSeen) || (tasks.areDone(probes) ? "lost" : "election");
}

/** @param {string} key @returns {number} NaN if it is not set. The clock can step back */
function getAgeMs(key) {
  return Math.abs(Date.now() - Number(ngx.shared.quorum.get(key)));
}

/** Sends one probe at a time for the whole node. @param {NginxHTTPRequest} request @returns {Promise<State>} */
async function getState(request) {
  // A probe ends without a result if its client leaves.
  while (getAgeMs("probe started") < maxProbeMs + reuseMs) {
    await new Promise((resolve) => setTimeout(resolve, pollIntervalMs));
  }
  if (getAgeMs("probe ended") < reuseMs) return ngx.shared.quorum.get("state");

  ngx.shared.quorum.set("probe started", String(Date.now()));
  const state = await probeAgents(request);
  ngx.shared.quorum.delete("probe started");
  ngx.shared.quorum.set("probe ended", String(Date.now()));
  ngx.shared.quorum.set("state", state);
  return state;
}

/** @returns {number} until an election counts as a loss of quorum, or Infinity if there is none */
function getRemainingMs() {
  return ngx.shared.quorum.has("election started") ? maxElectionMs - getAgeMs("election started") : Infinity;
}

/** @param {NginxHTTPRequest} request @returns {Promise<boolean>} false while there is a leader, or can be one soon */
async function isLost(request) {
  const state = await getState(request);
  if (state === "lost") ngx.shared.counters.delete("waiting reads");
  if (state !== "election") {
    ngx.shared.quorum.delete("election started");
    return state === "lost";
  }

  // Servers can run and still elect nobody, for example without their data. Each read keeps this from expiring.
  ngx.shared.quorum.set("election started", ngx.shared.quorum.get("election started") || String(Date.now()));
  return getRemainingMs() <= 0;
}

/** @returns {boolean} whether one more read may wait for a leader in this incident */
function admitWaitingRead() {
  return ngx.shared.counters.incr("waiting reads", 1) <= maxWaitingReads;
}

/** After a consistent read, the next failure is a new incident. */
function recordLeader() {
  ngx.shared.quorum.delete("election started");
  ngx.shared.quorum.delete("probe ended");
  ngx.shared.counters.delete("waiting reads");
}

export default { getRemainingMs, isLost, admitWaitingRead, recordLeader };
