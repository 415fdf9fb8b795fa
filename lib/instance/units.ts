import { basename } from "path/posix";
import { aclOwners } from "../consul/acl/objects";
import { buildKeyringInstallCommand } from "../consul/config/gossip";
import { ConsulFile, ConsulNode } from "../consul/node";
import { buildWatchdogArgs, watchdogDir, watchdogMarker } from "../consul/config/watchdog";
import {
  aclDir,
  dataMount,
  etcDir,
  getInstanceLayout,
  leftMarker,
  scriptDir,
  unitFile,
} from "../consul/config/instance-layout";

// Comments inside the unit texts are part of the user data. Editing those in consul.service restarts every server.

interface ServerUnitArgs {
  readonly node: ConsulNode;
  readonly version: string;
  readonly diskId: string;
  readonly managementGeneration: number;
}

export function buildServerUnits(server: ServerUnitArgs): ConsulFile[] {
  return [
    unitFile("consul.service", renderConsulUnit(server)),
    unitFile("consul.service.d/leave.conf", leaveDropIn),
    unitFile("consul.service.d/watchdog.conf", watchdogDropIn),
    unitFile("consul-watchdog.service", renderWatchdogUnit(server)),
    unitFile("consul-catch-up.service", catchUpUnit),
    unitFile("consul-disk.service", renderDiskUnit(server)),
    unitFile("consul-grow.service", growUnit),
    unitFile("consul-grow.timer", growTimer),
    unitFile("consul-acl.service", aclUnit),
  ];
}

const sandbox = `CapabilityBoundingSet=
NoNewPrivileges=yes
ProtectSystem=strict
ReadWritePaths=-${dataMount}
ProtectHome=yes
PrivateTmp=yes
PrivateDevices=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
LockPersonality=yes
MemoryDenyWriteExecute=yes
RestrictAddressFamilies=AF_INET AF_INET6 AF_NETLINK AF_UNIX
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallFilter=~@privileged
UMask=0077`;

/**
 * Renders the `[Service]` and `[Install]` sections of consul.service, for both servers and agents.
 * @param beforeKeyring directives to insert before the one that installs the gossip keyring
 * @param afterKeyring directives to insert after it
 */
export function renderServiceSection(
  version: string,
  command: string,
  beforeKeyring: string,
  afterKeyring: readonly string[] = [],
): string {
  return [
    `[Service]
Type=exec
User=consul
Group=consul
# "+": as root and outside the sandbox below.
ExecStartPre=+${scriptDir}/install.sh ${version}`,
    beforeKeyring,
    "# What a keyring remembers must not win.",
    `ExecStartPre=/usr/bin/${buildKeyringInstallCommand(getInstanceLayout(version))}`,
    ...afterKeyring,
    `ExecStart=${command}
ExecReload=/bin/kill -HUP $MAINPID
KillSignal=SIGTERM
TimeoutStartSec=30min
TimeoutStopSec=60
Restart=always
RestartSec=5
LimitNOFILE=65536

${sandbox}
# The metadata service would hand this machine's user data, and its role, to anyone who asks from here.
IPAddressDeny=100.100.100.200

[Install]
WantedBy=multi-user.target
`,
  ].join("\n");
}

const recordRunningConfig = `# What converge.sh compares with: what this process was started with.
ExecStartPre=+/bin/cp ${scriptDir}/wanted /run/consul.runs`;

function renderConsulUnit({ node, version }: ServerUnitArgs): string {
  return `[Unit]
Description=Consul server ${node.name}
Documentation=https://developer.hashicorp.com/consul/docs
Wants=network-online.target
Requires=consul-disk.service
# The mount is named so that Consul stops before it is unmounted.
After=network-online.target consul-disk.service opt-consul.mount
# A mirror that is down must not end in "start request repeated too quickly".
StartLimitIntervalSec=0

${renderServiceSection(version, node.command.join(" "), recordRunningConfig)}`;
}

/**
 * Makes `consul leave` permanent. A server that rejoined would be a voter again when its instance is deleted.
 *
 * A server exits with status 0 only after leaving. SIGTERM and crashes give other statuses, so `Restart=always` still
 * covers them (docs/contributing/assumptions/cloud.md). This is a drop-in because any change to consul.service restarts every server.
 */
const leaveDropIn = `[Unit]
ConditionPathExists=!${leftMarker}

[Service]
RestartPreventExitStatus=0
ExecStopPost=+/bin/sh -c 'if [ "$$EXIT_STATUS" = 0 ]; then touch ${leftMarker} && sync -f ${leftMarker}; fi'
`;

/**
 * Starts the watchdog with Consul, and keeps Consul from restarting while the watchdog wants it stopped. The catch-up
 * unit starts after that wait, which would use up its time limit.
 */
const watchdogDropIn = `[Unit]
Wants=consul-watchdog.service

[Service]
ExecStartPre=/bin/sh -c 'while [ -e ${watchdogMarker} ]; do sleep 1; done'
ExecStartPre=-+/bin/systemctl restart consul-catch-up.service
`;

/** Refuses agents for as long as it is active (catch-up.sh). Consul starts even if this unit fails. */
const catchUpUnit = `[Unit]
Description=Refusal of agents until Consul has caught up
ConditionPathExists=${scriptDir}/catch-up.sh
StartLimitIntervalSec=0

[Service]
Environment=CONSUL_HTTP_ADDR=http://127.0.0.1:8500 CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token
ExecStartPre=${scriptDir}/catch-up.sh close ${etcDir}/consul.json
ExecStart=${scriptDir}/catch-up.sh wait
ExecStopPost=-/usr/sbin/nft delete table ip consul_catch_up
TimeoutSec=30
RuntimeMaxSec=1d
NoNewPrivileges=yes
ProtectSystem=strict
ProtectHome=yes
PrivateTmp=yes
PrivateDevices=yes
CapabilityBoundingSet=CAP_NET_ADMIN
`;

/**
 * Runs watchdog.sh with Consul's user and sandbox. Stopping the unit removes the marker, which releases Consul. The
 * condition disables the unit after a rollback to a release that does not have the script.
 */
function renderWatchdogUnit({ node, version, managementGeneration }: ServerUnitArgs): string {
  // The watchdog reads the management token only once, and converge.sh restarts it when this unit changes.
  const header = managementGeneration > 1 ? `# Management token ${managementGeneration}\n` : "";

  return `${header}[Unit]
Description=Watchdog of Consul's Raft log
Requires=consul-disk.service
After=consul-disk.service opt-consul.mount
ConditionPathExists=${scriptDir}/watchdog.sh

[Service]
User=consul
Group=consul
Environment=CONSUL_HTTP_ADDR=http://127.0.0.1:8500
ExecStart=${scriptDir}/watchdog.sh ${buildWatchdogArgs(node.name, getInstanceLayout(version)).join(" ")}
Restart=always
RestartSec=5
RuntimeDirectory=${basename(watchdogDir)}
RuntimeDirectoryPreserve=restart
${sandbox}
IPAddressDeny=any
IPAddressAllow=localhost
`;
}

/**
 * Mounts the data disk. This needs a separate unit: a sandboxed unit has a private mount namespace and cannot see
 * block devices, even with `ExecStartPre=+`.
 */
function renderDiskUnit({ diskId }: ServerUnitArgs): string {
  return `[Unit]
Description=Data disk of Consul

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=${scriptDir}/disk.sh ${diskId.replace(/^d-/, "")} ${dataMount}
TimeoutStartSec=infinity
`;
}

/** Grows the file system after a disk resize, without a restart. Logs only when it changes something. */
const growUnit = `[Unit]
Description=File system of Consul's data disk
ConditionPathIsMountPoint=${dataMount}

[Service]
Type=oneshot
SyslogLevel=notice
LogLevelMax=notice
ExecStart=${scriptDir}/disk.sh grow ${dataMount}
`;

const growTimer = `[Unit]
Description=Growth of Consul's data disk

[Timer]
OnCalendar=*:03/10

[Install]
WantedBy=timers.target
`;

const aclUnit = `[Unit]
Description=Consul ACL policies and tokens
Wants=consul.service
After=consul.service
ConditionPathExists=!${leftMarker}

[Service]
Type=oneshot
RemainAfterExit=yes
Environment=CONSUL_HTTP_ADDR=http://127.0.0.1:8500 CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token
Environment=ACL_OWNER=${aclOwners.servers}
# A loop, since systemd before 244 (Alibaba Cloud Linux 3 has 239) refuses Restart= for oneshot.
ExecStart=/bin/sh -c 'until ${scriptDir}/acl.sh ${aclDir}; do sleep 10; done'
TimeoutStartSec=infinity
NoNewPrivileges=yes
ProtectSystem=strict
ProtectHome=yes
PrivateTmp=yes
PrivateDevices=yes
CapabilityBoundingSet=CAP_DAC_READ_SEARCH

[Install]
WantedBy=multi-user.target
`;
