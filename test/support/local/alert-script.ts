// Runs the alert script that user data installs, as a local process.

import { execFile, spawnSync } from "child_process";
import { mkdirSync, writeFileSync } from "fs";
import { join } from "path";
import { AlertConfig, buildAlertFiles } from "../../../lib/alerts/alerts";

/** The interpreter itself, because a version manager's wrapper is slow. Empty if Python is not installed. */
export function findPython(): string {
  const { status, stdout } = spawnSync("python3", ["-c", "import sys; print(sys.executable)"], { encoding: "utf8" });
  return status === 0 ? stdout.trim() : "";
}

/**
 * Sets the clocks, so that the real thresholds apply without waiting, and the free space of the data disk. Probes leave
 * from the server's own address, as on an instance.
 */
const launcher = `
import os, runpy, socket, sys, time, types
now, error, free, address = float(sys.argv.pop(1)), int(sys.argv.pop(1)), int(sys.argv.pop(1)), sys.argv.pop(1)
time.time, time.monotonic = lambda: now + error, lambda: now
connect = socket.create_connection
socket.create_connection = lambda target, timeout, *_: connect(target, timeout, (address, 0))
os.statvfs = lambda path: types.SimpleNamespace(f_bavail=free if path.endswith("/data") else 50, f_blocks=100, f_files=0)
sys.argv.pop(0)
runpy.run_path(sys.argv[0])`;

export interface AlertRun {
  readonly python: string;
  /** Holds the script and its state. */
  readonly directory: string;
  readonly server: string;
  readonly alerts: Partial<AlertConfig> & Pick<AlertConfig, "webhookUrl">;
  /** Replaces the addresses and paths of an instance in the script's configuration. */
  readonly layout?: Readonly<Record<string, string>>;
  /** In seconds since the epoch. */
  readonly now?: number;
  /** In seconds. The monotonic clock does not have it. */
  readonly clockError?: number | undefined;
  readonly percentFree?: number | undefined;
  readonly mode?: "test";
  /** `buildAlertFiles` of an earlier release. */
  readonly release?: typeof buildAlertFiles | undefined;
}

/** Returns the script and its configuration, with state files in the working directory. */
export function renderAlertScript(run: Pick<AlertRun, "server" | "alerts" | "layout" | "release">): {
  script: string;
  config: object;
} {
  const { server, alerts, layout, release = buildAlertFiles } = run;
  const defaults = {
    environment: "prod",
    datacenter: "dc1",
    servers: [],
    certificates: { warnDays: 30, renewDays: 60 },
    snapshotEveryHours: undefined,
  };
  const [script = "", config = ""] = release({ ...defaults, ...alerts }, server).map(({ content }) => content);
  const stateFiles = { stateFile: "state", savedFile: "saved", watchdogMarker: "stopped" };
  return { script, config: { ...(JSON.parse(config) as object), ...stateFiles, ...layout } };
}

export function runAlertScript(run: AlertRun): Promise<{ failed: boolean; output: string }> {
  const { python, directory, now = Date.now() / 1000, clockError = 0, percentFree = 50, mode = "" } = run;
  const { script, config } = renderAlertScript(run);

  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, "alerts.py"), script);
  writeFileSync(join(directory, "alerts.json"), JSON.stringify(config));

  const address = run.alerts.servers?.find(({ name }) => name === run.server)?.address ?? "";
  const args = [
    "-ISc",
    launcher,
    String(now),
    String(clockError),
    String(percentFree),
    address,
    "alerts.py",
    "alerts.json",
    mode,
  ];
  return new Promise((resolve) => {
    execFile(python, args, { cwd: directory, env: { PATH: process.env.PATH } }, (error, stdout, stderr) =>
      resolve({ failed: error !== null, output: (stdout + stderr).trim() }),
    );
  });
}
