import { createSocket } from "dgram";
import { Answer, decode, encode, OptAnswer, Packet, streamDecode, streamEncode, TRUNCATED_RESPONSE } from "dns-packet";
import { connect } from "net";

export interface Reply {
  /** NOERROR, NXDOMAIN, SERVFAIL, REFUSED… */
  readonly rcode: string;
  readonly answers: readonly Answer[];
  readonly authorities: readonly Answer[];
  readonly additionals: readonly Answer[];
  /** Whether the TC flag is set, which tells the client to retry over TCP. */
  readonly truncated: boolean;
  /** Message size in bytes. */
  readonly size: number;
}

/** Plain UDP (at most 512 bytes), UDP with the given EDNS payload size, or TCP. */
export type Transport = "udp" | { readonly edns: number } | "tcp";

function buildEdnsRecord(udpPayloadSize: number): OptAnswer {
  return {
    type: "OPT",
    name: ".",
    udpPayloadSize,
    extendedRcode: 0,
    ednsVersion: 0,
    flags: 0,
    flag_do: false,
    options: [],
  };
}

/** Sends one DNS query, over UDP by default. @throws if no response arrives within 5 s */
export function queryDns(
  server: { address: string; port: number },
  name: string,
  type: "A" | "AAAA" | "SRV" | "TXT" = "A",
  transport: Transport = "udp",
): Promise<Reply> {
  const query: Packet = {
    type: "query",
    id: 1 + Math.floor(Math.random() * 65_000),
    flags: 256,
    questions: [{ type, name }],
    ...(typeof transport === "object" ? { additionals: [buildEdnsRecord(transport.edns)] } : {}),
  };

  return new Promise((resolve, reject) => {
    const timeoutMessage = `DNS query for ${name} to ${server.address}:${server.port} timed out`;
    const timer = setTimeout(() => finish(new Error(timeoutMessage)), 5000);
    let close = () => undefined as unknown;
    const finish = (result: Error | Packet, size = 0) => {
      clearTimeout(timer);
      close();
      if (result instanceof Error) reject(result);
      // The type definitions of dns-packet omit the response code.
      else {
        resolve({
          rcode: (result as unknown as { rcode: string }).rcode,
          answers: result.answers ?? [],
          authorities: result.authorities ?? [],
          additionals: result.additionals ?? [],
          truncated: ((result.flags ?? 0) & TRUNCATED_RESPONSE) !== 0,
          size,
        });
      }
    };

    if (transport !== "tcp") {
      const socket = createSocket("udp4");
      close = () => socket.close();
      socket.once("error", finish).once("message", (message) => finish(decode(message), message.length));
      socket.send(encode(query), server.port, server.address);
    } else {
      const socket = connect(server.port, server.address, () => socket.write(streamEncode(query)));
      close = () => socket.destroy();
      let received = Buffer.alloc(0);
      socket.once("error", finish).on("data", (data: Buffer) => {
        received = Buffer.concat([received, data]);
        if (received.length < 2 || received.length < 2 + received.readUInt16BE(0)) return;
        finish(streamDecode(received), received.length - 2);
      });
    }
  });
}

/** Resolves a name like libc does: over UDP first, then over TCP if the response is truncated. */
export async function resolve(
  server: { address: string; port: number },
  name: string,
  type: "A" | "SRV",
  edns?: number,
): Promise<Reply> {
  const reply = await queryDns(server, name, type, edns === undefined ? "udp" : { edns });
  return reply.truncated ? queryDns(server, name, type, "tcp") : reply;
}

/**
 * Resolves a service at an agent, with the two attempts of a default resolver. An agent returns SERVFAIL if its server
 * has just stopped, and uses another server for the next query.
 */
export async function resolveService(agent: { address: string; port: number }, service: string): Promise<string[]> {
  const query = () => queryDns(agent, `${service}.service.consul`);

  const first = await query().catch(() => undefined);
  const { answers } = first === undefined || first.rcode === "SERVFAIL" ? await query() : first;
  return answers.flatMap((answer) => (answer.type === "A" ? [answer.data] : []));
}
