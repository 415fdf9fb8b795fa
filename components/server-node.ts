import * as pulumi from "@pulumi/pulumi";
import { Identity, ServerConfig, serverNode } from "../consul/config";
import { ConsulNode, NodeLayout } from "../consul/node";
import { Trust } from "./trust";

/**
 * Builds the files and the command of a server.
 * @param serverName the server's actual name. `identity` may hold a placeholder instead, such as `$(POD_NAME)`.
 */
export function describeServer(
  { servers, caCertificate, gossipKeys, managementToken }: Trust,
  serverName: string,
  config: ServerConfig,
  identity: Identity,
  layout: NodeLayout,
): pulumi.Output<ConsulNode> {
  const server = servers.find(({ name }) => name === serverName);
  if (!server) throw new Error(`no certificate was issued for server ${serverName}`);

  const { cert, key, agentToken } = server;
  return pulumi
    .output({ caCertificate, gossipKeys, cert, key, managementToken, agentToken })
    .apply(({ caCertificate, ...secrets }) => serverNode(config, caCertificate, secrets, identity, layout));
}

export { describeServer as serverNodeOf }; // ALIAS
