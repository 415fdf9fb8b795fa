import { existsSync, readFileSync, rmSync } from "fs";
import { join } from "path";
import type { ConsulClient } from "../../lib/consul/api/client";
import { attachFolder, legacyItems, LegacyState } from "../../lib/contents/attach";
import { configuredFolders, loadDesiredState, mainFolder, resolveSecrets } from "../../lib/contents/desired";
import { formatKept, formatList, formatResult } from "../../lib/contents/format";
import { PlanRejectedError } from "../../lib/contents/guards";
import { ownerOf } from "../../lib/contents/ledger";
import { formatWarnings, sync } from "../../lib/contents/sync";
import { ExchangeArgs, execLimits } from "../../lib/transport/encrypted-exchange";
import { ClientArgs, createRemoteClient } from "../../lib/transport/consul-client";
import { loadSettings } from "../../settings";
import { parseConfigValue, readProject } from "../project/stack-file";
import { createLocalRunner } from "./local-runner";
import type { Cluster, StartupStep } from "./supervisor";

/** The servers of a local cluster, as plain values that can be passed to another process. */
export interface LocalServers {
  readonly servers: readonly { readonly name: string; readonly address: string }[];
  /** The file that holds the management token. */
  readonly tokenFile: string;
  /** Secret. */
  readonly managementToken: string;
}

export function getLocalServers({ runningNodes, tokenFile, managementToken }: Cluster): LocalServers {
  const servers = runningNodes.filter(({ role }) => role === "server");
  return { servers: servers.map(({ name, address }) => ({ name, address })), tokenFile, managementToken };
}

export function createLocalTransport({ servers, tokenFile }: LocalServers): ExchangeArgs["transport"] {
  return {
    list: () => Promise.resolve(servers.map(({ name }) => ({ id: name, name, status: "Running" }))),
    run: createLocalRunner(servers, tokenFile),
  };
}

/** A client for local servers. It runs the same scripts as for remote ones. */
export function createLocalClient(servers: LocalServers, overrides: Partial<ClientArgs> = {}): ConsulClient {
  const { managementToken } = servers;
  return createRemoteClient({
    transport: createLocalTransport(servers),
    limits: execLimits,
    token: managementToken,
    managementToken,
    ...overrides,
  });
}

/**
 * Returns the step of `npm start` that syncs the contents folders, if there are any. It must run after the Pulumi
 * program, which loads the settings.
 * @param consul replaces the client in tests
 */
export function createContentsSteps(
  cluster: Cluster,
  config: Readonly<Record<string, string>>,
  isCheck: boolean,
  consul?: ConsulClient,
): StartupStep[] {
  const apps = parseConfigValue(config, "consul:apps");
  // The settings are not validated yet.
  const appFolders = Array.isArray(apps) ? (apps as ({ contents?: string } | null)[]).map((app) => app?.contents) : [];
  const folders = [config["consul:contents"], ...appFolders].filter((folder) => folder !== undefined);
  if (folders.length === 0) return [];

  const run: StartupStep["run"] = async (progress) => {
    const { stack } = cluster;
    const settings = loadSettings();
    const owner = ownerOf(readProject().name, stack);
    const desired = loadDesiredState({
      stack,
      owner,
      settings,
      sources: configuredFolders(settings, "."),
      otherDirectories: [],
    });
    if (desired.warnings.length > 0) progress(`Check these files:\n${formatList(desired.warnings)}`);

    const client = consul ?? createLocalClient(getLocalServers(cluster));
    const legacyFile = join(cluster.dir, "contents.json");
    if (existsSync(legacyFile)) {
      const legacy = legacyItems(JSON.parse(readFileSync(legacyFile, "utf8")) as LegacyState, mainFolder);
      for (const line of formatKept(await attachFolder(client.send, desired, mainFolder, legacy))) progress(line);
      rmSync(legacyFile);
    }

    try {
      const { written, kept } = await sync(client, resolveSecrets(desired, settings), {
        review: (steps) => formatWarnings(desired, steps).forEach((warning) => progress(`Warning: ${warning}`)),
        progress: (message) => progress(message, true),
      });
      return formatResult(written, kept);
    } catch (error) {
      // The commands that resolve a conflict need the cluster, so it keeps running.
      if (error instanceof PlanRejectedError && !isCheck) return `NOT SYNCED: ${error.message}`;
      throw error;
    }
  };
  return [{ title: `Sync ${folders.join(", ")}`, run }];
}
