/** Lets the Pulumi program, which runs in another process, call a `Cloud` in the test process. */
import { once } from "events";
import { createServer, IncomingMessage, request, Server } from "http";
import { json, text } from "stream/consumers";
import { Cloud } from "../../../lib/alicloud/cloud";
import { createPodTransport } from "../../../lib/transport/pod-transport";
import { CommandResult, Host } from "../../../lib/transport/transport";

export async function serveCloud(cloud: Cloud, socketPath: string): Promise<Server> {
  const dispatch = async (incoming: IncomingMessage): Promise<string> => {
    const { method, args } = (await json(incoming)) as { method: keyof Cloud; args: unknown[] };
    const withoutNulls = args.map((arg) => arg ?? undefined);
    const result = await (cloud[method] as (...args: unknown[]) => Promise<unknown>)(...withoutNulls);
    return JSON.stringify(result instanceof Map ? [...result] : (result ?? null));
  };

  const server = createServer((incoming, response) => {
    dispatch(incoming).then(
      (body) => response.end(body),
      (error: unknown) => response.writeHead(500).end(String(error)),
    );
  });
  await once(server.listen(socketPath), "listening");
  return server;
}

async function call<T>(method: keyof Cloud, args: unknown[]): Promise<T> {
  const socketPath = process.env.CLOUD_SOCKET;
  if (socketPath === undefined) throw new Error("CLOUD_SOCKET is not set");

  const outgoing = request({ socketPath, method: "POST", agent: false }).end(JSON.stringify({ method, args }));
  const [response] = (await once(outgoing, "response")) as [IncomingMessage];
  if (response.statusCode !== 200) throw new Error(await text(response));
  return (await json(response)) as T;
}

/** Creates the transports that engine/project.ts passes to the program. Only the ECS API is replaced. */
export function createFakeTransports(): readonly [Cloud, typeof createPodTransport] {
  const cloud: Cloud = {
    machines: (...args) => call<Host[]>("machines", args),
    run: async (...args) => new Map(await call<[string, CommandResult][]>("run", args)),
    storeUserData: (...args) => call("storeUserData", args),
    power: (...args) => call("power", args),
  };
  return [cloud, createPodTransport];
}
