// ECS does not promise that user data survives an image change (docs/contributing/assumptions/cloud.md). The quorum gate
// finds an instance that has lost it before it stops another server, also in a later update.

import { parseView, probeQuorum } from "../../consul/commands";
import type { UserData } from "../../instance/user-data";
import { getSamples, ProbeResult, Server } from "../../consul/quorum";
import { formatDocsPath } from "../../util/hints";
import { findHost, runOnHost } from "../../transport/transport";
import type { EcsUpdate } from "../update";
import { configureInstance } from "./instance";

export async function hasBootedWithoutUserData(update: EcsUpdate, { name, host, view }: Server): Promise<boolean> {
  if (host?.status !== "Running") return false;

  // The gate does not probe the server that it is about to stop.
  const samples = getSamples(view ?? (await probe(update, name)));
  return samples.at(-1)?.unit === "absent";
}

export async function repairUserData(
  update: EcsUpdate,
  { name, host }: Server,
  getUserData: () => Promise<UserData>,
): Promise<void> {
  update.log.warn(
    `${name} (${host?.id ?? ""}) booted without running its user data: storing it again and running it now. Either an ` +
      "image change dropped it, or the image's cloud-init cannot read it " +
      `(${formatDocsPath("runbooks/troubleshooting.md#an-instance-has-no-consul-units")})`,
  );
  // Consul is not installed there, so there is nothing to stop and no quorum to check.
  await configureInstance(update, name, await getUserData(), "restart", () => Promise.resolve());
}

async function probe({ transport }: EcsUpdate, server: string): Promise<ProbeResult> {
  const result = await runOnHost(transport, await findHost(transport, server), probeQuorum(1));
  return "output" in result ? parseView(result.output) : result;
}
