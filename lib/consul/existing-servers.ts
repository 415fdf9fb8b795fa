import { ConfigTree } from "./config-tree";

interface ExistingServers {
  readonly caCertificate?: unknown;
  readonly gossipKey?: unknown;
  readonly agentToken?: unknown;
  readonly managementToken?: unknown;
  readonly autoEncrypt: boolean;
  readonly verifyServerHostname: boolean;
  readonly aclDefaultPolicy: string;
}

/** Returns overrides of the default agent configuration for joining servers that this stack does not manage. */
export function buildAgentOverrides(servers: ExistingServers): ConfigTree {
  const tlsEnabled = servers.caCertificate !== undefined;
  const aclEnabled = servers.agentToken !== undefined || servers.managementToken !== undefined;

  return {
    acl: { enabled: aclEnabled, default_policy: servers.aclDefaultPolicy },
    auto_encrypt: { tls: tlsEnabled && servers.autoEncrypt },
    tls: {
      defaults: tlsEnabled ? { verify_outgoing: true } : { verify_outgoing: false, ca_file: "" },
      internal_rpc: { verify_server_hostname: tlsEnabled && servers.verifyServerHostname },
    },
    // Consul does not start with an empty keyring file.
    ...(servers.gossipKey === undefined ? { disable_keyring_file: true } : {}),
  };
}
