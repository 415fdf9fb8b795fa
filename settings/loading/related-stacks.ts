import { existsSync, readdirSync } from "fs";
import { join, resolve } from "path";
import { parseDocument } from "yaml";
import { z } from "zod";
import { findStackConfigDir, readPulumiFile } from "./project-file";

/** The settings that identify the Consul cluster of a stack. */
interface ClusterSettings {
  readonly serversStack?: string | undefined;
  readonly servers?: { readonly platform?: string; readonly addresses?: readonly string[] | undefined } | undefined;
}

const optional = <T extends z.ZodType>(schema: T) => schema.optional().catch(undefined);
/** Pulumi also accepts a structured setting as JSON text. */
const structured = <T extends z.ZodType>(schema: T) =>
  optional(z.preprocess((value): unknown => (typeof value === "string" ? parseDocument(value).toJS() : value), schema));

const names = optional(z.array(z.string()));
/** What decides which keys an application or a login can read. */
const reader = z.object({
  name: optional(z.string()),
  serviceAccounts: names,
  services: names,
  preset: optional(z.string()),
  policy: optional(z.string()),
  kv: optional(z.object({ read: names, write: names })),
});

/** Lenient: another stack's invalid or encrypted settings must not fail this stack. */
const otherSettings = z.object({
  serversStack: optional(z.string()),
  servers: structured(z.object({ addresses: optional(z.array(z.string())) })),
  contents: optional(z.string()),
  apps: structured(z.array(reader.extend({ contents: optional(z.string()) }))),
  logins: structured(z.object({ namespaces: z.array(reader) })),
});

type OtherStack = z.output<typeof otherSettings> & { readonly name: string; readonly usesEsc: boolean };

/** The project's other stacks that use the same Consul servers. */
export function listRelatedStacks(projectDir: string, stack: string, settings: ClusterSettings): OtherStack[] {
  return listOtherStacks(projectDir, stack).filter((other) => sharesServers(other, stack, settings));
}

/**
 * The contents folders that the project's other stack files declare for the same Consul servers. A key that moves to
 * one of them must survive, whichever stack is deployed first.
 */
export function findRelatedContentsFolders(projectDir: string, stack: string, settings: ClusterSettings): string[] {
  return listRelatedStacks(projectDir, stack, settings)
    .flatMap((other) => [other, ...(other.apps ?? [])])
    .flatMap(({ contents }) => (contents === undefined ? [] : resolve(projectDir, contents)));
}

/** The project's other stacks whose ESC environments may declare folders for the same Consul servers. */
export function findRelatedStacksWithEsc(projectDir: string, stack: string, settings: ClusterSettings): string[] {
  const mayShareServers = (other: OtherStack): boolean =>
    (other.servers ?? other.serversStack) === undefined || sharesServers(other, stack, settings);

  return listOtherStacks(projectDir, stack)
    .filter((other) => other.usesEsc && mayShareServers(other))
    .map(({ name }) => name);
}

/** The stacks whose stack files declare a contents folder. */
export function findStacksWithFolder(projectDir: string, folder: string): string[] {
  const isFolder = ({ contents }: Pick<OtherStack, "contents">): boolean =>
    contents !== undefined && resolve(projectDir, contents) === resolve(folder);

  return listOtherStacks(projectDir, "")
    .filter((stack) => [stack, ...(stack.apps ?? [])].some(isFolder))
    .map(({ name }) => name);
}

function listOtherStacks(projectDir: string, stack: string): OtherStack[] {
  const directory = findStackConfigDir(projectDir);
  if (!existsSync(directory)) return [];

  return readdirSync(directory).flatMap((file) => {
    const name = /^Pulumi\.(.+)\.(ya?ml|json)$/.exec(file)?.[1];
    return name === undefined || name === stack ? [] : readOtherStack(name, join(directory, file));
  });
}

function sharesServers(other: OtherStack, stack: string, settings: ClusterSettings): boolean {
  const cluster = clusterIdentifiers(stack, settings);
  return clusterIdentifiers(other.name, other).some((id) => cluster.includes(id));
}

/** The addresses of existing servers, or else the name of the stack that manages the servers. */
function clusterIdentifiers(stack: string, { serversStack, servers }: ClusterSettings): readonly string[] {
  return servers?.addresses ?? [serversStack?.split("/").at(-1) ?? stack];
}

function readOtherStack(name: string, file: string): OtherStack {
  try {
    const { config, environment } = readPulumiFile(file);
    const entries = Object.entries((config ?? {}) as Record<string, unknown>).map(([key, value]) => [
      key.replace(/^consul:/, ""),
      value,
    ]);
    return { ...otherSettings.parse(Object.fromEntries(entries)), name, usesEsc: Boolean(environment) };
  } catch (cause) {
    throw new Error(`cannot check ${file} for keys that moved to that stack: ${(cause as Error).message}`, { cause });
  }
}
