import { Duplex } from "stream";
import { setTimeout as sleep } from "timers/promises";
import { nameFailedAddresses } from "../../../lib/util/connect";
import { getHttpsAgent } from "../../../lib/util/https-agent";
import { decodeFrame, encodeFrame, frameTypes } from "./session-frame";

// Port forwarding through a Cloud Assistant session, using the protocol of Alibaba Cloud's ali-instance-cli
// (docs/contributing/assumptions/cloud.md#cloud-assistant). That tool is not used because it listens on all local interfaces and its
// sessions end after ten minutes.

/** The subset of the `ws` package that is used here. The package ships without types. */
interface Socket {
  readonly readyState: number;
  readonly isPaused: boolean;
  on(event: "message", listener: (data: Buffer) => void): void;
  on(event: "close" | "open", listener: () => void): void;
  on(event: "error", listener: (error: Error) => void): void;
  send(data: Buffer): void;
  pause(): void;
  resume(): void;
  close(): void;
}
type SocketConstructor = new (url: string, options: { agent?: object }) => Socket;

const readyStateOpen = 1;

/** The first byte of a status frame is its code. These codes end the session. */
const terminalStatusCodes: readonly (number | undefined)[] = [2, 5];
/** This code is followed by a new rate limit in bits per second. Unlike the header's integers, it is big-endian. */
const rateLimitStatusCode = 7;

const maxPayloadBytes = 2048;

/** The instance drops input until it has connected to the target port, and does not signal when it has. */
const defaultConnectDelayMs = 3000;
/** The instance ends a session after 180 s without input. */
const keepAliveIntervalMs = 60_000;

/** A Cloud Assistant session as a byte stream. */
class SessionStream extends Duplex {
  private sequence = 0;
  /** Cloud Assistant ends a session that sends faster than its rate limit, which is 200 kbit/s by default. */
  private sendIntervalMs = 80;
  private readonly keepAliveTimer = setInterval(() => this.send(frameTypes.size, Buffer.alloc(4)), keepAliveIntervalMs);

  constructor(private readonly socket: Socket) {
    super();
    socket.on("message", (message) => this.receive(message));
    socket.on("error", (error) => this.destroy(error));
    socket.on("close", () => this.push(null));
  }

  private send(type: number, payload: Buffer): void {
    if (this.socket.readyState !== readyStateOpen) return;
    this.socket.send(encodeFrame({ type, payload }, this.sequence++, Date.now()));
  }

  private receive(message: Buffer): void {
    const frame = decodeFrame(message);
    if (frame?.type === frameTypes.output) {
      const hasCapacity = this.push(frame.payload);
      if (!hasCapacity) this.socket.pause();
    } else if (frame?.type === frameTypes.status) {
      this.handleStatus(frame.payload);
    }
  }

  private handleStatus(payload: Buffer): void {
    const [code] = payload;
    const detail = payload.subarray(1);

    if (terminalStatusCodes.includes(code)) {
      this.destroy(new Error(`Cloud Assistant ended the session: ${detail.toString()}`));
      return;
    }

    // readUIntBE supports 1 to 6 bytes.
    const isReadableInteger = detail.length > 0 && detail.length <= 6;
    if (code === rateLimitStatusCode && isReadableInteger) {
      const bitsPerSecond = detail.readUIntBE(0, detail.length);
      if (bitsPerSecond > 0) this.sendIntervalMs = (1000 * 8 * maxPayloadBytes) / bitsPerSecond;
    }
  }

  private async sendThrottled(data: Buffer): Promise<void> {
    for (let offset = 0; offset < data.length; offset += maxPayloadBytes) {
      this.send(frameTypes.input, data.subarray(offset, offset + maxPayloadBytes));
      await sleep(this.sendIntervalMs);
    }
  }

  override _read(): void {
    if (this.socket.isPaused) this.socket.resume();
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, callback: (error?: Error) => void): void {
    this.sendThrottled(chunk).then(() => callback(), callback);
  }

  override _destroy(error: Error | null, callback: (error: Error | null) => void): void {
    clearInterval(this.keepAliveTimer);
    this.send(frameTypes.close, Buffer.from("1"));
    this.socket.close();
    callback(error);
  }
}

/**
 * Opens a Cloud Assistant session.
 * @param sessionUrl the WebSocket URL from StartTerminalSession, which contains a secret
 * @param connectDelayMs how long to wait for the instance to connect to the target port
 */
export async function openSession(sessionUrl: string, connectDelayMs = defaultConnectDelayMs): Promise<Duplex> {
  // Alibaba Cloud's client makes the same correction before it connects.
  const url = sessionUrl.replace("sessionid", "sessionId");

  const WebSocket = require("ws") as SocketConstructor;
  const socket = new WebSocket(url, url.startsWith("wss:") ? { agent: getHttpsAgent() } : {});
  await new Promise<void>((resolve, reject) => {
    socket.on("open", resolve);
    // Errors from `ws` can include the secret URL.
    socket.on("error", (error) =>
      reject(new Error(nameFailedAddresses(error).message.replaceAll(url, "[session URL]"))),
    );
  });

  const session = new SessionStream(socket);
  await Promise.race([
    sleep(connectDelayMs),
    new Promise((_, reject) => {
      session.once("error", reject);
      session.once("close", () => reject(new Error("Cloud Assistant closed the session")));
    }),
  ]);
  return session;
}
