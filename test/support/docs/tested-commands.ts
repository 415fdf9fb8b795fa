// The documented commands that the slow suites run. test/unit/docs/tested-commands.test.ts checks that these lists are
// complete, so that `npm test` reports a new command in the manual that has no test.

import { listDocumentedCommands } from "./documents";

const documented = listDocumentedCommands();

/** The `kubectl delete` commands that test/system/kubectl.test.ts sends to a real API server. */
export const kubectlDeletes = {
  daemonSet: "kubectl -n consul delete daemonset consul-client --cascade=orphan",
  agentPod: "kubectl -n consul delete pod POD-OF-ONE-NODE",
  statefulSet: "kubectl -n consul delete statefulset consul-server --cascade=foreground",
  serverClaims: "kubectl -n consul delete pvc -l app.kubernetes.io/component=server",
  namespace: "kubectl delete namespace consul",
} as const;

export function listDocumentedKubectlDeletes(): string[] {
  const deletes = documented.map(({ command }) => command).filter((command) => /^kubectl .*\bdelete /.test(command));
  // The stack does not manage nodes.
  const deletesNode = (command: string): boolean => command.startsWith("kubectl delete node ");
  const hasRunbookTest = /spec\.nodeName=NODE$|POD --(force|wait)/;

  return [...new Set(deletes)].filter((command) => !deletesNode(command) && !hasRunbookTest.test(command)).sort();
}

/** The prefixes of the `pulumi` commands that test/engine/local.test.ts runs, in order, with the options it adds. */
export const pulumiCommandGroups: readonly (readonly [string, ...string[]])[] = [
  ["pulumi stack init"],
  ["pulumi stack output"],
  ["pulumi preview"],
  ["pulumi up", "--yes"],
  ["pulumi refresh", "--yes"],
  ["pulumi config set"],
  ["pulumi state unprotect", "--yes"],
];

/** Commands for other projects (`-C`) or backends, those that are only mentioned, and `destroy` and `stack rm`, which have their own tests. */
const excludedPulumiCommand =
  /^pulumi (.*-C |cancel|destroy|login|new|package add|stack (export$|history|import|rm)|stack init$|state unprotect$|state delete)/;

/** The network example has this output. */
const networkExampleCommand = "pulumi stack output ackClusterId";

/** Lists the `pulumi` commands outside the runbooks, which have their own tests. */
export function listDocumentedPulumiCommands(): string[] {
  const commands = documented
    .filter(({ document }) => !document.startsWith("docs/runbooks/"))
    .map(({ command }) => command.replace(/ \|.*/, ""))
    .filter((command) => command.startsWith("pulumi ") && !excludedPulumiCommand.test(command))
    .filter((command) => command !== networkExampleCommand);

  return [...new Set(commands)].sort();
}
