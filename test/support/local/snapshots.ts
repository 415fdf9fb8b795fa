import { execFile } from "child_process";
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from "fs";
import { delimiter, join } from "path";
import { promisify } from "util";
import { Cluster } from "../../../cli/local-cluster/supervisor";
import { ports } from "../../../lib/consul/config/node-config";
import { readScript } from "../../../lib/consul/scripts";

/**
 * Runs snapshot.sh as the systemd timer of a server does.
 * @returns its standard output
 * @throws if it fails, with its standard error in the message
 */
export async function takeSnapshot(
  cluster: Cluster,
  server: string,
  directory: string,
  options: { keep?: number; token?: string; args?: readonly string[]; env?: Record<string, string> } = {},
): Promise<string> {
  const { keep = 3, token = cluster.tokenFile, args = [], env = {} } = options;
  const bin = join(cluster.dir, "bin");
  mkdirSync(bin, { recursive: true });
  try {
    symlinkSync(cluster.consul, join(bin, "consul"));
  } catch {
    // An earlier call created the link.
  }

  // The scripts must be in the same directory, as on an instance. Another call may be running them.
  for (const script of ["snapshot.sh", "oss-put.sh"] as const) {
    if (!existsSync(join(bin, script))) writeFileSync(join(bin, script), readScript(`host/shared/${script}`));
  }

  const { address } = cluster.node(server);
  const { stdout } = await promisify(execFile)(
    "sh",
    [join(bin, "snapshot.sh"), directory, String(keep), "6", ...args],
    {
      env: {
        PATH: [bin, process.env.PATH].join(delimiter),
        CONSUL_HTTP_ADDR: `http://${address}:${ports.http}`,
        CONSUL_HTTP_TOKEN_FILE: token,
        SNAPSHOT_SERVER: address,
        ...env,
      },
    },
  );
  return stdout;
}
