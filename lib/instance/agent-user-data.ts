import { isIPv4 } from "net";
import { AgentConfig, AgentSecrets, buildAgentNode } from "../consul/config/node-config";
import { ConsulFile, publicFile } from "../consul/node";
import { addSweepScript, getCommandWrapper } from "../consul/acl/sweep";
import { checkUserDataSize, renderBoothookBody } from "./boothook";
import {
  buildMirrorFile,
  ConsulDownload,
  dataMount,
  etcDir,
  getInstanceLayout,
  scriptDir,
  scriptFile,
  unitFile,
} from "../consul/config/instance-layout";
import { renderServiceSection } from "./units";

export interface AgentInstanceConfig extends ConsulDownload {
  readonly config: Omit<AgentConfig, "version" | "listen">;
  readonly ca: string;
  readonly secrets: AgentSecrets;
  /** Whether programs on the instance can resolve .consul names. Requires systemd-resolved 246 or later. */
  readonly dns: boolean;
}

/** A systemd-resolved drop-in that forwards .consul queries to the agent. Other domains are unaffected. */
const resolvedConfigFile = publicFile(
  "/etc/systemd/resolved.conf.d/consul.conf",
  "0644",
  "[Resolve]\nDNS=127.0.0.1:8600\nDomains=~consul\nDNSSEC=no\n",
);

/**
 * Renders a cloud-init boothook that installs a Consul agent. It is the same for every instance, and can also be run
 * manually as root. The result is secret.
 * @throws if the servers have DNS names instead of IP addresses, or the result exceeds the ECS size limit
 */
export function renderAgentUserData(agent: AgentInstanceConfig): string {
  const dnsNames = agent.config.retryJoin.filter((server) => !isIPv4(server));
  if (dnsNames.length > 0) {
    throw new Error(
      "consul:machines: agents on VMs require servers with IP addresses, such as servers on ECS, " +
        `but these are in-cluster DNS names: ${dnsNames.join(", ")}`,
    );
  }

  const { consul, dataDir } = getInstanceLayout(agent.version);
  const setup = [
    `etc=${etcDir} dns=${resolvedConfigFile.path} consul=${consul}`,
    `install -d -m 0755 ${dataMount}`,
    `install -d -m 0700 -o consul -g consul ${dataDir}`,
  ];
  const userData = [
    "#cloud-boothook",
    "#!/bin/sh",
    "# Consul agent. Runs at every boot, and by hand as root; changes made to its files by hand are lost.",
    ...renderBoothookBody(buildAgentFiles(agent), ["instance/staged-files.sh", "instance/agent.sh"], setup),
  ].join("\n");

  checkUserDataSize(userData, "agents");
  return userData;
}

function buildAgentFiles(agent: AgentInstanceConfig): ConsulFile[] {
  const { config, ca, secrets, version, dns } = agent;
  const layout = getInstanceLayout(version);

  // identity.sh writes these variables to the unit's environment file.
  const identity = { name: "${NODE_NAME}", address: "${HOST_IP}" };
  const baseNode = buildAgentNode({ ...config, version, listen: ["127.0.0.1"] }, ca, secrets, identity, layout);
  const node = addSweepScript(baseNode, layout);

  const files = [
    ...node.files,
    scriptFile("instance/install.sh"),
    scriptFile("instance/identity.sh"),
    buildMirrorFile(agent),
    unitFile("consul.service", renderAgentUnit(agent, [...getCommandWrapper(node), ...node.command])),
  ];
  if (dns) files.push(resolvedConfigFile);

  return files;
}

function renderAgentUnit({ config, version }: AgentInstanceConfig, command: readonly string[]): string {
  const commandLine = command.map((arg) => (arg.includes(" ") ? `"${arg}"` : arg)).join(" ");
  const writeIdentity = `${scriptDir}/identity.sh ${config.retryJoin[0] ?? ""} ${getInstanceLayout(version).dataDir}`;
  const serviceSection = renderServiceSection(version, commandLine, `ExecStartPre=+${writeIdentity}`, [
    "EnvironmentFile=-/run/consul.identity",
  ]);

  return `[Unit]
Description=Consul agent
Documentation=https://developer.hashicorp.com/consul/docs
Wants=network-online.target
After=network-online.target
StartLimitIntervalSec=0

${serviceSection}`;
}
