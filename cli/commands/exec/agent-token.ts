// The token of a command that runs on an agent. Root on a node can read it, so it is never the management token.

import { parseResponse } from "../../../lib/consul/api/client";
import type { Deployment } from "../../deployment/deployment";

/** An agent reports a change to the servers after the command has ended, and with the command's token. */
const syncSeconds = 600;

/**
 * Returns the token that all agents share, or creates one that may write a service and expires by itself.
 * @param servers the deployment that manages the servers
 */
export async function obtainAgentToken(
  servers: Deployment,
  service: string | undefined,
  timeoutSeconds: number,
): Promise<string> {
  if (service === undefined) return servers.outputs.agentToken;

  const body = JSON.stringify({
    Description: `Temporary token of exec --as-service ${service}`,
    ServiceIdentities: [{ ServiceName: service }],
    ExpirationTTL: `${timeoutSeconds + syncSeconds}s`,
  });
  const [token] = (await servers.consul.send([{ method: "PUT", path: "acl/token", body }])).map(parseResponse);
  return (token as { SecretID: string }).SecretID;
}
