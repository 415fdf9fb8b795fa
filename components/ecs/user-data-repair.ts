import * as pulumi from "@pulumi/pulumi";
import { parseView, probeQuorum } from "../../lib/consul/commands";
import { UserData } from "../../lib/consul/instance/user-data";
import { getSamples, ProbeResult, Server } from "../../lib/consul/quorum";
import { formatDocsPath } from "../../lib/hints";
import { findHost, runOnHost, Transport } from "../../lib/transport/transport";
import { resolveOutput } from "../resolve-output";
import { ServerUpdater } from "./server-updater";

/**
 * Repairs an instance that has booted without running its user data. ECS does not promise that user data survives an
 * image change (docs/contributing/assumptions/cloud.md). The quorum gate finds such an instance before it stops another server, also in a
 * later `pulumi up`.
 */
export class UserDataRepair {
  private readonly userData = new Map<string, pulumi.Output<UserData>>();

  constructor(
    private readonly transport: Transport,
    private readonly updater: ServerUpdater,
  ) {}

  /** Sets the desired user data of a server. */
  register(server: string, userData: pulumi.Output<UserData>): void {
    this.userData.set(server, userData);
  }

  /** @param servers the servers that block the quorum gate. Those with another problem are left alone. */
  async repair(servers: readonly Server[]): Promise<void> {
    for (const { name, host, view } of servers) {
      const userData = this.userData.get(name);
      if (userData === undefined || host?.status !== "Running") continue;

      // The gate does not probe the server that it is about to stop.
      const samples = getSamples(view ?? (await this.probe(name)));
      if (samples.at(-1)?.unit !== "absent") continue;

      await pulumi.log.warn(
        `${name} (${host.id}) booted without running its user data: storing it again and running it now. Either an ` +
          "image change dropped it, or the image's cloud-init cannot read it " +
          `(${formatDocsPath("runbooks/troubleshooting.md#an-instance-has-no-consul-units")})`,
      );
      // Consul is not installed there, so there is nothing to stop and no quorum to check.
      await this.updater.applyConfig(name, await resolveOutput(userData), "restart", () => Promise.resolve());
    }
  }

  private async probe(server: string): Promise<ProbeResult> {
    const result = await runOnHost(this.transport, await findHost(this.transport, server), probeQuorum(1));
    return "output" in result ? parseView(result.output) : result;
  }
}
