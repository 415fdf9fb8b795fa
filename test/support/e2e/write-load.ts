/** An application that writes keys through its node's agent, and records on that node which were acknowledged. */
import { deepEqual, ok } from "assert/strict";
import { readFileSync } from "fs";
import { join } from "path";
import { eventually } from "../harness/health";
import { Cluster } from "./cluster";
import { images } from "./images";
import { appNamespace } from "./workload";

/** The entry in consul:apps. */
export const writerApp = { name: "writer", namespace: appNamespace, kv: { write: ["load/"] } };

const script = `
trap exit TERM
count=0
while sleep 1; do
  key=load/$HOSTNAME/$((count += 1))
  stored=$(curl -s --max-time 10 -X PUT -H "X-Consul-Token: $TOKEN" "http://$HOST_IP:8500/v1/kv/$key")
  [ "$stored" != true ] || echo "$key $(cut -d " " -f 1 /proc/uptime)" >>/writer/acknowledged
done`;

/** It runs on the first node. */
export async function deployWriter({ kubectl, nodes }: Cluster): Promise<void> {
  const labels = { app: writerApp.name };
  const container = {
    name: "writer",
    image: images.consul,
    command: ["sh", "-c", script],
    env: [
      { name: "HOST_IP", valueFrom: { fieldRef: { fieldPath: "status.hostIP" } } },
      { name: "TOKEN", valueFrom: { secretKeyRef: { name: "writer-consul-token", key: "token" } } },
    ],
    securityContext: { runAsUser: 0 },
    volumeMounts: [{ name: "log", mountPath: "/writer" }],
  };
  const volumes = [{ name: "log", hostPath: { path: "/var/lib/writer", type: "DirectoryOrCreate" } }];
  const template = { metadata: { labels }, spec: { nodeName: nodes[0].name, containers: [container], volumes } };

  await kubectl.apply({
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name: writerApp.name, namespace: appNamespace },
    spec: { selector: { matchLabels: labels }, template },
  });
  await kubectl.waitForRollout(appNamespace, "deployment/writer");
}

export function listAcknowledged({ nodes }: Cluster): { key: string; seconds: number }[] {
  const lines = readFileSync(join(nodes[0].varLib, "writer/acknowledged"), "utf8").split("\n").slice(0, -1);
  return lines.map((line) => line.split(" ")).map(([key = "", time]) => ({ key, seconds: Number(time) }));
}

/** @returns the number of acknowledged writes, once there is a new one */
export async function waitForWrite(cluster: Cluster): Promise<number> {
  const count = () => Promise.resolve().then(() => listAcknowledged(cluster).length);
  const before = await count().catch(() => 0);

  await eventually("no write is acknowledged", async () => ok((await count()) > before), 300);
  return count();
}

/**
 * Checks that the writer works before and after `work`, and that every write acknowledged in between is stored.
 * @param listKeys returns the keys under `load/`
 * @returns the longest time between two of them, in seconds. That includes the writer's own pause of 1 s.
 */
export async function expectNoLostWrites(
  cluster: Cluster,
  listKeys: () => Promise<string[]>,
  work: () => Promise<unknown>,
): Promise<number> {
  const start = await waitForWrite(cluster);
  await work();
  await waitForWrite(cluster);

  const acknowledged = listAcknowledged(cluster).slice(start - 1);
  const stored = new Set(await listKeys());
  deepEqual(
    acknowledged.filter(({ key }) => !stored.has(key)),
    [],
  );
  return Math.max(...acknowledged.map(({ seconds }, index) => seconds - (acknowledged[index - 1]?.seconds ?? seconds)));
}
