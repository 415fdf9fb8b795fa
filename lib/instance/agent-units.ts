import { getInstanceLayout, scriptDir, unitFile } from "../consul/config/instance-layout";
import { ConsulFile } from "../consul/node";
import { renderServiceSection } from "./units";

/** @param server the address of any server. The route to it determines the agent's address. */
export function buildAgentUnits(version: string, server: string, command: readonly string[]): ConsulFile[] {
  return [
    unitFile("consul.service", renderAgentUnit(version, server, command)),
    unitFile("consul-ready.service", readyUnit),
    unitFile("consul-save-config.service", saveConfigUnit),
    unitFile("consul-restore-config.service", restoreConfigUnit),
  ];
}

function renderAgentUnit(version: string, server: string, command: readonly string[]): string {
  const commandLine = command.map((arg) => (arg.includes(" ") ? `"${arg}"` : arg)).join(" ");
  const writeIdentity = `${scriptDir}/identity.sh ${server} ${getInstanceLayout(version).dataDir}`;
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

/** What applications wait for. It is not ordered after consul.service, whose download can take half an hour. */
const readyUnit = `[Unit]
Description=Wait until the Consul agent knows a leader
Wants=consul.service
After=network-online.target
StartLimitIntervalSec=0

[Service]
Type=oneshot
ExecStart=${scriptDir}/agent-ready.sh
`;

const saveConfigUnit = `[Unit]
Description=Save the Consul agent's configuration before outdated user data runs
DefaultDependencies=no
RequiresMountsFor=/var/lib ${scriptDir}
After=systemd-remount-fs.service
Before=cloud-init-local.service cloud-init.service cloud-init-network.service

[Service]
Type=oneshot
RemainAfterExit=yes
TimeoutStartSec=90
ExecStart=${scriptDir}/agent-boot-guard.sh save

[Install]
WantedBy=multi-user.target
`;

const restoreConfigUnit = `[Unit]
Description=Restore the Consul agent's configuration after outdated user data has run
After=cloud-config.target consul-save-config.service
Before=consul.service

[Service]
Type=oneshot
RemainAfterExit=yes
TimeoutStartSec=90
ExecStart=${scriptDir}/agent-boot-guard.sh restore

[Install]
WantedBy=multi-user.target
`;
