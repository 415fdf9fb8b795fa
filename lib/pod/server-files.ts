// Divides the servers' files into those that need new pods and the credentials, which server-reload.sh applies.
//
// A StatefulSet cannot mount a different Secret in each pod, and the kubelet never updates a subPath mount. So every
// server mounts the whole Secret, which has a directory for each of them.

import { basename } from "path";
import type { Command } from "../consul/commands";
import { ConfigTree, omitKeys } from "../consul/config/tree";
import { getKeyringPaths } from "../consul/config/gossip";
import { buildHostMetricsFiles } from "../consul/config/host-metrics";
import { withFrequentRaftSnapshots } from "../consul/config/raft-snapshots";
import { ConsulNode, getFileContent } from "../consul/node";
import { readApiScript, readScript, stripComments } from "../consul/scripts";
import { buildWatchdogArgs, watchdogDir } from "../consul/config/watchdog";
import { stableJson } from "../util/stable-json";
import { addRevision, buildPodCommand, podLayout, RevisedFiles } from "./pod";

const { configDir, secretDir } = podLayout;
const loadedRevisionPath = `${watchdogDir}/revision`;

/** Prints the revision of the Secret that the server has loaded. */
export const reloadServer: Command = [
  {
    script: "remote/server-pod/server-reload.sh",
    args: [secretDir, loadedRevisionPath, getKeyringPaths(podLayout).live],
  },
];

export function buildServerPodCommand({ name, command, files }: ConsulNode): string[] {
  const ownDir = `${secretDir}/${name}`;

  return [
    ...["/bin/sh", `${configDir}/start-server.sh`],
    ...buildWatchdogArgs(name, { ...podLayout, secretDir: ownDir }),
    ...[`${secretDir}/revision`, loadedRevisionPath],
    ...buildPodCommand({ files, command: [...command, `-config-dir=${ownDir}`] }),
  ];
}

/** The data of the ConfigMap, which is the same for every server. */
export function buildServerStartupFiles(node: ConsulNode, version: string): Record<string, string> {
  const config = JSON.parse(getFileContent(node, "consul.json")) as ConfigTree;
  const hostMetricsFiles = buildHostMetricsFiles(version, podLayout);

  return {
    ...Object.fromEntries(hostMetricsFiles.map(({ path, content }) => [basename(path), content])),
    "consul.json": stableJson(omitKeys(config, ["tls.defaults.cert_file", "tls.defaults.key_file"])),
    "start-server.sh": stripComments(readScript("host/server-pod/start-server.sh")),
    "watchdog.sh": stripComments(readScript("host/shared/watchdog.sh")),
    "ready.sh": stripComments(readScript("host/server-pod/ready.sh")),
    "before-stop.sh": readApiScript("host/server-pod/before-stop.sh"),
  };
}

const sharedFiles = ["ca.pem", "gossip.keyring"];
const ownFiles = ["secrets.json", "server.pem", "server-key.pem"];

/** The data of the Secret. A key cannot contain a slash, so that of `<pod>/<file>` is `<pod>.<file>`. */
export function buildServerSecretFiles(
  nodesByPod: Readonly<Record<string, ConsulNode>>,
  managementToken: string,
): RevisedFiles {
  const files: Record<string, string> = { "management-token": managementToken };

  for (const [pod, server] of Object.entries(nodesByPod)) {
    const node = withFrequentRaftSnapshots(server);
    for (const name of sharedFiles) files[name] = getFileContent(node, name);
    for (const name of ownFiles) files[`${pod}.${name}`] = getFileContent(node, name);

    const defaults = { cert_file: `${secretDir}/${pod}/server.pem`, key_file: `${secretDir}/${pod}/server-key.pem` };
    files[`${pod}.tls.json`] = stableJson({ tls: { defaults } });
  }
  return addRevision(files);
}

/** Maps the Secret's keys to paths. It needs no credential, so a preview can show that the pods do not change. */
export function listServerSecretItems(pods: readonly string[]): { key: string; path: string }[] {
  const ownPaths = pods.flatMap((pod) => [...ownFiles, "tls.json"].map((name) => `${pod}/${name}`));
  return [...sharedFiles, "management-token", "revision", ...ownPaths].map((path) => ({
    key: path.replace("/", "."),
    path,
  }));
}
