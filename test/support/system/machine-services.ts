/** Fakes of the services that an ECS instance reaches: the metadata service, a Consul download mirror and a webhook. */
import { spawn } from "child_process";
import { createHash, randomUUID } from "crypto";
import { zipSync } from "fflate";
import { readdirSync, readFileSync } from "fs";
import { createServer, IncomingMessage, Server, ServerResponse } from "http";
import { Server as NetServer } from "net";
import { join } from "path";
import { FakeStorage } from "../fakes/storage";
import { WebhookReceiver } from "../fakes/webhook-receiver";
import { Defer } from "../runner/cleanup";

/** The addresses that Alibaba Cloud uses. The fakes bind them only inside the machines' network namespace. */
export const metadataAddress = "100.100.100.200";
export const mirrorAddress = "100.100.2.148";

/** One machine's metadata. */
export interface Metadata {
  instanceId: string;
  hostname: string;
  address: string;
  /** MAC address of the machine's only network interface, in lower case. */
  mac: string;
  /** CIDR of the vSwitch. */
  cidr: string;
  netmask: string;
  /** If undefined, requests get a 404, as on an instance without user data. */
  userData: string | undefined;
  /** "required" rejects requests without a token with 403, as ECS does. */
  httpTokens: "required" | "optional";
  /** The instance's RAM role. */
  roleName?: string | undefined;
}

/** A request from a machine to the metadata service or the mirror. */
export interface ServedRequest {
  address: string;
  method: string;
  path: string;
  status: number;
  /** Whether the request carried a valid token. */
  token: boolean;
}

/**
 * Opens a listening socket inside a network namespace: a child process enters the namespace, binds, and passes the
 * handle back. This lets the services run as plain functions in the test process.
 */
export async function listenIn(netns: string, host: string, port: number): Promise<NetServer> {
  const script = `require("net").createServer().listen(${port}, "${host}", function () { process.send("", this); })
    .on("error", (error) => process.send(error.message)); process.on("disconnect", () => process.exit())`;
  const child = spawn("nsenter", [`--net=${netns}`, process.execPath, "-e", script], {
    stdio: ["ignore", "ignore", "inherit", "ipc"],
  });
  try {
    return await new Promise<NetServer>((resolve, reject) => {
      child.once("message", (problem, handle) => {
        if (handle instanceof NetServer) resolve(handle);
        else reject(new Error(`cannot listen on ${host}:${port} of the machines' network: ${JSON.stringify(problem)}`));
      });
      child.once("error", reject).once("exit", () => reject(new Error(`cannot listen on ${host}:${port}`)));
    });
  } finally {
    if (child.connected) child.disconnect();
  }
}

interface Reply {
  status: number;
  body?: string | Buffer;
  /** Whether the request carried a valid token. */
  token?: boolean;
}

async function serve(
  netns: string,
  address: string,
  respond: (request: IncomingMessage) => Reply,
  requests: ServedRequest[],
): Promise<Server> {
  const server = createServer((request: IncomingMessage, response: ServerResponse) => {
    const { status, body = "", token = false } = respond(request);
    const from = request.socket.remoteAddress ?? "";
    requests.push({ address: from, method: request.method ?? "", path: request.url ?? "", status, token });
    response.writeHead(status, { "Content-Length": Buffer.byteLength(body) }).end(body);
  });
  // On a busy host, the idle timeout would reset a connection whose next request has arrived but has not been read.
  server.keepAliveTimeout = 0;
  const socket = await listenIn(netns, address, 80);
  await new Promise<void>((resolve) => server.listen(socket, resolve));
  return server;
}

const stop = (server: Server): Promise<void> =>
  new Promise((resolve) => {
    server.close(() => resolve());
    server.closeAllConnections();
  });

/** Builds the part of /latest/meta-data/ that cloud-init's AliYun data source and oss-put.sh read. */
function buildMetadataTree(machine: Metadata): Record<string, unknown> {
  const { roleName } = machine;
  const credentials = JSON.stringify({ ...FakeStorage.credentials, Code: "Success" }, null, 2);

  return {
    ...(roleName === undefined ? {} : { ram: { "security-credentials": { [roleName]: credentials } } }),
    "dns-conf": { nameservers: "100.100.2.136\n100.100.2.138" },
    hostname: machine.hostname,
    instance: { "instance-name": machine.hostname, "instance-type": "ecs.g7.large" },
    "instance-id": machine.instanceId,
    mac: machine.mac,
    network: {
      interfaces: { macs: { [machine.mac]: { "primary-ip-address": machine.address, netmask: machine.netmask } } },
    },
    "network-type": "vpc",
    "private-ipv4": machine.address,
    "region-id": "ap-southeast-5",
    "vswitch-cidr-block": machine.cidr,
  };
}

/**
 * Starts the fake metadata service. It issues tokens at PUT /latest/api/token, and serves /<version>/meta-data/ and
 * /<version>/user-data. Like ECS, it identifies a machine by its source address.
 */
export async function startMetadataService(
  netns: string,
  machines: () => readonly Metadata[],
): Promise<{ requests: ServedRequest[]; close(): Promise<void> }> {
  const tokens = new Map<string, string>();
  const requests: ServedRequest[] = [];
  const respond = (request: IncomingMessage): Reply => {
    const from = request.socket.remoteAddress;
    const machine = machines().find(({ address }) => address === from);
    if (!machine) return { status: 404 };

    const path = (request.url ?? "").replace(/\?.*/, "");
    if (path === "/latest/api/token") {
      if (request.method !== "PUT") return { status: 405 };
      const ttl = Number(request.headers["x-aliyun-ecs-metadata-token-ttl-seconds"]);
      if (!(ttl >= 1 && ttl <= 21600)) return { status: 400 };
      const token = randomUUID();
      tokens.set(token, machine.instanceId);
      return { status: 200, body: token };
    }

    if (request.method !== "GET") return { status: 405 };
    const token = tokens.get(String(request.headers["x-aliyun-ecs-metadata-token"])) === machine.instanceId;
    if (!token && machine.httpTokens === "required") return { status: 403 };

    const [, version, root, ...rest] = path.split("/");
    if (!/^(latest|\d{4}-\d{2}-\d{2})$/.test(version ?? "")) return { status: 404, token };
    if (root === "user-data") {
      return machine.userData === undefined ? { status: 404, token } : { status: 200, body: machine.userData, token };
    }
    if (root === "vendor-data") return { status: 200, token };
    if (root !== "meta-data") return { status: 404, token };

    const tree = buildMetadataTree(machine);
    const keys = rest.filter(Boolean);
    if (keys.join("/") === "all") return { status: 200, body: JSON.stringify(tree), token };
    const found = keys.reduce<unknown>((node, key) => (isTree(node) ? node[key] : undefined), tree);
    if (typeof found === "string") return { status: 200, body: found, token };
    if (!isTree(found)) return { status: 404, token };
    const list = Object.entries(found).map(([key, value]) => (isTree(value) ? `${key}/` : key));
    return { status: 200, body: list.join("\n"), token };
  };
  const server = await serve(netns, metadataAddress, respond, requests);
  return { requests, close: () => stop(server) };
}

function isTree(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}

/** @param pid of a process in the machines' network */
export async function startWebhookReceiver(pid: number, defer: Defer): Promise<WebhookReceiver> {
  const receiver = new WebhookReceiver();
  await receiver.listen(await listenIn(`/proc/${pid}/ns/net`, mirrorAddress, 8080));
  defer(() => receiver.close());
  return receiver;
}

/** "checksum" corrupts every zip in transit; "unreachable" closes the listener. */
export type MirrorFault = "none" | "checksum" | "unreachable";

/** A fake releases.hashicorp.com. Serves consul/<version>/consul_<version>_linux_amd64.zip and its SHA256SUMS. */
export interface Mirror {
  /** The value for consul:downloadMirror. */
  readonly url: string;
  readonly requests: readonly ServedRequest[];
  /** Publishes a binary as the given version. @returns the SHA-256 of the zip */
  publish(version: string, binary: Uint8Array): string;
  /** Publishes the files in `directory/version` unchanged. */
  publishDirectory(directory: string, version: string): void;
  setFault(fault: MirrorFault): Promise<void>;
  close(): Promise<void>;
}

export async function startMirror(netns: string): Promise<Mirror> {
  const files = new Map<string, Buffer>();
  const requests: ServedRequest[] = [];
  let fault: MirrorFault = "none";
  const respond = (request: IncomingMessage): Reply => {
    const path = request.url ?? "";
    const body = files.get(path);
    if (!body) return { status: 404 };
    const isCorrupted = fault === "checksum" && path.endsWith(".zip");
    return { status: 200, body: isCorrupted ? Buffer.concat([body, Buffer.of(0)]) : body };
  };
  let server: Server | undefined = await serve(netns, mirrorAddress, respond, requests);
  const close = async (): Promise<void> => {
    if (server) await stop(server);
    server = undefined;
  };
  return {
    url: `http://${mirrorAddress}/consul`,
    requests,
    publish(version, binary) {
      const arch = process.arch === "arm64" ? "arm64" : "amd64";
      const name = `consul_${version}_linux_${arch}.zip`;
      // No compression: this takes a third of a second for 180 MB, and every unzip can read it.
      const zip = Buffer.from(zipSync({ consul: binary }, { level: 0 }));
      const sha256 = createHash("sha256").update(zip).digest("hex");
      files.set(`/consul/${version}/${name}`, zip);
      files.set(`/consul/${version}/consul_${version}_SHA256SUMS`, Buffer.from(`${sha256}  ${name}\n`));
      return sha256;
    },
    publishDirectory(directory, version) {
      for (const name of readdirSync(join(directory, version))) {
        files.set(`/consul/${version}/${name}`, readFileSync(join(directory, version, name)));
      }
    },
    async setFault(next) {
      fault = next;
      if (next === "unreachable") await close();
      else server ??= await serve(netns, mirrorAddress, respond, requests);
    },
    close,
  };
}
