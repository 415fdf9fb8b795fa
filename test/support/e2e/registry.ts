/** Real image registries (`crane registry serve`) in the sandbox of the test network. */
import { spawn } from "child_process";
import { request as sendRequest, RequestListener } from "http";
import { pipeline } from "stream";
import { findTool } from "../../../hack/tools/find";
import { eventually } from "../harness/health";
import { testedVersion } from "../runner/consul-binary";
import { SandboxContext } from "../system/machine";
import { mirrorAddress } from "../system/machine-services";
import { Cluster } from "./cluster";
import { forwardPort } from "./forward";
import { images } from "./images";

export interface Registry {
  /** Its host and port in the sandbox, without TLS or a login. */
  readonly address: string;
  /** Relays a request to it. */
  readonly serve: RequestListener;
  readonly close: () => void;
}

/** The process ends with the sandbox. */
export async function startRegistry(sandbox: SandboxContext, port: number): Promise<Registry> {
  const address = `${mirrorAddress}:${port}`;
  const argv = [...sandbox.nsenterArgs, "--", await findTool("crane"), "registry", "serve", "--address", address];
  spawn("nsenter", argv, { env: { PATH: process.env.PATH }, stdio: "ignore", detached: true }).unref();

  const probe = () => sandbox.runInSandbox('curl -sSf --noproxy "*" "$1"', `http://${address}/v2/`);
  await eventually("the registry does not respond", probe);
  const forward = await forwardPort(`/proc/${sandbox.pid}/ns/net`, mirrorAddress, port);

  const serve: RequestListener = (request, response) => {
    const { method, url: path, headers } = request;
    const upstream = sendRequest({ host: "127.0.0.1", port: forward.port, method, path, headers }, (reply) => {
      pipeline(reply, response.writeHead(reply.statusCode ?? 502, reply.headers), () => undefined);
    });
    request.pipe(upstream).on("error", () => response.destroy());
  };
  return { address, serve, close: () => forward.close() };
}

/**
 * Moves the images that a stack needs from the nodes to a registry, under their names on Docker Hub. The nodes keep the
 * large layers, which are slow to unpack. Each image gets one more, which a node has to download.
 */
export async function moveImagesTo({ address }: Registry, { nodes, network: { sandbox } }: Cluster): Promise<void> {
  const ctr = "ctr --namespace k8s.io images";
  const publicNames = {
    [images.consul]: `docker.io/hashicorp/consul:${testedVersion}`,
    [images.cache]: images.cache,
    [images.controller]: images.controller,
  };
  const addLayer = `cd "$1"; echo "$3" >published-as; tar -cf layer.tar published-as
    no_proxy="*" NO_PROXY="*" "$2" append --insecure --base "$3" --new_layer layer.tar --new_tag "$3"`;

  for (const [image, publicName] of Object.entries(publicNames)) {
    const copy = publicName.replace("docker.io", address);
    await nodes[0].run(`${ctr} push --plain-http ${copy} ${image}`);
    await sandbox.runInSandbox(addLayer, sandbox.directory, await findTool("crane"), copy);
  }
  for (const node of nodes) await node.run(`${ctr} remove ${Object.keys(publicNames).join(" ")}`);
}
