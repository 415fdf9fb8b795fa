import { Argument, Command } from "@commander-js/extra-typings";
import type { TransportOptions } from "../../deployment/server-transport";
import type { StackOptions } from "../../deployment/stack";
import { defineCommand, formatExamples, Subcommand, throwAsUsageError, UsageError } from "../../framework/command";
import { withPlanOptions } from "../../framework/confirm";
import { resolveStack, withDeploymentOptions } from "../../framework/options";
import type { LockedCluster } from "../../operation/cluster-lock";
import { credentials } from "./phases";

const description = `Replace a credential. Edits the stack file and runs \`pulumi up\` for each phase, on the stack \
of the servers and on the stacks of their agents. If it is interrupted, run it again to resume. The first three \
credentials restart every agent, and HTTP lookups on a node fail while its agent restarts.

  gossip             the gossip encryption key
  ca                 the CA, and with it the servers' certificates
  agent-token        the ACL token of the agents
  management-token   the management token, and with it the servers' own tokens
  app-token NAME     the ACL token of an entry in consul:apps. Restarts the workloads that use its Secret`;

const examples = formatExamples(
  [
    "consul-alicloud rotate gossip --stack prod",
    "consul-alicloud rotate management-token --stack prod --dry-run",
    "consul-alicloud rotate app-token orders --stack prod --yes",
    "consul-alicloud rotate ca --stack prod --step",
  ],
  "Exit code: 0 on success, 1 if a step failed or you declined, 2 if the rotation could not start, 130 if interrupted.",
);

/** @param cloud replaces the ECS API in tests */
export function createRotateCommand(cloud?: TransportOptions["cloud"]): Subcommand {
  return defineCommand(
    () =>
      withPlanOptions(withDeploymentOptions(new Command("rotate")))
        .summary("rotate the gossip key, the CA or an ACL token")
        .description(description)
        .addArgument(new Argument("<credential>", "what to rotate").choices(credentials))
        .argument("[name]", "for app-token: the name of the application")
        .option("--step", "make only the next edit and deploy nothing, for a pull request")
        .option("--json", "print JSON")
        .addHelpText("after", examples),

    async ({ args: [credential, name], options, write }) => {
      if (credential === "app-token" && name === undefined) {
        throw new UsageError("app-token needs the name of an application in consul:apps");
      }
      if (credential !== "app-token" && name !== undefined) {
        throw new UsageError(`unexpected argument ${name}. To select a stack, pass --stack ${name}`);
      }

      const stack = await resolveStack(undefined, options.stack);
      const [{ runOperation }, { planRotation }] = await Promise.all([
        import("../../operation/runner"),
        import("./plan"),
      ]);
      const rotateOptions = { ...options, cloud };
      const plan = () => planRotation(stack, credential, name ?? "", rotateOptions).catch(throwAsUsageError);

      // --step changes only a file, which the user reviews anyway.
      const clusters = options.step ? [] : await findClusters(stack, name, rotateOptions).catch(throwAsUsageError);
      const operation = { name: ["rotate", credential, name ?? ""].join(" ").trim(), clusters, plan };
      return runOperation(operation, { ...options, yes: options.yes ?? options.step ?? false }, write);
    },
  );
}

async function findClusters(
  stackName: string,
  appName: string | undefined,
  options: StackOptions & TransportOptions,
): Promise<LockedCluster[]> {
  const [{ readStack }, { readServersStack }] = await Promise.all([
    import("../../deployment/stack"),
    import("../../deployment/servers-stack"),
  ]);
  const stack = await readStack(stackName, options);

  // For a ConsulCluster, the command only prints the edits.
  if (stack.component !== undefined) return [];

  // The stack of an application rotates its token without the servers' stack, which may be in another project.
  const hasApp = stack.settings.apps?.some(({ name }) => name === appName) === true;
  return [{ stack: hasApp ? stack : await readServersStack(stack), options }];
}
