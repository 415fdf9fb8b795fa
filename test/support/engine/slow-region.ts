import { setTimeout as sleep } from "timers/promises";
import { Command } from "../../../lib/consul/commands";
import { createFakeTransports as createInstantTransports, RegionCloud, translateLegacyScripts } from "./region";

// A fake region with assumed latencies, for `npm run bench -- updates`.

export const apiCallMs = 100;
/** The time that Cloud Assistant takes to deliver a command and return its result. */
export const deliveryMs = 700;

function getScriptDurationMs(command: Command): number {
  const [{ script, args } = { script: "", args: [] }] = translateLegacyScripts(command);
  if (script === "remote/consul/quorum.sh") return 200 + 1000 * (Number(args[0]) - 1) * Number(args[1]);
  if (script === "remote/instance/apply.sh") return args[1] === "restart" ? 3000 : 1000;
  return 200;
}

class SlowRegionCloud extends RegionCloud {
  override async machines(...args: Parameters<RegionCloud["machines"]>) {
    await sleep(apiCallMs);
    return super.machines(...args);
  }

  override async run(ids: readonly string[], command: Command) {
    await sleep(deliveryMs + getScriptDurationMs(command));
    return super.run(ids, command);
  }

  override async storeUserData(id: string, userData: string) {
    await sleep(apiCallMs);
    return super.storeUserData(id, userData);
  }
}

export function createFakeTransports() {
  const [, pods] = createInstantTransports();
  return [new SlowRegionCloud(process.env.REGION_FILE ?? ""), pods] as const;
}
