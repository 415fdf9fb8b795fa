// Runs all fake providers of a test process. Every Pulumi command starts several, and a Node.js process for each would
// take longer to load than to do its work. launcher/connect-provider is the plugin that the engine sees.
// The fake Vault also runs here, because a test that waits synchronously for Pulumi could not respond to it.

import { once } from "events";
import { AddressInfo, createServer, Socket } from "net";
import { createKubectlProvider } from "../e2e/kubernetes-provider";
import { createAlicloudProvider } from "./alicloud/provider";
import { FakeKubernetesProvider } from "./provider";
import { Provider, serveProvider } from "./provider-service";
import type { HostAddresses } from "./pulumi-cli";
import { createBridgedProvider } from "./terraform/bridge";
import { startFakeVault } from "./vault";

/** Reads `NAME=VALUE` entries that each end with NUL, up to an empty one. */
function readEnvironment(socket: Socket): Promise<NodeJS.ProcessEnv> {
  const parseEntry = (entry: string): [string, string] => {
    const separator = entry.indexOf("=");
    return [entry.slice(0, separator), entry.slice(separator + 1)];
  };

  return new Promise((resolve) => {
    let text = "";
    socket.setEncoding("utf8").on("data", (data: string) => {
      text += data;
      if (text.endsWith("\0\0")) resolve(Object.fromEntries(text.slice(0, -2).split("\0").map(parseEntry)));
    });
  });
}

function createProvider(env: NodeJS.ProcessEnv): Provider {
  const name = env.FAKE_PLUGIN ?? "";
  if (name === "random" || name === "tls") return createBridgedProvider(name);
  if (name === "alicloud") return createAlicloudProvider(env);
  return name === "kubectl" ? createKubectlProvider(env) : new FakeKubernetesProvider(env);
}

/** Serves a new provider for as long as its plugin stays connected. */
async function servePlugin(socket: Socket): Promise<void> {
  // The engine kills its plugins, which may reset the connection.
  socket.on("error", () => undefined);
  const closed = new Promise((resolve) => socket.once("close", resolve));

  const provider = createProvider(await readEnvironment(socket));
  const { port, stop } = await serveProvider(provider, socket);
  socket.write(`${port}\n`);

  await closed;
  stop();
}

async function listen(): Promise<HostAddresses> {
  const server = createServer((socket) => void servePlugin(socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { port: (server.address() as AddressInfo).port, vaultEnv: await startFakeVault() };
}

void listen().then((addresses) => console.log(JSON.stringify(addresses)));

// The test process holds the other end.
process.stdin.resume().on("close", () => process.exit());
