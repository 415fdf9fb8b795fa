import {
  configuredFolders,
  ContentsSettings,
  DesiredState,
  loadDesiredState,
  resolveSecrets,
} from "../../../lib/contents/desired";
import { ownerOf } from "../../../lib/contents/ledger";
import { findRelatedContentsFolders, listRelatedStacks } from "../../../settings/loading/related-stacks";

export type StackSettings = ContentsSettings<string> & { readonly serversStack?: string };

/** Loads a stack's folders from a project directory, as `pulumi up` does. */
export function loadStack(project: string, stack: string, settings: StackSettings): DesiredState {
  const sources = configuredFolders(settings, project);
  const otherDirectories = findRelatedContentsFolders(project, stack, settings);
  const otherStacks = listRelatedStacks(project, stack, settings);
  return resolveSecrets(
    loadDesiredState({ stack, owner: ownerOf("consul", stack), settings, sources, otherDirectories, otherStacks }),
    settings,
  );
}

/** An application whose folder has its name. */
export function app(name: string, prefix = "config/"): NonNullable<StackSettings["apps"]>[number] {
  return { name, contents: name, kv: { write: [prefix] } };
}
