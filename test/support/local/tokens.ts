import { match } from "assert/strict";
import type { TestCluster } from "./cluster";

/** A token reviewer's JWT for a Kubernetes auth method. Consul parses it, but does not verify it. */
export const reviewerJwt: string = [{ alg: "RS256" }, { sub: "reviewer" }, {}]
  .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
  .join(".");

/** Whether `server-1` accepts an ACL token. Throws on any error except that the token does not exist. */
export async function isTokenValid(cluster: TestCluster, token: string): Promise<boolean> {
  const url = `${cluster.api("server-1").address}/v1/acl/token/self`;
  const response = await fetch(url, { headers: { "X-Consul-Token": token } });
  if (response.ok) return true;

  match(`${response.status} ${await response.text()}`, /^403 .*ACL not found/);
  return false;
}
