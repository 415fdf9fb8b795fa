import { stableJson } from "../../util/stable-json";
import { ConsulNode, getFileContent } from "../node";
import { ConfigTree, listConfigEntries } from "./tree";

/**
 * Makes a server take a Raft snapshot within a minute of every change, unless `extraConfig` sets the threshold. This is
 * for the platforms without catch-up.sh: a restarted server answers from its last snapshot until it has replayed its
 * log, and Consul's default waits for 16,384 changes, which can take days. docs/contributing/measurements.md has the cost.
 *
 * The key goes into secrets.json, which server pods reload. A change of consul.json would restart them.
 */
export function withFrequentRaftSnapshots(server: ConsulNode): ConsulNode {
  const parse = (name: string) => JSON.parse(getFileContent(server, name)) as ConfigTree;

  const isSetByUser = listConfigEntries(parse("consul.json")).some(({ key }) => key === "raft_snapshot_threshold");
  if (isSetByUser) return server;

  const content = stableJson({ ...parse("secrets.json"), raft_snapshot_threshold: 1 });
  const files = server.files.map((file) => (file.path.endsWith("/secrets.json") ? { ...file, content } : file));
  return { ...server, files };
}
