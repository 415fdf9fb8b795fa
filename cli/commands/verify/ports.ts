import type { ConsulClient } from "../../../lib/consul/api/client";
import { encodeGossipPing } from "../../../lib/verify/gossip-ping";

/** A port on a named node or server. */
export interface Destination {
  readonly name: string;
  /** `http` needs a response from the process. `udp` is a gossip ping. */
  readonly protocol: "tcp" | "udp" | "http";
  readonly host: string;
  readonly port: number;
}

export type PortState = "open" | "closed" | "unknown";

/** Probes the destinations from where the client runs. @param gossipKey needed for UDP if gossip is encrypted */
export async function probePorts<T extends Destination>(
  client: ConsulClient,
  destinations: readonly T[],
  gossipKey?: string,
): Promise<(T & { readonly state: PortState })[]> {
  const toArgument = ({ protocol, host, port }: Destination): string => `${protocol}/${host}/${port}`;
  const ping = encodeGossipPing(gossipKey).toString("base64");

  const output = await client.runScript("remote/verify/ports.sh", [ping, ...destinations.map(toArgument)]);
  const lines = output.split("\n");

  return destinations.map((destination) => {
    const state = (["open", "closed"] as const).find((each) => lines.includes(`${toArgument(destination)} ${each}`));
    return { ...destination, state: state ?? "unknown" };
  });
}
