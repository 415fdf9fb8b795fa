import { once } from "events";
import { createServer } from "http";
import { Defer } from "../runner/cleanup";
import { appendToImage, Network } from "./machine";
import { listenIn, mirrorAddress } from "./machine-services";

const port = 3128;

/**
 * Gives every new system disk a system-wide proxy, as a company's image has. The proxy rejects every request.
 * @param directHosts what `no_proxy` lists besides localhost, which does not cover 127.0.0.1
 * @returns the targets of the requests, as they arrive
 */
export async function addImageProxy(
  { sandbox }: Network,
  directHosts: readonly string[],
  defer: Defer,
): Promise<string[]> {
  const targets: string[] = [];
  const proxy = createServer(({ url = "" }, response) => {
    targets.push(url);
    response.writeHead(502).end();
  });
  proxy.on("connect", ({ url = "" }, socket) => {
    targets.push(url);
    socket.destroy();
  });
  await once(proxy.listen(await listenIn(`/proc/${sandbox.pid}/ns/net`, mirrorAddress, port)), "listening");
  defer(() => proxy.close().closeAllConnections());

  const url = `http://${mirrorAddress}:${port}`;
  const variables = [`http_proxy=${url}`, `https_proxy=${url}`, `no_proxy=${["localhost", ...directHosts].join()}`];
  appendToImage(sandbox, "/etc/environment", `${variables.join("\n")}\n`);
  appendToImage(
    sandbox,
    "/etc/systemd/system.conf.d/proxy.conf",
    `[Manager]\nDefaultEnvironment=${variables.join(" ")}\n`,
  );

  // Otherwise cloud-init could not fetch the user data, and nobody would use such an image.
  appendToImage(sandbox, "/etc/systemd/system/cloud-.service.d/proxy.conf", "[Service]\nUnsetEnvironment=http_proxy\n");
  return targets;
}
