import { basename } from "path/posix";
import { ConsulFile, NodeLayout, publicFile } from "../node";
import { readScript, ScriptPath, stripComments } from "../scripts";

export const etcDir = "/etc/consul.d";

export const aclDir = "/etc/consul.acl";

/** Holds the scripts and the installed Consul versions. */
export const scriptDir = "/usr/local/lib/consul";

export function unitFile(name: string, content: string): ConsulFile {
  return publicFile(`/etc/systemd/system/${name}`, "0644", content);
}

export function scriptFile(path: ScriptPath, text = stripComments(readScript(path))): ConsulFile {
  return publicFile(`${scriptDir}/${basename(path)}`, "0755", text);
}

export interface ConsulDownload {
  readonly version: string;
  readonly downloadMirror: string;
  /** SHA-256 of the zip file. If empty, the mirror's SHA256SUMS file is used. */
  readonly downloadSha256: string;
}

/** Tells install.sh where to download Consul. Kept out of the unit so that a new mirror does not restart Consul. */
export function buildMirrorFile({ downloadMirror, downloadSha256 }: ConsulDownload): ConsulFile {
  const fields = [downloadMirror, downloadSha256].filter(Boolean);
  return publicFile(`${scriptDir}/mirror`, "0644", `${fields.join(" ")}\n`);
}

export const dataMount = "/opt/consul";

/** Exists after `consul leave` on a server. It is on the data disk, so it survives a new system disk or instance. */
export const leftMarker = `${dataMount}/left-cluster`;

export function getInstanceLayout(version: string): NodeLayout {
  return {
    // Each version has its own directory, so an upgrade can be installed while the old version is running.
    consul: `${scriptDir}/versions/${version}/consul`,
    configDir: etcDir,
    secretDir: etcDir,
    dataDir: `${dataMount}/data`,
  };
}
