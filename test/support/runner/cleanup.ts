type Cleanup = () => unknown;
export type Defer = (cleanup: Cleanup) => void;

/**
 * Returns a function that registers a clean-up for the end of the enclosing suite. They run in reverse order. Register
 * each as soon as its resource exists, so that a failed or skipped set-up leaves nothing behind.
 */
export function useCleanups(): Defer {
  return runCleanupsIn(after);
}

/** Like `useCleanups`, but a clean-up runs at the end of the test that registered it. */
export function useCleanupsPerTest(): Defer {
  return runCleanupsIn(afterEach);
}

function runCleanupsIn(hook: Mocha.HookFunction): Defer {
  const cleanups: Cleanup[] = [];

  hook("clean up", async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  });
  return (cleanup) => void cleanups.push(cleanup);
}
