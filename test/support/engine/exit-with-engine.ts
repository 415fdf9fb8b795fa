/**
 * Ends this plugin after a test has killed the engine, which then cannot stop it. launcher/run-plugin records the
 * engine's PID, because the engine may be gone by the time that the plugin has loaded.
 */
export function exitWithEngine(): void {
  const enginePid = Number(process.env.ENGINE_PID);

  setInterval(() => {
    if (process.ppid !== enginePid) process.exit(1);
  }, 1000).unref();
}
