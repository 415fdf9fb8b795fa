import { listNodePools } from "../../../lib/alicloud/ack-queries";
import { createCloudApi } from "../../../lib/alicloud/api";
import { AccessDeniedError, ApiError, CredentialsError } from "../../../lib/alicloud/errors";
import { connectToApi } from "../../../lib/kubernetes/api";
import { formatCommand } from "../../../lib/util/hints";
import { getNameOfStack } from "../../../lib/util/stack-reference";
import type { PlainSettings } from "../../../settings";
import { createConsulStack } from "../../../stacks/consul";
import { resolveClusterAccess } from "../../deployment/cluster-access";
import { createFakePodTransport } from "../../offline/fake-cloud";
import { createFixtureProviders } from "../../offline/fixtures";
import type { RegisteredResource } from "../../offline/resource-recorder";
import { createHealthyCloud, runProgram } from "../../offline/run-program";
import { Check, hasFailure } from "../../report/finding";
import { requireSettings } from "./context";
import { attempt, BlockedError, createBlockedError, reportBlocked } from "./findings";
import { checkImagePulls, imagePullCheckId } from "./image-pull/check";
import { imageSettings } from "./image-pull/plan";
import type { PullOptions } from "./image-pull/wait";
import { checkKubernetes, connectionCheckId, kubernetesCheckIds, toCheck } from "./kubernetes";
import { listPlannedObjects } from "./kubernetes-objects";
import { runQuietly } from "./quiet";
import type { PlannedStack } from "./target";

/**
 * Obtains access to the cluster, and runs the checks in kubernetes.ts.
 * @param context the value of `--context`
 * @param pull if set, the nodes then pull the images
 */
export async function checkApiServer(
  stack: string,
  target: PlannedStack,
  context: string | undefined,
  skip: readonly string[],
  pull: PullOptions | undefined,
): Promise<Check[]> {
  const ids = pull ? [...kubernetesCheckIds, imagePullCheckId] : kubernetesCheckIds;
  if (ids.every((id) => skip.includes(id))) return [];

  const { settings, unusable, cloud, hasExternalSettings, directory } = target;
  try {
    if (settings === undefined) throw createBlockedError("settings");
    requireSettings(target, "cluster");
    const { cluster } = settings;
    if (cluster === undefined) return [];

    requireSettings(target, "agents.platform", "servers.platform", "apps", "logins", "monitoring", "dns");
    if (cloud === undefined && cluster.ackClusterId !== undefined && context === undefined) {
      throw createBlockedError("settings", "the configuration of the alicloud provider could not be read");
    }

    const access = await resolveClusterAccess({ cluster, cloud: cloud ?? { region: "" } }, context).catch(
      explainNoAccess,
    );
    const resources = await listResources(stack, settings);
    const { ackClusterId } = cluster;
    const listPools = cloud && ackClusterId ? () => listNodePools(createCloudApi(cloud), ackClusterId) : undefined;
    const checked = { settings, unusable, resources, stack, hasExternalSettings, directory, listNodePools: listPools };
    const checks = await checkKubernetes(checked, access);
    if (!pull) return checks;

    const pulls = await attempt(async () => {
      if (hasFailure(checks.filter(({ id }) => id === connectionCheckId))) throw createBlockedError(connectionCheckId);
      requireSettings(target, ...imageSettings);

      const api = await connectToApi(access);
      return checkImagePulls({ api, settings, cluster, objects: listPlannedObjects(resources) }, pull);
    });
    return [...checks, ...pulls.map((finding) => toCheck(imagePullCheckId, finding))];
  } catch (error) {
    return reportBlocked(ids, error);
  }
}

/** The cloud checks report the cause, unless it is the permission to get a kubeconfig. */
function explainNoAccess(error: unknown): never {
  const { cause } = error as Error;
  if (cause instanceof AccessDeniedError) throw cause;
  if (cause instanceof CredentialsError) throw createBlockedError("identity");

  const reason = cause instanceof ApiError ? ` (${cause.code})` : "";
  const fix = "Fix what the cluster check reports, or select a context of your own kubeconfig with --context.";
  throw new BlockedError(`ACK did not supply a kubeconfig${reason}`, fix);
}

/** Runs the program against mock providers. The contents folders are left out, because they need no object. */
async function listResources(stack: string, settings: PlainSettings): Promise<readonly RegisteredResource[]> {
  const apps = settings.apps?.map((app) => ({ ...app, contents: undefined }));
  const infrastructure = { ...settings, apps, contents: undefined };
  const createPodTransport = (count: number) => createFakePodTransport(count, settings.version);
  const cloud = createHealthyCloud(settings);
  const providers = Object.assign(createFixtureProviders(settings.version), { cloud });
  const program = () => createConsulStack(infrastructure, cloud, createPodTransport);

  try {
    const name = getNameOfStack(stack);
    const run = await runQuietly(() => runProgram(name, {}, providers, program));
    return run.resources;
  } catch (error) {
    const [reason] = (error as Error).message.split("\n");
    throw new BlockedError(`the program fails: ${reason}`, `Run \`${formatCommand("preview")}\` for the details.`);
  }
}
