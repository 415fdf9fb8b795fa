// Waits for concurrent work. A promise cannot tell whether it has settled, and a timer must not outlive its use.

/**
 * @template T
 * @typedef {T & { isDone: boolean, done: Promise<void> }} Task its fields change as it proceeds
 */

/** @template T @param {T} state @param {(state: T) => Promise<void>} action @returns {Task<T>} */
function start(state, action) {
  state.isDone = false;
  state.done = action(state).finally(() => (state.isDone = true));
  return state;
}

/**
 * Checks a condition whenever a task ends.
 * @param {() => boolean} condition @param {Task<unknown>[]} started @param {number} [timeoutMs] @returns {Promise<void>}
 */
function waitUntil(condition, started, timeoutMs) {
  return new Promise((resolve) => {
    let timer;
    const expire = () => {
      timer = undefined;
      resolve();
    };
    const check = () => {
      if (!condition()) return;
      // A pending timer would keep the connection open, and njs rejects one that is not pending.
      if (timer !== undefined) clearTimeout(timer);
      expire();
    };

    if (timeoutMs !== undefined) timer = setTimeout(expire, Math.max(0, timeoutMs));
    started.filter((task) => !task.isDone).forEach((task) => task.done.then(check, check));
    check();
  });
}

/** @param {Task<unknown>[]} started @returns {boolean} */
function areDone(started) {
  return started.every((task) => task.isDone);
}

export default { start, waitUntil, areDone };
