import { ignoresWal } from "../../consul/config/log-store";
import { formatDocsPath } from "../../util/hints";
import type { ServersUpdate } from "../update";

/**
 * Rejects an update that would discard a server's Raft log. Only the disks can tell, because a server keeps the log
 * store of the version that first started it. One response is enough, so that an update can still repair a server.
 */
export async function checkLogStore(
  { transport, gate, settings: { version, servers } }: Pick<ServersUpdate, "transport" | "gate" | "settings">,
  dataDir: string,
): Promise<void> {
  if (!servers?.extraConfig || !ignoresWal(version, servers.extraConfig)) return;

  await gate.waitUntilUnblocked("cannot update the servers", undefined, async () => {
    const hosts = gate.filterActiveHosts(await transport.list());
    if (hosts.length === 0) return { reasons: [] };

    const results = await transport.run(hosts, [{ script: "remote/diagnostics/log-store.sh", args: [dataDir] }]);
    const responses = hosts.flatMap(({ id, name }) => {
      const result = results.get(id);
      return result && "output" in result ? [{ name, store: result.output.trim() }] : [];
    });
    if (responses.length === 0) return { reasons: ["no server reports which log store it uses"] };

    const onWal = responses.filter(({ store }) => store === "wal").map(({ name }) => name);
    if (onWal.length === 0) return { reasons: [] };

    const reason =
      `switching from the WAL to BoltDB would discard the Raft log of ${onWal.join(", ")}. ` +
      "Set consul:servers.extraConfig.raft_logstore.backend to wal " +
      `(${formatDocsPath("reference/settings.md#extra-consul-configuration")})`;
    return { reasons: [reason], final: true };
  });
}
