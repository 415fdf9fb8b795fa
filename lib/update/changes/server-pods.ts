import { reloadServer } from "../../pod/server-files";
import { runOnHost } from "../../transport/transport";
import type { ServersUpdate } from "../update";

export interface RunningPod {
  readonly name: string;
  readonly isReady: boolean;
}

/**
 * Reloads the servers that do not have this revision of their Secret yet, one at a time. Every update calls it, which
 * finishes an interrupted one. A server that is not ready only causes a warning, as the update may be part of a repair.
 */
export async function reloadServerPods(
  update: ServersUpdate,
  revision: string,
  listPods: () => Promise<readonly RunningPod[]>,
): Promise<void> {
  const finished = new Set<string>();

  await update.gate.waitUntilUnblocked("cannot reload the servers", undefined, async () => {
    for (const pod of await listPods()) {
      const reason = finished.has(pod.name) ? undefined : await reloadPod(update, pod, revision);
      if (reason !== undefined) return { reasons: [`${pod.name}: ${reason}`] };
      finished.add(pod.name);
    }
    return { reasons: [] };
  });
}

/** @returns why the update must wait for this pod, if it must */
async function reloadPod(
  { transport, gate, log }: ServersUpdate,
  { name, isReady }: RunningPod,
  revision: string,
): Promise<string | undefined> {
  const result = await runOnHost(transport, { id: name, name, status: "Running" }, reloadServer);
  if ("output" in result) {
    return result.output.trim() === revision ? undefined : "its kubelet has not updated the Secret volume yet";
  }
  if (isReady && !gate.isSkipped(name)) return result.problem;

  log.warn(
    `cannot confirm that ${name} has the current credentials: ${result.problem}. ` +
      "Restart it, or run `pulumi up` again when it has recovered",
  );
  return undefined;
}
