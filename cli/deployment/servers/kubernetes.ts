import { podLayout } from "../../../lib/pod/pod";
import { watchdogMarker } from "../../../lib/consul/config/watchdog";
import { execLimits } from "../../../lib/transport/encrypted-exchange";
import { KubectlOptions, readConsulLog } from "../../../lib/kubernetes/kubectl";
import { createPodTransport } from "../../../lib/kubernetes/pod-transport";
import { createPodLogReader } from "../logs/pod-log";
import { holdServerPod, releaseServerPod } from "./pod-hold";
import { createPortForwardTunnel } from "../tunnels/port-forward";
import type { ServerPlatform } from "./platform";

/** Reaches the pods of the StatefulSet through kubectl. */
export function createKubernetesPlatform(count: number, getAccess: () => Promise<KubectlOptions>): ServerPlatform {
  const transport = createPodTransport(count, getAccess);

  return {
    ...transport,
    platform: "kubernetes",
    nodes: [],
    layout: {
      dataDir: podLayout.dataDir,
      // Only the CronJob mounts the snapshot volume.
      snapshotDir: "",
      unitPattern: "",
      secretPaths: [podLayout.secretDir],
    },
    limits: execLimits,
    logSelectors: ["previous"],
    consulShell: "sh",
    stoppedCondition: `[ -d ${watchdogMarker} ] && grep -q start-server.sh /proc/1/cmdline`,

    stop: async (server) => holdServerPod(transport, await getAccess(), server),
    start: (server) => releaseServerPod(transport, server),
    getDataDirectory: () => podLayout.dataDir,
    getConsulBinary: () => "consul",
    createLogReader: (server, { previous, ...range }) =>
      createPodLogReader(async (query) => readConsulLog(await getAccess(), server, { ...query, previous }), range),
    tunnel: async () => {
      const access = await getAccess();
      return transport.names.map((pod) => createPortForwardTunnel(pod, access));
    },
  };
}
