import { ConsulError, Request, Response, Send } from "../consul/client";
import { Host, runOnHost, Transport } from "./transport";

const commandTimeoutSeconds = 20;

/**
 * Sends small requests that hold no secret, each in one remote command. A server uses the management token in its own
 * file, so this keeps working while that token is rotated. If a server cannot serve a request, the next one is tried.
 */
export function createServerSend(transport: Pick<Transport, "list" | "run">): Send {
  /** Tried first, so that a hung server costs one timeout and not one per request. */
  let lastWorkingHost: string | undefined;

  async function sendTo(host: Host, request: Request): Promise<Response | Error> {
    const args = [request.method, request.path, String(request.body ?? "")];
    const result = await runOnHost(transport, host, [{ script: "scripts/request.sh", args }], commandTimeoutSeconds);
    if ("problem" in result) return new Error(`${host.name}: ${result.problem}`);

    const [, text = "", status] = /^(.*) (\d{3})\s*$/s.exec(result.output) ?? [];
    if (status === undefined) return new Error(`${host.name}: unexpected output`);
    return { request, text, status: Number(status) };
  }

  async function send(request: Request): Promise<Response> {
    const hosts = (await transport.list()).filter(({ status }) => status === "Running");
    hosts.sort((a, b) => Number(b.id === lastWorkingHost) - Number(a.id === lastWorkingHost));

    let failure = new Error("no Consul server is running");
    for (const host of hosts) {
      const response = await sendTo(host, request);
      if (!(response instanceof Error) && isServed(response)) {
        lastWorkingHost = host.id;
        return response;
      }

      // What Consul reports says more than a server that did not respond.
      if (!(response instanceof Error)) failure = new ConsulError(response);
      else if (!(failure instanceof ConsulError)) failure = response;
    }
    throw failure;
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
