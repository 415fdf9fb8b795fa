// Finds the prefixes in `apps` and `logins` that reach into the names of another entry.

import { listAppServices, listWritableServices } from "../../lib/consul/acl/applications";
import { normalizeSpringServiceName } from "../../lib/consul/acl/presets";
import { matchesService } from "../../lib/consul/service-patterns";
import type { Settings } from "../schema";

export interface Overlap {
  /** The entry that has the prefix, such as `consul:apps[shop]`. */
  readonly entry: string;
  /** Such as `services` or `kv.read`. */
  readonly field: string;
  readonly prefix: string;
  /** The other entry, such as `consul:apps[pay]`. */
  readonly owner: string;
  /** Its service or its keys, which the prefix covers. */
  readonly name: string;
}

interface Entry {
  readonly key: string;
  /** The application's name, or the login's namespace. */
  readonly name: string;
  /** With a preset, both the names of the configuration and those that Spring registers. */
  readonly services: readonly string[];
  /** The preset's NAME-management. */
  readonly managementServices: readonly string[];
  readonly kv: Readonly<Record<"read" | "write", readonly string[]>>;
  readonly policy?: string | undefined;
  readonly preset?: string | undefined;
}

interface Prefix {
  readonly entry: Entry;
  readonly field: string;
  readonly prefix: string;
}

/** Prefixes by their text, so that the cost of a search does not depend on the number of entries. */
type Index = ReadonlyMap<string, readonly Prefix[]>;

/** What ends a name in a key. A comma precedes a Spring profile, and a dot the extension of a file. */
const separator = /[/,.]/;

export function findOverlaps(settings: Pick<Settings, "apps" | "logins">): Overlap[] {
  const entries = listEntries(settings);
  // Consul's catalog ignores case, so an instance of Pay-ledger gets the calls for pay-ledger. KV does not.
  const services = Map.groupBy(entries.flatMap(listServicePrefixes), ({ prefix }) => prefix.slice(0, -1).toLowerCase());
  const keys = Map.groupBy(entries.flatMap(listKeyPrefixes), ({ prefix }) => prefix);

  return entries.flatMap((owner) =>
    [...findOverServices(owner, services), ...findOverConfiguration(owner, keys), ...findOverKeys(owner, keys)]
      .filter(({ entry }) => entry.key !== owner.key)
      .map(({ entry, ...overlap }) => ({ ...overlap, entry: entry.key, owner: owner.key })),
  );
}

export function listEntries({ apps = [], logins }: Pick<Settings, "apps" | "logins">): Entry[] {
  const entries = [
    ...apps.map((app) => ({ ...app, key: `consul:apps[${app.name}]`, services: listAppServices(app) })),
    ...(logins?.namespaces ?? []).map((login) => ({
      ...login,
      key: `consul:logins.namespaces[${login.namespace}]`,
      name: login.namespace,
      services: login.services ?? login.serviceAccounts,
    })),
  ];

  return entries.map((entry) => {
    const registered = entry.preset === undefined ? [] : entry.services.map(normalizeSpringServiceName);
    const services = new Set([...entry.services, ...registered]);
    const managementServices = listWritableServices(entry).filter((service) => !services.has(service));
    const { key, name, kv, policy, preset } = entry;
    return { key, name, kv, policy, preset, services: [...services], managementServices };
  });
}

function listServicePrefixes(entry: Entry): Prefix[] {
  return entry.services.filter((name) => name.endsWith("*")).map((prefix) => ({ entry, field: "services", prefix }));
}

function listKeyPrefixes(entry: Entry): Prefix[] {
  return Object.entries(entry.kv).flatMap(([access, prefixes]) =>
    prefixes.map((prefix) => ({ entry, field: `kv.${access}`, prefix })),
  );
}

/** Every beginning of a name, and the name itself. */
const listStarts = (name: string): string[] => name.split("").map((_, index) => name.slice(0, index + 1));

const withName = (name: string) => (prefix: Prefix) => ({ ...prefix, name });

function findOverServices(owner: Entry, index: Index) {
  const find = (name: string) =>
    listStarts(name.toLowerCase())
      .flatMap((start) => index.get(start) ?? [])
      .map(withName(name));
  const overlaps = owner.services.flatMap(find);

  // A prefix that covers NAME need not be reported for NAME-management too.
  const reported = new Set(overlaps.map(({ prefix }) => prefix));
  return [...overlaps, ...owner.managementServices.flatMap(find).filter(({ prefix }) => !reported.has(prefix))];
}

/** A folder in config/ is named on purpose, as by a tool that publishes settings. */
function findOverConfiguration(owner: Entry, index: Index) {
  return owner.services.flatMap((service) => {
    const context = service.endsWith("*") ? `config/${service}` : `config/${service}/`;
    return listStarts(context)
      .filter((start) => !start.endsWith("/"))
      .flatMap((start) => index.get(start) ?? [])
      .filter(({ entry }) => !matchesService(entry.services, service))
      .map(withName(context));
  });
}

/** A prefix that equals another entry's, or lies inside it, shares those keys on purpose. */
function findOverKeys(owner: Entry, index: Index) {
  const isConfiguration = (key: string): boolean =>
    key.startsWith("config/") && matchesService(owner.services, key.split(/[/,]/)[1] ?? "");
  const keys = [...new Set([...owner.kv.read, ...owner.kv.write])].filter((key) => !isConfiguration(key));

  return keys.flatMap((key) =>
    listStarts(key)
      .flatMap((start) => {
        const prefixes = index.get(start) ?? [];
        const rest = key.slice(start.length).split(separator);
        const head = start.split(separator).at(-1) ?? "";

        // Such as state/ over state/pay/ of pay. A folder that several entries list is a shared one.
        if (head === "") {
          const isShared = start.startsWith("config/") || prefixes.some(({ entry }) => entry !== prefixes[0]?.entry);
          return !isShared && rest.some((name) => hasName(owner, name)) ? prefixes : [];
        }

        // Such as secrets/pay over secrets/payroll/.
        const [tail = ""] = rest;
        return tail === "" ? [] : prefixes.filter(({ entry }) => !hasName(entry, head + tail));
      })
      .map(withName(key)),
  );
}

function hasName(entry: Entry, name: string): boolean {
  return name === entry.name || matchesService(entry.services, name);
}
