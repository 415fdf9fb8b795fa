// A fake ECS region whose instances send API requests to a real Consul server. REAL_CONSUL_ADDRESS is its IP address,
// and REAL_CONSUL_TOKEN_FILE has the stack's management token. Without them, this is the plain fake region.

import { createLocalRunner } from "../../../cli/local-cluster/local-runner";
import type { InvocationResult } from "../../../lib/alicloud/ecs-client";
import type { Command } from "../../../lib/consul/commands";
import type { Transport } from "../../../lib/transport/transport";
import { reportSimulatedResult } from "../alicloud/assistant-agent";
import { SimulatedInstance } from "../alicloud/instances";
import { Job } from "../alicloud/simulated-cloud";
import { createFakeTransports as createPlainTransports, readRegion, RegionCloud } from "./region";

const { REGION_FILE = "", REAL_CONSUL_ADDRESS, REAL_CONSUL_TOKEN_FILE = "" } = process.env;

const realScripts = ["transport/exchange.sh", "peering/has-key.sh", "remote/consul/request.sh"];

class ConsulRegionCloud extends RegionCloud {
  protected override async execute(instance: SimulatedInstance, job: Job): Promise<InvocationResult> {
    const script = job.command[0]?.script ?? "";
    if (REAL_CONSUL_ADDRESS === undefined) return super.execute(instance, job);

    if (script === "snapshots/cluster.sh") {
      return reportSimulatedResult({ output: `leader ${readRegion(REGION_FILE).leader ?? ""}\n` });
    }
    if (!realScripts.includes(script)) return super.execute(instance, job);

    const results = await runOnRealConsul(REAL_CONSUL_ADDRESS, [instance.id], job.command);
    return reportSimulatedResult(results.get(instance.id) ?? { problem: "no response" });
  }
}

function runOnRealConsul(address: string, ids: readonly string[], command: Command): ReturnType<Transport["run"]> {
  const run = createLocalRunner([{ name: "real", address }], REAL_CONSUL_TOKEN_FILE);
  const hosts = ids.map((id) => ({ id, name: "real", status: "Running" }));
  return run(hosts, command);
}

function createPodTransport(count: number): Transport {
  const pods = createPlainTransports()[1](count);

  return {
    ...pods,
    run: (hosts, command) => {
      if (REAL_CONSUL_ADDRESS === undefined || command[0]?.script !== "remote/consul/request.sh") {
        return pods.run(hosts, command);
      }
      return runOnRealConsul(
        REAL_CONSUL_ADDRESS,
        hosts.map(({ id }) => id),
        command,
      );
    },
  };
}

export function createFakeTransports(): readonly unknown[] {
  return [new ConsulRegionCloud(REGION_FILE), createPodTransport];
}
