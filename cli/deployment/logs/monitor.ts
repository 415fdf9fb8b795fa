// The client of lib/remote/diagnostics/monitor.sh. Consul streams its log at any level, whatever `log_level` is.

import type { StreamOptions } from "../../../lib/transport/stream";
import { renderScript } from "../render-script";

export interface MonitorRequest extends StreamOptions {
  readonly level: string;
  readonly seconds: number;
  /** Called once Consul has accepted the request. */
  readonly onStart: () => void;
}

/**
 * @param streamScript runs a script next to the agent
 * @param statusFile as in monitor.sh
 * @throws if Consul rejects the request, does not respond, or stops
 */
export async function monitorLog(
  streamScript: (script: string, options: StreamOptions) => Promise<void>,
  statusFile: string,
  { level, seconds, onStart, onLine, signal }: MonitorRequest,
): Promise<void> {
  const response = { status: "", isInBody: false, error: "" };

  function readLine(line: string): void {
    if (response.isInBody) {
      if (response.status === "200") onLine(line);
      else response.error ||= line;
      return;
    }

    response.status ||= line.split(" ")[1] ?? "";
    response.isInBody = line === "";
    if (response.isInBody && response.status === "200") onStart();
  }

  const script = renderScript("remote/diagnostics/monitor.sh", [level, String(seconds), statusFile]);
  await streamScript(script, { onLine: readLine, signal });

  if (signal.aborted || response.status === "200") return;
  throw new Error(response.status === "" ? `no response in ${seconds} s` : `${response.status} ${response.error}`);
}
