type Cleanup = () => unknown;

/**
 * Returns a function that registers a clean-up for the end of the enclosing suite. They run in reverse order. Register
 * each as soon as its resource exists, so that a failed or skipped set-up leaves nothing behind.
 */
export function useCleanups(): (cleanup: Cleanup) => void {
  const cleanups: Cleanup[] = [];

  after("clean up", async () => {
    for (const cleanup of cleanups.reverse()) await cleanup();
  });
  return (cleanup) => void cleanups.push(cleanup);
}
