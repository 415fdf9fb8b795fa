/** Parses a version of Kubernetes 1 as ACK reports it (1.34.1-aliyun.1), or as the API server does (with a `v`). */
export function parseMinorVersion(version: string): number | undefined {
  const minor = /^v?1\.(\d+)\b/.exec(version)?.[1];
  return minor === undefined ? undefined : Number(minor);
}
