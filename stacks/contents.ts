import * as pulumi from "@pulumi/pulumi";
import { existsSync, realpathSync } from "fs";
import { ContentsFolder } from "../components/contents/folder";
import { ContentsSync } from "../components/contents/sync";
import type { AccessTokens } from "../components/tokens/access-tokens";
import { applyInPreviewToo, createLog, runAfter } from "../components/lifecycle";
import { createRunError } from "../components/pulumi/failure";
import { getRun } from "../components/pulumi/run";
import { getStackReference } from "../components/pulumi/stack-reference";
import type { Scope } from "../components/scope";
import { configuredFolders, DesiredState, loadDesiredState } from "../lib/contents/desired";
import { formatFileWarnings, maxFileWarnings } from "../lib/contents/format";
import { checkDefects } from "../lib/contents/guards";
import { ownerOf } from "../lib/contents/ledger";
import { listStored, readInput } from "../lib/state/cluster-state";
import { runStep } from "../lib/update/run";
import { steps } from "../lib/update/steps";
import { Settings } from "../settings";
import { connectsThroughAgents } from "../settings/blocks/servers";
import {
  findRelatedContentsFolders,
  findRelatedStacksWithEsc,
  listRelatedStacks,
} from "../settings/loading/related-stacks";
import type { Agents } from "./agents";
import type { Servers } from "./server-types";
import { StackContext } from "./context";

/** Reads and validates the contents folders before any resource is created. Undefined if the stack has none. */
export function loadContents(settings: Settings, scope: Scope): DesiredState | undefined {
  // Under mocks, in the plugin and in an inline program, the SDK returns a placeholder.
  const projectDir = existsSync(pulumi.getRootDirectory()) ? pulumi.getRootDirectory() : ".";
  const sources = configuredFolders(settings, projectDir);
  if (sources.length === 0) return undefined;

  const stack = pulumi.getStack();
  const owner = ownerOf(pulumi.getProject(), stack, scope.name);
  try {
    checkNoFolderBesideProgram(settings, ".", projectDir);
    const otherDirectories = findRelatedContentsFolders(projectDir, stack, settings);
    const desired = loadDesiredState({
      stack,
      reference: getStackReference(),
      owner,
      settings,
      sources,
      otherDirectories,
      otherStacks: listRelatedStacks(projectDir, stack, settings),
      skipsGit: getRun().isUnitTest,
    });
    // For a local cluster, `npm start` reports defects and warnings.
    if (settings.servers?.platform === "local") return desired;

    // An offline preview calls no hook, and shows a first deployment.
    const run = getRun();
    const isOffline = run.isMocked && !run.isUnitTest;
    if (isOffline) checkDefects(desired, desired.items);

    const warnings = [...desired.warnings, ...(isOffline ? desired.warningsIfNew.values() : [])];
    for (const text of formatFileWarnings(warnings)) void pulumi.log.warn(`${scope.name}-contents: ${text}`);
    run.fileWarnings.push(...desired.warnings.slice(0, maxFileWarnings));
    return desired;
  } catch (error) {
    throw createRunError((error as Error).message);
  }
}

/** Pulumi runs a program in the directory of its `main`. If a folder there is the one meant, the other would empty KV. */
export function checkNoFolderBesideProgram(
  settings: Pick<Settings, "contents" | "apps">,
  programDir: string,
  projectDir: string,
): void {
  const resolve = (directory: string): string => (existsSync(directory) ? realpathSync(directory) : directory);
  const used = configuredFolders(settings, projectDir).map(({ directory }) => resolve(directory));

  for (const [i, { id, directory }] of configuredFolders(settings, programDir).entries()) {
    if (!existsSync(directory) || resolve(directory) === used[i]) continue;

    throw new Error(
      `${id} is relative to Pulumi.yaml, but ${directory} exists beside the program. Move it to ${used[i]}. ` +
        "If both exist, compare them first, and remove the one beside the program",
    );
  }
}

export interface ContentsDependencies {
  readonly servers: Servers;
  readonly agents: Agents;
  readonly access: AccessTokens | undefined;
  /** Resolves when rollouts and rotations have finished. */
  readonly retired: pulumi.Output<unknown>;
}

/** Syncs the folders once the servers are healthy, and the agents too if requests go through them. */
export function createContents(
  { settings, scope }: StackContext,
  desired: DesiredState,
  { servers, agents, access, retired }: ContentsDependencies,
): pulumi.Output<void> {
  const name = `${scope.name}-contents`;
  const { connect } = servers;
  const ready = applyInPreviewToo(
    pulumi.all([servers.ready, connectsThroughAgents(settings) && agents.ready]),
    () => servers.ready,
  );

  const folders: ContentsFolder[] = [];
  const tokens: Record<string, pulumi.Output<string>> = {};
  for (const { id, app } of desired.folders) {
    const args = { desired, folder: id, connect };
    folders.push(new ContentsFolder(app ? `${name}-${app.name}` : name, args, { ...scope.opts, dependsOn: ready }));

    const token = app && access?.secrets[app.name];
    if (token) tokens[id] = token;
  }

  // Naming a component without children in `dependsOn` would not wait for it.
  const dependsOn = applyInPreviewToo(pulumi.all([ready, folders.map(({ urn }) => urn), tokens]), () => ready);
  const { secretKeys = {}, contentsSecrets = {} } = settings;
  const clusterUpdated = pulumi.all([retired, access?.tokens]);
  const args = { desired, folders, secretKeys, contentsSecrets, tokens, connect, lock: servers.lock, clusterUpdated };
  const unreadStacks = findRelatedStacksWithEsc(pulumi.getRootDirectory() || ".", pulumi.getStack(), settings);
  return new ContentsSync(name, { ...args, unreadStacks }, { ...scope.opts, dependsOn }).synced;
}

/** For a stack without folders. If it had one until now, its records would keep other stacks from deleting shared items. */
export function releaseContents(
  { scope, deployed }: StackContext,
  servers: Servers,
  retired: pulumi.Output<unknown>,
): pulumi.Output<void> {
  const { connect } = servers;

  return runAfter(retired, async () => {
    const state = await deployed;
    const owner = state && readInput(listStored(state, "Contents")[0], "owner");
    if (owner === undefined || connect === undefined) return;

    await runStep({ log: createLog() }, steps.releaseContents, `${scope.name}-contents`, await connect(), owner);
  });
}
