import { ConsulError, Request, Response, Send } from "../consul/api/client";
import { createStickyFailover } from "../util/failover";
import { Host, runOnHost, Transport } from "./transport";

const commandTimeoutSeconds = 20;

/**
 * Sends small requests that hold no secret, each in one remote command. A server uses the management token in its own
 * file, so this keeps working while that token is rotated. If a server cannot serve a request, the next one is tried.
 */
export function createServerSend(transport: Pick<Transport, "list" | "run">): Send {
  const failOver = createStickyFailover<Host, Response>(({ id }) => id);

  async function sendTo(host: Host, request: Request): Promise<Response | Error> {
    const args = [request.method, request.path, String(request.body ?? "")];
    const result = await runOnHost(
      transport,
      host,
      [{ script: "remote/consul/request.sh", args }],
      commandTimeoutSeconds,
    );
    if ("problem" in result) return new Error(`${host.name}: ${result.problem}`);

    const [, text = "", status] = /^(.*) (\d{3})\s*$/s.exec(result.output) ?? [];
    if (status === undefined) return new Error(`${host.name}: unexpected output`);

    const response = { request, text, status: Number(status) };
    return isServed(response) ? response : new ConsulError(response);
  }

  async function send(request: Request): Promise<Response> {
    const hosts = (await transport.list()).filter(({ status }) => status === "Running");
    return failOver(hosts, (host) => sendTo(host, request), selectError);
  }

  return async (requests) => {
    const responses: Response[] = [];
    for (const request of requests) responses.push(await send(request));
    return responses;
  };
}

/** A server may be cut off from the leader, or still have a revoked token. A transaction reports that with 409. */
function isServed({ status, text }: Response): boolean {
  return status < 500 && status !== 403 && !(status === 409 && text.includes("Permission denied"));
}

/** What Consul reports says more than a server that did not respond. */
function selectError(errors: readonly Error[]): Error {
  const reported = errors.findLast((error) => error instanceof ConsulError);
  return reported ?? errors.at(-1) ?? new Error("no Consul server is running");
}
