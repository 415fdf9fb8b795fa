import { retryTransient } from "../../lib/consul/api/retry";
import { configuredFolders, loadDesiredState, resolveSecrets } from "../../lib/contents/desired";
import { ownerOf } from "../../lib/contents/ledger";
import { checkPlan, formatWarnings, planSync } from "../../lib/contents/sync";
import { findRelatedContentsFolders } from "../../settings/loading/related-stacks";
import { showProgress } from "../framework/output";
import { projectDir } from "../project/paths";
import type { Deployment } from "./deployment";
import { formatReference } from "./hints";

/**
 * Every update ends with the sync of the contents folders, whose conflicts no preview finds. Writes nothing.
 * @throws if that sync would stop
 */
export async function assertContentsCanSync(deployment: Deployment): Promise<void> {
  const { name, project, component, settings } = deployment;
  const sources = configuredFolders(settings, projectDir);
  // A local cluster syncs only when it starts.
  if (sources.length === 0 || settings.servers?.platform === "local") return;

  const stack = { stack: name, reference: formatReference(deployment), owner: ownerOf(project, name, component) };
  const otherDirectories = findRelatedContentsFolders(projectDir, name, settings);
  const desired = resolveSecrets(loadDesiredState({ ...stack, settings, sources, otherDirectories }), settings);

  const plan = await retryTransient(() => planSync(deployment.consul, desired));
  checkPlan(desired, plan, {});
  for (const warning of formatWarnings(desired, plan.steps)) showProgress(`${name}: ${warning}`);
}
