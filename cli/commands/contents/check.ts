// `contents check`: validates a folder without a stack, a token or a network.

import { resolve } from "path";
import { ItemRef, pathOf } from "../../../lib/consul/kinds/model";
import { DesiredState, loadDesiredState } from "../../../lib/contents/desired";
import { FolderError, readFolder } from "../../../lib/contents/folder/read";
import { formatSection } from "../../../lib/contents/format";
import { checkDefects, checkKeyNames, PlanRejectedError } from "../../../lib/contents/guards";
import { referencedSecrets } from "../../../lib/contents/secrets";
import { throwAsUsageError } from "../../framework/command";
import { formatOutput } from "../../framework/output";
import type { Report } from "../../report/define-report";

/** References to secrets stay in the values. @param name stands for the stack in messages */
export function loadWithoutStack(folder: string, name = ""): DesiredState {
  const directory = resolve(folder);
  const secretNames = readFolder(directory).items.flatMap(({ value }) => referencedSecrets(value));
  const settings = { contentsSecrets: Object.fromEntries(secretNames.map((secret) => [secret, ""])) };

  const sources = [{ id: folder, directory }];
  return loadDesiredState({ stack: name, owner: "", settings, sources, otherDirectories: [] });
}

/** Names the items that cannot be published without a stack, each with the reason. */
export function listStackOnlyItems(items: readonly (ItemRef & { readonly secret?: boolean })[]): string[] {
  return items.flatMap((item) => {
    if (item.kind !== "keys") return [`${pathOf(item)}: is not a key, so only a stack can publish it`];
    return item.secret ? [`${pathOf(item)}: refers to a stack's secret, so only that stack can publish it`] : [];
  });
}

/** Nothing is known about Consul, so every file counts as new. */
export function check(folder: string): Report {
  try {
    const desired = loadWithoutStack(folder);
    checkKeyNames(desired.items);
    checkDefects(desired, desired.items);

    const items = desired.items.length;
    const warnings = [...desired.warnings, ...listStackOnlyItems(desired.items)];
    const lines = [...formatSection("Warnings:", warnings, Infinity), `${folder}: no errors. Items checked: ${items}`];
    return { findings: [], json: { ok: true, folder, items, warnings }, formatText: () => formatOutput(lines) };
  } catch (error) {
    if (!(error instanceof FolderError || error instanceof PlanRejectedError)) throwAsUsageError(error);

    const { message } = error;
    const json = { ok: false, folder, error: message };
    return { findings: [{ status: "fail", message }], json, formatText: () => formatOutput([message]) };
  }
}
