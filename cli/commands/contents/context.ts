// Sets up what `pull`, `diff` and `push` share: a Consul client, the items that the stack's folders declare, and the
// selection of them from the command line.

import { existsSync } from "fs";
import { join, relative, resolve } from "path";
import type { ConsulClient } from "../../../lib/consul/api/client";
import {
  configuredFolders,
  DesiredState,
  FolderSource,
  loadDesiredState,
  resolveSecrets,
} from "../../../lib/contents/desired";
import { ownerOf } from "../../../lib/contents/ledger";
import type { ObserveOptions } from "../../../lib/contents/observe";
import { findRelatedContentsFolders, listRelatedStacks } from "../../../settings/loading/related-stacks";
import { formatReference } from "../../deployment/hints";
import type { Stack } from "../../deployment/stack";
import type { OperationReport } from "../../operation/steps";
import { projectDir } from "../../project/paths";
import type { Selection } from "./selection";

/** What `pull`, `diff` and `push` work with. */
export interface Context {
  readonly client: ConsulClient;
  readonly desired: DesiredState;
  readonly selection: Selection;
}

/** An action's result for one folder. */
export interface FolderResult {
  readonly status: number;
  readonly lines: readonly string[];
  readonly json: object;
}

/** Loads the stack's folders, or only the given one. The others then still protect their items from deletion. */
export function loadFolders(stack: Stack, folder: string | undefined, isPull: boolean): DesiredState {
  const { name, project, component, settings } = stack;
  const configured = configuredFolders(settings, projectDir);
  if (folder !== undefined) checkFolderArgument(folder, configured);

  // A folder that is not in the settings has its own ID, so that `pulumi up` does not delete what is pushed from it.
  const sourceAt = (directory: string): FolderSource =>
    configured.find((source) => source.directory === directory) ?? {
      id: `folder ${relative(projectDir, directory)}`,
      directory,
    };

  const defaults = configured.length > 0 ? configured : [sourceAt(resolve(projectDir, "contents", name))];
  const sources = folder === undefined ? defaults : [sourceAt(resolve(folder))];
  const otherDirectories = [
    ...configured.filter((source) => !sources.includes(source)).map(({ directory }) => directory),
    ...findRelatedContentsFolders(projectDir, name, settings),
  ];

  const owner = ownerOf(project, name, component);
  return resolveSecrets(
    loadDesiredState({
      stack: name,
      reference: formatReference(stack),
      owner,
      settings,
      sources,
      otherDirectories,
      otherStacks: listRelatedStacks(projectDir, name, settings),
      isPull,
    }),
    settings,
  );
}

/**
 * Catches a PATH that was read as a FOLDER, because it lacks `kv/`. `pull` would copy the whole store into a directory
 * of that name.
 */
function checkFolderArgument(argument: string, configured: readonly FolderSource[]): void {
  for (const { directory } of configured) {
    const suggestion = [join(argument), join("kv", argument)].find((path) => existsSync(join(directory, path)));
    if (!existsSync(argument) && suggestion !== undefined) {
      throw new Error(`${argument} is not a folder. Did you mean ${suggestion}?`);
    }
  }
}

/**
 * The options that limit a sync plan to the selected items of the loaded folders. `named` adds the items that a PATH
 * names exactly but no folder declares, which a plan reads only if they are managed or listed here.
 */
export function planScope({ desired, selection }: Context): ObserveOptions {
  return {
    isSelected: (item) => selection.includes(item) && desired.folders.some(({ id }) => id === item.folder),
    named: selection.undeclared,
  };
}

/** @param results one per folder */
export function mergeResults(results: readonly FolderResult[]): OperationReport {
  const json = results.map((result) => result.json);
  return {
    exitCode: Math.max(...results.map(({ status }) => status)),
    lines: results.flatMap(({ lines }) => lines),
    json: json.length === 1 ? json[0] : json,
  };
}
