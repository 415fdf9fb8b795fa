import { Command } from "@commander-js/extra-typings";
import type { DeploymentOptions } from "../../deployment/deployment";
import { formatExamples, Subcommand, UsageError } from "../../framework/command";
import { withPlanOptions } from "../../framework/confirm";
import { defineGroup } from "../../framework/group";
import { withDeploymentOptions, withStackArgument } from "../../framework/options";
import { defineOperation } from "../../operation/define-operation";
import { clusterCredentials } from "./credentials";
import type { RotateRequest } from "./subject";

interface ActionHelp {
  /** What is rotated. */
  readonly summary: string;
  readonly impact?: string;
}

const reloadsAgents = "Agents in Kubernetes reload, and do not restart.";

const orderOfAll = `${clusterCredentials.join(", ")} and app-tokens, in that order`;

type Action = RotateRequest["credential"];

const actions: Record<Action, ActionHelp> = {
  gossip: { summary: "the gossip encryption key", impact: reloadsAgents },
  ca: { summary: "the CA, and with it the servers' keys and certificates", impact: reloadsAgents },
  "agent-token": { summary: "the ACL tokens of the agents and the add-ons", impact: reloadsAgents },
  "management-token": { summary: "the management token, and with it the servers' own tokens" },
  "app-token": {
    summary: "the ACL token of an entry in consul:apps",
    impact: "Restarts the workloads that use its Secret.",
  },
  "app-tokens": {
    summary: "the ACL tokens of all entries in consul:apps",
    impact: "Restarts their workloads, one application at a time. On a server stack, it includes the agent stacks.",
  },
  all: {
    summary: "every credential of the stack",
    impact: `Runs ${orderOfAll}. Rejects --step. Exits with 1 while an application still needs its old token.`,
  },
};

const procedure = `Edits the stack file and runs \`pulumi up\` for each phase, on the stack of the servers and on the \
stacks of their agents. If the command is interrupted, run it again to resume.`;

const exitCodes =
  "Exit code: 0 on success, 1 if a step failed or you declined, 2 if the rotation could not start, 130 if interrupted.";

const examples = formatExamples([
  "consul-alicloud rotate gossip --stack prod",
  "consul-alicloud rotate management-token --stack prod --dry-run",
  "consul-alicloud rotate app-token orders --stack prod --yes",
  "consul-alicloud rotate ca --stack prod --step",
]);

/** @param cloud replaces the ECS API in tests */
export function createRotateCommand(cloud?: DeploymentOptions["cloud"]): Subcommand {
  return defineGroup(
    () =>
      new Command("rotate")
        .summary("rotate the gossip key, the CA or an ACL token")
        .description(`Replace a credential. ${procedure}`)
        .addHelpText("after", examples),
    (Object.keys(actions) as Action[]).map((credential) => defineRotation(credential, { cloud })),
  );
}

function defineRotation(credential: Action, overrides: DeploymentOptions): Subcommand {
  const { summary, impact = "" } = actions[credential];
  const takesName = credential === "app-token";
  const example = `consul-alicloud rotate ${credential}${takesName ? " orders" : ""} --stack prod`;

  return defineOperation(
    () =>
      withPlanOptions(withDeploymentOptions(withStackArgument(new Command(credential), takesName ? ["<name>"] : [])))
        .summary(summary)
        .description([`Rotate ${summary}. ${impact}`.trim(), procedure].join("\n\n"))
        .argument("[name]", takesName ? "the name of the application" : "")
        .option("--step", "make only the next edit and deploy nothing, for a pull request")
        .option("--json", "print JSON")
        .addHelpText("after", formatExamples([example], exitCodes)),

    ({ args: [appName], options: { step } }) => {
      if (takesName && appName === undefined) {
        throw new UsageError(
          "app-token needs the name of an application in consul:apps. For all of them, use app-tokens",
        );
      }

      if (credential === "all" && step) {
        throw new UsageError(`--step applies to one credential. Rotate ${orderOfAll}`);
      }

      const request = { credential, appName, step };
      return {
        name: `rotate ${credential} ${appName ?? ""}`.trim(),
        // --step changes only a file, which the user reviews anyway.
        isApproved: step,
        findClusters: async (deployment) => (await import("./plan")).findClusters(deployment, request),
        plan: async (deployment) => (await import("./plan")).planRotation(deployment, request),
      };
    },
    overrides,
  );
}
