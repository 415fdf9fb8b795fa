import { escapeControlCharacters } from "../../../lib/util/escape";
import { Pending, poll } from "../../../lib/util/poll";
import { NonRetryableError } from "../../../lib/transport/transport";
import { Deployment, openServersDeployment } from "../../deployment/deployment";
import type { LogLine, LogReader } from "../../deployment/logs/reader";
import { createUnknownServerError } from "../../deployment/servers/hosts";
import type { Servers } from "../../deployment/servers/servers";
import type { Streams } from "../../framework/command";
import { showProgress } from "../../framework/output";
import { listKnownSecrets } from "../../redaction/known-secrets";
import { redactLines } from "../../../lib/util/redact";
import { defaultLines, maxLines } from "./options";

export interface LogsOptions {
  readonly lines?: number | undefined;
  readonly since?: Date | undefined;
  readonly follow?: boolean | undefined;
  readonly unit?: string | undefined;
  readonly previous?: boolean | undefined;
  readonly json?: boolean | undefined;
}

const pollIntervalMs = 1000;
const retryIntervalMs = 5000;

/**
 * Prints a server's log. With `follow`, returns only once `signal` is aborted.
 * @throws if the stack or the log cannot be read
 */
export async function printLogs(
  deployment: Deployment,
  server: string,
  options: LogsOptions,
  write: Streams["write"],
  signal: AbortSignal,
): Promise<void> {
  const serversDeployment = await openServersDeployment(deployment);
  const { servers } = serversDeployment;
  if (!servers.names.includes(server)) throw createUnknownServerError(servers, server);
  checkSelectors(servers, options);

  const { since, follow, json, unit = "consul", previous = false } = options;
  const count = options.lines ?? (since ? maxLines : defaultLines);
  const read = servers.logs(server, { lines: Math.max(count, 1), since, unit, previous });

  const secrets = listKnownSecrets(serversDeployment);
  const print = (lines: readonly LogLine[]): void => {
    if (lines.length === 0 || signal.aborted) return;
    write(formatLines(server, redactLog(lines, secrets), json === true));
  };

  const lines = await read();
  print(count === 0 ? [] : lines);
  if (lines.length >= maxLines) showProgress(`logs: only the last ${maxLines} lines are shown`);

  if (follow) await followLog(read, print, signal);
  else if (lines.length === 0) showProgress(`logs: no lines match on ${server}`);
}

function checkSelectors({ logSelectors }: Servers, { unit, previous, follow }: LogsOptions): void {
  if (unit !== undefined && unit !== "consul" && !logSelectors.includes("unit")) {
    throw new Error("--unit applies only to servers on ECS. A pod or a local server has a single log");
  }
  if (previous && !logSelectors.includes("previous")) {
    throw new Error("--previous applies only to servers on Kubernetes. Other logs continue across restarts");
  }
  if (previous && follow) throw new Error("--previous cannot be combined with --follow");
}

/** Keeps trying while the server is unreachable, because its restart is often what the user is waiting for. */
async function followLog(read: LogReader, print: (lines: LogLine[]) => void, signal: AbortSignal): Promise<void> {
  let isFailing = false;

  const printNewLines = async (): Promise<Pending> => {
    try {
      print(await read());
      isFailing = false;
    } catch (error) {
      if (error instanceof NonRetryableError) throw error;
      if (!isFailing) showProgress(`logs: ${(error as Error).message}; retrying`);
      isFailing = true;
    }
    return new Pending("the log may grow");
  };

  try {
    await poll(printNewLines, {
      timeoutMs: Infinity,
      intervalMs: () => (isFailing ? retryIntervalMs : pollIntervalMs),
      signal,
    });
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}

function redactLog(lines: readonly LogLine[], secrets: readonly string[]): LogLine[] {
  const messages = redactLines(
    lines.map(({ message }) => message),
    secrets,
  );
  return lines.map((line, i) => ({ ...line, message: messages[i] ?? "" }));
}

function formatLines(server: string, lines: readonly LogLine[], json: boolean): string {
  return lines.map((line) => `${json ? JSON.stringify({ server, ...line }) : formatLine(line)}\n`).join("");
}

/** Consul's own lines start with a time. A log holds text from clients, which must not control the terminal. */
function formatLine({ time = "", source, message }: LogLine): string {
  return escapeControlCharacters(
    source === undefined ? message : `${time.replace(".000Z", "Z")} ${source}: ${message}`,
  );
}
