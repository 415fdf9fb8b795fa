// The part of the Pulumi engine in an update of ECS servers, for tests that run the program's steps without it.

import * as pulumi from "@pulumi/pulumi";
import { ok } from "assert/strict";
import { EcsRollout, EcsRolloutArgs } from "../../../components/ecs/rollout";
import { createUpdateLock } from "../../../components/lifecycle";
import { resolveIfKnown } from "../../../components/pulumi/resolve-output";
import { getRun } from "../../../components/pulumi/run";
import { Tags } from "../../../lib/instance/tags";
import { UserData } from "../../../lib/instance/user-data";
import { createEcsTransport } from "../../../lib/alicloud/ecs-transport";
import { createServerSend } from "../../../lib/transport/server-requests";

export function createLockingRollout(
  args: Omit<EcsRolloutArgs, "name" | "transport" | "lock">,
  datacenter: string,
): EcsRollout {
  getRun().hasFakeServers = true;
  const servers = args.trust.servers.map(({ name }) => name);
  const tag = { key: "consul-datacenter", value: datacenter };
  const transport = createEcsTransport({ cloud: args.cloud, servers, vpcId: "vpc", tag });

  return new EcsRollout({ ...args, name: "consul", transport, lock: createUpdateLock(createServerSend(transport)) });
}

/** The inputs of an instance that tests change. */
interface InstanceInputs {
  readonly tags: Tags | undefined;
  readonly imageId: string | undefined;
}

/** Runs the beforeUpdate hook of a server's instance. */
export type RunHook = (server: string, oldInputs: InstanceInputs, newInputs: InstanceInputs) => Promise<void>;

/** What the providers do to a test's instances and agents. */
interface SimulatedProviders {
  readonly deployServers?: (runHook: RunHook) => Promise<void>;
  readonly deployAgents?: () => Promise<void>;
}

/**
 * Calls the rollout in the order that the dependencies between the program's resources enforce.
 * @param userData by server, in the order of the settings
 */
export async function simulateUpdate(
  rollout: EcsRollout,
  userData: ReadonlyMap<string, UserData>,
  { deployServers, deployAgents }: SimulatedProviders = {},
): Promise<void> {
  const secrets = new Map([...userData].map(([server, value]) => [server, pulumi.secret(value)]));
  const hooks = new Map([...secrets].map(([server, secret]) => [server, rollout.createUpdateHook(server, secret)]));

  const runHook: RunHook = async (server, oldInputs, newInputs) => {
    const hook = hooks.get(server);
    ok(hook, `${server} has no user data`);
    await hook.callback({ urn: "", id: "", name: "", type: "", oldInputs, newInputs });
  };

  try {
    await deployServers?.(runHook);
    await resolveIfKnown(rollout.converge([], [...secrets.values()]));
    await deployAgents?.();
    await resolveIfKnown(rollout.retireCredentials(pulumi.output("done")));
  } finally {
    await rollout.update.lock?.end();
  }
}
