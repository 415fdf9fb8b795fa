import { getGrantOwner } from "../../lib/consul/acl/applications";
import { runStep } from "../../lib/update/run";
import { steps } from "../../lib/update/steps";
import type { Update } from "../../lib/update/update";
import { formatCommand } from "../../lib/util/hints";
import { readProject } from "../project/stack-file";
import { createLocalClient, getLocalServers } from "./contents";
import type { Cluster } from "./supervisor";

/** Writes the tokens of consul:apps, and revokes those of removed entries. */
export async function syncLocalAppTokens(cluster: Cluster, update: Update): Promise<void> {
  await runStep(update, steps.syncGrants, "consul:apps", {
    route: { connect: (attempt) => Promise.resolve(createLocalClient(getLocalServers(cluster), { attempt }).send) },
    waitMinutes: 1,
    owner: getGrantOwner({ project: readProject().name, stack: cluster.stack }),
    objects: cluster.spec.appGrants,
    formatRotation: (app) => `run \`${formatCommand("rotate", `app-token ${app} --stack ${cluster.stack}`)}\``,
  });
}
