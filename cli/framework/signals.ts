/** Resolves on Ctrl-C, SIGTERM or SIGHUP, or when the reader of stdout or stderr closes its pipe. */
export function waitForInterrupt(): Promise<NodeJS.Signals> {
  return new Promise((resolve) => {
    for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, resolve);

    for (const stream of [process.stdout, process.stderr]) {
      stream.on("error", ({ code }: NodeJS.ErrnoException) => {
        if (code === "EPIPE") resolve("SIGPIPE");
      });
    }

    // npm forwards only SIGINT and SIGTERM. If another signal kills npm, the only sign is a new parent process.
    if (process.env.npm_lifecycle_event) {
      const npmPid = process.ppid;
      setInterval(() => {
        if (process.ppid !== npmPid) resolve("SIGHUP");
      }, 500).unref();
    }
  });
}

/**
 * Runs `work` until it finishes or the process is interrupted, then stops the cluster.
 * @param onInterrupt called before the cluster is stopped
 * @returns the result of `work`, or the signal if that came first
 */
export async function runUntilInterrupted<T>(
  cluster: { stop(): Promise<void> },
  work: () => Promise<T>,
  onInterrupt: (signal: NodeJS.Signals) => void = () => undefined,
): Promise<T | NodeJS.Signals> {
  const interrupted = waitForInterrupt().then((signal) => {
    onInterrupt(signal);
    return signal;
  });

  try {
    return await Promise.race([interrupted, work()]);
  } finally {
    await cluster.stop();
  }
}
