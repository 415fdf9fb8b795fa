// Stops and starts Consul on one server, and works on its data directory in between. Nothing here checks quorum.

import { resolve } from "path";
import { getLocalLayout } from "../../components/local/nodes";
import { shellQuote } from "../../lib/consul/commands";
import { getInstanceLayout, leftMarker } from "../../lib/consul/instance/layout";
import { podLayout } from "../../lib/consul/pod/pod";
import { readScript, ScriptPath, stripComments } from "../../lib/consul/scripts";
import { watchdogMarker } from "../../lib/consul/watchdog";
import { findHost, runOnAnyHost, Transport } from "../../lib/transport/transport";
import { connectToSupervisor } from "../local-cluster/control";
import { deferClusterAccess } from "./cluster-access";
import { holdServerPod, releaseServerPod } from "./pod-hold";
import { createServerShell, findRunningHost } from "./server-shell";
import type { TransportOptions } from "./server-transport";
import type { Stack } from "./stack";

export interface ServerControl {
  /**
   * Stops Consul, even in a crash loop, and keeps it stopped until `start`, a reboot or a new pod. The server keeps its
   * address and remains a Raft peer. Does nothing if Consul is stopped.
   */
  stop(server: string): Promise<void>;
  /** Whether `stop` is in effect, or a local server has exited. False if the host does not respond. */
  isStopped(server: string): Promise<boolean>;
  /** Starts Consul without waiting for it to respond. Does nothing if it is running. */
  start(server: string): Promise<void>;
  /**
   * Runs a script under `sh -eu` in the data directory of a stopped server, as Consul's user.
   * @returns its standard output
   * @throws if Consul is not stopped, or with the last line of the script's standard error
   */
  runInDataDirectory(server: string, script: ScriptPath, args: readonly string[]): Promise<string>;
  getDataDirectory(server: string): string;
}

interface Platform extends Pick<ServerControl, "stop" | "start" | "getDataDirectory"> {
  /** A shell condition that is true while `stop` is in effect. */
  readonly stoppedCondition: string;
  /** Starts a shell as Consul's user. */
  readonly shell: string;
}

/** A shell on an instance. Root would follow links that Consul's user has placed, and create files that it cannot read. */
export const asConsulUser = "setpriv --reuid=consul --regid=consul --clear-groups sh";

/** systemd waits 60 s before it kills Consul. */
const serviceTimeoutSeconds = 120;
/** Enough to copy a large Raft log. */
const scriptTimeoutSeconds = 600;

/** @param transport from `createServerTransport`, for the same stack */
export function createServerControl(
  stack: Stack,
  transport: Transport,
  { context }: TransportOptions = {},
): ServerControl {
  const { stoppedCondition, shell, ...platform } = selectPlatform(stack, transport, context);
  const runScript = createServerShell(stack, transport);

  return {
    ...platform,
    isStopped: async (server) => {
      const host = await findHost(transport, server);
      if (stack.directory !== undefined) return host.status !== "Running";

      const output = await runScript(host, `if ${stoppedCondition}; then echo stopped; fi`).catch(() => "");
      return output.trim() === "stopped";
    },
    runInDataDirectory: async (server, script, args) => {
      const words = [`umask 077\n${stripComments(readScript(script))}`, script, ...args];
      const lines = [
        `${stoppedCondition} || { echo "Consul has been started again" >&2; exit 1; }`,
        `cd ${shellQuote(platform.getDataDirectory(server))}`,
        `${shell} -euc ${words.map(shellQuote).join(" ")}`,
      ];
      return runScript(await findHost(transport, server), lines.join("\n"), scriptTimeoutSeconds);
    },
  };
}

function selectPlatform(stack: Stack, transport: Transport, context: string | undefined): Platform {
  const { directory, settings, cloud } = stack;
  if (directory !== undefined) return controlProcesses(directory);

  const { servers, cluster, version } = settings;
  if (servers?.platform !== "kubernetes" || cluster === undefined) return controlInstances(transport, version);

  const getAccess = deferClusterAccess({ cluster, cloud }, context);
  return {
    stop: async (server) => holdServerPod(transport, await getAccess(), server),
    start: (server) => releaseServerPod(transport, server),
    getDataDirectory: () => podLayout.dataDir,
    stoppedCondition: `[ -d ${watchdogMarker} ] && grep -q start-server.sh /proc/1/cmdline`,
    shell: "sh",
  };
}

function controlInstances(transport: Transport, version: string): Platform {
  const runService = async (action: "stop" | "start", server: string): Promise<void> => {
    const host = await findRunningHost(transport, server);
    const command = [{ script: "instance/service.sh", args: [action, leftMarker] }] as const;
    await runOnAnyHost(transport, [host], command, serviceTimeoutSeconds);
  };

  return {
    stop: (server) => runService("stop", server),
    start: (server) => runService("start", server),
    getDataDirectory: () => getInstanceLayout(version).dataDir,
    stoppedCondition: "systemctl is-active consul.service | grep -qxE 'inactive|failed'",
    shell: asConsulUser,
  };
}

function controlProcesses(directory: string): Platform {
  const connect = () => connectToSupervisor(directory, () => undefined);

  return {
    stop: async (server) => connect().stopNode(server),
    start: async (server) => connect().startNode(server),
    getDataDirectory: (server) => resolve(directory, getLocalLayout(server).dataDir),
    // The supervisor never restarts a node by itself.
    stoppedCondition: "true",
    shell: "sh",
  };
}
