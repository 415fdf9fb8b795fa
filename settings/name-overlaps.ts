// Finds the prefixes in `apps` and `logins` that reach into the names of another entry.

import { listAppServices } from "../lib/consul/acl/applications";
import { normalizeSpringServiceName } from "../lib/consul/acl/presets";
import { matchesService } from "../lib/controller/runtime/config";
import { groupBy } from "../lib/util/collections";
import type { Settings } from "./schema";

export interface Overlap {
  /** The entry that has the prefix, such as `consul:apps[shop]`. */
  readonly entry: string;
  /** Such as `services` or `kv.read`. */
  readonly field: string;
  readonly prefix: string;
  /** The other entry, such as `consul:apps[pay]`. */
  readonly owner: string;
  /** Its service or its configuration, which the prefix covers. */
  readonly name: string;
}

interface Entry {
  readonly key: string;
  readonly services: readonly string[];
  readonly kv: Readonly<Record<"read" | "write", readonly string[]>>;
}

export function findOverlaps(settings: Pick<Settings, "apps" | "logins">): Overlap[] {
  const entries = listEntries(settings);
  const findServicePrefixes = indexPrefixes(entries, (entry) => [
    ["services", entry.services.filter((service) => service.endsWith("*"))],
  ]);
  // One that ends in a slash names a whole folder on purpose, as the `config/` of a tool that publishes settings does.
  const findKeyPrefixes = indexPrefixes(entries, ({ kv }) =>
    Object.entries(kv).map(([access, prefixes]) => [`kv.${access}`, prefixes.filter((key) => !key.endsWith("/"))]),
  );

  return entries.flatMap((owner) =>
    owner.services.flatMap((service) => {
      const context = service.endsWith("*") ? `config/${service}` : `config/${service}/`;
      const keyPrefixes = findKeyPrefixes(context).filter(({ entry }) => !matchesService(entry.services, service));

      return [...findServicePrefixes(service), ...keyPrefixes]
        .filter(({ entry }) => entry.key !== owner.key)
        .map(({ entry, field, prefix }) => ({
          entry: entry.key,
          field,
          prefix,
          owner: owner.key,
          name: field === "services" ? service : context,
        }));
    }),
  );
}

/** With a preset, `services` has both the names of the configuration and those that Spring registers. */
export function listEntries({ apps = [], logins }: Pick<Settings, "apps" | "logins">): Entry[] {
  const entries = [
    ...apps.map((app) => ({ ...app, key: `consul:apps[${app.name}]`, services: listAppServices(app) })),
    ...(logins?.namespaces ?? []).map((login) => ({
      ...login,
      key: `consul:logins.namespaces[${login.namespace}]`,
      services: login.services ?? login.serviceAccounts,
    })),
  ];

  return entries.map(({ key, services, kv, preset }) => {
    const registered = preset === undefined ? [] : services.map(normalizeSpringServiceName);
    return { key, kv, services: [...new Set([...services, ...registered])] };
  });
}

/** Returns a search for the prefixes of a name. Its cost does not depend on the number of entries. */
function indexPrefixes(entries: readonly Entry[], select: (entry: Entry) => [field: string, prefixes: string[]][]) {
  const all = entries.flatMap((entry) =>
    select(entry).flatMap(([field, prefixes]) => prefixes.map((prefix) => ({ entry, field, prefix }))),
  );
  const byPrefix = groupBy(all, ({ prefix }) => prefix.replace(/\*$/, ""));

  return (name: string) => Array.from(name).flatMap((_, index) => byPrefix.get(name.slice(0, index + 1)) ?? []);
}
