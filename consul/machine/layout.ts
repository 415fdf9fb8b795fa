import { basename } from "path/posix";
import { ConsulFile, NodeLayout, publicFile } from "../node";
import { readScript, ScriptPath, withoutComments } from "../scripts";

export const etcDir = "/etc/consul.d";

export const aclDir = "/etc/consul.acl";

/** Scripts, and the versions of Consul that are installed. */
export const scriptDir = "/usr/local/lib/consul";

export function unitFile(name: string, content: string): ConsulFile {
  return publicFile(`/etc/systemd/system/${name}`, "0644", content);
}

export function scriptFile(path: ScriptPath, text = withoutComments(readScript(path))): ConsulFile {
  return publicFile(`${scriptDir}/${basename(path)}`, "0755", text);
}

export const dataMount = "/opt/consul";

/** Exists after `consul leave` on a server. It is on the data disk, so it survives a new system disk or instance. */
export const leftMarker = `${dataMount}/left-cluster`;

export function machineLayout(version: string): NodeLayout {
  return {
    // The next version is installed beside the one that runs.
    consul: `${scriptDir}/versions/${version}/consul`,
    configDir: etcDir,
    secretDir: etcDir,
    dataDir: `${dataMount}/data`,
  };
}
