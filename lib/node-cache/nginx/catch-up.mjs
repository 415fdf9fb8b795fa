// Makes Spring notice the write that an old answer lacked. Consul's own answer to its watch is often lost:
// - Spring ignores an index that it has for another folder, and an empty folder has that of the last write to any key.
// - It starts to watch shortly before it is ready, and ignores changes until then.
// So the change is sent with two indexes that no key has, some seconds apart. The next watch gets the real one.
// Only the client that got the old answer gets them, and each once: a client that ignores a lower index repeats its watch.
import answers from "./answer.mjs";
import store from "./store.mjs";

/**
 * @typedef {import("./answer.mjs").Answer} Answer
 * @typedef {import("./lookup.mjs").Lookup} Lookup
 */

const firstIndex = 2;
const secondIndex = 3;
const maxPauseMs = 5000;

/** @param {Lookup} lookup @param {number} index @returns {string} */
function getKey(lookup, index) {
  return `catch up ${index} ${lookup.client} ${lookup.pathKey}`;
}

/** @param {Lookup} lookup @param {Answer} answer */
function recordOldAnswer(lookup, answer) {
  if (!(answers.getIndex(answer) > secondIndex)) return;

  store.write(getKey(lookup, answers.getIndex(answer)), String(firstIndex));
  store.write(getKey(lookup, firstIndex), String(secondIndex));
}

/** @param {Lookup} lookup @param {Answer} answer @returns {string | undefined} the index to send in place of Consul's */
function takeIndex(lookup, answer) {
  const isChange = lookup.isKv && lookup.isBlocking && answer.status === 200;
  if (!isChange || !(answers.getIndex(answer) > lookup.seenIndex)) return undefined;

  const key = getKey(lookup, lookup.seenIndex);
  const index = ngx.shared.answers.get(key);
  ngx.shared.answers.delete(key);
  return index;
}

/** @param {Lookup} lookup @returns {number} how long a watch waits before it is sent, which is never longer than its `wait` */
function getPauseMs(lookup) {
  if (lookup.seenIndex !== firstIndex || !ngx.shared.answers.has(getKey(lookup, firstIndex))) return 0;

  const wait = lookup.url.parameters.map((parameter) => /^wait=([\d.]+)(ms|s)$/.exec(parameter.text)).find(Boolean);
  return wait ? Math.min(maxPauseMs, Math.round(Number(wait[1]) * (wait[2] === "s" ? 1000 : 1))) : maxPauseMs;
}

export default { recordOldAnswer, takeIndex, getPauseMs };
