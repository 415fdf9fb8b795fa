import { Deployment, DeploymentOptions, openDeployment } from "../../deployment/deployment";
import { UnfinishedDeploymentError } from "../../deployment/stack";
import { collectStatus } from "../../health/collect";
import type { Status } from "../../health/evaluate";
import { formatStatus } from "../../health/format";
import { explainUnfinishedDeployment } from "../../health/cluster/server-pods";
import type { Report } from "../../report/define-report";

export function openForStatus(stack: string, options: DeploymentOptions): Promise<Deployment> {
  return openDeployment(stack, options).catch(async (cause: unknown) => {
    if (!(cause instanceof UnfinishedDeploymentError)) throw cause;
    throw new Error(await explainUnfinishedDeployment(cause, options.context), { cause });
  });
}

/** @throws if no server can be queried */
export async function reportStatus(deployment: Deployment, now?: () => Date): Promise<Report<Status>> {
  const { status, findings } = await collectStatus(deployment, { now });
  return { findings, json: status, formatText: (colours) => formatStatus(status, colours) };
}
