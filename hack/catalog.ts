import { UsageError } from "../cli/framework/command";
import { formatTable } from "../cli/framework/output";

/**
 * Selects the named entries of a catalog, or all of them if none is named.
 * @param kind what an entry is, for the error message
 * @throws UsageError if a name is not in the catalog
 */
export function selectEntries<T>(
  kind: string,
  catalog: Readonly<Record<string, T>>,
  names: readonly string[],
): [string, T][] {
  const unknown = names.filter((name) => !Object.hasOwn(catalog, name));
  if (unknown.length > 0) {
    throw new UsageError(`unknown ${kind} ${unknown.join(", ")}. Choose from: ${Object.keys(catalog).join(", ")}`);
  }
  return Object.entries(catalog).filter(([name]) => names.length === 0 || names.includes(name));
}

/** Lists the entries of a catalog for a help page. */
export function formatCatalog(catalog: Readonly<Record<string, { readonly title: string }>>): string {
  return formatTable(Object.entries(catalog).map(([name, { title }]) => [`  ${name}`, title])).join("\n");
}
