import { Deployment, DeploymentOptions, openDeployment, openServersDeployment } from "../../deployment/deployment";
import { UnfinishedDeploymentError } from "../../deployment/stack";
import { queryCaches } from "../../health/cache";
import { queryControllers } from "../../health/controller";
import { evaluateHealth, Status } from "../../health/evaluate";
import { formatStatus } from "../../health/format";
import { queryInjection } from "../../health/injection";
import { queryServers } from "../../health/query";
import { queryRemovedNodes } from "../../health/removed-nodes";
import { queryRegistrations } from "../../health/query-registrations";
import { describeRecoveryPoint, queryReplica } from "../../health/replica";
import { explainUnfinishedDeployment, queryServerRollout } from "../../health/server-pods";
import type { Report } from "../../report/define-report";

export function openForStatus(stack: string, options: DeploymentOptions): Promise<Deployment> {
  return openDeployment(stack, options).catch(async (cause: unknown) => {
    if (!(cause instanceof UnfinishedDeploymentError)) throw cause;
    throw new Error(await explainUnfinishedDeployment(cause, options.context), { cause });
  });
}

/**
 * Queries the servers of a deployment and evaluates their responses.
 * @throws if no server can be queried
 */
export async function reportStatus(deployment: Deployment, now = () => new Date()): Promise<Report<Status>> {
  const serversDeployment = await openServersDeployment(deployment);

  const replicaQuery = queryReplica(serversDeployment, deployment.options);
  const cacheQuery = queryCaches(deployment);
  const controllerQuery = queryControllers(deployment);
  const injectionQuery = queryInjection(deployment);
  const rolloutQuery = queryServerRollout(serversDeployment);
  const responses = await queryServers(serversDeployment).catch(async (cause: unknown) => {
    // If the region is down, the recovery point is what decides the next step.
    const recoveryPoint = describeRecoveryPoint(await replicaQuery, now());
    if (recoveryPoint === undefined) throw cause;
    throw new Error(`${(cause as Error).message}\n${recoveryPoint}`, { cause });
  });

  const failedAgents = "failed" in responses.agents ? responses.agents.failed : [];
  const removedNodes = await queryRemovedNodes(serversDeployment, deployment, failedAgents);

  const [replica, cache, controller] = await Promise.all([replicaQuery, cacheQuery, controllerQuery]);
  const [injection, rollout] = await Promise.all([injectionQuery, rolloutQuery]);
  const results = { ...responses, removedNodes, replica, cache, controller, injection, rollout };
  const { status: health, findings } = evaluateHealth(serversDeployment, results, now(), deployment);

  // Reading the catalog needs a leader.
  const registrations = health.quorum === "held" ? await queryRegistrations(deployment, serversDeployment) : [];
  const status = { ...health, toDo: [...health.toDo, ...registrations] };
  return { findings, json: status, formatText: (colours) => formatStatus(status, colours) };
}
