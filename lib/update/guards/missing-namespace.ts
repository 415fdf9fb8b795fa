// The warning of a preview about a namespace that the update needs. policy/namespaces.ts fails a pull request for it.

const prefix = "the namespace ";
const suffix = ". Unless this program creates it, `pulumi up` fails until then";

/** @param problem such as "in consul:apps does not exist" */
export function formatNamespaceProblem(namespace: string, problem: string): string {
  return `${prefix}${namespace} ${problem}`;
}

/** @param problem from `formatNamespaceProblem` */
export function formatBlockingWarning(problem: string): string {
  return problem + suffix;
}

/** @returns the namespace, if the warning is from `formatBlockingWarning` */
export function findBlockingNamespace(warning: string): string | undefined {
  return warning.startsWith(prefix) && warning.endsWith(suffix)
    ? warning.slice(prefix.length).split(" ")[0]
    : undefined;
}
