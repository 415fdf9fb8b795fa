import { officialSources, pinnedVersion } from "../../../lib/consul/releases";
import { showProgress } from "../../framework/output";
import { findConsul, ReleaseSettings } from "../../tools/consul-binary";
import { formatAge, formatContents } from "./format";
import { startSandbox } from "./sandbox";
import { Snapshot } from "./select";
import { Report } from "./session";
import { Workspace } from "./workspace";

const defaultRelease: ReleaseSettings = { ...officialSources, version: pinnedVersion, downloadSha256: "" };

/**
 * Restores a snapshot into a throwaway Consul on this machine, and checks that it then serves all keys and policies.
 * @param release the Consul of the stack, if there is one
 */
export async function verify(snapshot: Snapshot, workspace: Workspace, release = defaultRelease): Promise<Report> {
  const { id, taken, summary, warnings } = snapshot;
  const { counts, datacenter, meta } = summary;

  const { binary, version } = await findConsul(release, { progress: showProgress });
  showProgress(`restoring into a throwaway Consul ${version}`);
  const sandbox = await startSandbox(binary, datacenter || "dc1", workspace);
  await sandbox.restore(snapshot.file);

  // Consul adds its built-in policies if they are missing.
  const [keys, policies] = await Promise.all([sandbox.count("kv/?keys"), sandbox.count("acl/policies")]);
  if (keys !== counts.keys || policies < counts.policies) {
    throw new Error(
      `${id} holds ${counts.keys} keys and ${counts.policies} policies, ` +
        `but Consul ${version} serves ${keys} and ${policies} after restoring it`,
    );
  }

  const age = taken ? `, taken ${formatAge(taken)} ago` : "";
  return {
    exitCode: 0,
    lines: [
      `Verified ${id}${age}: Consul ${version} restored it.`,
      `Datacenter ${datacenter || "unknown"}, Raft index ${meta.Index}: ${formatContents(counts)}`,
      ...warnings.map((warning) => `Warning: ${warning}`),
    ],
    json: { ok: true, id, taken: taken ?? null, datacenter, index: meta.Index, consul: version, ...counts, warnings },
  };
}
