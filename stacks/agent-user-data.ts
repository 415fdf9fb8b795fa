import * as pulumi from "@pulumi/pulumi";
import { combineJoinConfig } from "../components/agent-node";
import { findSizeWarning, renderAgentUserData } from "../lib/instance/agent-user-data";
import { Settings } from "../settings";
import { getAgentExtraConfig } from "./existing-servers";
import { Servers } from "./server-types";

/** Builds user data that runs a client agent on another stack's instances. Empty without consul:machines. */
export function buildMachineUserData(settings: Settings, servers: Servers): pulumi.Output<string> {
  const { machines } = settings;
  // An empty string must not be secret: `npm run debug` redacts every secret, and "" matches everywhere.
  if (machines === undefined) return pulumi.output("");

  const agentSettings = { ...settings, ...machines, extraConfig: getAgentExtraConfig(settings) };

  // Wait for the servers: an agent may run an older Consul version than its servers, but not a newer one.
  const userData = pulumi.all([combineJoinConfig(servers.outputs), servers.ready]).apply(([joinConfig]) => {
    const { datacenter, retryJoin, caCertificate, ...secrets } = joinConfig;
    const config = { ...agentSettings, datacenter, retryJoin };
    const text = renderAgentUserData({ ...settings, config, ca: caCertificate, secrets, dns: machines.dns });

    const warning = findSizeWarning(text);
    if (warning !== undefined) void pulumi.log.warn(warning);
    return text;
  });
  return pulumi.secret(userData);
}
