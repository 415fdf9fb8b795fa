import { spawn } from "child_process";
import { once } from "events";
import { AddressInfo, createServer } from "net";

/** Accepts connections on a listening socket that it receives from its parent, and relays them to a host and port. */
const relayScript = `
  const [host, port] = process.argv.slice(1);
  process.on("disconnect", () => process.exit());
  process.on("message", (_, server) => {
    server.on("connection", (client) => {
      const upstream = require("net").connect(port, host);
      require("stream").pipeline(client, upstream, client, () => client.destroy());
    });
    process.send("listening");
  });`;

/**
 * Forwards a loopback port of the host to an address in another network namespace.
 * @param netns the path of the namespace
 */
export async function forwardPort(netns: string, host: string, port: number): Promise<{ port: number; close(): void }> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const localPort = (server.address() as AddressInfo).port;

  const relay = spawn("nsenter", [`--net=${netns}`, process.execPath, "-e", relayScript, host, String(port)], {
    stdio: ["ignore", "ignore", "inherit", "ipc"],
  });
  relay.send("", server);
  await once(relay, "message");
  server.close();

  return { port: localPort, close: () => void relay.kill() };
}
