// A fake of the chat services' webhooks. Its rules are from docs/contributing/assumptions/webhooks.md.

import { createHmac } from "crypto";
import { once } from "events";
import { createServer, Server } from "http";
import { AddressInfo, Server as NetServer } from "net";
import { json } from "stream/consumers";

export const signingSecret = "SECexample+signing/secret";

type Reply = [status: number, body: string | object];

interface Body {
  readonly msgtype?: string;
  readonly msg_type?: string;
  readonly text?: string | { readonly content?: string };
  readonly content?: { readonly text?: string };
  readonly timestamp?: string;
  readonly sign?: string;
}

const sign = (key: string, text: string): string => createHmac("sha256", key).update(text).digest("base64");
const isRecent = (milliseconds: number): boolean => Math.abs(Date.now() - milliseconds) < 3_600_000;

/** Serves /heartbeat, and a path for each format. Any other path gets a 404 that quotes it. */
export class WebhookReceiver {
  /** The text of each accepted message. */
  readonly messages: string[] = [];
  lastBody: unknown;
  heartbeats = 0;
  onHeartbeat?: () => void;
  onMessage?: (body: unknown) => void;
  /** Replaces the response to every message. */
  failure: Reply | "hang" | undefined;

  private readonly server: Server = createServer((request, response) => {
    const respond = (body: unknown): void => {
      const reply = this.receive(new URL(request.url ?? "", this.url), body as Body);
      if (reply === "hang") return;

      const [status, content] = reply;
      response.writeHead(status).end(typeof content === "string" ? content : JSON.stringify(content));
    };

    const isJson = request.method === "POST" && request.headers["content-type"]?.startsWith("application/json");
    if (isJson) json(request).then(respond, () => respond({}));
    else respond({});
  });

  /** @param socket defaults to a free port on loopback */
  async listen(socket?: NetServer): Promise<void> {
    await once(this.server.listen(socket ?? { host: "127.0.0.1", port: 0 }), "listening");
  }

  get url(): string {
    const { address, port } = this.server.address() as AddressInfo;
    return `http://${address}:${port}`;
  }

  /** Returns the first line of each message since the last call, without the cluster's name. */
  takeHeadlines(): string[] {
    return this.messages.splice(0).map((text) => text.replace(/ Consul .*?:(.*)[^]*/, "$1"));
  }

  close(): void {
    this.server.close();
    this.server.closeAllConnections();
  }

  private receive({ pathname, search, searchParams }: URL, body: Body): Reply | "hang" {
    if (pathname === "/heartbeat") {
      this.heartbeats++;
      this.onHeartbeat?.();
      return [200, "OK"];
    }
    if (this.failure) return this.failure;

    this.lastBody = body;
    const content = body.msgtype === "text" && typeof body.text === "object" ? body.text.content : undefined;

    switch (pathname) {
      case "/dingtalk": {
        const timestamp = Number(searchParams.get("timestamp"));
        const isSigned = searchParams.get("sign") === sign(signingSecret, `${timestamp}\n${signingSecret}`);
        if (!isSigned || !isRecent(timestamp)) return [200, { errcode: 310000, errmsg: "sign not match" }];
        return this.accept(content, { errcode: 0, errmsg: "ok" });
      }
      case "/open-apis/bot/v2/hook/token":
      case "/feishu": {
        const isSigned = body.sign === sign(`${body.timestamp}\n${signingSecret}`, "");
        if (!isSigned || !isRecent(Number(body.timestamp) * 1000)) {
          return [200, { code: 19021, msg: "sign match fail" }];
        }
        return this.accept(body.msg_type === "text" && body.content?.text, { code: 0, msg: "success" });
      }
      case "/wecom":
        return this.accept(Buffer.byteLength(content ?? "") <= 2048 && content, { errcode: 0, errmsg: "ok" });
      case "/slack":
        return this.accept(body.text, "ok");
      case "/triggers/slack":
        if (Object.values(body).some((value) => typeof value !== "string")) return [400, { ok: false }];
        return this.accept(body.text, { ok: true });
      case "/workflows/slack":
        return this.accept(body.text, "");
      case "/json":
        return this.accept(body.text, "");
      default:
        return [404, `Cannot POST ${pathname}${search}`];
    }
  }

  private accept(text: unknown, response: string | object): Reply {
    if (typeof text !== "string") return [400, "invalid_payload"];

    this.messages.push(text);
    this.onMessage?.(this.lastBody);
    return [200, response];
  }
}
