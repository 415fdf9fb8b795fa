import type { Cluster } from "./cluster";

/**
 * Makes the kubelets mount one shared directory for any NFS volume. The kernel needs no NFS for that, and the kubelet
 * treats the volume as it would a real one.
 * @returns the directory on the nodes, which root owns with mode 755
 */
export async function mountSharedDirectoryAsNfs({ nodes }: Cluster): Promise<string> {
  const directory = "/shared/nfs";

  for (const node of nodes) {
    await node.run(`
      mkdir /shared
      mount --bind /cluster /shared
      mount -o remount,bind,rw /shared
      install -d -m 755 ${directory}
      printf '#!/bin/sh\\nexec mount --bind ${directory} "$2"\\n' >/usr/sbin/mount.nfs
      chmod +x /usr/sbin/mount.nfs`);
  }
  return directory;
}
