// What the pods of one node send to Consul's HTTP API.
import { Agent, request } from "http";
import { setTimeout as sleep } from "timers/promises";

export interface Target {
  readonly host: string;
  readonly port: number;
  readonly token: string;
  /** The first three octets of the pods' addresses. */
  readonly podPrefix: string;
}

export interface Tally {
  readonly sent: number;
  readonly failed: number;
}

interface Response {
  readonly ok: boolean;
  readonly index: string;
}

interface RequestOptions {
  readonly method?: string;
  readonly timeoutMs?: number;
}

export const podCount = 50;

/** That of the cache's probes. */
const defaultTimeoutMs = 3000;

/** A client that keeps its connections open if the server does. */
export class Pod {
  private readonly agent = new Agent({ keepAlive: true });

  constructor(
    private readonly target: Target,
    private readonly number: number,
  ) {}

  send(path: string, { method = "GET", timeoutMs = defaultTimeoutMs }: RequestOptions = {}): Promise<Response> {
    const { host, port, token, podPrefix } = this.target;
    const source = { agent: this.agent, localAddress: `${podPrefix}.${100 + this.number}` };

    return new Promise((resolve) => {
      const sent = request(
        { host, port, path, method, headers: { "X-Consul-Token": token }, ...source },
        (response) => {
          const index = String(response.headers["x-consul-index"]);
          response.resume().on("close", () => finish({ ok: response.statusCode === 200 && response.complete, index }));
        },
      );
      const timer = setTimeout(() => sent.destroy(new Error("timeout")), timeoutMs);
      function finish(response: Response): void {
        clearTimeout(timer);
        resolve(response);
      }

      sent.on("error", () => finish({ ok: false, index: "" })).end();
    });
  }

  /** Repeats a blocking query, as Spring Cloud Consul does, until `isOver`. */
  async watch(path: string, firstIndex: string, isOver: () => boolean): Promise<boolean[]> {
    const results: boolean[] = [];
    let index = firstIndex;
    while (!isOver()) {
      const response = await this.send(`${path}&wait=55s&index=${index}`, { timeoutMs: 120_000 });
      if (!isOver()) results.push(response.ok);
      if (response.ok) index = response.index;
      await sleep(1000);
    }
    return results;
  }

  close(): void {
    this.agent.destroy();
  }
}

/** Keeps the rate however slow the responses are. @returns whether each request succeeded */
export async function sendAtRate(
  perSecond: number,
  seconds: number,
  send: (count: number) => Promise<Response>,
): Promise<boolean[]> {
  const start = performance.now();
  const responses: Promise<Response>[] = [];

  while (responses.length < perSecond * seconds) {
    const waitMs = start + (1000 * responses.length) / perSecond - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    responses.push(send(responses.length));
  }
  return (await Promise.all(responses)).map(({ ok }) => ok);
}

export function tally(results: readonly boolean[]): Tally {
  return { sent: results.length, failed: results.filter((ok) => !ok).length };
}
