// A single Consul server that the model of restores reaches directly, so that a pair of states takes little time.

import { ok } from "assert/strict";
import { readFile, writeFile } from "fs/promises";
import { Agent } from "http";
import { isSuccess, parseResponse, Request, Response, Send } from "../../../../lib/consul/api/client";
import { HttpEndpoint, sendHttp } from "../../../../lib/consul/api/http";
import { Json } from "../../../../lib/consul/kinds/model";
import { eventually } from "../../harness/health";
import { aclHcl, managementToken, ManualConsul, serverHcl } from "../manual-consul";

export class ModelServer {
  private constructor(private readonly endpoint: HttpEndpoint) {}

  static async start(manual: ManualConsul, name: string, address: string): Promise<ModelServer> {
    manual.start(name, address, [serverHcl, aclHcl("deny", `agent = "${managementToken}"`), 'log_level = "error"']);

    const connection = { agent: new Agent({ keepAlive: true }) };
    const server = new ModelServer({ url: `http://${address}:8500`, token: managementToken, connection });
    await eventually(`${name} has not started`, async () =>
      ok((await server.list("health/service/consul")).length > 0),
    );
    return server;
  }

  readonly send: Send = async (requests) => {
    if (requests.every(({ method }) => method === "GET")) {
      return Promise.all(requests.map((request) => this.request(request)));
    }

    const responses: Response[] = [];
    for (const request of requests) responses.push(await this.request(request));
    return responses;
  };

  request(request: Request): Promise<Response> {
    return sendHttp(this.endpoint, request);
  }

  /** @returns whether Consul accepted it */
  async write(method: Request["method"], path: string, body?: unknown): Promise<boolean> {
    const content = body === undefined ? {} : { body: Buffer.isBuffer(body) ? body : JSON.stringify(body) };
    return isSuccess(await this.request({ method, path, ...content }));
  }

  async get(path: string): Promise<Json> {
    return parseResponse(await this.request({ method: "GET", path })) as Json;
  }

  async list(path: string): Promise<Json[]> {
    return (parseResponse(await this.request({ method: "GET", path })) ?? []) as Json[];
  }

  save(file: string): Promise<void> {
    return eventually("cannot save a snapshot", async () => {
      const headers = { "X-Consul-Token": managementToken };
      const response = await fetch(`${this.endpoint.url}/v1/snapshot`, { headers });
      ok(response.ok);
      await writeFile(file, Buffer.from(await response.arrayBuffer()));
    });
  }

  /** Runs Consul's own restore. */
  async load(file: string): Promise<void> {
    parseResponse(await this.request({ method: "PUT", path: "snapshot", body: await readFile(file) }));
  }
}
