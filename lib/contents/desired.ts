// Loads and validates the desired state: the items that a stack declares in its folders and in consul:secretKeys. Its
// `owner` is the stack's ID in the ledger.

import { existsSync } from "fs";
import { relative, resolve } from "path";
import { listAppServices } from "../consul/acl/applications";
import { getSpringPermissions } from "../consul/acl/presets";
import { exportsEntryName, failoverQueryName, Peer } from "../peering/model";
import { findDefects } from "./defects";
import { createReaderCheck, ReaderSettings } from "./defects/readers";
import { findAlteredSecret } from "./defects/references";
import type { DefectContext } from "./defects/types";
import { Checkout, gitIgnoredMessage, inspectCheckout } from "./folder/git";
import { isReserved } from "./folder/ignore";
import { checkValueSize, lintItem } from "./folder/lint";
import { Folder, FolderError, readFolder } from "./folder/read";
import { DeclaredItem, FileItem, idOf, ItemRef, pathOf, Value } from "../consul/kinds/model";
import { findSecretFields } from "./mask";
import { insertSecrets, isSecretReference, referencedSecrets } from "./secrets";

/** The settings that affect contents. */
export interface ContentsSettings<Secret = unknown> {
  readonly environment?: string | undefined;
  readonly datacenter?: string | undefined;
  readonly contents?: string | undefined;
  readonly secretKeys?: Readonly<Record<string, Secret>> | undefined;
  readonly contentsSecrets?: Readonly<Record<string, Secret>> | undefined;
  readonly contentsAllowDeletions?: number | undefined;
  readonly peers?: readonly Peer[] | undefined;
  readonly logins?: ReaderSettings["logins"];
  readonly apps?:
    | readonly {
        readonly name: string;
        readonly contents?: string | undefined;
        readonly services?: readonly string[];
        readonly preset?: "spring" | undefined;
        readonly policy?: string | undefined;
        readonly kv: { readonly read?: readonly string[]; readonly write: readonly string[] };
      }[]
    | undefined;
}

export interface FolderSource {
  /** Identifies the folder in the ledger and in messages. It does not change if the directory moves. */
  readonly id: string;
  readonly directory: string;
  /** The application that the folder belongs to, and its kv.write. */
  readonly app?: { readonly name: string; readonly prefixes: readonly string[] };
}

export interface StackFolder extends FolderSource, Folder {
  /** Undefined for `pull`. */
  readonly checkout: Checkout | undefined;
}

/** Everything that one stack declares. */
export interface DesiredState {
  readonly stack: string;
  /** The stack as a suggested command must name it. Default: `stack`. */
  readonly reference?: string | undefined;
  readonly owner: string;
  readonly folders: readonly StackFolder[];
  readonly items: readonly DeclaredItem[];
  /** The folder of each item, by ID, that another stack of the same cluster declares. These are never deleted. */
  readonly elsewhere: ReadonlyMap<string, string>;
  readonly allowedDeletions: number;
  /** The values of the stack's secrets, for masking. Empty before `resolveSecrets`. */
  readonly secrets: readonly string[];
  readonly warnings: readonly string[];
  /** By ID, a warning that applies only when the item is created. An existing one may have readers with other tokens. */
  readonly warningsIfNew: ReadonlyMap<string, string>;
  /** By ID, why an item would not work. It is not written, but may stay as it is. Complete after `resolveSecrets`. */
  readonly defects: ReadonlyMap<string, string>;
}

/** The ID of the folder that consul:contents names, as opposed to an application's folder. */
export const mainFolder = "consul:contents";

export function configuredFolders({ contents, apps = [] }: ContentsSettings, projectDir: string): FolderSource[] {
  const appFolders = apps.flatMap(({ name, contents, kv }) => {
    if (contents === undefined) return [];
    return [{ id: `app ${name}`, directory: resolve(projectDir, contents), app: { name, prefixes: kv.write } }];
  });
  return contents === undefined
    ? appFolders
    : [{ id: mainFolder, directory: resolve(projectDir, contents) }, ...appFolders];
}

export interface LoadArgs extends Pick<DesiredState, "stack" | "reference" | "owner"> {
  readonly settings: ContentsSettings;
  readonly sources: readonly FolderSource[];
  /** The directories of the cluster's other folders. */
  readonly otherDirectories: readonly string[];
  /** The cluster's other stacks, whose applications may read this stack's keys. */
  readonly otherStacks?: readonly ReaderSettings[];
  /** For `pull`, which creates folders and reports ignored files itself. */
  readonly isPull?: boolean;
  /** For a unit test, which syncs nothing and must start no process. */
  readonly skipsGit?: boolean;
}

/** Reads and validates all folders. Secrets are not inserted yet, because they may be unknown in a preview. */
export function loadDesiredState({
  stack,
  reference,
  owner,
  settings,
  sources,
  otherDirectories,
  otherStacks = [],
  isPull,
  skipsGit,
}: LoadArgs): DesiredState {
  const items = new Map<string, DeclaredItem>();
  const warnings: string[] = [];
  const defects = new Map<string, string>();
  const warningsIfNew = new Map<string, string>();
  const context = buildDefectContext(settings);
  const checkReaders = createReaderCheck([settings, ...otherStacks]);
  const inspect = skipsGit ? (): Checkout => ({ ignored: [], missing: [] }) : inspectCheckout;

  const folders = sources.map((source) => {
    const content = readFolder(source.directory);
    const files = content.items.map(({ file }) => file);
    const checkout = isPull ? undefined : inspect(source.directory, files);
    const folder = { ...source, ...content, checkout };
    const errors = [...folder.errors, ...checkoutErrors(folder)];

    for (const item of declaredItems(folder, settings)) {
      const error = validateItem(item, folder, items.get(idOf(item)), settings);
      if (error !== undefined) errors.push(`${item.file ?? pathOf(item)}: ${error}`);
      items.set(idOf(item), item);
    }
    if (errors.length > 0) throw new FolderError(`${source.id} (${source.directory})`, errors);

    if (checkout?.problem !== undefined) warnings.push(`${relative(".", source.directory)}: ${checkout.problem}`);
    const checked = listCheckedItems(folder);
    const found = checked.flatMap((item) =>
      findDefects(item, context).map(({ message, isUncertain }) => {
        if (!isUncertain) defects.set(idOf(item), `${item.file}: ${message}`);
        return `${item.file}: ${message}`;
      }),
    );
    for (const warning of [...folder.warnings, ...found, ...checked.flatMap(lintItem)]) {
      warnings.push(`${relative(".", source.directory)}/${warning}`);
    }
    for (const item of checked.filter(({ kind }) => kind === "keys")) {
      const warning = checkReaders(item.name);
      if (warning !== undefined) warningsIfNew.set(idOf(item), `${item.file}: ${warning}`);
    }
    return folder;
  });

  // Errors in another stack's folder are reported when that stack is deployed.
  const elsewhere = new Map(
    otherDirectories.flatMap((directory) =>
      readFolder(directory).ids.map((id) => [id, relative(".", directory)] as const),
    ),
  );
  const allowedDeletions = settings.contentsAllowDeletions ?? 0;
  return {
    stack,
    reference,
    owner,
    folders,
    items: [...items.values()],
    elsewhere,
    allowedDeletions,
    secrets: [],
    warnings,
    warningsIfNew,
    defects,
  };
}

const overlapsProfileFiles = (prefix: string): boolean =>
  prefix.startsWith("config/application-") || "config/application-".startsWith(prefix);

function buildDefectContext({
  environment,
  datacenter,
  apps = [],
  contentsSecrets = {},
}: ContentsSettings): DefectContext {
  const names = apps.flatMap(({ name, preset, services = [] }) =>
    preset === "spring" ? listAppServices({ name, preset, services }) : [],
  );
  const { prefixes, keys } = names.length > 0 ? getSpringPermissions(names) : { prefixes: [], keys: [] };

  return {
    environment,
    datacenter,
    apps: apps.map(({ name, services = [], preset, policy, kv: { read = [], write } }) => ({
      services: [name, ...services],
      hasPreset: preset === "spring",
      canRead: (key) => policy !== undefined || [...read, ...write].some((prefix) => key.startsWith(prefix)),
      canReadProfileFiles: policy !== undefined || [...read, ...write].some(overlapsProfileFiles),
    })),
    secretNames: Object.keys(contentsSecrets),
    isReadBySpring: (key) => [...prefixes, ...keys].some((prefix) => key.startsWith(prefix)),
  };
}

/** A `!` line in the ignore file states that an item is meant as it is. */
function listCheckedItems({ items, ignore }: Folder): FileItem[] {
  return items.filter((item) => !ignore.isIncluded(item.file) && !ignore.isIncluded(pathOf(item)));
}

function checkoutErrors({ directory, checkout, ignore }: StackFolder): string[] {
  if (checkout === undefined) return [];
  if (!existsSync(directory)) return ["there is no such folder. Git does not keep an empty one: add a .gitkeep file"];

  const missing = checkout.missing.filter(({ path }) => !ignore.isListed(`${path}/`));
  return [
    ...checkout.ignored.map((file) => `${file}: ${gitIgnoredMessage}`),
    ...missing.map(({ path, message }) => `${path}: ${message}`),
  ];
}

function declaredItems(folder: StackFolder, { secretKeys = {} }: ContentsSettings): DeclaredItem[] {
  const fromSettings = Object.keys(folder.app ? {} : secretKeys)
    .map((name) => ({ kind: "keys", name, value: "", secret: true }) as const)
    .filter((item) => isReserved(item) || !folder.ignore.isListed(pathOf(item)));
  return [...fromSettings, ...folder.items].map((item) => ({ ...item, folder: folder.id }));
}

function validateItem(
  item: DeclaredItem,
  { app }: FolderSource,
  duplicate: DeclaredItem | undefined,
  { contentsSecrets = {}, peers }: ContentsSettings,
): string | undefined {
  if (isReserved(item)) return "this key is reserved for consul-alicloud";
  if (duplicate) {
    const source = duplicate.file === undefined ? "consul:secretKeys" : duplicate.folder;
    return `also declared in ${source}. Keep one of the two`;
  }
  if (app && item.kind !== "keys") return "an application's folder can contain only keys";
  if (app && !app.prefixes.some((prefix) => item.name.startsWith(prefix))) {
    return `outside the application's kv.write (${app.prefixes.join(", ") || "empty"})`;
  }

  const collision = findPeersCollision(item, peers);
  if (collision !== undefined) return collision;

  const missing = item.secret
    ? referencedSecrets(item.value).find((name) => !Object.hasOwn(contentsSecrets, name))
    : undefined;
  if (missing === undefined) return undefined;
  return `unknown secret. Run: pulumi config set --secret --path 'consul:contentsSecrets["${missing}"]'`;
}

function findPeersCollision(item: ItemRef, peers: ContentsSettings["peers"]): string | undefined {
  if (peers === undefined) return undefined;

  const isExportsEntry = idOf(item) === idOf({ kind: "entries", name: exportsEntryName });
  if (isExportsEntry && peers.some(({ exportedServices }) => exportedServices.length > 0)) {
    return (
      "consul:peers also writes this entry, and a cluster has only one. " +
      "Move its services to `exportedServices` in consul:peers and delete it here, or remove every `exportedServices`"
    );
  }

  const isFailoverQuery = idOf(item) === idOf({ kind: "queries", name: failoverQueryName });
  return isFailoverQuery ? "consul:peers also writes a query with this name. Rename this one" : undefined;
}

export type SecretValues = Pick<ContentsSettings<string>, "secretKeys" | "contentsSecrets">;

export function resolveItem(item: DeclaredItem, { secretKeys = {}, contentsSecrets = {} }: SecretValues): DeclaredItem {
  if (!item.secret) return item;

  const isFromSecretKeys = item.file === undefined;
  const value = isFromSecretKeys
    ? (secretKeys[item.name] ?? item.value)
    : (insertSecrets(item.value, contentsSecrets) as Value);
  if (typeof value === "string") checkValueSize(Buffer.byteLength(value), pathOf(item));

  // A value that is nothing but a secret has no part to show.
  const { value: template } = item;
  const isDocument = !isFromSecretKeys && typeof template === "string" && !isSecretReference(template.trim());
  return { ...item, value, secretFields: isDocument ? findSecretFields(template, contentsSecrets) : undefined };
}

export function secretsOf({ secretKeys = {}, contentsSecrets = {} }: SecretValues): string[] {
  return [...Object.values(secretKeys), ...Object.values(contentsSecrets)];
}

export function resolveSecrets(desired: DesiredState, values: SecretValues): DesiredState {
  const defects = new Map(desired.defects);
  for (const item of desired.folders.flatMap(listCheckedItems)) {
    const message = findAlteredSecret(item, values.contentsSecrets ?? {});
    if (message !== undefined) defects.set(idOf(item), `${item.file}: ${message}`);
  }

  const items = desired.items.map((item) => resolveItem(item, values));
  return { ...desired, items, defects, secrets: secretsOf(values) };
}

/** The folder that an undeclared item belongs in: that of an application that may write it, or else the main one. */
export function folderFor(folders: readonly StackFolder[], { kind, name }: ItemRef): StackFolder | undefined {
  const appFolder = folders.find(
    ({ app }) => kind === "keys" && app?.prefixes.some((prefix) => name.startsWith(prefix)),
  );
  return appFolder ?? folders.find(({ app }) => !app);
}

/** Why a managed item that is no longer declared stays in Consul. Undefined if it is to be deleted. */
export function reasonToRelease(
  { folders }: DesiredState,
  item: ItemRef & Pick<DeclaredItem, "folder" | "file">,
): string | undefined {
  const folder = folders.find(({ id }) => id === item.folder);
  if (!folder) return "its folder is not in the stack's settings";
  if (!folderFor([folder], item)) return "outside the application's kv.write";
  if (isReserved(item)) return "reserved for consul-alicloud";

  const isFileIgnored = folder.ignoredIds.has(idOf(item)) || folder.ignore.isListed(item.file ?? pathOf(item));
  return folder.ignore.reasonFor(pathOf(item)) ?? (isFileIgnored ? "its file is ignored" : undefined);
}
