import { setTimeout as sleep } from "timers/promises";
import { Command } from "../../../lib/consul/commands";
import { played as atOnce, RegionCloud } from "./region";

// A region whose answers take as long as a cloud's, for `durations.ts`.

/** Milliseconds: a call of the API, and what Cloud Assistant needs to bring a command there and its outcome back. */
const [call, delivery] = [100, 700];

/** Milliseconds that a script takes on a machine. */
function runs(command: Command): number {
  const [{ script, args } = { script: "", args: [] }] = command;
  if (script === "instance/quorum.sh") return 200 + 1000 * (Number(args[0]) - 1) * Number(args[1]);
  if (script === "instance/apply.sh") return args[1] === "restart" ? 3000 : 1000;
  return 200;
}

class SlowRegion extends RegionCloud {
  override async machines(...args: Parameters<RegionCloud["machines"]>) {
    await sleep(call);
    return super.machines(...args);
  }

  override async run(ids: readonly string[], command: Command) {
    await sleep(delivery + runs(command));
    return super.run(ids, command);
  }

  override async storeUserData(id: string) {
    await sleep(call);
    return super.storeUserData(id);
  }
}

export function played() {
  const [, pods] = atOnce();
  return [new SlowRegion(process.env.REGION_FILE ?? ""), pods] as const;
}
