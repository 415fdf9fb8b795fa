// Finds the folders of Spring configuration that an application's token may not read, as with another `profile-separator`.
// It does not ask the caches, so that it also works before they are upgraded, and without them.

import { getSpringPermissions } from "../../../lib/consul/acl/presets";
import { findLevel, parsePolicy, Rule } from "../../../lib/consul/acl/rules";
import { ConsulClient, getAll } from "../../../lib/consul/api/client";
import { matchesService } from "../../../lib/consul/service-patterns";
import { escapeControlCharacters } from "../../../lib/util/escape";
import { formatNames } from "../../../lib/util/names";
import { listEntries } from "../../../settings/warnings/name-overlaps";
import type { Deployment } from "../../deployment/deployment";

type Entry = ReturnType<typeof listEntries>[number];

const sharedContext = "application";
const maxListed = 25;

/** Never rejects. */
export async function queryHiddenFolders(
  stacks: readonly Pick<Deployment, "settings">[],
  consul: ConsulClient,
): Promise<string[]> {
  const entries = stacks.flatMap(({ settings }) => listEntries(settings));
  if (entries.length === 0) return [];

  try {
    const [keys = [], catalog = {}] = await getAll(consul.send, ["kv/config/?keys&separator=/", "catalog/services"]);
    const folders = (keys as string[]).filter((key) => key.endsWith("/"));
    const found = findHiddenFolders(entries, folders, Object.keys(catalog as object));

    const omitted = found.splice(maxListed).length;
    return omitted > 0 ? [...found, `${omitted} more folders in config/ are hidden from their applications`] : found;
  } catch (error) {
    return [`cannot check whether applications may read their configuration: ${(error as Error).message}`];
  }
}

function findHiddenFolders(
  entries: readonly Entry[],
  folders: readonly string[],
  catalog: readonly string[],
): string[] {
  const names = [sharedContext, ...catalog, ...entries.flatMap(({ services }) => services)];

  return folders.flatMap((folder) => {
    // An entry need not list the name under which Spring reads, as with a login for a whole namespace.
    const contexts = listContexts(folder, names);
    const readers = entries.filter((entry) =>
      contexts.some((context) => matchesService(entry.services, context) || mayRead(entry, `config/${context}/`)),
    );

    const denied = readers.filter((entry) => !mayRead(entry, folder)).map(({ key }) => key);
    if (denied.length === 0) return [];

    const quoted = escapeControlCharacters(JSON.stringify(folder), "");
    return (
      `${quoted} has keys that ${formatNames(denied)} may not read. If a Spring service there asks for this folder, ` +
      `add ${quoted} to its kv.read. Otherwise it fails to start through the cache, or starts without these values`
    );
  });
}

/** The names that the folder may have without a profile, from the longest known one: `orders-api` is no profile of `orders`. */
function listContexts(folder: string, names: readonly string[]): string[] {
  const name = folder.slice("config/".length, -1);
  const starts = [...name.matchAll(/[^A-Za-z0-9]|$/g)].map(({ index }) => name.slice(0, index));
  const longestKnown = starts.findLastIndex((start) => matchesService(names, start));
  return starts.slice(Math.max(longestKnown, 0));
}

function mayRead({ services, preset, kv, policy = "" }: Entry, folder: string): boolean {
  const prefixes = [...kv.read, ...kv.write, ...(preset ? getSpringPermissions(services).prefixes : [])];
  const rules = prefixes.map((name): Rule => ({ resource: "key_prefix", name, fields: { policy: "read" } }));

  const level = findLevel([...rules, ...parsePolicy(policy)], { resource: "key", name: `${folder}data` }, "policy");
  return level !== undefined && level !== "deny";
}
