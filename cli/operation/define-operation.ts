import type { Command, OptionValues } from "@commander-js/extra-typings";
import type { Deployment, DeploymentOptions } from "../deployment/deployment";
import { defineCommand, Invocation, Subcommand, throwAsUsageError } from "../framework/command";
import { resolveAndPrintStack } from "../framework/options";
import type { Operation, PlanContext, RunOptions } from "./runner";
import type { Plan } from "./steps";

/** An operation on the deployment that the command line selects. */
export interface DeploymentOperation extends Omit<Operation, "clusters" | "plan"> {
  /** Runs without confirmation, as with --yes. */
  readonly isApproved?: boolean | undefined;
  /** The clusters to lock. Default: that of the deployment's servers. */
  readonly findClusters?: (deployment: Deployment) => Promise<readonly Deployment[]>;
  /** Works out the steps that remain, and changes nothing. An error means exit code 2. */
  readonly plan: (deployment: Deployment, context: PlanContext) => Promise<Plan>;
}

type OperationOptions = OptionValues & DeploymentOptions & RunOptions & { readonly stack?: string | undefined };

/**
 * Defines a command that changes a deployment. The runner owns confirmation, the lock, Ctrl-C, --json and the exit code.
 * @param describe may reject the arguments with a UsageError, before the stack is read
 * @param overrides replace the cloud in tests
 */
export function defineOperation<Args extends unknown[], Options extends OperationOptions>(
  create: () => Command<Args, Options>,
  describe: (invocation: Invocation<Args, Options>) => DeploymentOperation,
  overrides: DeploymentOptions = {},
): Subcommand {
  return defineCommand(create, async (invocation) => {
    const { options, write } = invocation;
    const operation = describe(invocation);
    const stack = await resolveAndPrintStack(undefined, options.stack);

    const { openDeployment, openServersDeployment } = await import("../deployment/deployment");
    const { runOperation } = await import("./runner");
    const open = () => openDeployment(stack, { ...options, ...overrides });

    const { findClusters = async (deployment) => [await openServersDeployment(deployment)] } = operation;
    const selected = await open().catch(throwAsUsageError);
    const clusters = await findClusters(selected).catch(throwAsUsageError);

    // Until the lock is held, another operation can change the stack.
    const plan = async (context: PlanContext) => operation.plan(context.lock ? await open() : selected, context);

    return runOperation(
      { ...operation, clusters, plan: (context) => plan(context).catch(throwAsUsageError) },
      { ...options, yes: options.yes ?? operation.isApproved },
      write,
    );
  });
}
