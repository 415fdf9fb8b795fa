// Writes keys from an instance twice a second, and records those that Consul acknowledged.

import { deepEqual, ok } from "assert/strict";
import type { Machine } from "./machine";

export const managementTokenFile = "/etc/consul.management-token";

const script = `while sleep 0.5; do
  key=load/$(hostname)-$(date +%s%N)
  ! curl -fs -m 10 -X PUT -H "X-Consul-Token: $(cat ${managementTokenFile})" 127.0.0.1:8500/v1/kv/$key ||
    echo $key >>/root/acknowledged
done`;

const unit = "[Service]\nExecStart=sh /root/load.sh\nStandardOutput=null\n[Install]\nWantedBy=multi-user.target\n";

/** The writes continue after a reboot. */
export async function startWriteLoad(server: Machine): Promise<void> {
  await server.run("cat >/root/load.sh", { input: script });
  await server.run("cat >/etc/systemd/system/load.service && systemctl enable --now load", { input: unit });
}

/**
 * Stops the writes, and asserts that every acknowledged key is stored.
 * @param consul runs the Consul CLI with the given arguments
 */
export async function assertNoWriteLost(server: Machine, consul: (args: string) => Promise<string>): Promise<void> {
  await server.run("systemctl disable --now load");
  const acknowledged = (await server.run("cat /root/acknowledged")).trim().split("\n");
  const stored = new Set((await consul("kv get -keys load/")).split("\n"));
  const lost = acknowledged.filter((key) => !stored.has(key));

  ok(acknowledged.length > 10);
  deepEqual(lost, []);
  console.log(`      ${acknowledged.length} acknowledged writes, none lost`);
}
