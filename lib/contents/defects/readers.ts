// Finds Spring configuration in a folder that no application may read, such as a misspelled one.

import { getSpringPermissions } from "../../consul/acl/presets";

/** An entry of consul:apps, or of consul:logins. */
interface Reader {
  readonly name?: string | undefined;
  readonly serviceAccounts?: readonly string[] | undefined;
  readonly services?: readonly string[] | undefined;
  readonly preset?: string | undefined;
  readonly policy?: string | undefined;
  readonly kv?: Partial<Record<"read" | "write", readonly string[] | undefined>> | undefined;
}

export interface ReaderSettings {
  readonly apps?: readonly Reader[] | undefined;
  readonly logins?: { readonly namespaces: readonly Reader[] } | undefined;
}

/**
 * Returns a function that gives the warning for a key, if it has one. Without `preset: spring` in any of the stacks,
 * nothing is known about the keys below config/.
 */
export function createReaderCheck(stacks: readonly ReaderSettings[]): (key: string) => string | undefined {
  const readers = stacks.flatMap(({ apps = [], logins }) => [...apps, ...(logins?.namespaces ?? [])]);
  const names = readers.flatMap(({ name, serviceAccounts = [], services = [], preset }) => {
    if (preset !== "spring") return [];
    return services.length > 0 ? services : (name ?? serviceAccounts);
  });

  const { prefixes, keys } = getSpringPermissions(names);
  const granted = [...prefixes, ...keys, ...readers.flatMap(listOwnPrefixes)];

  return (key) => {
    const context = /^config\/([^/]+)\/./.exec(key)?.[1];
    const isUnread = names.length > 0 && !granted.some((prefix) => key.startsWith(prefix));
    if (context === undefined || !isUnread) return undefined;

    const service = ["application", ...names].findLast((name) => context.startsWith(`${name}-`));
    const fix =
      service === undefined
        ? "Check the name, or add the folder to an application's kv.read"
        : `For a profile, use config/${service},${context.slice(service.length + 1)}/`;
    return `no entry of consul:apps or consul:logins can read config/${context}/. ${fix}`;
  };
}

/** Any string of a policy with rules for keys counts. It is not parsed, because another stack's may be invalid. */
function listOwnPrefixes({ kv: { read = [], write = [] } = {}, policy = "" }: Reader): string[] {
  const strings = /key/i.test(policy) ? Array.from(policy.matchAll(/"([^"]*)"/g), ([, text = ""]) => text) : [];
  return [...read, ...write, ...strings];
}
